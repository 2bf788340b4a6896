//! The backups that the server makes by itself: on a schedule, and when an administrator asks for one.
//!
//! A backup is a folder. `manifest.rs` describes its content, `writer.rs` makes one, and `uploads.rs` saves and restores
//! the uploaded files. The folders are the only record of which backups exist, so a restored store cannot be wrong about
//! them.
//!
//! # Guarantees
//!
//! - A backup gets its name only after it is on disk and was read again. It loses the name before it is deleted.
//! - An old backup is deleted only after a newer one has got its name. One with a wrong date does not count
//!   (`rotation.rs`).
//! - Only backups with this server's id are listed and deleted. So an empty replacement server cannot push out the
//!   backups from which it is about to be restored.
//! - The free space is measured before each write (`space.rs`). No estimate is trusted.
//! - By default, all backups together take at most half of the free space (`half.rs`).
//! - Nothing is written below the mount point of a missing disk (`disk.rs`).

mod before_upgrade;
mod compression;
mod disk;
mod half;
mod health;
mod manifest;
mod rotation;
mod schedule;
mod space;
mod uploads;
mod writer;

pub use compression::decompressed;
pub use disk::missing_disk;
pub use health::BackupStatus;
pub(crate) use health::HEALTH;
pub use manifest::{BackupFolder, BackupManifest};
pub use schedule::BackupScheduler;
