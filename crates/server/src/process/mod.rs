//! The server as a process of the system: its log, its file descriptors and memory, its metrics, its service manager
//! and its end.

mod allocator;
mod descriptors;
mod logging;
mod memory;
mod metrics;
mod shutdown;
mod systemd;
mod warnings;

pub(crate) use allocator::release_memory_periodically;
pub(crate) use descriptors::{prepare_descriptors, streams_allowed};
pub(crate) use logging::{LogControl, start_logging};
pub(crate) use metrics::{ResidentMemory, metrics};
pub(crate) use shutdown::{ShutdownHandles, shut_down};
pub(crate) use systemd::{SystemdState, notify};
