//! Phones and their push service (XEP-0357). The service has no account, so it refuses each notification. A phone that
//! sleeps through a message must still be notified after the faults have ended. A phone that has disabled push gets
//! nothing.
//!
//! Not checked: messages that arrive while the phone still seems connected. The entities' scenarios in
//! `push_recovery.rs` cover those.

use crate::client::account;
use crate::context::{SimContext, SimMessageId};
use crate::coverage::Coverage;
use crate::history::MessageHistory;
use std::collections::BTreeMap;
use stentor_xmpp::{FullJid, Jid, Stanza, ns};

/// The address of the push service.
pub(crate) const SERVICE: &str = "push@example.org";

/// A phone that sleeps. The name of its node is the number of its client.
#[derive(Debug, Default)]
struct SleepingPhone {
    account: u64,
    is_enabled: bool,
    /// Its resource, and the connection on which it has fallen asleep.
    last_login: Option<(FullJid, u64)>,
    /// The connection that has its resource, until its account knows that this has ended.
    connection: Option<u64>,
    /// The messages that others have sent to its account meanwhile.
    messages: Vec<SimMessageId>,
    /// True if the service got a notification with a text after the faults.
    is_notified: bool,
}

/// The phones that sleep, by the numbers of their clients.
#[derive(Debug, Default)]
pub(crate) struct PushChecker(BTreeMap<usize, SleepingPhone>);

impl PushChecker {
    /// Records that a client has the response to its last request, and goes to sleep.
    pub(crate) fn record_asleep(
        &mut self,
        client: usize,
        account: u64,
        last_login: Option<(FullJid, u64)>,
        is_enabled: bool,
    ) {
        let connection = last_login.as_ref().map(|(_, connection)| *connection);
        let phone = SleepingPhone { account, last_login, connection, is_enabled, ..SleepingPhone::default() };
        self.0.insert(client, phone);
    }

    /// An account has bound this resource. If a partition has delayed the request of an earlier connection, the phone
    /// seems connected again.
    pub(crate) fn record_bound(&mut self, jid: &FullJid, connection: u64) {
        for phone in self.0.values_mut() {
            if phone.last_login.as_ref().is_some_and(|(own, last)| own == jid && connection < *last) {
                phone.connection = Some(connection);
                phone.messages.clear();
            }
        }
    }

    /// An account learns that this connection has ended.
    pub(crate) fn record_detached(&mut self, connection: u64) {
        for phone in self.0.values_mut() {
            if phone.connection == Some(connection) {
                phone.connection = None;
            }
        }
    }

    pub(super) fn record_message(&mut self, id: SimMessageId, from: u64, to: &Jid) {
        let is_selected = |phone: &&mut SleepingPhone| {
            phone.connection.is_none() && phone.account != from && account(phone.account).to_jid() == *to
        };
        for phone in self.0.values_mut().filter(is_selected) {
            phone.messages.push(id);
        }
    }

    /// A message is sent again, so its account may get it only when the phones are awake.
    pub(crate) fn record_resent(&mut self, id: SimMessageId) {
        for phone in self.0.values_mut() {
            phone.messages.retain(|other| *other != id);
        }
    }

    pub(super) fn check(&self, history: &MessageHistory, coverage: &mut Coverage) -> Result<(), String> {
        for (client, phone) in &self.0 {
            let Some(id) = phone.messages.iter().find(|id| history.is_delivered(**id)) else { continue };
            match (phone.is_enabled, phone.is_notified) {
                (true, true) => coverage.phones_woken += 1,
                (true, false) => {
                    return Err(format!("client {client} slept through {id}, and was not woken"));
                }
                (false, _) => coverage.phones_disabled += 1,
            }
        }
        Ok(())
    }
}

impl SimContext {
    /// An entity has sent this stanza, which may be a notification.
    pub(crate) fn record_notification(&mut self, stanza: &Stanza) {
        let Some(listeners) = &mut self.listeners else { return };
        if stanza.is_error() {
            return;
        }
        let Some(pubsub) = stanza.child("pubsub", ns::PUBSUB) else { return };
        let Some(publish) = pubsub.child("publish", ns::PUBSUB) else { return };
        let Some(client) = publish.attribute("node").and_then(|node| node.parse().ok()) else { return };
        let Some(phone) = listeners.push.0.get_mut(&client) else { return };
        phone.is_notified |= self.is_ending && String::from_utf8_lossy(&stanza.to_bytes()).contains("New ");
        if !phone.is_enabled {
            self.history.violate(format!("client {client} was woken after it had disabled push"));
        }
    }
}
