//! Reads what a person types into a field for an address: a whole address, or only the name before the `@`.
//!
//! Programs send exact addresses, so the API and scripts do not use this.

use serde_json::Value;
use stentor_xmpp::BareJid;

use super::AccountJid;
use crate::operations::shared::invited_people::invitations_for;
use crate::{AdminContext, Caller, ControlError, FieldKind, InputField, OperationEntry, OperationResult};

/// The meaning of a typed text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TypedAddress<'a> {
    /// A whole address, or a domain with a final dot.
    Exact(&'a str),
    /// The name of an account, a group or a room.
    Name(&'a str),
    /// A word in a field that also takes domains. `anna.chen` can be either.
    NameOrDomain(&'a str),
}

impl<'a> TypedAddress<'a> {
    /// Reads the text of a field with this [format](InputField::format). Blanks and byte-order marks around it are ignored.
    pub(crate) fn read(text: &'a str, format: &str) -> Self {
        let text = text.trim_matches(|character: char| character.is_whitespace() || character == '\u{feff}');
        let takes_domain = format == "address";
        if text.is_empty() || text.contains(['@', '/']) || takes_domain && text.ends_with('.') {
            Self::Exact(text)
        } else if takes_domain {
            Self::NameOrDomain(text)
        } else {
            Self::Name(text)
        }
    }
}

/// Writes an address so that a form reads it as exactly this address, even if an account is named like the domain.
pub fn exact_address(address: &str) -> String {
    match TypedAddress::read(address, "address") {
        TypedAddress::NameOrDomain(domain) => format!("{domain}."),
        TypedAddress::Exact(_) | TypedAddress::Name(_) => address.to_owned(),
    }
}

impl AccountJid {
    /// Reads an account's address, or its name in `domain`. `None` if it is neither.
    pub fn from_typed(text: &str, domain: &str) -> Option<Self> {
        match TypedAddress::read(text, "account") {
            TypedAddress::Exact(address) => address.parse().ok(),
            TypedAddress::Name(name) | TypedAddress::NameOrDomain(name) => {
                format!("{name}@{domain}").parse().ok()
            }
        }
    }
}

impl AdminContext {
    /// Completes the names in the input of a form to addresses in `domain`.
    ///
    /// # Errors
    /// A word is neither a username nor a domain of this server, or the store has not responded.
    pub async fn complete_addresses(
        &self,
        caller: &Caller,
        entry: &OperationEntry,
        domain: &str,
        input: &mut Value,
    ) -> OperationResult<()> {
        for field in entry.fields() {
            if field.kind != FieldKind::Address {
                continue;
            }
            let values = match input.get_mut(&field.name) {
                Some(Value::Array(values)) => values.as_mut_slice(),
                Some(value) => std::slice::from_mut(value),
                None => continue,
            };
            for value in values {
                if let Value::String(text) = value {
                    *text = self.complete_address(caller, &field, domain, text).await?;
                }
            }
        }
        Ok(())
    }

    async fn complete_address(
        &self,
        caller: &Caller,
        field: &InputField,
        domain: &str,
        text: &str,
    ) -> OperationResult<String> {
        if field.format == "group" && !text.is_empty() && !text.contains('@') {
            return self.typed_group(caller, domain, text.trim_matches('\u{feff}').trim()).await;
        }
        Ok(match TypedAddress::read(text, &field.format) {
            TypedAddress::Exact(address) => address.to_owned(),
            TypedAddress::Name(name) if field.format == "room" => {
                format!("{name}@{}", self.hosts().muc_domain(domain).unwrap_or(domain))
            }
            TypedAddress::Name(name) => format!("{name}@{domain}"),
            TypedAddress::NameOrDomain(word) => self.person_or_domain(caller, word, domain).await?,
        })
    }

    /// The address of the person with this username, or else the domain of this server with this name. Any other word
    /// is refused: it may be a mistyped username as well as a domain, and a wrong guess would look like a success.
    async fn person_or_domain(&self, caller: &Caller, word: &str, domain: &str) -> OperationResult<String> {
        let address = format!("{word}@{domain}");
        if self.is_username(caller, word, domain).await? {
            return Ok(address);
        }
        if self.host_of(word).is_some() {
            return Ok(word.to_owned());
        }
        Err(ControlError::bad_request(format!(
            "there is no account {address:.160}. Correct the name, type a whole address, or add a final dot \
             if you mean a domain"
        )))
    }

    /// True if an account or an invited person has this name. A limited caller must not learn that of another domain.
    async fn is_username(&self, caller: &Caller, name: &str, domain: &str) -> OperationResult<bool> {
        let is_visible = caller.domain.as_deref().is_none_or(|own| own == domain);
        match BareJid::new(Some(name), domain) {
            Ok(account) if is_visible => Ok(self.permits(&account).await?.status.exists
                || !invitations_for(self, &account).await?.is_empty()),
            _ => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TypedAddress::{Exact, Name, NameOrDomain};
    use super::*;

    #[test]
    fn text_is_an_address_or_a_name() {
        for (text, format, expected) in [
            ("\u{feff} anna@example.org\u{a0}", "account", Exact("anna@example.org")),
            ("anna.chen", "account", Name("anna.chen")),
            ("anna.jr.", "account", Name("anna.jr.")),
            ("anna.chen ", "address", NameOrDomain("anna.chen")),
            ("spam.example.", "address", Exact("spam.example.")),
            ("spam.example/bot", "address", Exact("spam.example/bot")),
            (" ", "room", Exact("")),
        ] {
            assert_eq!(TypedAddress::read(text, format), expected, "{text:?} as {format}");
        }
        assert_eq!(["spam.example", "a@b", ""].map(exact_address), ["spam.example.", "a@b", ""]);
    }
}
