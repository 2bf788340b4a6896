//! The memory that all links of a member share. Without it, a member that is cut off from 99 others would fill 99
//! buffers.

use crate::limits::{LINK_OWN_BYTES, LINKS_BYTES_MAX};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The bytes that the links of a member hold beyond their own allowance. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct LinkBudget(Arc<AtomicUsize>);

/// One link's part of the budget. It is returned when this is dropped.
#[derive(Debug, Default)]
pub(super) struct BudgetReservation {
    budget: LinkBudget,
    bytes: usize,
}

impl BudgetReservation {
    pub(super) fn new(budget: LinkBudget) -> Self {
        Self { budget, bytes: 0 }
    }

    /// True if the link may hold more.
    pub(super) fn has_room(&self) -> bool {
        self.bytes == 0 || self.budget.0.load(Ordering::Relaxed) < LINKS_BYTES_MAX
    }

    /// Sets the number of bytes that the link holds. A healthy link stays within its own allowance, and never touches
    /// the shared count.
    pub(super) fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes.saturating_sub(LINK_OWN_BYTES));
        if self.bytes != before {
            self.budget.0.fetch_add(self.bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }
}

impl Drop for BudgetReservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}
