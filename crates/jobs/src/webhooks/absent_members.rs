//! Removes disabled accounts from the events that list a room's absent members. The room does not know their status,
//! and a backend would send its text to their phones.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde_json::Value;
use stentor_entity_core::webhooks::WebhookEvent;
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

/// The number of accounts whose status is read concurrently.
const READ_BATCH_SIZE: usize = 200;

/// Removes disabled accounts from the events, and drops events that then list nobody. `None` if the store has failed.
pub(super) async fn remove_disabled_accounts(
    runtime_handle: &RuntimeHandle,
    events: &mut Vec<WebhookEvent>,
) -> Option<()> {
    let lists = events.iter().filter_map(|event| event.data.get("absent")?.as_array());
    let named: BTreeSet<&str> = lists.flatten().filter_map(Value::as_str).collect();
    let hosts = runtime_handle.hosts();
    let accounts = named.into_iter().filter_map(|jid| BareJid::parse(jid).ok());
    let accounts: Vec<BareJid> = accounts.filter(|jid| hosts.get(jid.domain()).is_some()).collect();
    let mut disabled = BTreeSet::new();
    for batch in accounts.chunks(READ_BATCH_SIZE) {
        let results = join_all(batch.iter().map(|jid| runtime_handle.account_status(jid))).await;
        for (jid, status) in batch.iter().zip(results) {
            if status?.check_active().is_err() {
                disabled.insert(jid.as_str());
            }
        }
    }
    events.retain_mut(|event| {
        let Some(absent) = event.data.get_mut("absent").and_then(Value::as_array_mut) else { return true };
        absent.retain(|jid| jid.as_str().is_none_or(|jid| !disabled.contains(jid)));
        !absent.is_empty()
    });
    Some(())
}
