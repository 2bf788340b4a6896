//! Stanzas that a backend submits by the API: a message of an account, a post in a room, a publication at a node.
//!
//! The entity that decides about the stanza stores a *receipt* in the same write. The API reads the receipt before it
//! submits, and so detects a duplicate. Two members can both find no receipt, so the entity also remembers its latest
//! ones. The store refuses a second receipt too, but that ends the entity, and with it the first write if both are in
//! one batch.

use crate::protocol::InternalElement;
use crate::{protocol, stored};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use stentor_engine::{Collection, CommandReply, Effects, EntityCommand, Now, Precondition, StoreWrite};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError};

pub use crate::node_model::records::{node_created_at, node_creation_query};

/// The receipts of an entity, each under a digest of its idempotency key.
pub const RECEIPTS: Collection = Collection("receipts");

/// How long an entity remembers a receipt, in milliseconds. It is far above the time of a commit.
const RECEIPT_CACHE_TTL: u64 = 60_000;
/// The maximum number of cached receipts. The limits for running operations keep fewer than this in flight.
const CACHED_RECEIPTS_MAX: usize = 4_096;

/// The latest receipts of an entity, oldest first: the time on the monotonic clock, and the name.
#[derive(Debug, Default)]
pub struct RecentReceipts(VecDeque<(u64, String)>);

impl RecentReceipts {
    fn contains(&self, now: Now, name: &str) -> bool {
        self.0.iter().any(|(at, known)| known == name && at + RECEIPT_CACHE_TTL > now.monotonic)
    }

    fn insert(&mut self, now: Now, name: String) {
        let over = self.0.partition_point(|(at, _)| at + RECEIPT_CACHE_TTL <= now.monotonic);
        self.0.drain(..over.max((self.0.len() + 1).saturating_sub(CACHED_RECEIPTS_MAX)));
        self.0.push_back((now.monotonic, name));
    }
}

/// The proof that a stanza was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmissionReceipt {
    v: u8,
    /// Milliseconds since 1970 UTC.
    pub at: u64,
    /// The digest of the request, which a retry must have too.
    pub digest: String,
    /// The id in the response to the request.
    pub id: String,
}

impl SubmissionReceipt {
    /// Decodes a record. `None` if it is damaged, or has a newer version.
    pub fn decode(value: &[u8]) -> Option<Self> {
        stored::decode_checked(value).ok()
    }
}

/// A stanza on its way to the entity that decides about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StanzaSubmission {
    /// The stanza, as XML.
    pub stanza: String,
    /// The name of its receipt, and the digest for it. `None` without an idempotency key.
    pub receipt: Option<(String, String)>,
    /// The names of old receipts, which are deleted with it.
    pub expired: Vec<String>,
}

impl StanzaSubmission {
    /// The command for the entity. The id of the result is that of the receipt.
    pub fn command(&self) -> EntityCommand {
        EntityCommand::Request(self.to_iq())
    }

    /// Handles a submission. `accept` gets its stanza, and returns the id for the response. A duplicate of one of the
    /// entity's recent `receipts` gets [`CommandReply::Exists`], which is sent once that receipt is on disk.
    pub fn process<E>(
        self,
        entity: &mut E,
        receipts: fn(&mut E) -> &mut Option<Box<RecentReceipts>>,
        now: Now,
        request: &Stanza,
        effects: &mut Effects,
        accept: impl FnOnce(&mut E, Stanza, &mut Effects) -> Result<String, StanzaError>,
    ) -> CommandReply {
        let Self { stanza, receipt, expired } = self;
        if receipts(entity)
            .as_ref()
            .zip(receipt.as_ref())
            .is_some_and(|(recent, (name, _))| recent.contains(now, name))
        {
            return CommandReply::Exists;
        }
        let stanza = Stanza::parse(&stanza).map_err(|_| StanzaCondition::BadRequest);
        let stanza = stanza.and_then(|mut stanza| protocol::strip(&mut stanza).map(|()| stanza));
        let id = match stanza.map_err(StanzaError::from).and_then(|stanza| accept(entity, stanza, effects)) {
            Ok(id) => id,
            Err(error) => {
                return request.error_reply(error).map_or(CommandReply::Failed, CommandReply::Response);
            }
        };
        let response = Stanza::iq(IqType::Result, &id);
        for name in expired {
            effects.delete(RECEIPTS, name);
        }
        if let Some((name, digest)) = receipt {
            receipts(entity).get_or_insert_default().insert(now, name.clone());
            let value = stored::encode(&SubmissionReceipt { v: 1, at: now.unix, digest, id }).into();
            let key = name.into();
            effects.write(StoreWrite::Put { collection: RECEIPTS, key, value, expect: Precondition::Absent });
        }
        CommandReply::Response(response)
    }
}
