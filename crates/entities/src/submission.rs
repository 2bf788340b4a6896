//! Stanzas that a backend submits by the API: a message of an account, a post in a room, a publication at a node.
//!
//! The entity that decides about the stanza stores a *receipt* in the same write. The API reads the receipt before it
//! submits, and so recognises a repeat. If two members submit at the same time, the store refuses the second write.

use crate::{internal, stored};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Command, Effects, Expect, Now, Reply, Write};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, IqType, Stanza, StanzaError, ns};

/// The receipts of an entity, each under a digest of its idempotency key.
pub const RECEIPTS: Collection = Collection("receipts");

/// The proof that a stanza was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    v: u8,
    /// Milliseconds since 1970 UTC.
    pub at: u64,
    /// The digest of the request, which a repeat must have too.
    pub digest: String,
    /// The id with which the request was answered.
    pub id: String,
}

impl Receipt {
    /// Decodes a record. `None` if it is damaged, or has a newer version.
    pub fn read(value: &[u8]) -> Option<Self> {
        stored::checked(value).ok()
    }
}

/// A stanza on its way to the entity that decides about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The stanza, as XML.
    pub stanza: String,
    /// The name of its receipt, and the digest for it. `None` without an idempotency key.
    pub receipt: Option<(String, String)>,
    /// The names of old receipts, which are deleted with it.
    pub expired: Vec<String>,
}

impl Submission {
    /// The command for the entity. The id of the result is that of the receipt.
    pub fn command(&self) -> Command {
        let text = serde_json::to_string(self).unwrap_or_default();
        let mut request = Stanza::iq(IqType::Set, "submit");
        request.push(&ElementBuilder::new("submit", ns::STENTOR_ADMIN).text(&text).build());
        Command::Request(request)
    }

    /// True if a request is a submission.
    pub(crate) fn is_in(request: &Stanza) -> bool {
        request.has_child("submit", ns::STENTOR_ADMIN)
    }

    /// Answers a submission. `accept` gets its stanza, and returns the id for the answer.
    pub(crate) fn decide(
        now: Now,
        request: &Stanza,
        effects: &mut Effects,
        accept: impl FnOnce(Stanza, &mut Effects) -> Result<String, StanzaError>,
    ) -> Reply {
        let text = request.payload().map(|payload| payload.root().text()).unwrap_or_default();
        let Ok(Self { stanza, receipt, expired }) = serde_json::from_str(&text) else { return Reply::Failed };
        let stanza = Stanza::parse(&stanza).map_err(|_| Condition::BadRequest);
        let stanza = stanza.and_then(|mut stanza| internal::strip(&mut stanza).map(|()| stanza));
        let id = match stanza.map_err(StanzaError::from).and_then(|stanza| accept(stanza, effects)) {
            Ok(id) => id,
            Err(error) => return request.error_reply(error).map_or(Reply::Failed, Reply::Answer),
        };
        let answer = Stanza::iq(IqType::Result, &id);
        expired.into_iter().for_each(|name| effects.delete(RECEIPTS, name));
        if let Some((name, digest)) = receipt {
            let value =
                serde_json::to_vec(&Receipt { v: 1, at: now.unix, digest, id }).unwrap_or_default().into();
            effects.write(Write::Put {
                collection: RECEIPTS,
                key: name.into(),
                value,
                expect: Expect::Absent,
            });
        }
        Reply::Answer(answer)
    }
}
