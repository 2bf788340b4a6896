//! The output of commands, for people or as JSON, and their exit codes.

use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;
use std::process::ExitCode;

use serde::Serialize;
use stentor_config::{ConfigDiagnostics, ConfigError};
use tracing::Level;

use super::{escaped, journal_prefix};
use crate::socket::ControlClientError;
use crate::{ControlError, ControlErrorKind};

/// The kind of a failure, for programs. It decides the exit code, which `--help` lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CliErrorKind {
    /// The command line cannot be understood.
    Usage,
    /// The configuration is missing or has errors.
    Configuration,
    /// No server is running.
    NotRunning,
    /// A refusal by the server or the system.
    #[serde(untagged)]
    Refused(ControlErrorKind),
}

impl CliErrorKind {
    fn exit_code(self) -> u8 {
        match self {
            Self::Refused(_) => 1,
            Self::Usage => 2,
            Self::Configuration => 3,
            Self::NotRunning if stentor_runtime::is_planted("CHANGE_AN_EXIT_CODE") => 1,
            Self::NotRunning => 4,
        }
    }
}

/// Why a command failed.
#[derive(Clone, Debug)]
pub struct CliError {
    /// The kind, for programs.
    pub kind: CliErrorKind,
    /// The reason, for people.
    pub message: String,
    /// The errors in the configuration, as JSON objects.
    pub diagnostics: Vec<serde_json::Value>,
}

impl CliError {
    /// A failure of this kind.
    pub fn with_kind(kind: CliErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), diagnostics: Vec::new() }
    }

    /// A refusal by the server or the system.
    pub fn new(kind: ControlErrorKind, message: impl Into<String>) -> Self {
        Self::with_kind(CliErrorKind::Refused(kind), message)
    }

    /// A file or a directory cannot be read or written.
    pub fn for_file(path: &Path, error: &io::Error) -> Self {
        let advice = match error.kind() {
            ErrorKind::PermissionDenied => {
                "Check its permissions, or run the command as a user who has access"
            }
            ErrorKind::AlreadyExists => "Move it away, or choose another path",
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "Free some disk space, and try again",
            _ => "Check the path, and try again",
        };
        Self::new(ControlErrorKind::from_io_error(error), format!("{}: {error}. {advice}", path.display()))
    }
}

impl From<ControlClientError> for CliError {
    fn from(error: ControlClientError) -> Self {
        let message = error.to_string();
        match error {
            ControlClientError::NotRunning { .. } => Self::with_kind(CliErrorKind::NotRunning, message),
            ControlClientError::Forbidden { .. } => Self::new(ControlErrorKind::Forbidden, message),
            // The request may have been carried out or not.
            ControlClientError::ConnectionLost(_) | ControlClientError::TimedOut(_) => {
                Self::new(ControlErrorKind::TimedOut, message)
            }
            ControlClientError::Rejected(refused) => refused.into(),
        }
    }
}

impl From<ControlError> for CliError {
    fn from(error: ControlError) -> Self {
        let message = error.to_string();
        Self { diagnostics: error.diagnostics, ..Self::new(error.kind, message) }
    }
}

impl From<ConfigError> for CliError {
    fn from(error: ConfigError) -> Self {
        let diagnostics = match &error {
            ConfigError::Unreadable { .. } => Vec::new(),
            ConfigError::Invalid(diagnostics) => diagnostics.to_json(),
        };
        Self { diagnostics, ..Self::with_kind(CliErrorKind::Configuration, error.to_string()) }
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> Self {
        Self::new(ControlErrorKind::from_io_error(&error), error.to_string())
    }
}

/// The output of a command.
#[derive(Clone, Copy, Debug)]
pub struct CliOutput {
    /// Whether it is JSON.
    pub is_json: bool,
}

impl CliOutput {
    /// Prints `data` as JSON, or the lines that `format_text` makes of it.
    pub fn print<T: Serialize>(
        &self,
        data: &T,
        format_text: impl FnOnce(&T) -> Vec<String>,
    ) -> Result<(), CliError> {
        // This function is compiled for each operation, so it leaves the work to others.
        if self.is_json {
            write_json(serde_json::to_string_pretty(data))
        } else {
            write_lines(&format_text(data))
        }
    }

    /// Prints a warning, after the diagnostics that caused it.
    pub fn print_warning(&self, text: &str, diagnostics: Option<&ConfigDiagnostics>) {
        if self.is_json {
            let diagnostics = diagnostics.map(ConfigDiagnostics::to_json).unwrap_or_default();
            write_stderr(
                Level::WARN,
                [object(serde_json::json!({ "warning": text }), &diagnostics).to_string()],
            );
            return;
        }
        let lines = diagnostics.map(ConfigDiagnostics::lines).unwrap_or_default();
        write_stderr(
            Level::WARN,
            lines.iter().map(String::as_str).chain([text]).map(|line| format!("stentor: {}", escaped(line))),
        );
    }

