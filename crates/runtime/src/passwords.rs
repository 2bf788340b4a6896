//! The minimum length of a new password. Imported passwords are not new, and keep their length.

use std::sync::atomic::Ordering;

use crate::start::{RuntimeHandle, RuntimeShared};

/// The minimum length on web pages, unless the operator configures one. Commands warn below it.
pub const PASSWORD_LENGTH_RECOMMENDED: usize = 10;

/// Where a password is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordOrigin {
    /// On a web page.
    Page,
    /// In a client, a command or the API. Unless the operator configures a minimum, any length is accepted.
    Program,
}

impl RuntimeShared {
    fn password_length_min(&self, origin: PasswordOrigin) -> usize {
        match (self.password_length_min.load(Ordering::Relaxed), origin) {
            (0, PasswordOrigin::Page) => PASSWORD_LENGTH_RECOMMENDED,
            (length, _) => length,
        }
    }

    pub(crate) fn check_password_length(&self, password: &str, origin: PasswordOrigin) -> Result<(), String> {
        match self.password_length_min(origin) {
            length if password.chars().count() < length => {
                Err(format!("the password needs at least {length} characters"))
            }
            _ => Ok(()),
        }
    }
}

impl RuntimeHandle {
    /// Sets the minimum length for all origins. 0 means that none is configured.
    pub fn set_password_length_min(&self, length: u64) {
        self.shared.password_length_min.store(length.try_into().unwrap_or(usize::MAX), Ordering::Relaxed);
    }

    /// The minimum number of characters of a new password.
    pub fn password_length_min(&self, origin: PasswordOrigin) -> usize {
        self.shared.password_length_min(origin)
    }

    /// Refuses a new password that is too short.
    ///
    /// # Errors
    /// The text names the length.
    pub fn check_password_length(&self, password: &str, origin: PasswordOrigin) -> Result<(), String> {
        self.shared.check_password_length(password, origin)
    }
}
