//! The encoding of stanza errors and stream errors, by their names in RFC 6120.

use super::super::WireError;
use super::super::codec::{FrameReader, FrameWriter};
use serde::{Deserialize, Serialize};
use stentor_xmpp::{StanzaCondition, StanzaError, StanzaErrorType, StreamCondition, StreamError};

#[derive(Serialize, Deserialize)]
struct WireStanzaError<'a> {
    condition: &'a str,
    kind: &'a str,
    text: Option<&'a str>,
    uri: Option<&'a str>,
    application: Option<&'a str>,
}

pub(super) fn put_stanza_error(error: &StanzaError, writer: &mut FrameWriter) {
    writer.put(&WireStanzaError {
        condition: error.condition.name(),
        kind: error.kind.name(),
        text: error.text.as_deref(),
        uri: error.uri.as_deref(),
        application: error.application.as_deref(),
    });
}

/// Reads a stanza error. Unknown parts are treated as in [`StanzaError::parse`].
pub(super) fn get_stanza_error(reader: &mut FrameReader<'_>) -> Result<StanzaError, WireError> {
    let WireStanzaError { condition, kind, text, uri, application } = reader.get()?;
    let condition = StanzaCondition::from_name(condition).unwrap_or(StanzaCondition::UndefinedCondition);
    Ok(StanzaError {
        condition,
        kind: StanzaErrorType::from_name(kind).unwrap_or(condition.default_type()),
        text: text.map(str::to_owned),
        uri: uri.map(Box::from),
        application: application.map(Box::from),
    })
}

#[derive(Serialize, Deserialize)]
struct WireStreamError<'a> {
    condition: &'a str,
    /// The host of a `see-other-host` error.
    host: Option<&'a str>,
    text: Option<&'a str>,
    application: Option<&'a str>,
}

pub(super) fn put_stream_error(error: &StreamError, writer: &mut FrameWriter) {
    let host = match &error.condition {
        StreamCondition::SeeOtherHost(host) => Some(host.as_str()),
        _ => None,
    };
    writer.put(&WireStreamError {
        condition: error.condition.name(),
        host,
        text: error.text.as_deref(),
        application: error.application.as_deref(),
    });
}

pub(super) fn get_stream_error(reader: &mut FrameReader<'_>) -> Result<StreamError, WireError> {
    let WireStreamError { condition, host, text, application } = reader.get()?;
    let condition = match StreamCondition::from_name(condition) {
        Some(StreamCondition::SeeOtherHost(_)) => {
            StreamCondition::SeeOtherHost(host.unwrap_or_default().to_owned())
        }
        known => known.unwrap_or(StreamCondition::UndefinedCondition),
    };
    Ok(StreamError { condition, text: text.map(str::to_owned), application: application.map(str::to_owned) })
}
