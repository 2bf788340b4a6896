//! Recognises messages that a client sends again on another stream, because it never learned that they were accepted.
//! The comparison uses recipient, origin-id (XEP-0359) and payload, for one day.
//!
//! Each message has a dedup key, which is a hash. While the message is in the log, its entry has the key. The write
//! that removes the entry stores the key in a record (`docs/decisions/0015-marks-of-sent-messages.md`).

use super::ReliableDelivery;
use crate::lazy_box::ConstEmpty;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt;
use stentor_engine::{Collection, Effects, Now, StoredRecord};
use stentor_xmpp::{Jid, Stanza, ns};

/// Records with dedup keys. Each has several.
pub const SENT: Collection = Collection("sent");
/// Milliseconds of an hour. The dedup keys of one hour are stored together.
const HOUR: u64 = 3_600 * 1_000;
/// Hours for which dedup keys are kept, besides the current one.
const RETENTION_HOURS: u64 = 24;
/// Dedup keys of one account. If it sends more messages in a day, the oldest keys are evicted. A message whose key
/// was evicted is delivered twice if it is sent again.
const DEDUP_KEYS_MAX: usize = 16_384;
/// Dedup keys in one record. The record is rewritten with every few keys.
const KEYS_PER_RECORD: usize = 64;
/// The number of messages of one account that are remembered because an error was received after their delivery. They
/// are kept only in memory.
const REJECTED_MAX: usize = 64;
/// Records of one account: the full ones, and one for each hour that is not full.
const RECORDS_MAX: usize = DEDUP_KEYS_MAX / KEYS_PER_RECORD + RETENTION_HOURS as usize + 1;

/// A hash that identifies a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DedupKey(u64);

/// Messages that were accepted in the last day.
#[derive(Debug, Default)]
pub(crate) struct DedupCache {
    /// Their dedup keys, oldest first. The queue never grows beyond its limit of 128 KiB.
    dedup_keys: VecDeque<u64>,
    /// The number of dedup keys in each hour, oldest first.
    hours: VecDeque<(u64, usize)>,
    /// The records, oldest first: the hour, and the number within that hour.
    records: VecDeque<(u64, u32)>,
    /// The dedup keys in the last record.
    last_record: Vec<u64>,
    /// The keys of errors that were received after delivery ([`rejection_key`]).
    rejected: VecDeque<DedupKey>,
}

impl ConstEmpty for DedupCache {
    const EMPTY: &'static Self = &Self {
        dedup_keys: VecDeque::new(),
        hours: VecDeque::new(),
        records: VecDeque::new(),
        last_record: Vec::new(),
        rejected: VecDeque::new(),
    };
}

#[derive(Serialize, Deserialize)]
struct StoredDedupKeys {
    v: u8,
    /// Hashes in hexadecimal, 16 digits each.
    marks: String,
}

impl DedupKey {
    /// Parses the format that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self)
    }

    /// A hash (FNV-1a) of everything that a client repeats when it sends a message again. `None` without an
    /// origin-id. Users who make two of their own messages collide lose only their own message.
    pub fn from_stanza(stanza: &Stanza) -> Option<Self> {
        stanza.children().find(|child| child.is("origin-id", ns::STANZA_IDS))?;
        let to = stanza.to().map_or("", Jid::as_str);
        let header = [to, stanza.message_type().name().unwrap_or_default(), stanza.id().unwrap_or_default()];
        let payload =
            stanza.children().filter(|child| !child.is("delay", ns::DELAY)).map(|child| child.bytes);
        Some(Self::from_parts(header.into_iter().chain(payload)))
    }

    /// The dedup key of these texts, computed with FNV-1a.
    pub fn from_parts<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([0xff]));
        Self(bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        }))
    }
}

/// The key that a message and its error have in common: a hash of the other address and the id.
pub fn exchange_key(other: Option<&Jid>, id: Option<&str>) -> Option<DedupKey> {
    Some(DedupKey::from_parts([other?.bare(), id?]))
}

/// The key of an error for a message that was already delivered: a hash of the other address and the id.
pub(super) fn rejection_key(other: Option<&Jid>, id: Option<&str>) -> Option<DedupKey> {
    Some(DedupKey::from_parts(["refused", other?.bare(), id?]))
}

impl fmt::Display for DedupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl ReliableDelivery {
    /// Restores the dedup keys from the records of [`SENT`].
    pub fn recover_dedup_keys(&mut self, records: &[StoredRecord]) {
        if !records.is_empty() {
            self.dedup_cache.recover(records);
        }
    }

    /// Restores the dedup key of a message in the log. `at` is when the message was accepted, in milliseconds since
    /// 1970 UTC.
    pub fn recover_dedup_key(&mut self, at: u64, dedup_key: DedupKey) {
        self.dedup_cache.add(at, dedup_key);
    }
}

impl DedupCache {
    /// True if a message with this dedup key was accepted in the last day.
    pub(crate) fn contains(&self, now: Now, dedup_key: DedupKey) -> bool {
        let since = (now.unix / HOUR).saturating_sub(RETENTION_HOURS);
        let expired: usize =
            self.hours.iter().take_while(|(hour, _)| *hour < since).map(|(_, count)| count).sum();
        self.dedup_keys.iter().skip(expired).any(|other| *other == dedup_key.0)
    }

