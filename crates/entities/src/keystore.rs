//! The keystore: the entity that stores the certificates of the whole server, and its account at an authority.
//!
//! It has named records, which it does not read, and a log of the names that changed last. A member reads the records
//! when it starts, and then follows the log. Like the [catalog](crate::catalog), the entity accepts a change only from
//! somebody who has seen all earlier ones. The log has no values, so a deleted key is in no later backup.

use crate::{Hosts, stored};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use stentor_engine::{
    Append, Collection, Command, Effects, Entity, Epoch, Event, Flaw, Key, LOG, LogId, Now, QUIET, Query,
    Reply, Retirement, Rows,
};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

/// The address of the keystore. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+keystore@stentor.invalid";
/// Its records. Each is versioned JSON.
pub const RECORDS: Collection = Collection("keystore");
/// Changes that stay in the log. A member that has missed more reads all records again.
const CHANGES_KEPT: u64 = 1_024;

/// The new value of each record that changes. `None` deletes it.
pub type Writes = BTreeMap<String, Option<String>>;

/// An entry of the log.
#[derive(Serialize, Deserialize)]
struct Changed {
    v: u8,
    names: Vec<String>,
}

/// The key of the keystore.
pub fn key() -> Key {
    static KEY: LazyLock<Key> =
        LazyLock::new(|| Key::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// The command that stores a change, if `after` is the last one. The answer is [`Reply::Done`], or [`Reply::Exists`]
/// if another change came first.
pub fn command(after: LogId, writes: &Writes) -> Command {
    let change = ElementBuilder::new("keystore", ns::STENTOR_DOMAINS).attr("after", after.0.to_string());
    let mut request = Stanza::iq(IqType::Set, "change");
    request.push(&change.text(&serde_json::to_string(writes).unwrap_or_default()).build());
    Command::Request(request)
}

/// Decodes a record.
///
/// # Errors
/// The record is damaged, or has a newer version.
pub fn read<T: DeserializeOwned>(value: &[u8]) -> Result<T, Flaw> {
    stored::checked(value)
}

/// The names of the records that an entry of the log has changed. `None` if the entry cannot be read.
pub fn names_in(entry: &[u8]) -> Option<Vec<String>> {
    read::<Changed>(entry).ok().map(|changed| changed.names)
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Keystore {
    /// The last change. `None` if the store could not be read.
    position: Option<LogId>,
}

impl Keystore {
    fn change(&mut self, request: &Stanza, effects: &mut Effects) -> Option<Reply> {
        let element = request.child("keystore", ns::STENTOR_DOMAINS)?;
        let after = LogId(element.attribute("after")?.parse().ok()?);
        let writes: Writes = serde_json::from_str(&element.root().text()).ok()?;
        let entry = serde_json::to_vec(&Changed { v: 1, names: writes.keys().cloned().collect() }).ok()?;
        if after != self.position? {
            return Some(Reply::Exists);
        }
        for (name, value) in writes {
            match value {
                Some(value) => effects.put(RECORDS, name, value),
                None => effects.delete(RECORDS, name),
            }
        }
        if after == LogId(0) {
            // The log has nothing to send, so no start needs to load this entity.
            effects.put(LOG, QUIET, "{\"v\":1}");
        }
        let id = *self.position.insert(after.next());
        effects.append(Append { id, contact: None, value: entry.into() });
        if id.0 > CHANGES_KEPT {
            effects.remove(LogId(id.0 - CHANGES_KEPT));
        }
        Some(Reply::Done)
    }
}

impl Entity for Keystore {
    type Context = Arc<Hosts>;

    fn new(_: Key, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<Query>) {
        (Self { position: None }, vec![Query::Tail])
    }

    fn loaded(&mut self, _: Now, rows: Vec<Rows>, _: &mut Effects) {
        if let [Rows::Tail(tail)] = rows[..] {
            self.position = Some(tail);
        }
    }

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        let Event::Command(ask, command) = event else { return };
        let reply = match command {
            Command::Request(request) => self.change(&request, effects).unwrap_or(Reply::Failed),
            Command::Settle => Reply::Done,
            _ => Reply::NotFound,
        };
        effects.reply(ask, reply);
    }

    fn reconfigure(&mut self, _: &Arc<Hosts>) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, _: &mut Effects) -> Vec<Event> {
        Vec::new()
    }

    fn retire(&mut self, _: Now, _: Retirement, _: &mut Effects) {}

    fn is_idle(&self) -> bool {
        true
    }

    /// An entity that could not read the store ends soon, and the next change loads it again.
    fn is_vacant(&self) -> bool {
        self.position.is_none()
    }
}
