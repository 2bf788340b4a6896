//! Directed presence, and requests to a device.

use super::{Connection, Destination, Model, Place, Verdict};
use crate::cast::{Device, Person};

impl Model {
    pub(super) fn send_presence(&mut self, by: Device, to: Device) {
        let may_be_withheld = self.is_banned_at(to.person, by.person.domain());
        let reach = self.may_reach_device(by.person, to.person) & Verdict::open_if(may_be_withheld);
        self.send_to_device(by.person, to, reach);
        if !self.blocks(by.person, to.person) {
            // Presence to somebody who sees it anyway gives no exemption that outlasts the contact.
            let is_no_contact = !self.is_contact(by.person, to.person);
            // The manual leaves open whether presence that the sender's ban stops counts as sent. An exemption from
            // before the ban stays.
            let is_stopped = self.is_banned_at(by.person, to.person.domain());
            let is_recorded = is_no_contact & Verdict::open_if(is_stopped);
            let recipients = self.account_mut(by.person).presence_recipients.entry(by).or_default();
            let recipient = recipients.entry(to.person).or_default();
            *recipient = (*recipient | is_recorded) & Verdict::open_if(may_be_withheld);
        }
    }

    /// The recipients that `is_ended` selects learn that the device is unavailable. That ends their own presence to it
    /// (RFC 6121 4.6.1).
    pub(super) fn end_directed_presence(&mut self, device: Device, is_ended: impl Fn(&Self, Person) -> bool) {
        let recipients = self.account(device.person).presence_recipients.get(&device);
        let ended: Vec<Person> = recipients
            .into_iter()
            .flat_map(|all| all.keys().copied())
            .filter(|person| is_ended(self, *person))
            .collect();
        for recipient in ended {
            self.account_mut(device.person).presence_recipients.entry(device).or_default().remove(&recipient);
            for sent in self.account_mut(recipient).presence_recipients.values_mut() {
                if let Some(verdict) = sent.get_mut(&device.person) {
                    *verdict = *verdict & Verdict::Maybe;
                }
            }
        }
    }

    pub(super) fn call(&mut self, author: Person, to: Device) {
        let reach = self.may_reach_device(author, to.person);
        self.send_to_device(author, to, reach);
        if reach.is_possible() {
            self.notify(to.person);
        }
    }

    /// Whether a client of the account has sent presence to the other person in its present session.
    pub(super) fn has_sent_presence(&self, person: Person, to: Person) -> Verdict {
        let sessions = self.account(person).presence_recipients.values();
        sessions.filter_map(|recipients| recipients.get(&to)).copied().max().unwrap_or_default()
    }

    /// Nothing is stored for a device that has no stream.
    fn send_to_device(&mut self, author: Person, to: Device, reach: Verdict) {
        self.create_secret(Some(author), Place::Direct, !self.blocks(author, to.person));
        if reach.is_possible() && self.connection(to) != Connection::Offline {
            self.current_secret().readers.insert(to.person);
        }
        if reach.is_certain() && self.is_online(to) {
            self.expect(Destination::Stream(to));
        }
    }

    fn may_reach_device(&self, sender: Person, recipient: Person) -> Verdict {
        if self.blocks(sender, recipient) {
            return Verdict::No;
        }
        if !recipient.is_local() {
            return self.may_request(sender, recipient);
        }
        (self.passes_block_list(sender, recipient) | self.has_sent_presence(recipient, sender))
            & !self.refuses(recipient, sender)
    }
}
