//! Keeps tests that saturate the CPU away from clients that need it to log in.
//!
//! xmpp.js derives its SCRAM key in thousands of steps, each of which waits for another thread. Beside a test with many
//! clients, that takes longer than the timeout of a login.

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

static LOCK: RwLock<()> = RwLock::new(());

/// Waits until no other test holds the lock.
pub(crate) fn exclusive() -> RwLockWriteGuard<'static, ()> {
    LOCK.write()
}

/// For a test that saturates the CPU, and can run beside others that do.
pub(crate) fn shared() -> RwLockReadGuard<'static, ()> {
    LOCK.read()
}