    /// Remembers an accepted message. `at` is in milliseconds since 1970 UTC.
    pub(crate) fn add(&mut self, at: u64, dedup_key: DedupKey) {
        self.add_to(at / HOUR, dedup_key.0);
    }

    fn add_to(&mut self, hour: u64, dedup_key: u64) {
        while self.hours.front().is_some_and(|(oldest, _)| *oldest + RETENTION_HOURS < hour)
            || self.dedup_keys.len() >= DEDUP_KEYS_MAX
        {
            self.drop_oldest();
        }
        self.dedup_keys.push_back(dedup_key);
        // Hours never go back, even if the clock does.
        match self.hours.back_mut() {
            Some((last, count)) if *last >= hour => *count += 1,
            _ => self.hours.push_back((hour, 1)),
        }
    }

    fn drop_oldest(&mut self) {
        self.dedup_keys.pop_front();
        match self.hours.front_mut() {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.hours.pop_front()),
        }
    }

    /// Records an error for a message that was already delivered.
    pub(crate) fn on_late_error(&mut self, error: &Stanza) {
        let Some(rejected) = rejection_key(error.from(), error.id()) else { return };
        if self.rejected.len() >= REJECTED_MAX {
            self.rejected.pop_front();
        }
        self.rejected.push_back(rejected);
    }

    /// True if an error was received for this message after its delivery. It may then be resent, once for each error.
    pub(crate) fn take_rejected(&mut self, stanza: &Stanza) -> bool {
        let Some(rejected) = rejection_key(stanza.to(), stanza.id()) else { return false };
        let at = self.rejected.iter().position(|other| *other == rejected);
        let is_known = at.and_then(|at| self.rejected.remove(at)).is_some();
        // After the entity was loaded again, only the record shows it.
        self.take(rejected) || is_known
    }

    /// Forgets a message that was refused in the end, so that it may be sent again.
    pub(crate) fn forget(&mut self, dedup_key: DedupKey) {
        while self.take(dedup_key) {}
    }

    /// Removes the oldest entry with this dedup key. Returns whether there was one.
    pub(super) fn take(&mut self, dedup_key: DedupKey) -> bool {
        let Some(at) = self.dedup_keys.iter().position(|other| *other == dedup_key.0) else { return false };
        self.dedup_keys.remove(at);
        let mut before = 0;
        let of_hour = self.hours.iter().position(|(_, count)| {
            before += count;
            at < before
        });
        let Some(hour) = of_hour else { return true };
        match self.hours.get_mut(hour) {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.hours.remove(hour)),
        }
        true
    }

    /// Restores the dedup keys from the records. A record that cannot be read is ignored. Outdated records are deleted
    /// with the next write.
    pub(crate) fn recover(&mut self, records: &[StoredRecord]) {
        for record in records {
            let Some(name) = parse(&record.key) else { continue };
            let stored = stored::decode::<StoredDedupKeys>(&record.value);
            let dedup_keys = stored.map(|stored| stored.marks).unwrap_or_default();
            let digits =
                dedup_keys.as_bytes().chunks(16).filter_map(|digits| std::str::from_utf8(digits).ok());
            self.last_record = digits.filter_map(|digits| u64::from_str_radix(digits, 16).ok()).collect();
            self.records.push_back(name);
            for dedup_key in self.last_record.clone() {
                self.add_to(name.0, dedup_key);
            }
        }
    }

    /// Stores the dedup keys of messages that are removed from the log.
    pub(crate) fn record(&mut self, now: Now, dedup_keys: &[DedupKey], effects: &mut Effects) {
        let Some(last) = dedup_keys.len().checked_sub(1) else { return };
        for (index, dedup_key) in dedup_keys.iter().enumerate() {
            let hour = self.records.back().map_or(0, |(hour, _)| *hour).max(now.unix / HOUR);
            match self.records.back() {
                Some((last_record, _))
                    if *last_record == hour && self.last_record.len() < KEYS_PER_RECORD => {}
                before => {
                    let number = before
                        .filter(|(last_record, _)| *last_record == hour)
                        .map_or(0, |(_, number)| number + 1);
                    self.records.push_back((hour, number));
                    self.last_record.clear();
                }
            }
            self.last_record.push(dedup_key.0);
            if index == last || self.last_record.len() >= KEYS_PER_RECORD {
                self.put(effects);
            }
        }
        let since = (now.unix / HOUR).saturating_sub(RETENTION_HOURS);
        while self.records.len() > RECORDS_MAX || self.records.front().is_some_and(|(hour, _)| *hour < since)
        {
            let Some((hour, number)) = self.records.pop_front() else { return };
            effects.delete(SENT, name(hour, number));
        }
    }

    fn put(&self, effects: &mut Effects) {
        let Some((hour, number)) = self.records.back() else { return };
        let dedup_keys = self.last_record.iter().map(|dedup_key| format!("{dedup_key:016x}")).collect();
        effects.put(SENT, name(*hour, *number), stored::encode(&StoredDedupKeys { v: 1, marks: dedup_keys }));
    }
}

