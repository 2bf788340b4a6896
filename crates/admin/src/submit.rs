//! Submits a stanza to the entity that decides about it, at most once for each idempotency key.
//!
//! The entity stores a receipt with the stanza. Each submission also looks at the few receipts that follow its own in
//! name order, and has the expired ones deleted. The names are digests, so every receipt is eventually visited.

use parking_lot::Mutex;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use stentor_engine::{CommandReply, EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::submission::{
    RECEIPTS, StanzaSubmission, SubmissionReceipt, node_created_at, node_creation_query,
};
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError, ns};

use crate::limits::{IDEMPOTENCY_KEY_BYTES_MAX, RECEIPT_SWEEP_BATCH_SIZE, RECEIPT_TTL};
use crate::node_errors::to_node_error;
use crate::requests::check_reply;
use crate::tokens::digest;
use crate::{AdminContext, ControlError, OperationEntry, OperationResult};

/// The field of an input that holds its idempotency key.
const IDEMPOTENCY_FIELD: &str = "idempotency_key";

/// The receipt names of this process's requests in flight. The limits on running operations bound their number.
static IN_FLIGHT: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

impl OperationEntry {
    /// True if its input has the field [`IDEMPOTENCY_FIELD`].
    pub(crate) fn accepts_idempotency_key(&self) -> bool {
        let command = (self.arguments)(clap::Command::new(""));
        command.get_arguments().any(|argument| argument.get_id() == IDEMPOTENCY_FIELD)
    }
}

/// Gives an input this idempotency key, unless it has its own. Many serializers write `null` for an unset field, so
/// that counts as none.
pub(crate) fn set_default_idempotency_key(input: &mut Map<String, Value>, key: &str) {
    if input.get(IDEMPOTENCY_FIELD).is_none_or(Value::is_null) {
        input.insert(IDEMPOTENCY_FIELD.to_owned(), key.into());
    }
}

/// A stanza that is on disk.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Accepted")]
pub struct SubmissionResult {
    /// The id of the message, its id in the room's archive, or the id of the item.
    pub id: String,
    /// True if an earlier request had the same idempotency key, so that nothing was sent.
    pub is_repeat: bool,
}

impl SubmissionResult {
    pub(crate) fn lines(&self) -> Vec<String> {
        vec![format!("{} as {}", if self.is_repeat { "stored earlier" } else { "stored" }, self.id)]
    }
}

/// A request that may be a retry of an earlier one.
pub(crate) struct IdempotentRequest {
    entity: EntityKey,
    /// The name of its receipt, and the digest of its input.
    receipt: Option<(String, String)>,
}

