//! Where messages go. `room_messages.rs` has those of rooms.

use super::chats::ChatWith;

use super::{Connection, Destination, Model, Outcome, Place, Verdict};
use crate::actions::{Action, Address, Content, Rule, Sender};
use crate::cast::{Domain, Person, Token};

/// The number of actions by which a notification can follow its cause. Each takes at least a second.
const LATE_NOTIFICATION_ACTIONS: usize = 25;

impl Model {
    /// Applies an action that writes a token, or marks messages as read.
    pub(super) fn apply_message(&mut self, action: Action, outcome: &Outcome) {
        let verdict = self.verdict(action);
        let is_accepted = !outcome.is_refused;
        match action {
            Action::Chat { by, to, content } => self.chat(by, to, content),
            Action::ChatDuringPushOutage { by, to, is_blocked } => {
                self.chat(Sender::Client(by), to, Content::Text);
                if is_blocked {
                    self.block(to, Address::Person(by.person), true);
                    self.withdraw_notification(to);
                }
            }
            Action::SendPresence { by, to } => self.send_presence(by, to),
            Action::Call { by, to } => self.call(by.person, to),
            Action::RequestContact { by, to } => self.request_contact(by.person, to),
            Action::MarkChatRead { by, with, .. } => {
                let is_stored = self.is_stored_by_sender(Sender::Client(by), with);
                self.mark_chat_read(by.person, ChatWith::Person(with), is_stored);
            }
            Action::Announce(person) => self.announce(person),
            Action::MarkAnnouncementRead(by) => {
                let is_refused = self.has_rule(Rule::ScriptRefusesSending(by.person));
                self.mark_chat_read(by.person, ChatWith::Server, Verdict::open_if(is_refused));
            }
            Action::SayByApi { account, room } => {
                self.say(Some(account.desk()), room, Some(Content::Text), is_accepted)
            }
            Action::FloodAndLeave { by, room } => {
                self.room_mut(room).is_flooded = true;
                self.say(Some(by), room, Some(Content::Text), is_accepted);
                // The author is gone before the text comes back.
                self.expected.deliveries.retain(|(_, destination)| *destination != Destination::Stream(by));
            }
            Action::VisitWhileCatchingUp { device, room } => {
                self.room_mut(room).is_flooded = true;
                self.overflow_sleeping_streams(room);
                self.connect(device);
                self.grant_log(room, device.person);
                self.say(None, room, Some(Content::Text), is_accepted);
            }
            Action::Say { by, room, content } => self.say(Some(by), room, Some(content), is_accepted),
            Action::Post(room) => self.say(None, room, Some(Content::Text), is_accepted),
            Action::SetSubject { by, room } => self.say(Some(by), room, None, is_accepted),
            Action::Mention { by, room, person } => {
                self.say(Some(by), room, Some(Content::Text), is_accepted);
                if is_accepted {
                    self.mention(by, room, person);
                }
            }
            Action::PrivateMessage { by, room, to } => self.private_message(by, room, to, verdict),
            Action::Invite { by, room, person } => self.invite(by, room, person, outcome),
            Action::MarkRoomRead { by, room } => {
                let is_read = Verdict::open_if(!is_accepted);
                self.chat_mut(by.person, ChatWith::Room(room)).mark_read(is_read);
            }
            Action::Publish { by, node } => self.publish(by.person(), node, is_accepted),
            _ => {}
        }
    }

    /// True if the sender's own server passes a message on.
    fn may_send(&self, sender: Sender, to: Person) -> bool {
        let person = sender.person();
        let is_allowed = match sender {
            Sender::Client(_) => !self.has_rule(Rule::ScriptRefusesSending(person)),
            Sender::Api(_) => self.is_active(person),
            Sender::Component(_) => {
                self.is_active(person)
                    && person.domain() == Domain::Home
                    && !self.has_blocked(person, Address::Domain(Domain::Bridge))
            }
        };
        is_allowed && !self.blocks(person, to)
    }

