//! The least length of a new password. Imported passwords are not new, and keep their length.

use std::sync::atomic::Ordering;

use crate::start::{Administration, Shared};

/// The characters that pages ask for, unless the operator names a length. Commands warn below it.
pub const PASSWORD_LENGTH_ADVISED: usize = 10;

/// Where a password is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chooser {
    /// On a web page.
    Page,
    /// In a client, a command or the API. Unless the operator names a length, any will do.
    Program,
}

impl Shared {
    fn password_length_min(&self, chooser: Chooser) -> usize {
        match (self.password_length_min.load(Ordering::Relaxed), chooser) {
            (0, Chooser::Page) => PASSWORD_LENGTH_ADVISED,
            (length, _) => length,
        }
    }

    pub(crate) fn check_password_length(&self, password: &str, chooser: Chooser) -> Result<(), String> {
        match self.password_length_min(chooser) {
            length if password.chars().count() < length => {
                Err(format!("the password needs at least {length} characters"))
            }
            _ => Ok(()),
        }
    }
}

impl Administration {
    /// Sets the least length for every way. 0 names none.
    pub fn set_password_length_min(&self, length: u64) {
        self.shared.password_length_min.store(length.try_into().unwrap_or(usize::MAX), Ordering::Relaxed);
    }

    /// The characters that a new password needs.
    pub fn password_length_min(&self, chooser: Chooser) -> usize {
        self.shared.password_length_min(chooser)
    }

    /// Refuses a new password that is too short.
    ///
    /// # Errors
    /// The text names the length.
    pub fn check_password_length(&self, password: &str, chooser: Chooser) -> Result<(), String> {
        self.shared.check_password_length(password, chooser)
    }
}
