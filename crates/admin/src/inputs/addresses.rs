//! Addresses as inputs. They are prepared on the way in.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use stentor_xmpp::{BareJid, Jid, JidError};

use super::text_input;

macro_rules! address {
    ($(#[$doc:meta])* $name:ident($inner:ty), $parse:expr, $schema:literal, $format:literal, $example:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name(pub $inner);

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                $parse(text).map(Self).map_err(|error| error.to_string())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl Deref for $name {
            type Target = $inner;

            fn deref(&self) -> &$inner {
                &self.0
            }
        }

        text_input!($name, $schema, $format, $example);
    };
}

address! {
    /// The address of an account: `name@domain`.
    AccountJid(BareJid), account, "Account", "account", "juliet@example.org"
}
address! {
    /// The id and the domain of a group.
    GroupJid(BareJid), group, "Group", "group", "sales@example.org"
}
address! {
    /// The address of a room.
    RoomJid(BareJid), account, "Room", "room", "lounge@rooms.example.org"
}
address! {
    /// The address of an account, or a domain for all its users.
    AccountOrDomainJid(BareJid), person, "Person", "address", "romeo@example.org"
}
address! {
    /// The address of one session, or of an account for all its sessions.
    SessionJid(Jid), session, "Session", "session", "juliet@example.org/phone"
}
address! {
    /// Any address.
    AnyJid(Jid), any, "Address", "address", "romeo@example.org"
}
address! {
    /// A domain.
    DomainInput(String), domain, "Domain", "domain", "example.org"
}

/// The reason why a text is not the wanted kind of address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// One of its parts is invalid.
    #[error(transparent)]
    Part(#[from] JidError),
    /// It names a session in place of an account.
    #[error("write an account as name@domain, without a resource")]
    NotBare,
    /// It names a domain in place of a session.
    #[error("write one session as name@domain/resource, or all of an account as name@domain")]
    NotSession,
    /// It breaks this rule, which needs no term of the protocol.
    #[error("{0}")]
    Rule(&'static str),
}

impl AddressError {
    /// Checks the text of a field with this [format](crate::InputField::format). `None` if it is valid, or the format is
    /// not that of an address.
    pub fn find(text: &str, format: &str) -> Option<Self> {
        match format {
            "account" | "room" => account(text).err(),
            "group" => group(text).err(),
            "session" => session(text).err(),
            "address" => any(text).err(),
            "domain" => domain(text).err(),
            _ => None,
        }
    }

    /// The reason for people who do not know the terms of the protocol.
    pub fn in_plain_words(self) -> &'static str {
        match self {
            Self::Part(JidError::Local) => {
                "the part before the @ must be a short name without spaces and without any of \" & ' / : < >"
            }
            Self::Part(JidError::Domain) => "the domain must be a name such as example.org, without spaces",
            Self::Part(JidError::Resource) => {
                "the part after the / is empty, too long or has a character that is not allowed"
            }
            Self::NotBare => "write an account as name@domain, without a /",
            Self::NotSession => {
                "write one session as name@domain/device, or all of an account as name@domain"
            }
            Self::Rule(rule) => rule,
        }
    }
}

fn any(text: &str) -> Result<Jid, AddressError> {
    Ok(Jid::parse(text)?)
}

fn account(text: &str) -> Result<BareJid, AddressError> {
    if text.contains('/') {
        return Err(AddressError::NotBare);
    }
    let jid = BareJid::parse(text)?;
    if jid.local().is_none() {
        return Err(AddressError::Rule("write an account as name@domain"));
    }
    Ok(jid)
}

fn group(text: &str) -> Result<BareJid, AddressError> {
    if !text.contains('@') || text.contains('/') {
        return Err(AddressError::Rule("write a group as id@domain"));
    }
    account(text)
}

fn person(text: &str) -> Result<BareJid, AddressError> {
    if text.contains('@') {
        return account(text);
    }
    Ok(BareJid::parse(&domain(text)?)?)
}

fn session(text: &str) -> Result<Jid, AddressError> {
    let jid = any(text)?;
    if jid.local().is_none() {
        return Err(AddressError::NotSession);
    }
    Ok(jid)
}

fn domain(text: &str) -> Result<String, AddressError> {
    if text.contains('/') {
        return Err(AddressError::Rule("a domain must not contain /"));
    }
    let jid = BareJid::parse(text)?;
    if jid.local().is_some() {
        return Err(AddressError::Rule("a domain must not contain @"));
    }
    // RFC 1035 2.3.4 limits the length of a label in the form that DNS uses.
    let ascii = idna::domain_to_ascii(jid.domain()).unwrap_or_else(|_| jid.domain().to_owned());
    if !jid.domain().starts_with('[') && ascii.split('.').any(|label| label.len() > 63) {
        return Err(AddressError::Rule("each label of a domain must be at most 63 bytes long"));
    }
    Ok(jid.domain().to_owned())
}
