//! Lets the sender and the recipient of a message share one commit (`docs/decisions/0043-one-commit.md`).
//!
//! A forward waits for its sender's write set. Meanwhile it is *offered* to a recipient on the same member. The set of
//! a recipient that takes it *follows* the sender's: it is committed in the same batch or a later one, and refused if
//! the sender's is. An offer may be dropped anywhere on its way. The forward is then sent after the commit, like any
//! effect.

use crate::{EntityKey, ForwardedStanza, WriteBatch, WriteSet};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

const OPEN: u8 = 0;
const TAKEN: u8 = 1;
const CLOSED: u8 = 2;
const REJECTED: u8 = 4;

/// A forward whose sender's write set is not on disk yet.
#[derive(Debug)]
pub struct CommitOffer {
    /// The entity that may take it.
    pub recipient: EntityKey,
    /// The message.
    pub forward: ForwardedStanza,
    state: AtomicU8,
}

impl CommitOffer {
    /// An open offer.
    pub fn new(recipient: EntityKey, stanza: ForwardedStanza) -> Arc<Self> {
        Arc::new(Self { recipient, forward: stanza, state: AtomicU8::new(OPEN) })
    }

    /// The entity that made it.
    pub fn sender(&self) -> &EntityKey {
        &self.forward.name.sender
    }

    /// Returns true if the offer was open. The sender then does not send the forward.
    pub(crate) fn take(&self) -> bool {
        self.state.compare_exchange(OPEN, TAKEN, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// Ends the offer. Returns true if it was taken before.
    pub(crate) fn close(&self) -> bool {
        self.state.fetch_or(CLOSED, Ordering::AcqRel) & TAKEN != 0
    }

    /// Ends the offer, because the store has refused the sender's set.
    pub(crate) fn reject(&self) {
        self.state.fetch_or(REJECTED, Ordering::AcqRel);
    }

    fn is_rejected(&self) -> bool {
        self.state.load(Ordering::Acquire) & REJECTED != 0
    }
}

/// An offer equals only itself.
impl PartialEq for CommitOffer {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for CommitOffer {}

/// The role of a write set in an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OfferRole {
    /// It is the sender's set. The store must have it before the offer is sent.
    Leader(Arc<CommitOffer>),
    /// It is the recipient's set.
    Follower(Arc<CommitOffer>),
}

impl WriteSet {
    /// The offer that its owner has made.
    pub fn offer_made(&self) -> Option<&Arc<CommitOffer>> {
        if let Some(OfferRole::Leader(offer)) = &self.offer_role { Some(offer) } else { None }
    }

    /// The offer that its owner has taken.
    pub fn offer_taken(&self) -> Option<&Arc<CommitOffer>> {
        if let Some(OfferRole::Follower(offer)) = &self.offer_role { Some(offer) } else { None }
    }
}

impl WriteBatch {
    /// The owners that an engine must refuse in addition to those for which `is_rejected` holds.
    ///
    /// If one sender is refused, these are all owners that have taken an offer. Refusals are rare, and this rule needs
    /// no search along chains of offers.
    pub fn orphans(&self, is_rejected: impl Fn(&EntityKey) -> bool) -> BTreeSet<&EntityKey> {
        let mut offers = self.sets.iter().filter_map(WriteSet::offer_taken);
        if !offers.any(|offer| offer.is_rejected() || is_rejected(offer.sender())) {
            return BTreeSet::new();
        }
        let followers = self.sets.iter().filter(|set| set.offer_taken().is_some());
        followers.map(|set| &set.owner).filter(|owner| !is_rejected(owner)).collect()
    }
}
