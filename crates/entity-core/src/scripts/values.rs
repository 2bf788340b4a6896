//! The values and timers that scripts keep in one account or room. Each is a record, and is loaded with its owner.

use crate::stored;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The beginning of the names of the records.
pub const RECORD_PREFIX: &str = "script ";
/// A record in the collection `resting` while the owner has timers. So a start and a takeover load the owner.
pub(crate) const TIMERS_RECORD: &str = "timers";

/// A value, or a timer with its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScriptValue {
    v: u8,
    /// The name of its script.
    pub script: String,
    /// The name that the script has given it.
    pub name: String,
    /// True for a timer.
    pub is_timer: bool,
    /// When the value or the timer expires, in milliseconds since 1970 UTC.
    pub until: Option<u64>,
    /// The value. Null removes a value.
    pub value: Value,
}

impl ScriptValue {
    pub(super) fn new(script: &str, name: &str, is_timer: bool, until: Option<u64>, value: Value) -> Self {
        Self { v: 1, script: script.to_owned(), name: name.to_owned(), is_timer, until, value }
    }

    /// The name of its record.
    pub(crate) fn key(&self) -> String {
        key(&self.script, &self.name, self.is_timer)
    }

    /// True if it stands for the end of a value or a timer.
    pub fn is_removal(&self) -> bool {
        if self.is_timer { self.until.is_none() } else { self.value.is_null() }
    }

    /// Its size in the store.
    pub(super) fn bytes(&self) -> usize {
        if self.is_removal() { 0 } else { stored::encode(self).len() }
    }
}

pub(super) fn key(script: &str, name: &str, is_timer: bool) -> String {
    format!("{RECORD_PREFIX}{script} {} {name}", if is_timer { "timer" } else { "value" })
}

/// All values and timers, by the names of their records.
#[derive(Clone, Debug, Default)]
pub(super) struct ScriptValues {
    /// Each with its size in the store.
    all: BTreeMap<String, (ScriptValue, usize)>,
    /// The expiry times, the soonest first: one set for values, and one for timers.
    expirations: [BTreeSet<(u64, String)>; 2],
    /// The bytes that each script has stored.
    bytes: BTreeMap<String, usize>,
}

impl ScriptValues {
    pub(super) fn get(&self, key: &str) -> Option<&ScriptValue> {
        self.all.get(key).map(|(value, _)| value)
    }

    /// The size of a record in the store. It is 0 if there is none.
    pub(super) fn size_of(&self, key: &str) -> usize {
        self.all.get(key).map_or(0, |(_, size)| *size)
    }

    pub(super) fn bytes_of(&self, script: &str) -> usize {
        self.bytes.get(script).copied().unwrap_or_default()
    }

    /// The bytes of the script that has stored the most.
    pub(super) fn most_bytes(&self) -> usize {
        self.bytes.values().copied().max().unwrap_or_default()
    }

    /// The records of a script's values that have expired, and are not removed yet.
    pub(super) fn expired(&self, script: &str, now: u64) -> impl Iterator<Item = &str> {
        let [values, _] = &self.expirations;
        let prefix = key(script, "", false);
        let expired = values.iter().take_while(move |(until, _)| *until <= now);
        expired.map(|(_, key)| key.as_str()).filter(move |key| key.starts_with(&prefix))
    }

    fn expirations(&mut self, is_timer: bool) -> &mut BTreeSet<(u64, String)> {
        let [values, timers] = &mut self.expirations;
        if is_timer { timers } else { values }
    }

    /// Replaces or removes a value or a timer.
    pub(super) fn put(&mut self, stored: ScriptValue) {
        let key = stored.key();
        let before = self.bytes_of(&stored.script);
        let old = self.all.remove(&key);
        let size = stored.bytes();
        let bytes = (before + size).saturating_sub(old.as_ref().map_or(0, |(_, size)| *size));
        self.bytes.insert(stored.script.clone(), bytes);
        if let Some(until) = old.and_then(|(old, _)| old.until) {
            self.expirations(stored.is_timer).remove(&(until, key.clone()));
        }
        if !stored.is_removal() {
            if let Some(until) = stored.until {
                self.expirations(stored.is_timer).insert((until, key.clone()));
            }
            self.all.insert(key, (stored, size));
        }
    }

    /// The value, or the timer, that expires first.
    pub(super) fn first_to_expire(&self, is_timer: bool) -> Option<&ScriptValue> {
        self.get(&self.expirations.get(usize::from(is_timer))?.first()?.1)
    }
}
