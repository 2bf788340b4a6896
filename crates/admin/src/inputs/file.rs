//! The text of a file as an input.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use stentor_files::text_reader;

use crate::ControlErrorKind;
use crate::cli::CliError;
use crate::limits::LARGE_INPUT_BYTES_MAX;

/// A file's text. In JSON it is a string. On the command line it is a path, or `-` for the standard input, and the
/// command calls [`Self::read`]. So the server never opens a path that a caller names.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TextFile {
    /// The text.
    pub text: String,
    /// The path on the command line.
    #[serde(skip)]
    pub path: PathBuf,
}

impl TextFile {
    /// Reads the file that the command line names. It may have a byte-order mark, also that of UTF-16.
    ///
    /// # Errors
    /// It cannot be read, is too large, or is no text.
    pub fn read(&mut self) -> Result<(), CliError> {
        let cli_error =
            |kind, why: &dyn fmt::Display| CliError::new(kind, format!("{}: {why}", self.path.display()));
        let unreadable = |error: io::Error| CliError::for_file(&self.path, &error);
        let file: Box<dyn Read> = match self.path.as_os_str() == "-" {
            true => Box::new(io::stdin()),
            false => Box::new(File::open(&self.path).map_err(unreadable)?),
        };
        let mut bytes = Vec::new();
        text_reader(file)
            .take(LARGE_INPUT_BYTES_MAX as u64 + 1)
            .read_to_end(&mut bytes)
            .map_err(unreadable)?;
        if bytes.len() > LARGE_INPUT_BYTES_MAX {
            let why = format!("is larger than {} MiB: split it", LARGE_INPUT_BYTES_MAX >> 20);
            return Err(cli_error(ControlErrorKind::Refused, &why));
        }
        // The files of Excel and LibreOffice are ZIP archives.
        if bytes.starts_with(b"PK\x03\x04") {
            return Err(cli_error(ControlErrorKind::Refused, &"is not a CSV file: save it as \"CSV UTF-8\""));
        }
        let no_text = |_| {
            cli_error(
                ControlErrorKind::Refused,
                &"is not in UTF-8: save it as UTF-8 (in a spreadsheet, as \"CSV UTF-8\")",
            )
        };
        self.text = String::from_utf8(bytes).map_err(no_text)?.replace("\r\n", "\n");
        Ok(())
    }
}

impl FromStr for TextFile {
    type Err = Infallible;

    fn from_str(path: &str) -> Result<Self, Infallible> {
        Ok(Self { text: String::new(), path: path.into() })
    }
}

/// The text may have secrets.
impl fmt::Debug for TextFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TextFile({} bytes)", self.text.len())
    }
}

impl JsonSchema for TextFile {
    fn schema_name() -> Cow<'static, str> {
        "TextFile".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "file" })
    }
}