impl IdempotentRequest {
    /// Fails while another request with this key is in flight.
    pub(crate) fn new(entity: EntityKey, key: Option<&str>, input: &impl Serialize) -> OperationResult<Self> {
        let Some(key) = key else { return Ok(Self { entity, receipt: None }) };
        if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
            return Err(ControlError::bad_request(format!(
                "an idempotency key must be 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes long"
            )));
        }
        let input = serde_json::to_string(input).map_err(ControlError::unexpected)?;
        let name = digest(&format!("{} {key}", entity.jid()));
        Self::with_receipt(entity, name, digest(&input))
    }

    /// Fails while another request with this receipt name is in flight.
    fn with_receipt(entity: EntityKey, name: String, input_digest: String) -> OperationResult<Self> {
        if !IN_FLIGHT.lock().insert(name.clone()) {
            return Err(in_flight_error());
        }
        Ok(Self { entity, receipt: Some((name, input_digest)) })
    }

    /// Adds the node's creation time to the receipt's name. A deleted node leaves its receipts behind, and they must not
    /// count for a new node of the same name.
    pub(crate) async fn scope_to_current_node(self, context: &AdminContext) -> OperationResult<Self> {
        let Some((name, input_digest)) = self.receipt.clone() else { return Ok(self) };
        let query_result = context.read(self.entity.clone(), vec![node_creation_query()]).await?;
        let Some(created) = node_created_at(&query_result) else { return Ok(self) };
        Self::with_receipt(self.entity.clone(), digest(&format!("{name} {created}")), input_digest)
    }

    /// Returns the result of the earlier request with this key, if there was one.
    pub(crate) async fn previous_result(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Option<SubmissionResult>> {
        let Some((name, input)) = &self.receipt else { return Ok(None) };
        let query = StoreQuery::Record { collection: RECEIPTS, key: name.as_str().into() };
        let query_result = context.read(self.entity.clone(), vec![query]).await?;
        let [QueryResult::Record(Some(record))] = &query_result[..] else { return Ok(None) };
        match SubmissionReceipt::decode(&record.value) {
            Some(SubmissionReceipt { digest, id, .. }) if digest == *input => {
                Ok(Some(SubmissionResult { id, is_repeat: true }))
            }
            _ => {
                Err(ControlError::refused("this idempotency key was used for another request; use a new key"))
            }
        }
    }

    async fn expired_receipts(&self, context: &AdminContext) -> OperationResult<Vec<String>> {
        let Some((name, _)) = &self.receipt else { return Ok(Vec::new()) };
        let query = StoreQuery::Records {
            collection: RECEIPTS,
            after: Some(name.as_str().into()),
            limit: RECEIPT_SWEEP_BATCH_SIZE,
        };
        let query_result = context.read(self.entity.clone(), vec![query]).await?;
        let [QueryResult::Records(records)] = &query_result[..] else { return Ok(Vec::new()) };
        Ok(expired(records, context.expiry_time()))
    }

    pub(crate) async fn submit(
        self,
        context: &AdminContext,
        stanza: &Stanza,
    ) -> OperationResult<SubmissionResult> {
        let bytes = stanza.to_bytes();
        let bytes_max = context.config().limits.stanza_bytes_max;
        if bytes.len() as u64 > bytes_max {
            return Err(ControlError::refused(format!(
                "the stanza is too large: the limit is {bytes_max} bytes; send a smaller one"
            )));
        }
        let stanza = String::from_utf8_lossy(&bytes).into_owned();
        let submission = StanzaSubmission {
            stanza,
            receipt: self.receipt.clone(),
            expired: self.expired_receipts(context).await?,
        };
        let reply = context.administration.request(self.entity.clone(), submission.command()).await;
        if matches!(reply, None | Some(CommandReply::Failed | CommandReply::Exists))
            && let Some(first) = self.previous_result(context).await?
        {
            // Another member was first, or only the response was lost.
            return Ok(first);
        }
        if matches!(reply, Some(CommandReply::Exists)) {
            return Err(in_flight_error());
        }
        let CommandReply::Response(result) = check_reply(&self.entity, reply)? else {
            return Err(ControlError::failed());
        };
        match result.child("error", ns::CLIENT).and_then(|error| StanzaError::parse(error.root())) {
            Some(error) if matches!(self.entity, EntityKey::Node(_)) => Err(to_node_error(&error)),
            Some(error) => Err(to_control_error(error)),
            None => Ok(SubmissionResult { id: result.id().unwrap_or_default().to_owned(), is_repeat: false }),
        }
    }
}

impl Drop for IdempotentRequest {
    fn drop(&mut self) {
        if let Some((name, _)) = &self.receipt {
            IN_FLIGHT.lock().remove(name);
        }
    }
}

fn in_flight_error() -> ControlError {
    ControlError::unavailable("a request with this idempotency key is in progress; try again")
}

/// Returns the names of the receipts that have expired.
fn expired(records: &[StoredRecord], now: u64) -> Vec<String> {
    let is_over =
        |receipt: SubmissionReceipt| u128::from(now.saturating_sub(receipt.at)) > RECEIPT_TTL.as_millis();
    let over = records.iter().filter(|record| SubmissionReceipt::decode(&record.value).is_some_and(is_over));
    over.map(|record| record.key.to_string()).collect()
}

/// The error for a stanza or a setting that an account or a room has refused.
pub(crate) fn to_control_error(error: StanzaError) -> ControlError {
    let cause = match error.condition {
        StanzaCondition::ItemNotFound => "it does not exist",
        StanzaCondition::Conflict => "it already exists",
        StanzaCondition::ResourceConstraint => "a limit was reached",
        StanzaCondition::Forbidden => "the account is not allowed to do this",
        _ => "it was refused",
    };
    let text = error.text.clone().unwrap_or_else(|| format!("{cause} ({})", error.condition.name()));
    ControlError::from_stanza_error(&error, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_expires_after_a_day() {
        let record = |key: &str, at: u64| {
            let value = format!(r#"{{"v":1,"at":{at},"digest":"d","id":"i"}}"#).into();
            StoredRecord { key: key.into(), version: 1, value }
        };
        assert_eq!(expired(&[record("old", 0), record("new", 1)], 24 * 3_600_000 + 1), ["old"]);
    }
}