    /// Prints the progress of a long command.
    pub fn print_progress(&self, text: &str) {
        match self.is_json {
            true => write_stderr(Level::INFO, [serde_json::json!({ "progress": text }).to_string()]),
            false => write_stderr(Level::INFO, [format!("stentor: {text}")]),
        }
    }

    /// Prints why a command failed, and returns the exit code.
    pub fn print_error(&self, error: &CliError) -> ExitCode {
        if self.is_json {
            let report = serde_json::json!({ "error": error.message, "kind": error.kind });
            write_stderr(Level::ERROR, [object(report, &error.diagnostics).to_string()]);
        } else {
            write_stderr(
                Level::ERROR,
                error.message.lines().map(|line| format!("stentor: {}", escaped(line))),
            );
        }
        ExitCode::from(error.kind.exit_code())
    }
}

/// Adds the diagnostics to the object `report`, if there are any.
fn object(mut report: serde_json::Value, diagnostics: &[serde_json::Value]) -> serde_json::Value {
    if !diagnostics.is_empty()
        && let Some(object) = report.as_object_mut()
    {
        object.insert("mistakes".to_owned(), diagnostics.into());
    }
    report
}

/// Writes to the standard error output. Errors are ignored, since there is no other place to report them.
fn write_stderr(level: Level, lines: impl IntoIterator<Item = String>) {
    let mut error = io::stderr().lock();
    let prefix = journal_prefix(level);
    let _ = lines.into_iter().try_for_each(|line| writeln!(error, "{prefix}{line}"));
}

fn write_json(text: serde_json::Result<String>) -> Result<(), CliError> {
    let text = text.map_err(|error| CliError::new(ControlErrorKind::Fault, error.to_string()))?;
    write([text.as_bytes(), b"\n"].into_iter())
}

fn write_lines(lines: &[String]) -> Result<(), CliError> {
    let lines: Vec<_> = lines.iter().map(|line| format!("{}\n", escaped(line))).collect();
    write(lines.iter().map(String::as_bytes))
}

/// Writes to the standard output. It is no failure if the reader has closed it, as `head` does.
pub fn write<'a>(mut parts: impl Iterator<Item = &'a [u8]>) -> Result<(), CliError> {
    let mut out = BufWriter::new(io::stdout().lock());
    let written = parts.try_for_each(|part| out.write_all(part)).and_then(|()| out.flush());
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            // Otherwise the rest would be written again when `out` is dropped, and fail.
            drop(out.into_parts());
            Ok(())
        }
        written => Ok(written?),
    }
}

/// The greatest width of a column. A longer entry only shifts the rest of its own row.
const COLUMN_CHARS_MAX: usize = 40;

/// Rows as text. Each column is as wide as its widest entry, up to [`COLUMN_CHARS_MAX`].
pub fn table(header: &[&str], rows: &[Vec<String>]) -> Vec<String> {
    let header: Vec<String> = header.iter().map(|title| (*title).to_owned()).collect();
    let lines = || std::iter::once(&header).chain(rows);
    let widths: Vec<usize> = (0..header.len())
        .map(|column| {
            let cells = lines().filter_map(|row| row.get(column));
            cells.map(|cell| cell.chars().count()).max().unwrap_or(0).min(COLUMN_CHARS_MAX)
        })
        .collect();
    let aligned = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    lines().map(aligned).collect()
}

/// Seconds as text, in the two largest units that matter: `3d 4h`, `12m 5s`.
pub fn duration(seconds: u64) -> String {
    let parts =
        [(seconds / 86_400, "d"), (seconds / 3_600 % 24, "h"), (seconds / 60 % 60, "m"), (seconds % 60, "s")];
    let first = parts.iter().position(|(count, _)| *count > 0).unwrap_or(parts.len() - 1);
    let shown = parts.iter().skip(first).take(2).map(|(count, unit)| format!("{count}{unit}"));
    shown.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_name_does_not_widen_every_row() {
        let rows = [vec!["a".repeat(60), "1".to_owned()], vec!["b".to_owned(), "2".to_owned()]];
        let lines = table(&["NAME", "N"], &rows);
        let expected = [
            format!("NAME{}N", " ".repeat(38)),
            format!("{}  1", "a".repeat(60)),
            format!("b{}2", " ".repeat(41)),
        ];
        assert_eq!(lines, expected);
        assert_eq!(table(&["NAME", "N"], &rows[1..]), ["NAME  N", "b     2"]);
    }

    #[test]
    fn file_error_has_the_path_and_a_next_step() {
        let error = CliError::for_file(Path::new("users.csv"), &ErrorKind::PermissionDenied.into());
        assert_eq!(error.kind, CliErrorKind::Refused(ControlErrorKind::Forbidden));
        assert!(
            error.message.starts_with("users.csv: permission denied. Check its permissions"),
            "{error:?}"
        );
    }

    #[test]
    fn durations_have_two_units() {
        let check = |seconds, expected: &str| assert_eq!(duration(seconds), expected);
        check(0, "0s");
        check(59, "59s");
        check(60, "1m 0s");
        check(3_725, "1h 2m");
        check(90_000, "1d 1h");
    }
}
