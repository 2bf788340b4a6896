//! Submits a stanza to the entity that decides about it, at most once for each idempotency key.
//!
//! The entity stores a receipt with the stanza. Each submission also looks at the few receipts that follow its own in
//! the order of their names, and has the old ones deleted. The names are digests, so all get their turn.

use parking_lot::Mutex;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Key, Query, Record, Reply, Rows};
use stentor_entities::submission::{RECEIPTS, Receipt, Submission};
use stentor_xmpp::{Condition, Stanza, StanzaError, ns};

use crate::limits::{IDEMPOTENCY_KEY_BYTES_MAX, RECEIPT_TIME, RECEIPTS_SWEPT};
use crate::requests::understood;
use crate::tokens::digest;
use crate::{Answer, Context, ControlError, ControlErrorKind};

/// The receipts of this process's requests that are under way. The limits for running operations bound them.
static UNDER_WAY: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// A stanza that is on disk.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Accepted {
    /// The id of the message, its id in the room's archive, or the id of the item.
    pub id: String,
    /// True if an earlier request had the same idempotency key, so that nothing was sent.
    pub is_repeat: bool,
}

impl Accepted {
    pub(crate) fn lines(&self) -> Vec<String> {
        vec![format!("{} as {}", if self.is_repeat { "stored earlier" } else { "stored" }, self.id)]
    }
}

/// A request that may be a repeat.
pub(crate) struct Repeatable {
    entity: Key,
    /// The name of its receipt, and the digest of its input.
    receipt: Option<(String, String)>,
}

impl Repeatable {
    /// Fails while another request with this key is under way.
    pub(crate) fn new(entity: Key, key: Option<&str>, input: &impl Serialize) -> Answer<Self> {
        let Some(key) = key else { return Ok(Self { entity, receipt: None }) };
        if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
            return Err(ControlError::bad_request(format!(
                "an idempotency key has 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes"
            )));
        }
        let input = serde_json::to_string(input).map_err(ControlError::fault)?;
        let name = digest(&format!("{} {key}", entity.jid()));
        if !UNDER_WAY.lock().insert(name.clone()) {
            return Err(under_way());
        }
        Ok(Self { entity, receipt: Some((name, digest(&input))) })
    }

    /// The answer to the earlier request with this key, if there was one.
    pub(crate) async fn first_answer(&self, context: &Context) -> Answer<Option<Accepted>> {
        let Some((name, input)) = &self.receipt else { return Ok(None) };
        let query = Query::Record { collection: RECEIPTS, key: name.as_str().into() };
        let rows = context.read(self.entity.clone(), vec![query]).await?;
        let [Rows::Record(Some(record))] = &rows[..] else { return Ok(None) };
        match Receipt::read(&record.value) {
            Some(Receipt { digest, id, .. }) if digest == *input => {
                Ok(Some(Accepted { id, is_repeat: true }))
            }
            _ => Err(ControlError::refused("this idempotency key was used for another request")),
        }
    }

    async fn expired(&self, context: &Context) -> Answer<Vec<String>> {
        let Some((name, _)) = &self.receipt else { return Ok(Vec::new()) };
        let query =
            Query::Records { collection: RECEIPTS, after: Some(name.as_str().into()), limit: RECEIPTS_SWEPT };
        let rows = context.read(self.entity.clone(), vec![query]).await?;
        let [Rows::Records(records)] = &rows[..] else { return Ok(Vec::new()) };
        Ok(expired(records, Context::now()))
    }

    pub(crate) async fn submit(self, context: &Context, stanza: &Stanza) -> Answer<Accepted> {
        let (bytes, bytes_max) = (stanza.to_bytes(), context.config().limits.stanza_bytes_max);
        if bytes.len() as u64 > bytes_max {
            return Err(ControlError::refused(format!("a stanza has at most {bytes_max} bytes")));
        }
        let stanza = String::from_utf8_lossy(&bytes).into_owned();
        let submission =
            Submission { stanza, receipt: self.receipt.clone(), expired: self.expired(context).await? };
        let reply = context.administration.ask(self.entity.clone(), submission.command()).await;
        if matches!(reply, None | Some(Reply::Failed | Reply::Exists))
            && let Some(first) = self.first_answer(context).await?
        {
            // Another member was first, or only the answer was lost.
            return Ok(first);
        }
        if matches!(reply, Some(Reply::Exists)) {
            return Err(under_way());
        }
        let Reply::Answer(answer) = understood(&self.entity, reply)? else {
            return Err(ControlError::failed());
        };
        match answer.child("error", ns::CLIENT).and_then(|error| StanzaError::parse(error.root())) {
            Some(error) => Err(refusal(error)),
            None => Ok(Accepted { id: answer.id().unwrap_or_default().to_owned(), is_repeat: false }),
        }
    }
}

impl Drop for Repeatable {
    fn drop(&mut self) {
        if let Some((name, _)) = &self.receipt {
            UNDER_WAY.lock().remove(name);
        }
    }
}

fn under_way() -> ControlError {
    ControlError::conflict("a request with this idempotency key is under way; try again")
}

/// The names of the receipts whose time is over.
fn expired(records: &[Record], now: u64) -> Vec<String> {
    let is_over = |receipt: Receipt| u128::from(now.saturating_sub(receipt.at)) > RECEIPT_TIME.as_millis();
    let over = records.iter().filter(|record| Receipt::read(&record.value).is_some_and(is_over));
    over.map(|record| record.key.to_string()).collect()
}

fn refusal(error: StanzaError) -> ControlError {
    let (kind, text) = match error.condition {
        Condition::ItemNotFound => (ControlErrorKind::NotFound, "there is no such node"),
        Condition::Conflict => (ControlErrorKind::Conflict, "it exists already"),
        Condition::ResourceConstraint => (ControlErrorKind::Unavailable, "a limit is reached"),
        Condition::Forbidden => (ControlErrorKind::Refused, "the account may not do this"),
        _ => (ControlErrorKind::Refused, "it was refused"),
    };
    ControlError::new(kind, error.text.unwrap_or_else(|| format!("{text} ({})", error.condition.name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_stays_for_a_day() {
        let record = |key: &str, at: u64| {
            let value = format!(r#"{{"v":1,"at":{at},"digest":"d","id":"i"}}"#).into();
            Record { key: key.into(), version: 1, value }
        };
        assert_eq!(expired(&[record("old", 0), record("new", 1)], 24 * 3_600_000 + 1), ["old"]);
    }
}
