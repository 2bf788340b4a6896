//! Records of available resources, so that contacts are notified when a resource is lost with its member. A single
//! server loses all its clients at once, so it has records only of those that are seen on other servers.
//!
//! A resource that others see has a record, which is written with its presence. After a take-over, when all sessions
//! have attached, a record without a resource means that the resource is lost. The same holds after a restart of a
//! single server. Then contacts are notified. The record stays for a while, also after an ordinary end of the resource.
//! So if the member dies before every contact has the notice, the next owner repeats it.

use super::rfc_6121_presence::bare_presence;
use crate::stored;
use crate::user::User;
use crate::user::collection::ONLINE;
use crate::user::sessions::Resource;
use crate::user::timer::Timer;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{Effects, Key, Now, Record};
use stentor_xmpp::{Jid, PresenceType};

/// Milliseconds for which a record stays after contacts were notified. This is longer than a link between members may
/// be down, or an unreachable store may delay a take-over. During that time, a notice on the link can be lost, or one
/// that the lost owner of a contact had received. The contact's next owner asks again.
const STAYS: u64 = 120_000;
/// Milliseconds after which contacts have the notice. If there had been no room for it, an error would have arrived
/// by then.
const HEARD_AFTER: u64 = 5_000;

/// Records without a resource, by resourcepart.
#[derive(Debug, Default)]
pub(crate) struct Online {
    records: BTreeMap<Box<str>, Ownerless>,
    is_due: bool,
}

#[derive(Debug)]
enum Ownerless {
    /// Found when the user was loaded. Its resource may still attach.
    Found(Shown),
    /// Contacts were notified at this time, on the monotonic clock.
    Told(u64),
    /// Found at this time. A previous owner had already notified all contacts.
    Heard(u64),
}

/// The part of a resource that others see.
#[derive(Debug, Serialize, Deserialize)]
struct Shown {
    v: u8,
    is_available: bool,
    /// Recipients of its directed presence.
    directed: Vec<String>,
    /// True if the resource has ended, and contacts were notified. The owner that notified them has given the slot
    /// away.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_told: bool,
}

impl Shown {
    /// A resource that these recipients of directed presence may see, and contacts if `is_available`.
    fn new(is_available: bool, directed: Vec<String>) -> Self {
        Self { v: 1, is_available, directed, is_told: false }
    }

    fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

impl Online {
    /// True if no such record is left.
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// True if a previous owner notified contacts of the end of this resource, and then gave the slot away.
    pub(crate) fn is_heard(&self, name: &str) -> bool {
        matches!(self.records.get(name), Some(Ownerless::Heard(_)))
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
    pub(crate) fn load_online(&mut self, records: &[Record]) {
        for record in records {
            let shown = stored::read::<Shown>(&record.value);
            let shown = shown.unwrap_or_else(|| Shown::new(true, Vec::new()));
            self.online.records.insert(record.key.as_ref().into(), Ownerless::Found(shown));
        }
    }

    /// Updates the record of a resource, when it becomes visible or invisible. `is_changed`: the content of the
    /// record has changed.
    pub(crate) fn record_online(&mut self, now: Now, index: usize, is_changed: bool, effects: &mut Effects) {
        let has_record = |it: &Resource| it.is_recorded || self.is_seen_elsewhere(it);
        if !self.resources.get(index).is_some_and(has_record) {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let directed = || resource.directed.iter().flat_map(|directed| directed.iter());
        if resource.is_shown() {
            self.online.take(resource.name());
            if is_changed || !resource.is_recorded {
                let directed = directed().map(|jid| jid.as_str().to_owned()).collect();
                let shown = Shown::new(resource.presence.is_some(), directed);
                effects.put(ONLINE, resource.name(), shown.to_json());
            }
            resource.is_recorded = true;
        } else if std::mem::take(&mut resource.is_recorded) {
            self.online.records.insert(resource.name().into(), Ownerless::Told(now.monotonic));
            self.remove_online_later(effects);
        }
    }

    /// True if somebody who sees the resource does not lose his connection together with it.
    fn is_seen_elsewhere(&self, resource: &Resource) -> bool {
        let is_remote = |jid: &Jid| matches!(self.hosts.entity_of(jid), Some(Key::Domain(_)));
        let has_others = self.hosts.federation.is_some() || !self.hosts.components.is_empty();
        self.hosts.is_clustered
            || has_others
                && (self.roster.subscribers().any(|contact| is_remote(&contact.to_jid()))
                    || resource.directed.iter().flat_map(|directed| directed.iter()).any(is_remote))
    }

    /// The resource is about to be restored, since its session attaches once more. Its record is needed again then.
    pub(crate) fn leave_record(&mut self, name: &str) {
        self.online.records.insert(name.into(), Ownerless::Found(Shown::new(true, Vec::new())));
    }

    /// The slot is about to move. Records of ended resources are marked, so that the next owner does not notify
    /// contacts again. This is skipped if there was no room for the notice to some contact. It also leaves out
    /// resources that ended a moment ago, since such an error may still arrive.
    pub(crate) fn record_told(&self, now: Now, effects: &mut Effects) {
        if !self.owed.is_empty() {
            return;
        }
        let told = Shown { is_told: true, ..Shown::new(true, Vec::new()) }.to_json();
        for (name, record) in &self.online.records {
            if matches!(record, Ownerless::Told(at) if at.saturating_add(HEARD_AFTER) <= now.monotonic) {
                effects.put(ONLINE, name.as_ref(), told.clone());
            }
        }
    }

    /// All expected sessions have attached. The other resources were lost with a member, so contacts are notified.
    pub(crate) fn take_back_lost(&mut self, now: Now, effects: &mut Effects) {
        if self.gathering.is_some() {
            return;
        }
        self.resume_leaving(now, effects);
        let is_found = |record: &Ownerless| matches!(record, Ownerless::Found(_));
        if !self.online.records.values().any(is_found) {
            return;
        }
        let is_given = self.given_at.is_some();
        let mut records: Vec<_> = std::mem::take(&mut self.online.records).into_iter().collect();
        // Only the last ended resources are remembered, so those of which contacts are notified here come last.
        records.sort_by_key(|(_, record)| !matches!(record, Ownerless::Found(shown) if shown.is_told));
        for (name, record) in records {
            let Ownerless::Found(shown) = record else {
                self.online.records.insert(name, record);
                continue;
            };
            match self.jid.with_resource(&name) {
                Ok(jid) if shown.is_told && is_given => {
                    self.note_ended(&bare_presence(PresenceType::Unavailable, jid.into()));
                    self.online.records.insert(name, Ownerless::Heard(now.monotonic));
                }
                Ok(jid) if self.account.is_some() => {
                    let directed: BTreeSet<Jid> =
                        shown.directed.iter().filter_map(|jid| Jid::parse(jid).ok()).collect();
                    self.watch_lost(now, &jid, &directed, effects);
                    let stanza = bare_presence(PresenceType::Unavailable, jid.into());
                    self.take_back(now, &stanza, shown.is_available, Some(Arc::new(directed)), effects);
                    self.online.records.insert(name, Ownerless::Told(now.monotonic));
                }
                _ => effects.delete(ONLINE, name),
            }
        }
        self.remove_online_later(effects);
    }

    fn remove_online_later(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.online.is_due, true) {
            Timer::Online.set(STAYS, effects);
        }
    }

    /// Removes records of resources, some time after contacts were notified of their end.
    pub(crate) fn remove_online(&mut self, now: Now, effects: &mut Effects) {
        self.online.is_due = false;
        let is_over = |record: &Ownerless| match record {
            Ownerless::Told(at) | Ownerless::Heard(at) => at.saturating_add(STAYS) <= now.monotonic,
            Ownerless::Found(_) => false,
        };
        for (name, _) in self.online.records.extract_if(.., |_, record| is_over(record)) {
            self.ended.retain(|ended| ended.resource() != &*name);
            effects.delete(ONLINE, name);
        }
        if self.online.records.values().any(|record| !matches!(record, Ownerless::Found(_))) {
            self.remove_online_later(effects);
        }
    }
}
