//! The events `device.online` and `device.offline`. A device is online while a client with its [name](device_name) has a
//! connection.
//!
//! The account stores which devices it has reported as online, in the same write as each event. So each change has one
//! event, also across a restart or a takeover, after which the account is loaded without waiting for a login. A device
//! that returns within its host's `device_offline_seconds` has none.

use crate::user::{AccountFact, AccountListener, AccountView};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::ListenerRecoverFn;
use stentor_entity_core::state::stored;
use stentor_entity_core::webhooks::{EventDraft, WebhookEventKind};
use stentor_xmpp::{device_name, is_guest};

/// The name of the record in the collection `state`, and of the one that has the account loaded with its slot.
const ONLINE_RECORD: &str = "online-devices";

/// The devices that are reported as online, or are about to be, by name.
#[derive(Debug, Default)]
pub(crate) struct DeviceEvents(BTreeMap<Box<str>, DeviceState>);

/// Times are on the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeviceState {
    /// It is connected, and not reported yet. While another device is missing, it may be that one with a new resource.
    /// So it waits for the other's event, and a flapping link causes two events per period even with random resources.
    Arrived { since: u64 },
    /// It is connected and reported.
    Online,
    /// It is reported as online, and has no connection.
    Missing { since: u64, cause: OfflineCause },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum OfflineCause {
    /// The client or the server has ended the stream.
    Closed,
    /// The connection has broken or timed out, or its server has died.
    Lost,
}

#[derive(Default, Serialize, Deserialize)]
struct OnlineDevicesRecord {
    v: u8,
    resources: Vec<Box<str>>,
}

type DeviceEventsView<'a> = AccountView<'a, DeviceEvents>;

impl AccountListener for DeviceEvents {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[(ONLINE_RECORD, |devices, record| {
        let record: OnlineDevicesRecord = stored::decode(record).unwrap_or_default();
        // Before 0.6.0, the record had whole resourceparts.
        let names = record.resources.iter().map(|resource| device_name(resource).into());
        devices.0 = names.map(|name| (name, DeviceState::Online)).collect();
    })];

    #[inline]
    fn on_fact(account: &mut DeviceEventsView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::EventEnd { is_reattaching: false } if account.are_devices_watched() => {
                account.update_devices()
            }
            _ if account.existing_state().is_none_or(|devices| devices.0.is_empty()) => {}
            // No webhook wants the events any more.
            AccountFact::EventEnd { is_reattaching: false } => {
                account.0.clear();
                account.store_devices();
            }
            AccountFact::ClientDetached { client, is_closed } => {
                let Some(jid) = account.clients().get(client).map(|client| client.jid.clone()) else {
                    return;
                };
                let cause = if is_closed { OfflineCause::Closed } else { OfflineCause::Lost };
                account.mark_missing(jid.resource(), cause);
            }
            AccountFact::ClientEnded(name) => account.mark_missing(name, OfflineCause::Closed),
            AccountFact::Removing { .. } => {
                for (name, state) in std::mem::take(&mut account.0) {
                    match state {
                        DeviceState::Arrived { .. } => {}
                        DeviceState::Online => account.emit_offline(&name, OfflineCause::Closed),
                        DeviceState::Missing { cause, .. } => account.emit_offline(&name, cause),
                    }
                }
            }
            _ => {}
        }
    }

    fn is_idle(&self) -> bool {
        self.0.is_empty()
    }
}

