//! The entity behind the catalog and the keystore. It has records, and a log of recent changes that members follow.
//!
//! The entity decides nothing. It accepts a change only from a caller that has seen all earlier ones.

use crate::Hosts;
use crate::protocol::InternalElement;
use bytes::Bytes;
use std::marker::PhantomData;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, IDLE_RECORD, LOG, LogAppend,
    LogId, Now, QueryResult, StoreQuery,
};
use stentor_xmpp::Stanza;

/// The content of a [`Ledger`]: the format of its changes, and the records that they write.
pub trait LedgerContent {
    /// The name of the element that carries a change.
    const ELEMENT: &str;
    /// Changes that stay in the log. A member that has missed more reads all records again.
    const RETAINED_CHANGES_MAX: u64;
    /// A decoded change.
    type Change;

    /// Decodes a change. Also returns its entry for the log.
    fn decode(text: &str) -> Option<(Self::Change, Bytes)>;

    /// Writes the records of a change.
    fn write(change: Self::Change, effects: &mut Effects);
}

/// A change as text. It is stored if `after` is the last one.
pub(crate) struct LedgerChangeRequest<C> {
    pub after: LogId,
    pub text: String,
    content: PhantomData<C>,
}

impl<C> LedgerChangeRequest<C> {
    pub(crate) fn new(after: LogId, text: String) -> Self {
        Self { after, text, content: PhantomData }
    }
}

/// The command that stores a change.
pub(crate) fn command<C: LedgerContent>(after: LogId, text: &str) -> EntityCommand {
    let mut request = LedgerChangeRequest::<C>::new(after, text.into()).to_iq();
    request.set_id(Some("change"));
    EntityCommand::Request(request)
}

/// An entity that applies changes of this content, one after the other.
#[derive(Debug)]
pub struct Ledger<C> {
    /// The last change. `None` if the store could not be read.
    position: Option<LogId>,
    content: PhantomData<C>,
}

impl<C: LedgerContent> Ledger<C> {
    fn apply_change(&mut self, request: &Stanza, effects: &mut Effects) -> Option<CommandReply> {
        let LedgerChangeRequest { after, text, .. } = LedgerChangeRequest::<C>::from_stanza(request)?;
        let (change, log_entry) = C::decode(&text)?;
        if after != self.position? {
            return Some(CommandReply::Exists);
        }
        C::write(change, effects);
        if after == LogId(0) {
            // The log has nothing to send, so no start needs to load this entity.
            effects.put(LOG, IDLE_RECORD, "{\"v\":1}");
        }
        let id = after.next();
        self.position = Some(id);
        effects.append(LogAppend { id, contact: None, value: log_entry });
        if id.0 > C::RETAINED_CHANGES_MAX {
            effects.remove(LogId(id.0 - C::RETAINED_CHANGES_MAX));
        }
        Some(CommandReply::Done)
    }
}

impl<C: LedgerContent> Entity for Ledger<C> {
    type Context = Arc<Hosts>;

    fn new(_: EntityKey, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        (Self { position: None, content: PhantomData }, vec![StoreQuery::Tail])
    }

    fn on_loaded(&mut self, _: Now, query_result: Vec<QueryResult>, _: &mut Effects) {
        if let [QueryResult::Tail(tail)] = query_result[..] {
            self.position = Some(tail);
        }
    }

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        let EntityEvent::Command(request_id, command) = event else { return };
        let reply = match command {
            EntityCommand::Request(request) => {
                self.apply_change(&request, effects).unwrap_or(CommandReply::Failed)
            }
            EntityCommand::Flush => CommandReply::Done,
            _ => CommandReply::NotFound,
        };
        effects.reply(request_id, reply);
    }

    fn is_idle(&self) -> bool {
        true
    }

    /// An entity that could not read the store ends soon, and the next change loads it again.
    fn is_vacant(&self) -> bool {
        self.position.is_none()
    }
}