/// The name of a record. Names sort in the order of the records.
fn name(hour: u64, number: u32) -> String {
    format!("{hour:020}-{number:010}")
}

fn parse(name: &str) -> Option<(u64, u32)> {
    let (hour, number) = name.split_once('-')?;
    Some((hour.parse().ok()?, number.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{Collection, StoreWrite};

    fn at(hours: u64) -> Now {
        Now { monotonic: 0, unix: hours * HOUR }
    }

    fn dedup_key(number: u64) -> DedupKey {
        DedupKey(number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// Applies the writes of these effects to the records.
    fn apply(records: &mut Vec<StoredRecord>, effects: &Effects) {
        for write in effects.writes() {
            match write {
                StoreWrite::Put { collection: Collection("sent"), key, value, .. } => {
                    records.retain(|record| record.key != *key);
                    records.push(StoredRecord { key: key.clone(), version: 1, value: value.clone() });
                }
                StoreWrite::Delete { key, .. } => records.retain(|record| record.key != *key),
                other => panic!("{other:?}"),
            }
        }
        records.sort_by(|one, other| one.key.cmp(&other.key));
    }

    /// The stored dedup keys equal those in memory, whatever the clock does, and however many are added at once. They
    /// last for a day, up to the limit.
    #[test]
    fn records_restore_remembered_messages() {
        let steps: &[&[u64]] = &[&[0, 1], &[100, 90, 101], &[u64::MAX / HOUR, 3], &[5, 5, 5, 29, 30]];
        for (hours, batch, count) in
            [(steps[0], 1, 200), (steps[1], 16, 300), (steps[2], 64, 100), (steps[3], 7, 90)]
        {
            let mut dedup_cache = DedupCache::default();
            let mut records = Vec::new();
            let mut sent = 0;
            for hour in hours {
                for _ in 0..count {
                    let dedup_keys: Vec<DedupKey> = (sent..sent + batch).map(dedup_key).collect();
                    sent += batch;
                    let mut effects = Effects::new();
                    for key in dedup_keys.iter() {
                        dedup_cache.add(at(*hour).unix, *key);
                    }
                    dedup_cache.record(at(*hour), &dedup_keys, &mut effects);
                    apply(&mut records, &effects);
                }
                let mut loaded = DedupCache::default();
                loaded.recover(&records);
                for number in sent.saturating_sub(count * batch)..sent {
                    assert!(dedup_cache.contains(at(*hour), dedup_key(number)), "{hours:?}: {number}");
                    assert!(loaded.contains(at(*hour), dedup_key(number)), "{hours:?}: {number} on record");
                }
                assert!(!dedup_cache.contains(at(*hour), dedup_key(sent)));
                assert_eq!(
                    (loaded.records, loaded.last_record),
                    (dedup_cache.records.clone(), dedup_cache.last_record.clone())
                );
            }
        }
    }

    #[test]
    fn oldest_records_are_deleted() {
        let mut dedup_cache = DedupCache::default();
        let mut records = Vec::new();
        let sent = 3 * DEDUP_KEYS_MAX as u64;
        for first in (0..sent).step_by(16) {
            let mut effects = Effects::new();
            let dedup_keys: Vec<DedupKey> = (first..first + 16).map(dedup_key).collect();
            for key in dedup_keys.iter() {
                dedup_cache.add(at(1).unix, *key);
            }
            dedup_cache.record(at(1), &dedup_keys, &mut effects);
            apply(&mut records, &effects);
            assert!(dedup_cache.dedup_keys.len() <= DEDUP_KEYS_MAX && records.len() <= RECORDS_MAX);
            assert!(
                dedup_cache.dedup_keys.capacity() <= DEDUP_KEYS_MAX,
                "{} are kept",
                dedup_cache.dedup_keys.capacity()
            );
        }
        let has = |dedup_cache: &DedupCache, back: usize| {
            dedup_cache.contains(at(1), dedup_key(sent - back as u64))
        };
        assert_eq!((has(&dedup_cache, DEDUP_KEYS_MAX), has(&dedup_cache, DEDUP_KEYS_MAX + 1)), (true, false));
        let mut loaded = DedupCache::default();
        loaded.recover(&records);
        assert!(has(&loaded, DEDUP_KEYS_MAX));
        // After a day, only the last dedup key is left.
        let mut effects = Effects::new();
        dedup_cache.add(at(26).unix, dedup_key(sent));
        dedup_cache.record(at(26), &[dedup_key(sent)], &mut effects);
        apply(&mut records, &effects);
        assert_eq!((dedup_cache.dedup_keys.len(), records.len()), (1, 1));
        dedup_cache.forget(dedup_key(sent));
        assert!(
            !dedup_cache.contains(at(26), dedup_key(sent))
                && dedup_cache.dedup_keys.is_empty()
                && dedup_cache.hours.is_empty()
        );
    }
}
