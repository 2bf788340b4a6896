//! A room (XEP-0045) from a client's point of view.

use std::fmt;
use std::io::Write;
use std::str::FromStr;

use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::target::expect_result;

/// The type of the configuration form (15.5.3).
const CONFIGURATION: &str = "http://jabber.org/protocol/muc#roomconfig";

/// A field of the configuration form, and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoomConfigField {
    name: String,
    value: String,
}

impl FromStr for RoomConfigField {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, value) = text.split_once('=').ok_or("not of the form FIELD=VALUE")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}

impl fmt::Display for RoomConfigField {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "<field var='{}'><value>{}</value></field>", escape(&self.name), escape(&self.value))
    }
}

/// A room's address.
#[derive(Clone, Debug)]
pub(crate) struct TargetRoom(pub(crate) String);

impl TargetRoom {
    /// Enters with this nickname, and waits for the client's own presence (7.2.2). If the room is new, the client
    /// accepts its default configuration (10.1.2). Returns the number of other occupants whose presence was received.
    pub(crate) async fn enter(
        &self,
        link: &mut ClientLink,
        nick: &str,
        status: &str,
    ) -> Result<u64, ClientError> {
        let Self(room) = self;
        let _ = write!(
            link.begin_stanza(),
            "<presence to='{room}/{nick}'><status>{status}</status>\
             <x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>"
        );
        link.end_stanza();
        let mut text = String::new();
        let mut occupants = 0;
        loop {
            link.read_element(&mut text).await?;
            if !self.is_presence(&text) {
                continue;
            }
            if element::attribute(&text, "type") == Some("error") {
                return Err(ClientError::Rejected { stage: "entering a room", response: text });
            }
            if has_status(&text, "110") {
                break;
            }
            occupants += u64::from(element::attribute(&text, "type").is_none());
        }
        if has_status(&text, "201") {
            self.configure(link, &[]).await?;
        }
        Ok(occupants)
    }

    /// Changes these fields of the room's configuration (10.2).
    pub(crate) async fn configure(
        &self,
        link: &mut ClientLink,
        fields: &[RoomConfigField],
    ) -> Result<(), ClientError> {
        let Self(room) = self;
        let kind = RoomConfigField { name: "FORM_TYPE".to_owned(), value: CONFIGURATION.to_owned() };
        // 10.1.2: a form without any field accepts the configuration as it is.
        let kind = if fields.is_empty() { None } else { Some(&kind) };
        let fields: String = kind.into_iter().chain(fields).map(RoomConfigField::to_string).collect();
        let _ = write!(
            link.begin_stanza(),
            "<iq type='set' id='room' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
             <x xmlns='jabber:x:data' type='submit'>{fields}</x></query></iq>"
        );
        link.end_stanza();
        expect_result(link, "configuring a room", &mut String::new()).await
    }

    /// Leaves the room, and waits for its confirmation (7.14).
    pub(crate) async fn leave(
        &self,
        link: &mut ClientLink,
        nick: &str,
        status: &str,
    ) -> Result<(), ClientError> {
        let Self(room) = self;
        let _ = write!(
            link.begin_stanza(),
            "<presence to='{room}/{nick}' type='unavailable'><status>{status}</status></presence>"
        );
        link.end_stanza();
        let mut text = String::new();
        loop {
            link.read_element(&mut text).await?;
            let is_own = self.is_presence(&text) && has_status(&text, "110");
            if is_own && element::attribute(&text, "type") == Some("unavailable") {
                return Ok(());
            }
        }
    }

    /// True if this is the presence of an occupant. Some rooms also send presence from their own address.
    fn is_presence(&self, text: &str) -> bool {
        let from = element::attribute(text, "from").unwrap_or_default();
        let nick = from.strip_prefix(&*escape(&self.0)).and_then(|rest| rest.strip_prefix('/'));
        element::name(text) == "presence" && nick.is_some()
    }
}

/// True if a presence stanza of the room has this status code (15.6).
pub(crate) fn has_status(text: &str, code: &str) -> bool {
    let mut rest = text;
    while let Some(status) = element::descendant(rest, "status") {
        if element::attribute(status, "code") == Some(code) {
            return true;
        }
        rest = status;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_presence_is_recognised_by_status_code() {
        let presence = "<presence from='r@x/n'><status>110</status><x><item/><status code=\"201\"/>\
                        <status code='110'/></x></presence>";
        assert!(has_status(presence, "110") && has_status(presence, "201"));
        assert!(!has_status(presence, "100") && !has_status("<presence/>", "110"));
        let room = TargetRoom("r@x".to_owned());
        assert!(room.is_presence(presence) && !room.is_presence("<presence from='r@x'/>"));
    }

    #[test]
    fn field_value_may_contain_equals_sign_and_markup() {
        let field = RoomConfigField::from_str("a=b=<c>").map(|field| field.to_string());
        assert_eq!(field.as_deref(), Ok("<field var='a'><value>b=&lt;c&gt;</value></field>"));
        assert!(RoomConfigField::from_str("a").is_err());
    }
}