impl DeviceEventsView<'_> {
    fn are_devices_watched(&self) -> bool {
        let hosts = self.hosts();
        let kinds = [WebhookEventKind::DeviceOnline, WebhookEventKind::DeviceOffline];
        !hosts.webhooks.is_empty()
            && kinds.into_iter().any(|kind| hosts.has_webhook(kind, self.jid().domain()))
            && self.status().exists
            && !is_guest(self.jid())
    }

    fn connected_names(&self) -> BTreeSet<&str> {
        let connected = self.clients().iter().filter(|client| client.session.is_some());
        connected.map(|client| device_name(client.name())).collect()
    }

    /// If another client of the device is connected, the end of the event undoes this.
    fn mark_missing(&mut self, resource: &str, cause: OfflineCause) {
        let since = self.now.monotonic;
        if let Some(state @ DeviceState::Online) = self.0.get_mut(device_name(resource)) {
            *state = DeviceState::Missing { since, cause };
        }
    }

    /// Runs after each event, the timer's too. Emits the events that are due.
    fn update_devices(&mut self) {
        let are_online = self.0.values().all(|state| *state == DeviceState::Online);
        if are_online && self.connected_names().into_iter().eq(self.0.keys().map(|name| &**name)) {
            return;
        }
        self.follow_connections();
        let period =
            self.hosts().get(self.jid().domain()).map_or(0, |host| host.device_offline_seconds * 1_000);
        let has_offline = self.report_offline(period);
        let has_online = self.report_online(if has_offline { 0 } else { period });
        if has_offline || has_online {
            self.store_devices();
        }
        let waiting = self.0.values().filter_map(|state| match state {
            DeviceState::Arrived { since } | DeviceState::Missing { since, .. } => Some(*since),
            DeviceState::Online => None,
        });
        if let Some(since) = waiting.min() {
            let left = (since + period).saturating_sub(self.now.monotonic);
            self.out.ensure_timer(left, 0);
        }
    }

    /// Makes the states match the connections.
    fn follow_connections(&mut self) {
        let now = self.now.monotonic;
        let connected: Vec<Box<str>> = self.connected_names().into_iter().map(Into::into).collect();
        let mut others = std::mem::take(&mut self.0);
        for name in connected {
            let state = match others.remove(&name) {
                None => DeviceState::Arrived { since: now },
                Some(DeviceState::Missing { .. }) => DeviceState::Online,
                Some(state) => state,
            };
            self.0.insert(name, state);
        }
        for (name, state) in others {
            let state = match state {
                DeviceState::Arrived { .. } => continue,
                DeviceState::Online => DeviceState::Missing { since: now, cause: OfflineCause::Lost },
                DeviceState::Missing { .. } => state,
            };
            self.0.insert(name, state);
        }
    }

    /// Reports the devices that have been missing for so many milliseconds. Returns true if there were any.
    fn report_offline(&mut self, period: u64) -> bool {
        let now = self.now.monotonic;
        let is_due = |state: &DeviceState| match state {
            DeviceState::Missing { since, .. } => since + period <= now,
            _ => false,
        };
        let due: Vec<_> = self.0.extract_if(.., |_, state| is_due(state)).collect();
        for (name, state) in &due {
            if let DeviceState::Missing { cause, .. } = state {
                self.emit_offline(name, *cause);
            }
        }
        !due.is_empty()
    }

    /// Reports the devices that have arrived. While one is missing, they wait for so many milliseconds. Returns true if
    /// there were any.
    fn report_online(&mut self, period: u64) -> bool {
        let now = self.now.monotonic;
        let is_any_missing = self.0.values().any(|state| matches!(state, DeviceState::Missing { .. }));
        let is_due = |state: &DeviceState| match state {
            DeviceState::Arrived { since } => !is_any_missing || since + period <= now,
            _ => false,
        };
        let due: Vec<_> = self.0.extract_if(.., |_, state| is_due(state)).collect();
        for (name, _) in &due {
            self.0.insert(name.clone(), DeviceState::Online);
            let data = json!({ "account": self.jid().as_str(), "resource": name });
            self.emit_event(EventDraft::new(WebhookEventKind::DeviceOnline, data));
        }
        !due.is_empty()
    }

    fn emit_offline(&mut self, name: &str, cause: OfflineCause) {
        let data = json!({ "account": self.jid().as_str(), "resource": name, "cause": cause });
        self.emit_event(EventDraft::new(WebhookEventKind::DeviceOffline, data));
    }

    fn store_devices(&mut self) {
        let reported = self.0.iter().filter(|(_, state)| !matches!(state, DeviceState::Arrived { .. }));
        let resources: Vec<Box<str>> = reported.map(|(name, _)| name.clone()).collect();
        if resources.is_empty() {
            self.out.delete(STATE, ONLINE_RECORD);
            self.out.delete(SUSPENDED, ONLINE_RECORD);
        } else {
            self.out.put(STATE, ONLINE_RECORD, stored::encode(&OnlineDevicesRecord { v: 1, resources }));
            self.out.put(SUSPENDED, ONLINE_RECORD, "{}");
        }
    }
}
