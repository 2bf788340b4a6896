//! Bodies of the fuzz targets: plain functions that assert a property of any bytes.

use std::path::Path;

use crate::{Config, ConfigError, SourceLocation};

/// Parsing never panics on any configuration file and environment, and each diagnostic has a location that exists.
/// The first line of `bytes` is `VARIABLE=value`, the rest is the file.
pub fn config(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let (variable, text) = text.split_once('\n').unwrap_or(("", text));
    let (name, value) = variable.split_once('=').unwrap_or((variable, ""));
    let environment = [(format!("STENTOR__{name}"), value.to_owned())];
    let Err(ConfigError::Invalid(diagnostics)) = Config::parse(Path::new("s.toml"), text, &environment)
    else {
        return;
    };
    assert!(diagnostics.is_fatal());
    for diagnostic in diagnostics.list() {
        if let SourceLocation::File { line, column } = diagnostic.location {
            let written = text.split('\n').nth(line - 1);
            assert!(written.is_some_and(|written| column <= written.chars().count() + 1), "{diagnostic:?}");
        }
    }
}
