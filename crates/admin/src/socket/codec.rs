//! Requests and replies as lines.
//!
//! Each is one line of JSON. A request looks like
//! `{"version":1,"request":{"call":{"operation":"domain.close","input":{"domain":"example.org"}}}}`. The reply is
//! `{"version":1,"response":...}` or `{"version":1,"error":{"kind":"not-found","message":"..."}}`. Lines with
//! `"progress"` may precede it.
//! The version is that of this format. An unknown one is an error with a clear message.
//!
//! The input field `written` holds the bulk of an import, and is JSON itself. To avoid escaping, it can follow the
//! request on the same line, after the byte 0x1e.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::limits::{CONTROL_REPLY_BYTES_MAX, CONTROL_REQUEST_BYTES_MAX};
use crate::{ControlError, OperationResult};

/// The version of the format of requests and replies.
pub const PROTOCOL_VERSION: u16 = 1;

/// The field that follows its request, and the byte before it. JSON never has that byte.
const BULK_FIELD: &str = "written";
const SEPARATOR: u8 = 0x1e;

/// A decoded request.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct ControlRequest {
    pub(super) operation: String,
    pub(super) input: Value,
}

/// A line from the server other than an error.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ControlReply {
    Progress(String),
    Output(Value),
}

#[derive(Deserialize)]
struct ControlEnvelope {
    version: u16,
    request: Option<Value>,
    // An output may be null.
    #[serde(default)]
    response: Value,
    progress: Option<String>,
    error: Option<Value>,
}

pub(super) fn encode_request(operation: &str, mut input: Value) -> Vec<u8> {
    let is_line = |text: &&mut Value| text.as_str().is_some_and(|text| !text.contains('\n'));
    let written = input.get_mut(BULK_FIELD).filter(is_line).map(Value::take);
    // `json!` would copy the input.
    let call = Value::from_iter([("operation", operation.into()), ("input", input)]);
    let line = line("request", &Value::from_iter([("call", call)]));
    match written.as_ref().and_then(Value::as_str) {
        Some(written) => [line.trim_ascii_end(), &[SEPARATOR], written.as_bytes(), b"\n"].concat(),
        None => line,
    }
}

pub(super) fn decode_request(line: &[u8]) -> OperationResult<ControlRequest> {
    check_length(line, CONTROL_REQUEST_BYTES_MAX)?;
    let mut parts = line.trim_suffix(b"\n").splitn(2, |byte| *byte == SEPARATOR);
    let mut request = decode(parts.next().unwrap_or_default())?.request.unwrap_or_default();
    if let Some(written) = parts.next() {
        let field = request.pointer_mut("/call/input").and_then(|input| input.get_mut(BULK_FIELD));
        let field = field.ok_or_else(|| ControlError::bad_request("unexpected text after the request"))?;
        *field = str::from_utf8(written).map_err(ControlError::bad_request)?.into();
    }
    let Some(call) = request.get_mut("call") else {
        return Err(ControlError::bad_request(
            "unknown request; restart the server, or use the same version of stentor for the command and the server",
        ));
    };
    serde_json::from_value(call.take()).map_err(ControlError::bad_request)
}

pub(super) fn encode_progress(text: &str) -> Vec<u8> {
    line("progress", &text.into())
}

/// Encodes a reply as a line. If it is too large, its diagnostics are left out. If that is not enough, it is replaced
/// by an internal error.
pub(super) fn encode_reply(result: OperationResult<Value>) -> Vec<u8> {
    let (encoded, error) = match result {
        Ok(output) => (line("response", &output), None),
        Err(error) => (line("error", &json!(error)), Some(error)),
    };
    if encoded.len() <= CONTROL_REPLY_BYTES_MAX {
        return encoded;
    }
    let error = match error {
        Some(error) if !error.diagnostics.is_empty() => ControlError { diagnostics: Vec::new(), ..error },
        _ => ControlError::internal("the response is too large; request fewer entries"),
    };
    encode_reply(Err(error))
}

/// Decodes a line as a reply. The error is the server's, or `BadRequest` if the line is invalid.
pub(super) fn decode_reply(line: &[u8]) -> OperationResult<ControlReply> {
    check_length(line, CONTROL_REPLY_BYTES_MAX)?;
    let ControlEnvelope { response, progress, error, .. } = decode(line)?;
    if let Some(error) = error {
        let error: ControlError = serde_json::from_value(error).map_err(ControlError::bad_request)?;
        if is_unknown_field(&error.message) {
            return Err(ControlError::unavailable(
                "the running server is older than this command, and does not support it: restart the server",
            ));
        }
        return Err(error);
    }
    Ok(match progress {
        Some(text) => ControlReply::Progress(text),
        None => ControlReply::Output(response),
    })
}

/// True if the server does not know a field of the operation's input. Commands send only the fields of their own
/// version, so the server's version is older.
fn is_unknown_field(message: &str) -> bool {
    let Some((field, reason)) = message.split_once(": ") else { return false };
    reason.starts_with(&format!("unknown field `{field}`"))
}

fn line(key: &str, value: &Value) -> Vec<u8> {
    let mut line = format!("{{\"version\":{PROTOCOL_VERSION},\"{key}\":").into_bytes();
    // Neither a `Value` nor a `Vec` can make this fail.
    let _ = serde_json::to_writer(&mut line, value);
    line.extend_from_slice(b"}\n");
    line
}

fn check_length(line: &[u8], bytes_max: usize) -> OperationResult<()> {
    if line.len() > bytes_max {
        return Err(ControlError::bad_request(format!("longer than {bytes_max} bytes")));
    }
    Ok(())
}

fn decode(line: &[u8]) -> OperationResult<ControlEnvelope> {
    let envelope: ControlEnvelope = serde_json::from_slice(line).map_err(ControlError::bad_request)?;
    match envelope.version {
        PROTOCOL_VERSION => Ok(envelope),
        version => Err(ControlError::bad_request(format!(
            "unsupported protocol version {version} (expected {PROTOCOL_VERSION}); use the same \
                 version of stentor for the command and the server"
        ))),
    }
}

/// The fuzz target: every line gets a response, and a request names the same operation after a round trip.
pub fn fuzz(line: &[u8]) {
    if let Ok(ControlRequest { operation, input }) = decode_request(line)
        && let Ok(entry) = crate::OperationEntry::find(&operation)
        && let Ok(call) = (entry.parse)(input.clone())
    {
        call.erased_target();
        assert_eq!(
            decode_request(&encode_request(&operation, input)).map(|request| request.operation),
            Ok(operation)
        );
    }
    // A reply is either read or an error. In both cases it is not trusted.
    let _ = decode_reply(line);
}
