//! Runs operators' scripts, which are written in Luau. [`stentor_entity_core::scripts`] decides when they run, and what
//! becomes of their work.
//!
//! - `engine.rs` has one interpreter for each script and thread, and runs a call in it.
//! - `budget.rs` ends a call that takes too many steps, or too much time.
//! - `functions.rs` has what a script can call, and `stanza.rs` the message as a script sees it.
//! - `prelude.luau` guards the standard functions, and `regex/` has the regular expressions.
//! - `json.rs` converts values.
//! - `warnings.rs` finds likely mistakes in a file.
//!
//! Without the feature `luau`, no script compiles.

#[cfg(feature = "luau")]
mod budget;
#[cfg(feature = "luau")]
mod engine;
#[cfg(feature = "luau")]
mod functions;
#[cfg(feature = "luau")]
mod json;
#[cfg(feature = "luau")]
mod limits;
#[cfg(feature = "luau")]
mod regex;
#[cfg(feature = "luau")]
mod stanza;
#[cfg(test)]
#[cfg(feature = "luau")]
mod tests;
#[cfg(feature = "luau")]
mod warnings;

use std::sync::Arc;

use serde_json::Value;
use stentor_entity_core::scripts::{CompiledScript, ScriptManifest};

/// A script's text, and what its settings give it.
#[derive(Clone, Copy, Debug)]
pub struct ScriptSource<'a> {
    /// The script's name.
    pub name: &'a str,
    /// The file, as errors name it.
    pub file: &'a str,
    /// The content of the file.
    pub text: &'a str,
    /// The script's variable `options`.
    pub options: &'a Value,
}

/// Compiles a script, and runs the top level of its file.
///
/// # Errors
/// A sentence, which begins with the file and, if the error has one, the line.
pub fn compile(source: ScriptSource<'_>) -> Result<(Arc<dyn CompiledScript>, ScriptManifest), String> {
    #[cfg(feature = "luau")]
    return engine::compile(source);
    #[cfg(not(feature = "luau"))]
    Err(format!(
        "{}: this program was compiled without scripts; use a package, or `cargo install` with \
         the default features",
        source.file
    ))
}

/// The likely mistakes in a script that compiles. Each is a sentence that begins with the file.
#[cfg_attr(not(feature = "luau"), expect(unused_variables, reason = "no script compiles"))]
pub fn warnings(source: ScriptSource<'_>) -> Vec<String> {
    #[cfg(feature = "luau")]
    return warnings::unreturned_verdicts(source.file, source.text);
    #[cfg(not(feature = "luau"))]
    Vec::new()
}
