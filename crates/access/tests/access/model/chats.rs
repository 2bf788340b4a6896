//! The chat list: each chat's last message, and its unread messages.

use super::{Connection, Model, Place, Verdict};
use crate::cast::{Person, Room, Token};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChatWith {
    Person(Person),
    /// The account's own domain, which sends announcements.
    Server,
    /// A room to which the account subscribes.
    Room(Room),
    /// The invitations and mentions that a room has forwarded. They are listed under the room's address.
    Forwarded(Room),
    /// The private messages of all occupants of a room.
    Occupants(Room),
}

impl ChatWith {
    /// The chat that is listed under this address.
    pub(crate) fn from_address(address: &str) -> Self {
        match address.split_once('/') {
            Some((room, _)) => Self::Occupants(Room::from_jid(room).unwrap()),
            None => Person::from_jid(address)
                .map(Self::Person)
                .or(Room::from_jid(address).map(Self::Room))
                .unwrap_or(Self::Server),
        }
    }

    /// The chats that [`Self::from_address`] can return.
    pub(crate) fn listed() -> impl Iterator<Item = Self> {
        let of_rooms = Room::ALL.into_iter().flat_map(|room| [Self::Room(room), Self::Occupants(room)]);
        Person::ALL.into_iter().map(Self::Person).chain([Self::Server]).chain(of_rooms)
    }

    fn listed_as(self) -> Self {
        if let Self::Forwarded(room) = self { Self::Room(room) } else { self }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Chat {
    /// All messages that the chat with a person may have.
    pub messages: Vec<Token>,
    /// Whether each message is unread.
    pub unread: BTreeMap<Token, Verdict>,
    /// The message that the list has to show.
    pub shown: Option<Token>,
    /// The last texts of the other side and of the account, which markers and corrections refer to.
    pub last_received: Option<Token>,
    pub last_sent: Option<Token>,
    pub is_muted: bool,
}

impl Chat {
    /// Marks all messages as read, if the reply or the marker was accepted.
    pub(super) fn mark_read(&mut self, is_accepted: Verdict) {
        for is_unread in self.unread.values_mut() {
            *is_unread = *is_unread & !is_accepted;
        }
    }
}

impl Model {
    pub(super) fn chat_mut(&mut self, person: Person, with: ChatWith) -> &mut Chat {
        self.account_mut(person).chats.entry(with).or_default()
    }

    pub(super) fn is_muted(&self, person: Person, with: Person) -> bool {
        self.account(person).chats.get(&ChatWith::Person(with)).is_some_and(|chat| chat.is_muted)
    }

    pub(crate) fn last_received(&self, person: Person, with: ChatWith) -> Option<Token> {
        self.account(person).chats.get(&with)?.last_received
    }

    pub(crate) fn last_sent(&self, person: Person, to: Person) -> Option<Token> {
        self.account(person).chats.get(&ChatWith::Person(to))?.last_sent
    }

    /// Whether the list has this chat. A room is listed while the account subscribes to it.
    fn is_listed(&self, person: Person, with: ChatWith) -> Verdict {
        match with {
            ChatWith::Room(room) => self.participant(room, person).subscription,
            // The room's own messages replace them.
            ChatWith::Forwarded(room) => {
                let shown = self.account(person).chats.get(&ChatWith::Room(room)).and_then(|chat| chat.shown);
                !(self.participant(room, person).subscription & shown.is_some())
            }
            ChatWith::Person(_) | ChatWith::Server | ChatWith::Occupants(_) => Verdict::Yes,
        }
    }

    /// The possible numbers of unread messages in one listed chat, or in all chats.
    pub(crate) fn unread(&self, person: Person, listed: Option<ChatWith>) -> RangeInclusive<u64> {
        let mut least = 0;
        let mut most = 0;
        for (with, chat) in &self.account(person).chats {
            let is_counted =
                self.is_listed(person, *with) & listed.is_none_or(|listed| listed == with.listed_as());
            for is_unread in chat.unread.values() {
                least += u64::from((*is_unread & is_counted).is_certain());
                most += u64::from((*is_unread & is_counted).is_possible());
            }
        }
        least..=most
    }

    /// The messages that the chat list has to show.
    pub(super) fn shown_in_chat_list(&self, person: Person) -> Vec<Token> {
        let chats = self.account(person).chats.iter();
        let listed = chats.filter(|(with, _)| self.is_listed(person, **with).is_certain());
        listed.filter_map(|(_, chat)| chat.shown).collect()
    }

    /// Only a sleeping phone can still get the messages of a deleted chat.
    pub(super) fn delete_chat(&mut self, person: Person, with: Person) {
        let is_asleep = self.connection(person.phone()) == Connection::Asleep;
        let chat = self.account_mut(person).chats.remove(&ChatWith::Person(with)).unwrap();
        for token in chat.messages {
            self.account_mut(person).archive.remove(&token);
            self.account_mut(person).undelivered.remove(&token);
            let secret = self.secrets.get_mut(&token).unwrap();
            secret.keepers.remove(&person);
            if !is_asleep {
                secret.readers.remove(&person);
            }
        }
    }

    /// Allows any text of the room to be unread or read.
    pub(super) fn leave_unread_open(&mut self, person: Person, room: Room) {
        let texts = self.room(room).log.iter().filter(|message| message.is_text);
        let unread = texts.map(|message| (message.token, Verdict::Maybe)).collect();
        *self.chat_mut(person, ChatWith::Room(room)) = Chat { unread, ..Chat::default() };
    }

    /// A block can hide earlier messages of a room, and its end can show those that were hidden.
    pub(super) fn on_room_block_changed(&mut self, person: Person, room: Room, is_on: bool) {
        if !self.takes_part(room, person).is_possible() {
            // The messages of a subscription that has ended can still wait for a device.
            if !is_on {
                self.grant_withheld(room, person);
            }
            return;
        }
        if is_on {
            let chat = self.chat_mut(person, ChatWith::Room(room));
            chat.mark_read(Verdict::Maybe);
            chat.shown = None;
        } else {
            self.grant_withheld(room, person);
            self.leave_unread_open(person, room);
        }
    }

    fn grant_withheld(&mut self, room: Room, person: Person) {
        for secret in self.secrets.values_mut() {
            if secret.place == Place::Room(room) && secret.withheld.remove(&person) {
                secret.readers.insert(person);
                secret.missed.insert(person);
            }
        }
    }

    /// If the retracted text was the account's own, the messages before it may be unread again.
    pub(super) fn on_retracted(&mut self, room: Room, text: Token) {
        let author = self.secret(text).unwrap().author;
        for person in Person::LOCAL {
            let chat = self.chat_mut(person, ChatWith::Room(room));
            chat.unread.remove(&text);
            chat.shown = None;
            if author == Some(person) {
                self.leave_unread_open(person, room);
            }
        }
    }
}
