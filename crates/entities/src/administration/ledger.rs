//! The entity behind the catalog and the keystore. It has records, and a log of the latest changes, which members follow.
//!
//! The entity decides nothing. It accepts a change only from a caller that has seen all earlier ones.

use crate::Hosts;
use crate::protocol::Internal;
use bytes::Bytes;
use std::marker::PhantomData;
use std::sync::Arc;
use stentor_engine::{Append, Command, Effects, Entity, Epoch, Event, Key};
use stentor_engine::{LOG, LogId, Now, QUIET, Query, Reply, Rows};
use stentor_xmpp::Stanza;

/// The content of a [`Ledger`]: the format of its changes, and the records that they write.
pub(crate) trait Content {
    /// The name of the element that carries a change.
    const ELEMENT: &str;
    /// Changes that stay in the log. A member that has missed more reads all records again.
    const CHANGES_KEPT: u64;
    /// A decoded change.
    type Change;

    /// Decodes a change. Also returns its entry for the log.
    fn read(text: &str) -> Option<(Self::Change, Bytes)>;

    /// Writes the records of a change.
    fn write(change: Self::Change, effects: &mut Effects);
}

/// A change as text. It is stored if `after` is the last one.
pub(crate) struct Entry<C> {
    pub after: LogId,
    pub text: String,
    content: PhantomData<C>,
}

impl<C> Entry<C> {
    pub(crate) fn new(after: LogId, text: String) -> Self {
        Self { after, text, content: PhantomData }
    }
}

/// The command that stores a change.
pub(crate) fn command<C: Content>(after: LogId, text: &str) -> Command {
    let mut request = Entry::<C>::new(after, text.into()).to_iq();
    request.set_id(Some("change"));
    Command::Request(request)
}

/// An entity that applies changes of this content, one after the other.
#[derive(Debug)]
pub(crate) struct Ledger<C> {
    /// The last change. `None` if the store could not be read.
    position: Option<LogId>,
    content: PhantomData<C>,
}

impl<C: Content> Ledger<C> {
    fn change(&mut self, request: &Stanza, effects: &mut Effects) -> Option<Reply> {
        let Entry { after, text, .. } = Entry::<C>::within(request)?;
        let (change, entry) = C::read(&text)?;
        if after != self.position? {
            return Some(Reply::Exists);
        }
        C::write(change, effects);
        if after == LogId(0) {
            // The log has nothing to send, so no start needs to load this entity.
            effects.put(LOG, QUIET, "{\"v\":1}");
        }
        let id = *self.position.insert(after.next());
        effects.append(Append { id, contact: None, value: entry });
        if id.0 > C::CHANGES_KEPT {
            effects.remove(LogId(id.0 - C::CHANGES_KEPT));
        }
        Some(Reply::Done)
    }
}

impl<C: Content> Entity for Ledger<C> {
    type Context = Arc<Hosts>;

    fn new(_: Key, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<Query>) {
        (Self { position: None, content: PhantomData }, vec![Query::Tail])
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

    fn is_idle(&self) -> bool {
        true
    }

    /// An entity that could not read the store ends soon, and the next change loads it again.
    fn is_vacant(&self) -> bool {
        self.position.is_none()
    }
}
