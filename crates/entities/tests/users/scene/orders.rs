//! Orders of operators.

use super::{Scene, bare};
use serde::de::DeserializeOwned;
use stentor_engine::{Ask, Event, Key, Query, Reply, Rows};
use stentor_entities::chores::{Order, answer_in, purge};

impl Scene {
    /// The key of an account, a host or a room.
    pub(crate) fn key_of(&self, jid: &str) -> Key {
        let jid = bare(jid);
        self.hosts.entity_of(&jid.to_jid()).unwrap_or(Key::User(jid))
    }

    /// The answer to an order. `None` if nothing exists at the address.
    pub(crate) fn orders<T: DeserializeOwned>(&mut self, jid: &str, order: Order) -> Option<T> {
        self.give(self.key_of(jid), Event::Command(Ask(1), order.command()));
        match self.replies.pop() {
            Some(Reply::Answer(answer)) => Some(answer_in(&answer).unwrap_or_else(|| panic!("{answer:?}"))),
            Some(Reply::NotFound) => None,
            other => panic!("{other:?}"),
        }
    }

    /// The store's answers about an account, a host or a room.
    pub(crate) fn read(&self, jid: &str, queries: &[Query]) -> Vec<Rows> {
        queries.iter().map(|query| self.memory.query(&self.key_of(jid), query)).collect()
    }

    /// True if a ban of the sender would ask this account or room.
    pub(crate) fn is_asked_about(&self, jid: &str, sender: &str) -> bool {
        let (key, sender) = (self.key_of(jid), bare(sender));
        purge::is_known(
            &key,
            &sender,
            &self.hosts,
            &self.read(jid, &purge::probe(&key, &sender, &self.hosts)),
        )
    }
}