    /// Whether a message is in its sender's archive, which it can be although the recipient refuses it.
    fn is_stored_by_sender(&self, sender: Sender, to: Person) -> Verdict {
        (self.may_reach(sender.person(), to) & self.may_send(sender, to)) | Verdict::Maybe
    }

    /// A marker names the last text that has certainly arrived. Later ones may be unread still.
    fn mark_chat_read(&mut self, person: Person, with: ChatWith, is_stored: Verdict) {
        let chat = self.chat_mut(person, with);
        let later = chat.unread.split_off(&Token(chat.last_received.unwrap().0 + 1));
        chat.mark_read(is_stored);
        chat.unread.extend(later);
    }

    fn chat(&mut self, sender: Sender, to: Person, content: Content) {
        let author = sender.person();
        let token = self.token;
        let is_text = content.is_text();
        let is_masked = content == Content::MaskedText;
        let is_sent = self.may_send(sender, to);
        // A banned address gets no notifications.
        let may_pass_for_event = content == Content::DisguisedText && self.has_rule(Rule::Banned(to));
        let arrives = self.may_reach(author, to) & Verdict::open_if(may_pass_for_event) & is_sent;
        let is_stored = self.is_stored_by_sender(sender, to) & Verdict::open_if(may_pass_for_event);
        self.create_secret(Some(author), Place::Direct, is_sent);

        let own_chat = self.chat_mut(author, ChatWith::Person(to));
        own_chat.messages.push(token);
        own_chat.shown = (is_text && !is_masked && is_stored.is_certain()).then_some(token);
        if is_text {
            own_chat.mark_read(is_stored);
            own_chat.last_sent = Some(token);
        }
        if arrives.is_certain() && author.is_local() && is_text && !is_masked {
            self.account_mut(author).archive.insert(token);
            for device in self.online_devices(author) {
                if sender != Sender::Client(device) {
                    self.expect(Destination::Stream(device));
                }
            }
        }
        if !arrives.is_possible() {
            return;
        }

        let notifies = is_text && !self.is_muted(to, author);
        if notifies {
            self.notify(to);
        }
        if !is_masked {
            self.admit(to);
        }
        let chat = self.chat_mut(to, ChatWith::Person(author));
        chat.messages.push(token);
        chat.shown = (is_text && !is_masked && arrives.is_certain()).then_some(token);
        if is_text {
            chat.unread.insert(token, arrives);
        }
        if !arrives.is_certain() {
            return;
        }
        if is_text {
            chat.last_received = Some(token);
        }
        if is_masked {
            return;
        }
        self.expect_at_account(to);
        if is_text && to.is_local() {
            self.account_mut(to).archive.insert(token);
            self.expect(Destination::Webhook("message.received"));
        }
        if notifies && to.is_local() {
            self.expect_push(to);
            if self.is_active(to) && self.online_devices(to).is_empty() {
                self.expect(Destination::Webhook("message.offline"));
            }
        }
    }

    fn announce(&mut self, person: Person) {
        let token = self.token;
        self.create_secret(None, Place::Direct, true);
        if self.is_closed(person.domain()) {
            return;
        }
        self.admit(person);
        self.notify(person);
        self.expect_at_account(person);
        let chat = self.chat_mut(person, ChatWith::Server);
        chat.unread.insert(token, Verdict::Yes);
        chat.shown = Some(token);
        chat.last_received = Some(token);
    }

    /// Imported history is read.
    pub(super) fn import_account(&mut self, person: Person) {
        let token = self.token;
        self.create_secret(None, Place::Direct, true);
        self.current_secret().keepers.insert(person);
        let chat = self.chat_mut(person, ChatWith::Person(Person::Remy));
        chat.messages.push(token);
        chat.shown = Some(token);
        let account = self.account_mut(person);
        account.exists = true;
        account.archive.insert(token);
    }

    /// Allows the current token into a person's account.
    pub(super) fn admit(&mut self, person: Person) {
        let secret = self.current_secret();
        secret.readers.insert(person);
        secret.keepers.insert(person);
    }

