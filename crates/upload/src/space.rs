//! The space for uploaded files. The HTTP server measures it, and the entities read it before they give a slot.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;

/// The value of a limit that does not apply.
const UNLIMITED: u64 = u64::MAX;

/// The used and the free space, in bytes. At first there is no limit.
#[derive(Debug)]
pub struct UploadSpace {
    used: AtomicU64,
    limit: AtomicU64,
    on_disk: AtomicU64,
    rejected: AtomicU64,
    failed: AtomicU64,
}

impl Default for UploadSpace {
    fn default() -> Self {
        Self {
            used: 0.into(),
            limit: UNLIMITED.into(),
            on_disk: UNLIMITED.into(),
            rejected: 0.into(),
            failed: 0.into(),
        }
    }
}

impl UploadSpace {
    /// The size of all files.
    pub fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }

    /// The space for further files. `None` if nothing limits it.
    pub fn free(&self) -> Option<u64> {
        let on_disk = Some(self.on_disk.load(Relaxed)).filter(|bytes| *bytes != UNLIMITED);
        on_disk.into_iter().chain(self.below_limit()).min()
    }

    /// Decides whether there is room for a file of which `written` bytes are on the disk already. Counts a refusal.
    pub fn admit(&self, bytes: u64, written: u64) -> bool {
        let has_room = self.below_limit().is_none_or(|free| bytes <= free)
            && bytes.saturating_sub(written) <= self.on_disk.load(Relaxed);
        self.rejected.fetch_add(u64::from(!has_room), Relaxed);
        has_room
    }

    /// The number of files that were refused since the start of the process.
    pub fn rejected(&self) -> u64 {
        self.rejected.load(Relaxed)
    }

    /// Counts a file that the disk or the bucket has not taken.
    pub fn record_failure(&self) {
        self.failed.fetch_add(1, Relaxed);
    }

    /// The number of those files since the start of the process.
    pub fn failed(&self) -> u64 {
        self.failed.load(Relaxed)
    }

    /// Sets the size of all files. Only one thread may do that.
    pub fn set_used(&self, bytes: u64) {
        self.used.store(bytes, Relaxed);
    }

    /// Sets the limit for the size of all files.
    pub fn set_limit(&self, bytes: Option<u64>) {
        self.limit.store(bytes.unwrap_or(UNLIMITED), Relaxed);
    }

    /// Sets the free space of the disk, without its reserve.
    pub fn set_on_disk(&self, bytes: Option<u64>) {
        self.on_disk.store(bytes.unwrap_or(UNLIMITED), Relaxed);
    }

    fn below_limit(&self) -> Option<u64> {
        let limit = self.limit.load(Relaxed);
        (limit != UNLIMITED).then(|| limit.saturating_sub(self.used()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_and_disk_both_bound_the_space() {
        let space = UploadSpace::default();
        space.set_used(70);
        assert!(space.free().is_none() && space.admit(1 << 50, 0));
        space.set_limit(Some(100));
        assert!(space.free() == Some(30) && space.admit(30, 0) && !space.admit(31, 30));
        space.set_on_disk(Some(10));
        assert!(space.free() == Some(10) && space.admit(30, 20) && !space.admit(30, 19));
        assert_eq!(space.rejected(), 2);
    }
}
