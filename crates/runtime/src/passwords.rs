//! The minimum length of a new password. Imported passwords are not new, and keep their length.

use crate::start::{RuntimeHandle, RuntimeShared};

/// The minimum length of a password that a user chooses, unless the operator configures one. Commands warn below it.
pub const PASSWORD_LENGTH_RECOMMENDED: usize = 10;

/// Where a password is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordOrigin {
    /// On a web page.
    Page,
    /// In a user's app.
    App,
    /// In a command or the API. Unless the operator configures a minimum, any length is accepted.
    Operator,
}

impl RuntimeShared {
    fn password_length_min(&self, origin: PasswordOrigin) -> usize {
        match (*self.password_length_min.lock(), origin) {
            (None, PasswordOrigin::Operator) => 0,
            (None, _) | (Some(0), PasswordOrigin::Page) => PASSWORD_LENGTH_RECOMMENDED,
            (Some(length), _) => length,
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
    /// Sets the configured minimum length, which applies to all origins. With 0, web pages keep their own.
    pub fn set_password_length_min(&self, length: Option<u64>) {
        *self.shared.password_length_min.lock() =
            length.map(|length| length.try_into().unwrap_or(usize::MAX));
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
