//! The commands that call the running server, derived from the operation table, and the output of all commands.

mod commands;
mod confirmation;
mod escape;
mod journal;
mod output;
mod password;
mod terminal;
mod vocabulary;

pub use commands::{ParsedCommand, add_commands};
pub use confirmation::ConfirmationTerminal;
pub use escape::{ControlCharEscaper, escaped, is_hidden};
pub use journal::journal_prefix;
pub use output::{CliError, CliErrorKind, CliOutput, duration, table, write};
pub use stentor_jobs::plural;
pub use terminal::CliSession;
pub use vocabulary::{EXAMPLES, command_name};
