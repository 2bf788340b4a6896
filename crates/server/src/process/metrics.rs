//! The metrics of the process, with the names that the client libraries of Prometheus use.

use std::fs;
use std::sync::OnceLock;
use std::time::Instant;

use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use stentor_http::{Metric, MetricKind};

const DESCRIPTORS: &str = "/proc/self/fd";
const STATUS: &str = "/proc/self/status";

/// The resident memory of the process, by its origin.
pub(crate) struct ResidentMemory {
    /// The heap and the stacks.
    pub(crate) anonymous_bytes: u64,
    /// The pages of the program and its libraries.
    pub(crate) file_bytes: u64,
}

impl ResidentMemory {
    /// Reads the current values. `None` if the system does not report them.
    pub(crate) fn read() -> Option<Self> {
        let status = fs::read_to_string(STATUS).ok()?;
        let resident_bytes = status_bytes(&status, "VmRSS:")?;
        let anonymous_bytes = status_bytes(&status, "RssAnon:")?;
        Some(Self { anonymous_bytes, file_bytes: resident_bytes.saturating_sub(anonymous_bytes) })
    }
}

/// The size in the line of the process's status that begins with `name`.
fn status_bytes(status: &str, name: &str) -> Option<u64> {
    let kibibytes = status.lines().find_map(|line| line.strip_circumfix(name, "kB"))?;
    kibibytes.trim().parse::<u64>().ok()?.checked_mul(1_024)
}

/// The metrics that the system shows. `started` is the start of the process.
pub(crate) fn metrics(started: Instant) -> Vec<Metric> {
    // Prometheus rules treat each change of this value as a restart.
    static START: OnceLock<f64> = OnceLock::new();
    let now = stentor_files::unix_time();
    let start = *START.get_or_init(|| now.saturating_sub(started.elapsed()).as_secs_f64());
    let status = fs::read_to_string(STATUS).unwrap_or_default();
    let bytes = |name: &str| status_bytes(&status, name);
    let gauges = [
        ("process_resident_memory_bytes", "Memory in use", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Address space in use", bytes("VmSize:")),
        ("process_open_fds", "Open file descriptors", open_descriptors()),
        ("process_max_fds", "The limit of file descriptors", getrlimit(Resource::Nofile).current),
    ];
    let gauges =
        gauges.into_iter().filter_map(|(name, help, value)| Some(Metric::gauge(name, help, value? as f64)));
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    let cpu =
        Metric::gauge("process_cpu_seconds_total", "CPU time", cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9);
    let start = Metric::gauge(
        "process_start_time_seconds",
        "Process start time, in seconds since the Unix epoch",
        start,
    );
    gauges.chain([Metric { kind: MetricKind::Counter, ..cpu }, start]).collect()
}

/// Newer kernels give the number as the folder's size, which saves reading a million entries.
fn open_descriptors() -> Option<u64> {
    let size = fs::metadata(DESCRIPTORS).ok()?.len();
    if size > 0 { Some(size) } else { Some(fs::read_dir(DESCRIPTORS).ok()?.count() as u64) }
}
