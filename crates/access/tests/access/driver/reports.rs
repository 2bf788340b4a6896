//! Reports about a room's messages, and a moderator's view of them.

use super::Driver;
use super::stanzas::{nickname, occupant_jid};
use crate::cast::{Device, Domain, Person, Room};
use crate::channels::Output;
use crate::model::Model;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::reports::{self, UserReport};
use stentor_scenarios::key;

impl Driver {
    /// Reports both nicknames that the author may have written under.
    pub(super) fn report(&mut self, by: Device, room: Room, author: Person, model: &Model) {
        let id = self.marker_ids.get(&model.last_text_in(room, Some(author)).unwrap()).unwrap();
        let message = format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{}' id='{id}'/>", room.jid());
        let report = format!(
            "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>{message}</report>"
        );
        for (name, content) in [("block", report.as_str()), ("unblock", "")] {
            let item = |is_renamed| {
                format!("<item jid='{}'>{content}</item>", occupant_jid(room, &nickname(author, is_renamed)))
            };
            let payload = format!("<{name} xmlns='urn:xmpp:blocking'>{}{}</{name}>", item(false), item(true));
            self.send_iq(by, "set", by.person.jid(), &payload);
        }
    }

    fn reports_of(&self, domain: Domain) -> Vec<UserReport> {
        reports::parse_reports(
            &self.scenario.read(domain.name(), &[reports::page_query(None, None, 1_000, 0)]),
        )
        .0
    }

    /// Reads the reports and their copies from the store, as `report.list` and `report.show` do.
    pub(super) fn read_reports(&mut self, domain: Domain) {
        for report in self.reports_of(domain) {
            let copies = self.scenario.read(domain.name(), &[reports::copies_query(&report.id())]);
            self.outputs.push(Output::Api(serde_json::json!((report, reports::parse_copies(&copies[0])))));
        }
    }

    pub(super) fn dismiss_reports(&mut self, domain: Domain) {
        let ids = self.reports_of(domain).iter().map(UserReport::id).collect();
        self.command(key(domain.name()), AdminCommand::Dismiss(ids).to_command());
    }
}
