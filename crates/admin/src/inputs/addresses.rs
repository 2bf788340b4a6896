//! Addresses as inputs. They are prepared on the way in.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use stentor_xmpp::{BareJid, Jid};

use super::text_input;

macro_rules! address {
    ($(#[$doc:meta])* $name:ident($inner:ty), $parse:expr, $schema:literal, $format:literal, $example:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name(pub $inner);

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                $parse(text).map(Self)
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

fn any(text: &str) -> Result<Jid, String> {
    Jid::parse(text).map_err(|error| error.to_string())
}

fn account(text: &str) -> Result<BareJid, String> {
    if text.contains('/') {
        return Err("write an account as name@domain, without a resource".to_owned());
    }
    let jid = BareJid::parse(text).map_err(|error| error.to_string())?;
    if jid.local().is_none() {
        return Err("write an account as name@domain".to_owned());
    }
    Ok(jid)
}

fn group(text: &str) -> Result<BareJid, String> {
    if !text.contains('@') || text.contains('/') {
        return Err("write a group as id@domain".to_owned());
    }
    account(text)
}

fn person(text: &str) -> Result<BareJid, String> {
    if text.contains('@') {
        return account(text);
    }
    BareJid::parse(&domain(text)?).map_err(|error| error.to_string())
}

fn session(text: &str) -> Result<Jid, String> {
    let jid = any(text)?;
    if jid.local().is_none() {
        return Err(
            "write one session as name@domain/resource, or all of an account as name@domain".to_owned()
        );
    }
    Ok(jid)
}

fn domain(text: &str) -> Result<String, String> {
    if text.contains('/') {
        return Err("a domain must not contain /".to_owned());
    }
    let jid = BareJid::parse(text).map_err(|error| error.to_string())?;
    if jid.local().is_some() {
        return Err("a domain must not contain @".to_owned());
    }
    // RFC 1035 2.3.4 limits the length of a label in the form that DNS uses.
    let ascii = idna::domain_to_ascii(jid.domain()).unwrap_or_else(|_| jid.domain().to_owned());
    if !jid.domain().starts_with('[') && ascii.split('.').any(|label| label.len() > 63) {
        return Err("each label of a domain must be at most 63 bytes long".to_owned());
    }
    Ok(jid.domain().to_owned())
}
