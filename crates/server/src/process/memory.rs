//! The memory that this process may use.

use std::fs::read_to_string;
use std::path::Path;

/// The bytes of the machine's memory, or the lower limit of a container or service (cgroups of version 2). `None` if
/// the system does not report it.
pub(super) fn memory_bytes() -> Option<u64> {
    memory_limit_from(|path| read_to_string(path).ok())
}

fn memory_limit_from(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo"))?;
    let total = machine.lines().find_map(|line| line.strip_circumfix("MemTotal:", "kB"))?;
    let total = total.trim().parse::<u64>().ok()?.saturating_mul(1_024);
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let limit =
        |group: &Path| read(&Path::new("/sys/fs/cgroup").join(group).join("memory.max"))?.trim().parse().ok();
    Some(Path::new(own).ancestors().filter_map(limit).fold(total, u64::min))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_memory_limit_applies() {
        let check = |files: &[(&str, &str)], expected: u64| {
            let all = [files, &[("/proc/meminfo", "MemTotal:   8 kB\nMemFree: 1 kB\n")]].concat();
            let read = |path: &Path| {
                all.iter().find(|(name, _)| Path::new(name) == path).map(|file| file.1.to_owned())
            };
            assert_eq!(memory_limit_from(read), Some(expected), "{files:?}");
        };
        check(&[], 8_192);
        check(&[("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "4000\n")], 4_000);
        let service = ("/proc/self/cgroup", "0::/a/b\n");
        check(
            &[service, ("/sys/fs/cgroup/a/b/memory.max", "max\n"), ("/sys/fs/cgroup/a/memory.max", "5000\n")],
            5_000,
        );
        check(&[service, ("/sys/fs/cgroup/a/b/memory.max", "9000\n")], 8_192);
    }
}
