//! Sends stanzas and commands by each way into the server.

use super::stanzas::{KEYWORD, PUBSUB, reaction, with_sender};
use super::{Driver, message_id};
use crate::actions::{Content, Sender};
use crate::cast::{Device, Domain, Person, Token};
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::OnBehalfRequest;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_scenarios::key;
use stentor_xmpp::Stanza;

impl Driver {
    /// The text with the current action's token.
    pub(super) fn text(&self) -> String {
        format!("{KEYWORD} {:?}", self.token)
    }

    /// The children of a message. `previous` is the author's last text in the chat.
    pub(super) fn content(&self, content: Content, previous: Option<Token>) -> String {
        let id = message_id(previous.unwrap_or(Token(0)));
        let more = match content {
            Content::Text => String::new(),
            Content::DelayedText => "<delay xmlns='urn:xmpp:delay' stamp='2023-11-14T22:00:00Z'/>".to_owned(),
            Content::DisguisedText => format!("<event xmlns='{PUBSUB}#event'/>"),
            Content::MaskedText => format!(
                "<html xmlns='http://jabber.org/protocol/xhtml-im'><body xmlns='http://www.w3.org/1999/xhtml'>{}</body></html>",
                self.text()
            ),
            Content::Correction => format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>"),
            Content::Reaction => reaction("+"),
        };
        format!("<body>{}</body>{more}", self.text())
    }

    /// Sends a stanza from a local client, or from a user of the other server or the component.
    pub(super) fn send(&mut self, device: Device, xml: &str) {
        if device.person.is_local() {
            self.scenario.sends(&device.jid(), xml);
        } else {
            self.arrive(&with_sender(xml, &device.jid()));
        }
    }

    pub(super) fn send_iq(&mut self, by: Device, kind: &str, to: &str, payload: &str) {
        self.send(by, &format!("<iq type='{kind}' id='{}' to='{to}'>{payload}</iq>", self.stanza_id()));
    }

    pub(super) fn send_presence(&mut self, by: Device, attributes: &str, to: &str, payload: &str) {
        self.send(
            by,
            &format!("<presence{attributes} id='{}' to='{to}'>{payload}</presence>", self.stanza_id()),
        );
    }

    pub(super) fn send_message(&mut self, by: Sender, kind: &str, to: &str, payload: &str) {
        let message =
            format!("<message type='{kind}' id='{}' to='{to}'>{payload}</message>", self.stanza_id());
        match by {
            Sender::Client(device) => self.send(device, &message),
            Sender::Api(person) => self.submit(person.jid(), with_sender(&message, person.jid())),
            Sender::Component(person) => {
                let inner = with_sender(&message, person.jid()).replacen(' ', " xmlns='jabber:client' ", 1);
                self.arrive(&format!(
                    "<message from='{}' to='{}'><privilege xmlns='urn:xmpp:privilege:2'>\
                     <forwarded xmlns='urn:xmpp:forward:0'>{inner}</forwarded></privilege></message>",
                    Domain::Bridge.name(),
                    person.domain().name()
                ));
            }
        }
    }

    /// Sends a command of the operator. Returns the response, if it has one.
    pub(super) fn command(&mut self, key: EntityKey, command: EntityCommand) -> Option<Stanza> {
        match self.scenario.commands(key, command) {
            CommandReply::Done => None,
            CommandReply::Response(response) => {
                self.outcome.is_refused |= response.is_error();
                Some(response)
            }
            _ => {
                self.outcome.is_refused = true;
                None
            }
        }
    }

    pub(super) fn operator_request(&mut self, account: Person, request: Stanza) -> Option<Stanza> {
        self.command(key(account.jid()), EntityCommand::Request(request))
    }

    pub(super) fn submit(&mut self, address: &str, stanza: String) {
        let submission = StanzaSubmission { stanza, receipt: None, expired: Vec::new() };
        self.command(self.scenario.key_of(address), submission.command());
    }

    /// A backend sends a request in the account's name.
    pub(super) fn send_iq_as(&mut self, account: Person, to: &str, payload: &str) {
        let xml = format!("<iq type='set' id='{}' to='{to}'>{payload}</iq>", self.stanza_id());
        self.operator_request(account, OnBehalfRequest { xml }.to_iq());
    }
}
