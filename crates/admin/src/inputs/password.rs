//! A password as an input.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A password. In JSON it is a string. On the command line it is two options, and
/// [`CliSession::read_password`](crate::cli::CliSession::read_password) fills it in.
#[derive(Clone, Default, clap::Args)]
pub struct PasswordInput {
    /// The password. Other users can see it in the process list, and it is saved in the shell's history
    #[arg(long, conflicts_with = "password_stdin")]
    pub(crate) password: Option<String>,
    /// Read the password from the first line of standard input
    #[arg(long)]
    pub(crate) password_stdin: bool,
}

impl PasswordInput {
    /// This text as a password.
    pub fn new(text: String) -> Self {
        Self { password: Some(text), password_stdin: false }
    }

    /// True if none was given.
    pub fn is_missing(&self) -> bool {
        self.password.is_none()
    }

    /// Its text.
    pub fn into_text(self) -> String {
        self.password.unwrap_or_default()
    }
}

impl fmt::Debug for PasswordInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl Serialize for PasswordInput {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.password.as_deref().unwrap_or_default())
    }
}

impl<'de> Deserialize<'de> for PasswordInput {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The usual error would quote a password that was sent as a number.
        let text = String::deserialize(deserializer);
        text.map(Self::new).map_err(|_| serde::de::Error::custom("a password is required, as a string"))
    }
}

impl JsonSchema for PasswordInput {
    fn schema_name() -> Cow<'static, str> {
        "Password".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "password" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_not_shown() {
        assert!(!format!("{:?}", PasswordInput::new("secret".to_owned())).contains("secret"));
        assert!(!serde_json::from_str::<PasswordInput>("12345").unwrap_err().to_string().contains("12345"));
    }
}
