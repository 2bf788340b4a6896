//! Reads the CPU time and memory of processes from Linux's /proc, and raises the limit on open files.

use std::collections::HashMap;
use std::time::Duration;
use std::{fs, io};

/// The CPU time and memory of a process and all its descendants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceUsage {
    /// User and system time since the start. Descendants that have ended are included.
    pub(crate) cpu: Duration,
    /// Resident memory in bytes. Shared memory is divided equally among the processes that share it. So the buffers
    /// that the processes of PostgreSQL share are counted once.
    pub(crate) resident_bytes: u64,
    /// The number of running processes.
    pub(crate) processes: usize,
}

/// One of the given processes, with its descendants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProcessSample {
    pub(crate) pid: u32,
    /// The name of the process in /proc. Empty if the process has ended.
    pub(crate) name: String,
    pub(crate) usage: ResourceUsage,
}

/// One line of /proc/PID/stat.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ProcStat {
    name: String,
    parent: u32,
    ticks: u64,
    /// The CPU time of the children that have ended.
    ended_ticks: u64,
}

impl ResourceUsage {
    /// The sum over all `processes`.
    pub(crate) fn total(processes: &[ProcessSample]) -> Self {
        processes.iter().fold(Self::default(), |sum, ProcessSample { usage, .. }| Self {
            cpu: sum.cpu + usage.cpu,
            resident_bytes: sum.resident_bytes + usage.resident_bytes,
            processes: sum.processes + usage.processes,
        })
    }
}

/// Returns the usage of each process in `roots`, with its descendants. A descendant of two roots counts for the
/// nearer one. A process that has ended counts as 0.
pub(crate) fn usage(roots: &[u32]) -> io::Result<Vec<ProcessSample>> {
    let mut stats = HashMap::new();
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        // A process may end after the directory was listed.
        let Ok(line) = fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
        if let Some(stat) = parse_stat(&line) {
            stats.insert(pid, stat);
        }
    }
    let of_root = |root: &u32| {
        let mut usage = ResourceUsage::default();
        for (pid, stat) in stats.iter().filter(|(pid, _)| root_of(**pid, roots, &stats) == Some(*root)) {
            usage.cpu += exact_cpu(*pid).unwrap_or_else(|| duration(stat.ticks)) + duration(stat.ended_ticks);
            usage.processes += 1;
            usage.resident_bytes += resident_bytes(*pid);
        }
        let name = stats.get(root).map(|stat| stat.name.clone()).unwrap_or_default();
        ProcessSample { pid: *root, name, usage }
    };
    Ok(roots.iter().map(of_root).collect())
}

/// The CPU time of this process.
pub(crate) fn own_cpu() -> Duration {
    exact_cpu(std::process::id()).unwrap_or_default()
}

/// The CPU time of a process without its children. /proc counts in steps of 10 ms, which is a tenth of a short run.
#[allow(unsafe_code, reason = "the clock of another process has no safe wrapper in libc")]
fn exact_cpu(pid: u32) -> Option<Duration> {
    let pid = pid.try_into().ok()?;
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: both calls get a pointer to a valid variable of this function, and do not keep the pointer.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then_some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}

fn duration(ticks: u64) -> Duration {
    Duration::from_micros(ticks.saturating_mul(1_000_000) / ticks_per_second())
}

/// The nearest of `roots` that is the process itself or one of its ancestors.
fn root_of(pid: u32, roots: &[u32], stats: &HashMap<u32, ProcStat>) -> Option<u32> {
    let mut at = pid;
    // No real process tree is this deep. The limit also ends a cycle, which can appear if processes change while they
    // are listed.
    for _ in 0..64 {
        if roots.contains(&at) {
            return Some(at);
        }
        at = stats.get(&at)?.parent;
    }
    None
}

/// Parses a line `pid (comm) state ppid ...` (proc(5)). `comm` may contain blanks and brackets, so the fields are
/// counted from the last `)`.
fn parse_stat(line: &str) -> Option<ProcStat> {
    let end = line.rfind(')')?;
    let name = line.get(line.find('(')? + 1..end)?.to_owned();
    let fields: Vec<&str> = line.get(end + 1..)?.split_ascii_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let ticks = field(14)? + field(15)?;
    let ended_ticks = field(16)? + field(17)?;
    Some(ProcStat { name, parent: u32::try_from(field(4)?).ok()?, ticks, ended_ticks })
}

/// Reads the memory from smaps_rollup, which is exact. The counters in `status` may be wrong by some pages for each
/// thread.
fn resident_bytes(pid: u32) -> u64 {
    let field = |file: &str, name: &str| {
        let text = fs::read_to_string(format!("/proc/{pid}/{file}")).ok()?;
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    field("smaps_rollup", "Pss:").or_else(|| field("status", "VmRSS:")).unwrap_or(0) * 1024
}

#[allow(unsafe_code, reason = "sysconf has no safe wrapper in libc; it only reads a constant")]
fn ticks_per_second() -> u64 {
    // SAFETY: sysconf takes a number and does not access our memory.
    let ticks = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    u64::try_from(ticks).ok().filter(|ticks| *ticks > 0).unwrap_or(100)
}

/// Raises the soft limit on open files to the hard limit, and returns it.
#[allow(unsafe_code, reason = "setrlimit has no safe wrapper in libc, and a client is a file descriptor")]
pub(crate) fn raise_open_files_limit() -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both calls get a pointer to a valid rlimit of this function, and do not keep the pointer.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) != 0 {
            return Err(io::Error::last_os_error());
        }
        limit.rlim_cur = limit.rlim_max;
        if libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(limit.rlim_cur)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_stat_line() {
        let line = "12 (a ) b) S 7 1 1 0 -1 4 9 9 9 9 100 20 3 4 20 0 1 0 5 6 7";
        assert_eq!(
            parse_stat(line),
            Some(ProcStat { name: "a ) b".to_owned(), parent: 7, ticks: 120, ended_ticks: 7 })
        );
        for line in ["", "12 (a", "12 (a) S 7 1", "12 (a) S x 1 1 0 -1 4 9 9 9 9 100 20 3 4"] {
            assert_eq!(parse_stat(line), None, "{line}");
        }
    }

    #[test]
    fn descendants_are_found_in_any_tree() {
        let stat = |parent| ProcStat { name: String::new(), parent, ticks: 0, ended_ticks: 0 };
        let stats =
            HashMap::from([(10, stat(1)), (11, stat(10)), (12, stat(11)), (20, stat(1)), (30, stat(30))]);
        let found = |pid| root_of(pid, &[10, 12], &stats);
        assert_eq!([10, 11, 12, 20, 30, 99].map(found), [Some(10), Some(10), Some(12), None, None, None]);
    }

    #[test]
    fn this_process_is_measured() {
        let own = std::process::id();
        let processes = usage(&[own, u32::MAX]).unwrap();
        let total = ResourceUsage::total(&processes);
        assert!(total.processes >= 1 && total.resident_bytes > 0, "{processes:?}");
        assert_eq!(processes.iter().map(|process| process.pid).collect::<Vec<_>>(), [own, u32::MAX]);
        assert_eq!(processes[1].usage, ResourceUsage::default());
        assert!(exact_cpu(own).is_some_and(|cpu| !cpu.is_zero()));
    }
}
