//! The content of a file as an input.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::str::FromStr;

use data_encoding::BASE64;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stentor_files::text_reader;

use crate::cli::CliError;
use crate::limits::LARGE_INPUT_BYTES_MAX;
use crate::{ControlError, ControlErrorKind, OperationResult};

/// A file's content. In JSON it is a string: the file's text, or any bytes as a `data:` URL in Base64 (RFC 2397). On the
/// command line it is a path, or `-` for the standard input, and the command calls [`Self::read`]. So the server never
/// opens a path that a caller names, and only the server interprets the bytes.
#[derive(Clone, Default)]
pub struct InputFile {
    bytes: Vec<u8>,
    /// The path on the command line.
    path: PathBuf,
}

impl InputFile {
    /// Reads the file that the command line names.
    ///
    /// # Errors
    /// It cannot be read, or is too large.
    pub fn read(&mut self) -> Result<(), CliError> {
        let unreadable = |error: io::Error| CliError::for_file(&self.path, &error);
        let file: Box<dyn Read> = match self.path.as_os_str() == "-" {
            true => Box::new(io::stdin()),
            false => Box::new(File::open(&self.path).map_err(unreadable)?),
        };
        file.take(LARGE_INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut self.bytes).map_err(unreadable)?;
        // Base64 takes four bytes for three.
        let bytes_max =
            if self.as_text().is_some() { LARGE_INPUT_BYTES_MAX } else { LARGE_INPUT_BYTES_MAX / 4 * 3 };
        if self.bytes.len() > bytes_max {
            let message =
                format!("{}: is larger than {} MiB: split it", self.path.display(), bytes_max >> 20);
            return Err(CliError::new(ControlErrorKind::Refused, message));
        }
        Ok(())
    }

    /// The content, as it was saved.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The content of a text file, without a byte-order mark, and converted if it is in UTF-16.
    pub(crate) fn decoded(&self) -> OperationResult<Vec<u8>> {
        let mut text = Vec::new();
        text_reader(self.bytes()).read_to_end(&mut text).map_err(ControlError::unexpected)?;
        Ok(text)
    }

    /// The content, if JSON can carry it as it is.
    fn as_text(&self) -> Option<&str> {
        str::from_utf8(&self.bytes).ok().filter(|text| base64_of_data_url(text).is_none())
    }
}

/// The data of a URL such as `data:text/csv;base64,YQ==`. `None` for any other text.
fn base64_of_data_url(text: &str) -> Option<&str> {
    let (media_type, data) = text.strip_prefix("data:")?.split_once(',')?;
    media_type.ends_with(";base64").then_some(data)
}

impl Serialize for InputFile {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.as_text() {
            Some(text) => serializer.serialize_str(text),
            None => serializer.serialize_str(&format!("data:;base64,{}", BASE64.encode(&self.bytes))),
        }
    }
}

impl<'de> Deserialize<'de> for InputFile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = match base64_of_data_url(&text) {
            // Many encoders break their lines.
            Some(data) => BASE64.decode(data.replace(['\r', '\n'], "").as_bytes()).map_err(|error| {
                serde::de::Error::custom(format_args!("the data: URL is not valid Base64: {error}"))
            })?,
            None => text.into_bytes(),
        };
        Ok(Self { bytes, path: PathBuf::new() })
    }
}

impl FromStr for InputFile {
    type Err = Infallible;

    fn from_str(path: &str) -> Result<Self, Infallible> {
        Ok(Self { bytes: Vec::new(), path: path.into() })
    }
}

/// The content may have secrets.
impl fmt::Debug for InputFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "InputFile({} bytes)", self.bytes.len())
    }
}

impl JsonSchema for InputFile {
    fn schema_name() -> Cow<'static, str> {
        "TextFile".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "file" })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn any_bytes_survive_json() {
        for bytes in [&b"a,b\r\n"[..], b"", b"M\xfcller", b"data:;base64,YQ==", b"data:,a"] {
            let file = InputFile { bytes: bytes.to_vec(), path: PathBuf::new() };
            assert_eq!(from_value::<InputFile>(to_value(file).unwrap()).unwrap().bytes, bytes);
        }
        assert_eq!(from_value::<InputFile>(json!("data:text/csv;base64,YW\r\nJj\n")).unwrap().bytes, b"abc");
        assert!(from_value::<InputFile>(json!("data:;base64,?")).is_err());
    }
}
