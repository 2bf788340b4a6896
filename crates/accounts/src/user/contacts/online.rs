//! Records of available resources, so that contacts are notified when a resource is lost with its member. A single
//! server loses all its clients at once, so it has records only of those that are seen on other servers.
//!
//! A resource that others see has a record, which is written with its presence. After a take-over, when all sessions
//! have attached, a record without a resource means that the resource is lost. The same holds after a restart of a
//! single server. Then contacts are notified. The record stays for a while, also after an ordinary end of the resource.
//! So if the member dies before every contact has the notice, the next owner sends it again.

use super::rfc_6121_presence::bare_presence;
use crate::user::sessions::Resource;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::account_model::collection::ONLINE;
use stentor_entity_core::state::stored;
use stentor_xmpp::{Jid, PresenceType};

/// Milliseconds for which a record stays after contacts were notified. This is longer than a link between members may
/// be down, or an unreachable store may delay a take-over. During that time, a notice on the link can be lost, or one
/// that the lost owner of a contact had received. The contact's next owner probes again.
const RECORD_TTL: u64 = 120_000;
/// Milliseconds after which contacts have the notice. If there had been no room for it, an error would have arrived
/// by then.
const DELIVERY_GRACE: u64 = 5_000;

/// Records without a resource, by resourcepart.
#[derive(Debug, Default)]
pub(crate) struct OnlineRecords {
    records: BTreeMap<Box<str>, OrphanedRecord>,
    /// True if the takeover has missed a member, so that the sessions of loaded records may still exist there.
    pub may_attach_late: bool,
}

#[derive(Debug)]
enum OrphanedRecord {
    /// Found when the user was loaded. Its resource may still attach.
    Loaded(StoredVisibility),
    /// Contacts were notified at this time, on the monotonic clock.
    Notified(u64),
    /// Found at this time. A previous owner had already notified all contacts.
    PreviouslyNotified(u64),
}

/// The part of a resource that others see.
#[derive(Debug, Serialize, Deserialize)]
struct StoredVisibility {
    v: u8,
    is_available: bool,
    /// Recipients of its directed presence.
    directed: Vec<String>,
    /// True if the resource has ended, and contacts were notified. The owner that notified them has given the slot
    /// away.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_told: bool,
}

impl StoredVisibility {
    /// A resource that these recipients of directed presence may see, and contacts if `is_available`.
    fn new(is_available: bool, directed: Vec<String>) -> Self {
        Self { v: 1, is_available, directed, is_told: false }
    }

    fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

impl OnlineRecords {
    /// True if no record without a resource is left.
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// True if a previous owner notified contacts of the end of this resource, and then gave the slot away.
    pub(crate) fn was_previously_notified(&self, name: &str) -> bool {
        matches!(self.records.get(name), Some(OrphanedRecord::PreviouslyNotified(_)))
    }

    /// Forgets all records.
    pub(crate) fn clear(&mut self) {
        self.records.clear();
    }

    /// Forgets the record of a resource that has returned. Returns whether there was one.
    pub(crate) fn take(&mut self, name: &str) -> bool {
        self.records.remove(name).is_some()
    }
}

impl User {
    /// Restores the records when the user is loaded. One that cannot be read counts as a visible resource.
    pub(crate) fn load_online(&mut self, records: &[StoredRecord]) {
        for record in records {
            let visibility = stored::decode::<StoredVisibility>(&record.value);
            let visibility = visibility.unwrap_or_else(|| StoredVisibility::new(true, Vec::new()));
            self.online.records.insert(record.key.as_ref().into(), OrphanedRecord::Loaded(visibility));
        }
    }

