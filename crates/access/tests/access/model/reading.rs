//! The tokens that the response to a query may contain, and must contain.

use super::{ChatWith, Destination, Model, Place, Verdict};
use crate::actions::{Action, Setting};
use crate::cast::{Device, Person, Room, Token};
use std::collections::BTreeSet;

impl Model {
    /// If the action is a query, expects its response.
    pub(super) fn expect_response(&mut self, action: Action) {
        let verdict = self.verdict(action);
        let tokens = match action {
            Action::ReadArchive { of, .. } => self.tokens_of_archive(of),
            Action::ReadChat { account, with } => self.tokens_of_chat(account, with),
            Action::ExportAccount(person) => self.tokens_of_export(person),
            Action::ReadRoomArchive { by, room, is_search } => {
                let tokens = self.tokens_of_room(room, is_search || self.blocks_anybody_in(by.person, room));
                tokens
                    .into_iter()
                    .map(|(token, verdict)| (token, verdict & self.shows(room, by.person, token)))
                    .collect()
            }
            Action::ExportRoom(room) => {
                let mut tokens = self.tokens_of_room(room, false);
                tokens.extend(self.room(room).name.map(|name| (name, Verdict::Yes)));
                tokens
            }
            Action::ReadReports(person) => self.tokens_of_reports(person),
            Action::DiscoverRoom { by, room } => self.tokens_of_discovery(by, room),
            Action::ListRooms { room, .. } => self.tokens_of_directory(room),
            Action::ReadNode { node, .. } => {
                let items = &self.nodes.get(&node).unwrap().items;
                items.iter().map(|item| (*item, Verdict::open_if(Some(item) != items.last()))).collect()
            }
            Action::ListChats { account, .. } => self.tokens_of_chat_list(account),
            _ => return,
        };
        let destination = action.device().map_or(Destination::Api, Destination::Stream);
        let mut allowed = BTreeSet::new();
        for (token, is_included) in tokens {
            if (verdict & is_included).is_possible() {
                allowed.insert(token);
            }
            if (verdict & is_included).is_certain() {
                self.expected.deliveries.push((token, destination));
            }
        }
        self.expected.response = Some(allowed);
    }

    fn tokens_of_archive(&self, person: Person) -> Vec<(Token, Verdict)> {
        let archive = &self.account(person).archive;
        let kept = self.secrets.iter().filter(|(_, secret)| secret.keepers.contains(&person));
        kept.map(|(token, _)| (*token, Verdict::open_if(!archive.contains(token)))).collect()
    }

    fn tokens_of_chat(&self, person: Person, with: Person) -> Vec<(Token, Verdict)> {
        let chat = self.account(person).chats.get(&ChatWith::Person(with));
        let mut tokens = self.tokens_of_archive(person);
        tokens.retain(|(token, _)| chat.is_some_and(|chat| chat.messages.contains(token)));
        tokens
    }

    fn tokens_of_export(&self, person: Person) -> Vec<(Token, Verdict)> {
        let mut tokens = self.tokens_of_archive(person);
        for (node, state) in &self.nodes {
            if node.owner == person && node.is_personal {
                tokens.extend(state.items.last().map(|item| (*item, Verdict::Yes)));
            }
        }
        tokens
    }

    /// With `is_partial`, only texts have to be found.
    fn tokens_of_room(&self, room: Room, is_partial: bool) -> Vec<(Token, Verdict)> {
        let log = self.room(room).log.iter();
        // A page has a limited size.
        let fits = !self.room(room).is_flooded;
        log.map(|message| (message.token, Verdict::open_if(!fits || (is_partial && !message.is_text))))
            .collect()
    }

    /// Whoever knows a room's address may see its name.
    fn tokens_of_discovery(&self, by: Device, room: Room) -> Vec<(Token, Verdict)> {
        let state = self.room(room);
        let name = state.name.map(|name| (name, Verdict::Maybe));
        let subject = state.subject().map(|subject| (subject, self.may_read_room(room, by)));
        name.into_iter().chain(subject).collect()
    }

    fn tokens_of_directory(&self, neighbour: Room) -> Vec<(Token, Verdict)> {
        let listed = self
            .rooms
            .iter()
            .filter(|(room, state)| room.host() == neighbour.host() && state.has(Setting::Public));
        listed.filter_map(|(_, state)| Some((state.name?, Verdict::Yes))).collect()
    }

    fn tokens_of_chat_list(&self, person: Person) -> Vec<(Token, Verdict)> {
        let mut tokens: Vec<_> =
            self.shown_in_chat_list(person).into_iter().map(|token| (token, Verdict::Yes)).collect();
        for (token, secret) in &self.secrets {
            let is_visible = match secret.place {
                Place::Direct => secret.keepers.contains(&person),
                Place::Room(room) => {
                    let is_forwarded = secret.keepers.contains(&person) && secret.author != Some(person);
                    let is_subscribed = self.participant(room, person).subscription.is_possible();
                    is_forwarded
                        || (is_subscribed && secret.readers.contains(&person) && !secret.is_retracted)
                }
                Place::RoomName(room) => {
                    self.participant(room, person).subscription.is_possible()
                        && self.room(room).name == Some(*token)
                }
                Place::Node(_) => false,
            };
            if is_visible {
                tokens.push((*token, Verdict::Maybe));
            }
        }
        tokens
    }
}