    /// Allows the current action to notify a person.
    pub(super) fn notify(&mut self, person: Person) {
        self.current_secret().notified.insert(person);
        self.account_mut(person).last_notified = Some(self.token);
        if self.is_online(person.phone()) {
            self.account_mut(person).last_awaited = Some(self.token);
        }
    }

    /// Forbids the notification that [`Self::notify`] has allowed.
    fn withdraw_notification(&mut self, person: Person) {
        self.current_secret().notified.remove(&person);
        self.expected.deliveries.retain(|(_, destination)| *destination != Destination::Push(person.phone()));
    }

    /// True if a push notification without a text has a cause. A phone that was online gets it only after a timeout.
    pub(crate) fn may_wake(&self, person: Person) -> bool {
        let account = self.account(person);
        account.last_notified == Some(self.token) || self.is_recent(account.last_awaited)
    }

    /// After a restart, a phone gets time to reconnect before the notifications that were still due wake it.
    pub(super) fn postpone_late_notifications(&mut self) {
        for person in Person::LOCAL {
            if self.is_recent(self.account(person).last_awaited) {
                self.account_mut(person).last_awaited = Some(self.token);
            }
        }
    }

    /// True if the event `message.offline` without a token has a cause.
    pub(crate) fn may_have_missed(&self, person: Person) -> bool {
        self.is_recent(self.account(person).last_notified)
    }

    fn is_recent(&self, token: Option<Token>) -> bool {
        token.is_some_and(|token| self.token.0 - token.0 <= LATE_NOTIFICATION_ACTIONS)
    }

    /// Expects the current token at all of a person's online devices, or else at the next one that connects.
    pub(super) fn expect_at_account(&mut self, person: Person) {
        let token = self.token;
        let devices = self.online_devices(person);
        if devices.is_empty() {
            self.account_mut(person).undelivered.insert(token);
        }
        for device in devices {
            self.expect(Destination::Stream(device));
        }
    }

    pub(super) fn needs_push(&self, person: Person) -> bool {
        self.has_push(person) && !self.is_online(person.phone())
    }

    pub(super) fn expect_push(&mut self, person: Person) {
        if self.needs_push(person) {
            self.expect(Destination::Push(person.phone()));
        }
    }

    /// Expects the stored messages of each account that has a device again.
    pub(super) fn expect_stored_messages(&mut self) {
        for person in Person::LOCAL {
            if self.account(person).undelivered.is_empty() {
                continue;
            }
            let mut undelivered = std::mem::take(&mut self.account_mut(person).undelivered);
            undelivered.retain(|token| self.is_owed(*token, person));
            // A sleeping phone can hold them in its stream.
            let is_asleep = self.connection(person.phone()) == Connection::Asleep;
            match self.online_devices(person).as_slice() {
                [] => self.account_mut(person).undelivered = undelivered,
                [device] if !is_asleep => {
                    let destination = Destination::Stream(*device);
                    self.expected
                        .deliveries
                        .extend(undelivered.into_iter().map(|token| (token, destination)));
                }
                _ => {}
            }
        }
    }

    /// False for a room's message that has left the room, or whose subscription has ended.
    fn is_owed(&self, token: Token, person: Person) -> bool {
        let Place::Room(room) = self.secret(token).unwrap().place else { return true };
        self.participant(room, person).subscription.is_certain()
            && self.room(room).log.iter().any(|message| message.token == token)
    }

    fn request_contact(&mut self, author: Person, to: Person) {
        let is_sent = !self.blocks(author, to);
        let arrives = self.may_request(author, to) & is_sent;
        self.create_secret(Some(author), Place::Direct, is_sent);
        let in_roster = self.account_mut(author).roster.entry(to).or_default();
        *in_roster = *in_roster | (Verdict::open_if(!arrives.is_certain()) & is_sent);
        if !arrives.is_possible() {
            return;
        }
        self.admit(to);
        self.notify(to);
        let is_first = self.account_mut(to).requests.insert(author);
        if arrives.is_certain() && is_first {
            for device in self.online_devices(to) {
                self.expect(Destination::Stream(device));
            }
        }
    }
}
