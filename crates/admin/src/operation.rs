//! The trait of operations, and the declaration that each has.

use std::time::Duration;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;

use crate::cli::{CliError, CliSession};
use crate::limits::{CONTROL_LONG_TIMEOUT, CONTROL_SHORT_TIMEOUT, INPUT_BYTES_MAX, LARGE_INPUT_BYTES_MAX};
use crate::{AdminContext, AdminRole, Caller, ControlError, OperationTarget};

/// The result of an operation.
pub type OperationResult<T = Done> = Result<T, ControlError>;

/// A request to the running server. The struct is its input: the arguments of the command, the body in the API, and
/// the fields of a form. Its documentation is the help text, so its fields stay flat.
///
/// After a timeout, nobody knows whether it was executed. So it must be safe to retry.
pub trait Operation: clap::Args + Serialize + DeserializeOwned + JsonSchema + Send + 'static {
    /// Its name, and who may call it.
    const METADATA: OperationMetadata;

    /// The output. `--json` prints it.
    type Output: Serialize + DeserializeOwned + JsonSchema;

    /// Its target. This decides whether a caller who is limited to a domain may call it, and is all that the
    /// audit log keeps of the input.
    fn target(&self) -> OperationTarget;

    /// Checks the input as far as that needs no server. It is called before [`Self::run`], and by `stentor script try`.
    ///
    /// # Errors
    /// No server would accept the input.
    fn validate(&self) -> OperationResult<()> {
        Ok(())
    }

    /// Executes it in the server. The caller's rights are already checked. The future is dropped at the timeout.
    fn run(
        self,
        context: &AdminContext,
        caller: &Caller,
    ) -> impl Future<Output = OperationResult<Self::Output>> + Send;

    /// The name of what it has created, for the audit log. It must not be a secret.
    fn created_name(_output: &Self::Output) -> Option<String> {
        None
    }

    /// A description of the change for the audit log, if the target does not show it. It must hold no secret.
    fn audit_detail(_output: &Self::Output) -> Option<String> {
        None
    }

    /// The output as text for people.
    fn format_output(&self, output: &Self::Output) -> Vec<String>;

    /// The failure that an output reports, such as a server that was not reached. The output has the details, so the API
    /// returns it all the same. A command prints it and then fails, the console shows it below the failure, and the audit
    /// log records the failure.
    fn failure(&self, _output: &Self::Output) -> Option<ControlError> {
        None
    }

    /// Runs the command in the process of the command line. Commands that read a password or a file, or request
    /// several pages, override this.
    ///
    /// # Errors
    /// The command prints the failure, and ends with its exit code.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.call_and_print(&self).map(drop)
    }
}

/// The effect of an operation on the server. All but [`OperationEffect::Reads`] are in the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationEffect {
    /// It shows the server's state.
    Reads,
    /// It hands out private data, such as messages.
    Discloses,
    /// It changes something.
    Changes,
    /// It deletes something for good, so a form asks first.
    Destroys,
    /// It ends this process. A form asks first.
    Stops,
}

/// The declaration of an operation.
#[derive(Clone, Copy, Debug)]
pub struct OperationMetadata {
    /// The words of its command, with dots between them: `user.add`.
    pub name: &'static str,
    /// The lowest role that may call it.
    pub role: AdminRole,
    /// The operation's effect on data: it reads, changes or destroys.
    pub effect: OperationEffect,
    /// The change of a format that it needs. It is refused until the format level allows that.
    pub waits_for: Option<FormatChange>,
    /// How long it may take.
    pub timeout: Duration,
    /// The largest input, as JSON.
    pub input_bytes_max: usize,
    /// True if only the control socket offers it.
    pub is_local: bool,
    /// True if its target is always the whole server. Menus hide it from a caller who is limited to a domain.
    pub is_global: bool,
    /// True if backends call it for each message or item. It then cannot displace other entries of the audit log.
    pub is_traffic: bool,
    /// The command that calls it, if it has no command of its own.
    pub part_of: Option<&'static str>,
}

impl OperationMetadata {
    /// An operation that works at both format levels, and reads or writes a few records.
    pub const fn new(name: &'static str, role: AdminRole, effect: OperationEffect) -> Self {
        Self {
            name,
            role,
            effect,
            waits_for: None,
            timeout: CONTROL_SHORT_TIMEOUT,
            input_bytes_max: INPUT_BYTES_MAX,
            is_local: false,
            is_global: false,
            is_traffic: false,
            part_of: None,
        }
    }

    /// It works only at a format level that allows this change.
    pub const fn waits_for(self, change: FormatChange) -> Self {
        Self { waits_for: Some(change), ..self }
    }

    /// Its work grows with the store, or it waits for others.
    pub const fn long_running(self) -> Self {
        Self { timeout: CONTROL_LONG_TIMEOUT, ..self }
    }

    /// Its input holds a file.
    pub const fn large_input(self) -> Self {
        Self { input_bytes_max: LARGE_INPUT_BYTES_MAX, ..self }
    }

    /// Only the control socket offers it, for example because it takes a path.
    pub const fn local_only(self) -> Self {
        Self { is_local: true, ..self }
    }

    /// Its target is always [`OperationTarget::server`].
    pub const fn global(self) -> Self {
        Self { is_global: true, ..self }
    }

    /// Backends call it for each message or item.
    pub const fn traffic(self) -> Self {
        Self { is_traffic: true, ..self }
    }

    /// It has no command of its own. This command calls it, such as `backup`.
    pub const fn part_of(self, command: &'static str) -> Self {
        Self { part_of: Some(command), ..self }
    }

    /// Its name in the log and in messages, such as `user add`. [`crate::cli::command_name`] gives the words to type.
    pub fn command(&self) -> String {
        self.part_of.map_or_else(|| self.name.replace('.', " "), str::to_owned)
    }
}

/// The operation succeeded, and its changes are on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Done {
    /// Always true.
    pub done: bool,
    /// The ways in which the result differs from the request, if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Done {
    /// The result of an operation that has no other output.
    pub const OK: OperationResult = Ok(Self { done: true, warnings: Vec::new() });

    /// The result for people: this line, and then the warnings.
    pub(crate) fn lines(&self, first: &str) -> Vec<String> {
        let mut lines = vec![first.to_owned()];
        lines.extend(self.warnings.iter().cloned());
        lines
    }
}

/// A page of a list. `P` says how to ask for the next one, and describes the page in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "", rename = "{T}Page")]
pub struct ResultPage<T, P = LastEntryCursor> {
    /// The entries.
    pub entries: Vec<T>,
    /// True if more entries may follow.
    pub has_more: bool,
    /// The cursor for the next page.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub position: P,
}

/// A page of a list. To get the next page, pass the address or name of the last entry as `after`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastEntryCursor {}

impl<T> ResultPage<T> {
    pub(crate) fn new(entries: Vec<T>, has_more: bool) -> Self {
        Self { entries, has_more, position: LastEntryCursor {} }
    }
}
