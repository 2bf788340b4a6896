//! A person in a room's list of members.

use std::fmt;
use std::str::FromStr;

use super::{AccountJid, text_input};

/// An address with an optional nickname: `ADDRESS` or `ADDRESS=NICKNAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomMemberInput {
    /// The person's address.
    pub jid: AccountJid,
    /// The person's nickname in the room.
    pub nickname: Option<String>,
}

impl FromStr for RoomMemberInput {
    type Err = String;

    /// The name of an account can have `=`, but a domain cannot.
    fn from_str(text: &str) -> Result<Self, String> {
        let domain = text.find('@').unwrap_or(0);
        let separator = text.match_indices('=').map(|(index, _)| index).find(|index| *index > domain);
        let (address, rest) = text.split_at(separator.unwrap_or(text.len()));
        Ok(Self {
            jid: address.parse()?,
            nickname: rest.strip_prefix('=').map(|nickname| nickname.trim().to_owned()),
        })
    }
}

impl fmt::Display for RoomMemberInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.nickname {
            Some(nickname) => write!(f, "{}={nickname}", self.jid),
            None => self.jid.fmt(f),
        }
    }
}

text_input!(RoomMemberInput, "Member", "member", "juliet@example.org=Juliet");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nickname_follows_the_domain() {
        for (text, jid, nickname) in [
            ("juliet@example.org", "juliet@example.org", None),
            ("juliet@example.org=Juliet C.", "juliet@example.org", Some("Juliet C.")),
            ("a=b@example.org=x=y@z", "a=b@example.org", Some("x=y@z")),
        ] {
            let member: RoomMemberInput = text.parse().unwrap();
            assert_eq!((member.jid.as_str(), member.nickname.as_deref()), (jid, nickname));
            assert_eq!(member.to_string(), text);
        }
        assert!("Juliet=x".parse::<RoomMemberInput>().is_err());
    }
}