    /// Updates the record of a resource, when it becomes visible or invisible. `is_changed`: the content of the
    /// record has changed.
    pub(crate) fn record_online(&mut self, now: Now, index: usize, is_changed: bool, effects: &mut Effects) {
        let has_record = |resource: &Resource| resource.is_recorded || self.is_visible_remotely(resource);
        if !self.resources.get(index).is_some_and(has_record) {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let directed = || resource.directed.iter().flat_map(|directed| directed.iter());
        if resource.is_visible() {
            self.online.take(resource.name());
            if is_changed || !resource.is_recorded {
                let directed = directed().map(|jid| jid.as_str().to_owned()).collect();
                let visibility = StoredVisibility::new(resource.presence.is_some(), directed);
                effects.put(ONLINE, resource.name(), visibility.to_json());
            }
            resource.is_recorded = true;
        } else if std::mem::take(&mut resource.is_recorded) {
            self.online.records.insert(resource.name().into(), OrphanedRecord::Notified(now.monotonic));
            UserTimer::OnlineCleanup.ensure(RECORD_TTL, effects);
        }
    }

    /// True if somebody who sees the resource would stay connected if the resource were lost with this process.
    fn is_visible_remotely(&self, resource: &Resource) -> bool {
        let is_remote = |jid: &Jid| self.hosts.is_remote(jid);
        let has_others = self.hosts.federation.is_some() || !self.hosts.components.is_empty();
        self.hosts.is_clustered
            || has_others
                && (self.roster.subscribers().any(|contact| is_remote(&contact.to_jid()))
                    || resource.directed.iter().flat_map(|directed| directed.iter()).any(is_remote))
    }

    /// The resource is about to be restored, since its session attaches once more. Its record is needed again then.
    pub(crate) fn orphan_record(&mut self, name: &str) {
        self.online
            .records
            .insert(name.into(), OrphanedRecord::Loaded(StoredVisibility::new(true, Vec::new())));
    }

    /// The slot is about to move. Records of ended resources are marked, so that the next owner does not notify
    /// contacts again. This is skipped if there was no room for the notice to some contact, or a room has
    /// not got it yet. It also leaves out resources that ended a moment ago, since an error may still arrive.
    pub(crate) fn record_notified(&self, now: Now, effects: &mut Effects) {
        if !self.pending_presence.is_empty() || self.has_postponed_leaves() {
            return;
        }
        let notified =
            StoredVisibility { is_told: true, ..StoredVisibility::new(true, Vec::new()) }.to_json();
        for (name, record) in &self.online.records {
            if matches!(record, OrphanedRecord::Notified(at) if at.saturating_add(DELIVERY_GRACE) <= now.monotonic)
            {
                effects.put(ONLINE, name.as_ref(), notified.clone());
            }
        }
    }

    /// All expected sessions have attached. The other resources were lost with a member, so contacts are notified.
    pub(crate) fn notify_lost_resources(&mut self, now: Now, effects: &mut Effects) {
        if self.reattach.is_some() {
            return;
        }
        self.resume_leaving(now, effects);
        let is_found = |record: &OrphanedRecord| matches!(record, OrphanedRecord::Loaded(_));
        if !self.online.records.values().any(is_found) {
            return;
        }
        self.emit(now, AccountFact::SurvivorsKnown, effects);
        let is_handed_over = self.handover_at.is_some();
        let mut records: Vec<_> = std::mem::take(&mut self.online.records).into_iter().collect();
        // Only the last ended resources are remembered, so those of which contacts are notified here come last.
        records.sort_by_key(
            |(_, record)| !matches!(record, OrphanedRecord::Loaded(visibility) if visibility.is_told),
        );
        for (name, record) in records {
            let OrphanedRecord::Loaded(visibility) = record else {
                self.online.records.insert(name, record);
                continue;
            };
            match self.jid.with_resource(&name) {
                Ok(jid) if visibility.is_told && is_handed_over => {
                    self.record_ended(&bare_presence(PresenceType::Unavailable, jid.into()));
                    self.online.records.insert(name, OrphanedRecord::PreviouslyNotified(now.monotonic));
                }
                Ok(jid) if self.account.is_some() => {
                    let mut directed: BTreeSet<Jid> =
                        visibility.directed.iter().filter_map(|jid| Jid::parse(jid).ok()).collect();
                    self.watch_lost(now, &jid, &directed, effects);
                    self.schedule_leaves_of_lost(&jid, &mut directed);
                    let stanza = bare_presence(PresenceType::Unavailable, jid.into());
                    self.send_unavailable(
                        now,
                        &stanza,
                        visibility.is_available,
                        Some(Arc::new(directed)),
                        effects,
                    );
                    self.online.records.insert(name, OrphanedRecord::Notified(now.monotonic));
                }
                _ => effects.delete(ONLINE, name),
            }
        }
        UserTimer::OnlineCleanup.ensure(RECORD_TTL, effects);
    }

    /// Removes records of resources, some time after contacts were notified of their end.
    pub(crate) fn clean_up_online(&mut self, now: Now, effects: &mut Effects) {
        let is_expired = |record: &OrphanedRecord| match record {
            OrphanedRecord::Notified(at) | OrphanedRecord::PreviouslyNotified(at) => {
                at.saturating_add(RECORD_TTL) <= now.monotonic
            }
            OrphanedRecord::Loaded(_) => false,
        };
        for (name, _) in self.online.records.extract_if(.., |_, record| is_expired(record)) {
            self.ended.retain(|ended| ended.resource() != &*name);
            effects.delete(ONLINE, name);
        }
        if self.online.records.values().any(|record| !matches!(record, OrphanedRecord::Loaded(_))) {
            UserTimer::OnlineCleanup.ensure(RECORD_TTL, effects);
        }
    }
}
