//! Errors and warnings about a configuration: what is wrong, where, and what is allowed.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::Serialize;

/// Where a value was written. Locations sort in the order of reading: the file from the top, then the environment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceLocation {
    /// The whole file, for something that is missing.
    Whole,
    /// A position in the file. Lines and columns count from one, and columns are characters.
    File {
        /// The line.
        line: usize,
        /// The column in that line.
        column: usize,
    },
    /// The environment variable of this name.
    Environment(String),
}

/// The severity of a diagnostic, which decides whether the server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiagnosticSeverity {
    /// The server does not start, and a reload is refused.
    Error,
    /// The server runs anyway.
    Warning,
    /// A section has no effect. `stentor check` fails. The server starts, because old files must keep working.
    #[serde(rename = "warning")]
    Unused,
}

/// One error or warning about a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigDiagnostic {
    /// Decides whether the problem prevents a start.
    pub severity: DiagnosticSeverity,
    /// The location of the problem.
    pub location: SourceLocation,
    /// The setting's full name, such as `limits.stanza_bytes_max`. It is empty if no setting is concerned.
    pub setting: String,
    /// The description of the problem.
    pub message: String,
    /// The valid values. Empty if `message` is enough.
    pub allowed: String,
}

/// All diagnostics of one configuration, in the order of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigDiagnostics {
    /// The file they are in.
    pub file: PathBuf,
    list: Vec<ConfigDiagnostic>,
}

impl ConfigDiagnostics {
    /// Sorts `list` by location.
    pub fn new(file: &Path, mut list: Vec<ConfigDiagnostic>) -> Self {
        list.sort_by(|a, b| a.location.cmp(&b.location));
        Self { file: file.to_owned(), list }
    }

    /// The diagnostics, in the order of the file.
    pub fn list(&self) -> &[ConfigDiagnostic] {
        &self.list
    }

    /// True if one of the diagnostics prevents a start.
    pub fn is_fatal(&self) -> bool {
        self.list.iter().any(|diagnostic| diagnostic.severity == DiagnosticSeverity::Error)
    }

    /// The diagnostics as text, a line each.
    pub fn lines(&self) -> Vec<String> {
        self.to_string().lines().map(str::to_owned).collect()
    }

    /// Logs each diagnostic as a warning.
    pub fn log(&self) {
        for warning in self.lines() {
            // Log filters of operators name the program, not this crate.
            tracing::warn!(target: "stentor_server::config::mistake", %warning, "configuration");
        }
    }

    /// The diagnostics as the objects that `--json` prints.
    pub fn to_json(&self) -> Vec<serde_json::Value> {
        self.list.iter().map(|diagnostic| json(&self.file, diagnostic)).collect()
    }
}

/// One line per diagnostic: `file:line:column: setting: message; allowed: ...`, as compilers write them.
impl fmt::Display for ConfigDiagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, diagnostic) in self.list.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            match &diagnostic.location {
                SourceLocation::Whole => write!(f, "{}: ", self.file.display())?,
                SourceLocation::File { line, column } => {
                    write!(f, "{}:{line}:{column}: ", self.file.display())?
                }
                SourceLocation::Environment(name) => write!(f, "environment {name}: ")?,
            }
            if diagnostic.severity != DiagnosticSeverity::Error {
                write!(f, "warning: ")?;
            }
            if !diagnostic.setting.is_empty() {
                write!(f, "{}: ", diagnostic.setting)?;
            }
            write!(f, "{}", diagnostic.message)?;
            if !diagnostic.allowed.is_empty() {
                write!(f, "; allowed: {}", diagnostic.allowed)?;
            }
        }
        Ok(())
    }
}

fn json(file: &Path, diagnostic: &ConfigDiagnostic) -> serde_json::Value {
    let (line, column, environment) = match &diagnostic.location {
        SourceLocation::Whole => (None, None, None),
        SourceLocation::File { line, column } => (Some(line), Some(column), None),
        SourceLocation::Environment(name) => (None, None, Some(name)),
    };
    serde_json::json!({
        "severity": diagnostic.severity,
        "file": file.display().to_string(),
        "line": line,
        "column": column,
        "environment": environment,
        "setting": diagnostic.setting,
        "message": diagnostic.message,
        "allowed": diagnostic.allowed,
    })
}
