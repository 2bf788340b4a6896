//! The side of an operation that runs in the command's process.

use std::path::PathBuf;

use serde_json::Value;
use stentor_xmpp::BareJid;

use super::{Failure, Output, password};
use crate::inputs::Password;
use crate::socket::ControlClient;
use crate::socket::ServerProcess;
use crate::{About, ControlErrorKind, Operation, Page};

/// A command's connection to the running server, and its output.
#[derive(Debug)]
pub struct Terminal {
    /// Prints answers and warnings.
    pub output: Output,
    socket: PathBuf,
}

impl Terminal {
    /// For the server that listens on this socket.
    pub fn new(socket: PathBuf, output: Output) -> Self {
        Self { output, socket }
    }

    /// A new connection. Each call has its own, because the server does not wait while somebody types, or while a
    /// slow reader takes the output.
    ///
    /// # Errors
    /// No server is running.
    pub fn connect(&self) -> Result<ControlClient, Failure> {
        Ok(ControlClient::connect(&self.socket)?)
    }

    /// Calls an operation in the server, and prints its progress.
    ///
    /// # Errors
    /// No server is running, or the operation has failed.
    pub fn call<O: Operation>(&mut self, operation: &O) -> Result<O::Output, Failure> {
        let output = self.call_by_name(&O::ABOUT, serde_json::to_value(operation).map_err(unexpected)?)?;
        serde_json::from_value(output).map_err(unexpected)
    }

    fn call_by_name(&self, about: &About, input: Value) -> Result<Value, Failure> {
        Ok(self.connect()?.ask(about, input, &|text| self.output.progress(text))?)
    }

    /// Calls an operation, and prints its answer.
    ///
    /// # Errors
    /// The same.
    pub fn show<O: Operation>(&mut self, operation: &O) -> Result<O::Output, Failure> {
        let output = self.call(operation)?;
        self.output.print(&output, |output| operation.lines(output))?;
        Ok(output)
    }

    /// The entries of all pages. `advance` makes the operation ask for those after an entry.
    ///
    /// # Errors
    /// The same.
    pub fn pages<T, O: Operation<Output = Page<T>>>(
        &mut self,
        operation: &mut O,
        advance: fn(&mut O, &T),
    ) -> Result<Vec<T>, Failure> {
        let mut entries = Vec::new();
        loop {
            let page = self.call(operation)?;
            let last = page.entries.last().filter(|_| page.has_more);
            let is_last = last.inspect(|last| advance(operation, last)).is_none();
            entries.extend(page.entries);
            if is_last {
                return Ok(entries);
            }
        }
    }

    /// Prints all pages as one list.
    ///
    /// # Errors
    /// The same.
    pub fn show_pages<T: serde::Serialize, O: Operation<Output = Page<T>>>(
        &mut self,
        mut operation: O,
        advance: fn(&mut O, &T),
    ) -> Result<(), Failure> {
        let all = Page::new(self.pages(&mut operation, advance)?, false);
        self.output.print(&all.entries, |_| operation.lines(&all))
    }

    /// Fills in a new password for this account: from its option, the standard input, or the terminal.
    ///
    /// # Errors
    /// No server is running, so that nobody types in vain. Or the text cannot be a password.
    pub fn read_password(&self, password: &mut Password, account: &BareJid) -> Result<(), Failure> {
        self.connect()?;
        *password = password::read(password, account, &self.output)?;
        Ok(())
    }

    /// Fills in a password or token that is only tried. It stays missing if none is given.
    pub(crate) fn read_password_to_try(
        &self,
        password: &mut Password,
        account: &BareJid,
    ) -> Result<(), Failure> {
        self.connect()?;
        *password = password::read_to_try(password, account)?;
        Ok(())
    }

    /// The server's process, if the system knows it.
    pub(crate) fn server_process(&self) -> Result<Option<ServerProcess>, Failure> {
        Ok(self.connect()?.server_process())
    }
}

/// The failure for an answer that cannot be read, which a server of another build may send.
fn unexpected(error: serde_json::Error) -> Failure {
    Failure::new(ControlErrorKind::Fault, format!("the server's version does not fit this command: {error}"))
}
