//! The commands that ask the running server, derived from the table, and the output of all commands.

mod commands;
mod escape;
mod output;
mod password;
mod terminal;
mod words;

pub use commands::{Chosen, add_commands};
pub use escape::{Escaping, escaped, is_hidden};
pub use output::{Failure, FailureKind, Output, duration, table, write};
pub use terminal::Terminal;
pub use words::EXAMPLES;
