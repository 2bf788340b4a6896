//! The side of an operation that runs in the command's process.

use std::path::PathBuf;

use serde_json::Value;
use stentor_xmpp::BareJid;

use super::{CliError, CliOutput, password};
use crate::inputs::PasswordInput;
use crate::socket::{ControlClient, ServerProcess};
use crate::{ControlErrorKind, Operation, OperationMetadata, ResultPage};

/// A command's connection to the running server, and its output.
#[derive(Debug)]
pub struct CliSession {
    /// Prints results and warnings.
    pub output: CliOutput,
    socket: PathBuf,
}

impl CliSession {
    /// Creates a session for the server that listens on this socket.
    pub fn new(socket: PathBuf, output: CliOutput) -> Self {
        Self { output, socket }
    }

    /// A new connection. Each call has its own, because the server does not wait while somebody types, or while a
    /// slow reader takes the output.
    ///
    /// # Errors
    /// No server is running.
    pub fn connect(&self) -> Result<ControlClient, CliError> {
        Ok(ControlClient::connect(&self.socket)?)
    }

    /// Calls an operation in the server, and prints its progress.
    ///
    /// # Errors
    /// No server is running, or the operation has failed.
    pub fn call<O: Operation>(&mut self, operation: &O) -> Result<O::Output, CliError> {
        let output =
            self.call_by_name(&O::METADATA, serde_json::to_value(operation).map_err(unexpected_response)?)?;
        serde_json::from_value(output).map_err(unexpected_response)
    }

    fn call_by_name(&self, metadata: &OperationMetadata, input: Value) -> Result<Value, CliError> {
        Ok(self.connect()?.call(metadata, input, &|text| self.output.print_progress(text))?)
    }

    /// Calls an operation, and prints its output.
    ///
    /// # Errors
    /// No server is running, or the operation has failed.
    pub fn call_and_print<O: Operation>(&mut self, operation: &O) -> Result<O::Output, CliError> {
        let output = self.call(operation)?;
        self.output.print(&output, |output| operation.format_output(output))?;
        match operation.failure(&output) {
            Some(failure) => Err(failure.into()),
            None => Ok(output),
        }
    }

    /// Fetches the entries of all pages. `advance` sets the operation to continue after an entry.
    ///
    /// # Errors
    /// No server is running, or the operation has failed.
    pub fn fetch_all_pages<T, O: Operation<Output = ResultPage<T>>>(
        &mut self,
        operation: &mut O,
        advance: fn(&mut O, &T),
    ) -> Result<Vec<T>, CliError> {
        let mut entries = Vec::new();
        loop {
            let page = self.call(operation)?;
            let cursor = if page.has_more { page.entries.last() } else { None };
            let is_last = cursor.is_none();
            if let Some(cursor) = cursor {
                advance(operation, cursor);
            }
            entries.extend(page.entries);
            if is_last {
                return Ok(entries);
            }
        }
    }

    /// Prints all pages as one list.
    ///
    /// # Errors
    /// No server is running, or the operation has failed.
    pub fn print_all_pages<T: serde::Serialize, O: Operation<Output = ResultPage<T>>>(
        &mut self,
        mut operation: O,
        advance: fn(&mut O, &T),
    ) -> Result<(), CliError> {
        let all = ResultPage::new(self.fetch_all_pages(&mut operation, advance)?, false);
        self.output.print(&all.entries, |_| operation.format_output(&all))
    }

    /// Fills in a new password for this account or person: from its option, the standard input, or the terminal.
    ///
    /// # Errors
    /// No server is running, which is checked before prompting. Or the text is not a valid password.
    pub fn read_password(
        &self,
        password: &mut PasswordInput,
        account: &impl std::fmt::Display,
    ) -> Result<(), CliError> {
        self.connect()?;
        *password = password::read(password, account, &self.output)?;
        Ok(())
    }

    /// Fills in a password or token that is only tried. It stays missing if none is given.
    pub(crate) fn read_unvalidated_password(
        &self,
        password: &mut PasswordInput,
        account: &BareJid,
    ) -> Result<(), CliError> {
        self.connect()?;
        *password = password::read_unvalidated(password, account)?;
        Ok(())
    }

    /// The server's process, if the system knows it.
    pub(crate) fn server_process(&self) -> Result<Option<ServerProcess>, CliError> {
        Ok(self.connect()?.server_process())
    }
}

/// The error for a response that cannot be parsed, which a server of another build may send.
fn unexpected_response(error: serde_json::Error) -> CliError {
    CliError::new(
        ControlErrorKind::Fault,
        format!(
            "this command and the running server have incompatible versions ({error}); restart the server, \
         or use the same version of stentor"
        ),
    )
}
