//! A cache of the capability hashes in the presence of clients (XEP-0115), for all accounts of a process.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The names of nodes, sorted.
pub type NotifyInterests = Arc<[Box<str>]>;

/// Hashes that are remembered, in each of two generations.
const HASHES_MAX: usize = 1_024;

/// Maps capability hashes to notification interests, for all users of a process. A few hundred programs account for
/// nearly all hashes. The lock is held for one look-up, when a client comes online.
#[derive(Debug, Default)]
pub struct CapsCache(Mutex<CacheGenerations>);

/// Hashes that were used lately, and older ones.
#[derive(Debug, Default)]
struct CacheGenerations {
    young: BTreeMap<Box<str>, NotifyInterests>,
    old: BTreeMap<Box<str>, NotifyInterests>,
}

impl CapsCache {
    pub fn get(&self, hash: &str) -> Option<NotifyInterests> {
        let mut generations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(interests) = generations.young.get(hash) {
            return Some(interests.clone());
        }
        let interests = generations.old.remove(hash)?;
        generations.put(hash, interests.clone());
        Some(interests)
    }

    pub fn put(&self, hash: &str, interests: NotifyInterests) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).put(hash, interests);
    }
}

impl CacheGenerations {
    fn put(&mut self, hash: &str, interests: NotifyInterests) {
        if self.young.len() >= HASHES_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(hash.into(), interests);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembered_hashes_are_limited() {
        let known = CapsCache::default();
        known.put("first", [Box::from("node")].into());
        for number in 0..10 * HASHES_MAX {
            assert!(known.get("first").is_some(), "what is used stays");
            known.put(&number.to_string(), NotifyInterests::default());
        }
        let generations = known.0.lock().unwrap();
        assert!(generations.young.len() + generations.old.len() <= 2 * HASHES_MAX);
    }
}
