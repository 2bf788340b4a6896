//! The CPU time and memory that the server's processes used in a run.

use std::fmt;

use serde::Serialize;

use crate::process::{ProcessSample, ResourceUsage};
use crate::report::per;
use crate::run::RunMeasurements;

/// The usage of the server's processes, from /proc: their sum, and each process.
#[derive(Debug, Serialize)]
pub(crate) struct ServerUsage {
    processes: usize,
    pub(crate) cpu_seconds: f64,
    cpu_microseconds_per_operation: f64,
    resident_bytes_before_logins: u64,
    resident_bytes_at_start: u64,
    resident_bytes_at_end: u64,
    /// The growth of the memory from before the logins to the end of the work, divided by the number of logged-in
    /// clients.
    pub(crate) resident_bytes_per_session: f64,
    /// The growth of memory during the run, divided by the number of operations.
    resident_bytes_per_operation: f64,
    /// The CPU time for the logins of all clients before the work.
    cpu_seconds_before_start: f64,
    each: Vec<ProcessUsage>,
}

/// The usage of one of the given processes, with its descendants.
#[derive(Debug, Serialize)]
struct ProcessUsage {
    pid: u32,
    name: String,
    cpu_seconds: f64,
    /// Divided by the number of all operations, also of those that did not pass this process.
    cpu_microseconds_per_operation: f64,
    resident_bytes_at_end: u64,
}

impl ServerUsage {
    /// `None` if no server process was running at the end.
    pub(crate) fn new(measurements: &RunMeasurements, operations: u64, sessions: u64) -> Option<Self> {
        let RunMeasurements { before, start, end, .. } = measurements;
        let cpu_seconds = cpu_between(start, end);
        let [memory_before, memory_at_start] =
            [before, start].map(|processes| ResourceUsage::total(processes).resident_bytes);
        let ResourceUsage { processes, resident_bytes, .. } = ResourceUsage::total(end);
        let growth = resident_bytes as f64 - memory_before as f64;
        let process_usage = |process: &ProcessSample| {
            let cpu_seconds = cpu_between(start, std::slice::from_ref(process));
            ProcessUsage {
                pid: process.pid,
                name: process.name.clone(),
                cpu_seconds,
                cpu_microseconds_per_operation: per(cpu_seconds * 1e6, operations as f64),
                resident_bytes_at_end: process.usage.resident_bytes,
            }
        };
        (processes > 0).then(|| Self {
            processes,
            cpu_seconds,
            cpu_microseconds_per_operation: per(cpu_seconds * 1e6, operations as f64),
            resident_bytes_before_logins: memory_before,
            resident_bytes_at_start: memory_at_start,
            resident_bytes_at_end: resident_bytes,
            resident_bytes_per_session: per(growth, sessions as f64),
            resident_bytes_per_operation: per(
                resident_bytes as f64 - memory_at_start as f64,
                operations as f64,
            ),
            cpu_seconds_before_start: cpu_between(before, start),
            each: end.iter().map(process_usage).collect(),
        })
    }

    /// Writes the text for the report. `operation` is the name of one operation.
    pub(crate) fn write(&self, out: &mut fmt::Formatter<'_>, operation: &str) -> fmt::Result {
        writeln!(
            out,
            "  server cpu       {:.2} s in {} process(es): {:.1} us per {operation} ({:.2} s for the logins before)",
            self.cpu_seconds,
            self.processes,
            self.cpu_microseconds_per_operation,
            self.cpu_seconds_before_start
        )?;
        write!(
            out,
            "  server memory    {:.1} MiB before the logins, {:.1} at the start, {:.1} at the end",
            mebibytes(self.resident_bytes_before_logins),
            mebibytes(self.resident_bytes_at_start),
            mebibytes(self.resident_bytes_at_end),
        )?;
        match operation {
            "session" => {
                write!(out, ": {:.1} kB per session", self.resident_bytes_per_session / 1e3)?;
            }
            "occupant" => write!(out, ": {:.1} kB per occupant", self.resident_bytes_per_operation / 1e3)?,
            _ => {}
        }
        writeln!(out)?;
        if self.each.len() <= 1 {
            return Ok(());
        }
        for ProcessUsage { pid, name, cpu_seconds, cpu_microseconds_per_operation, resident_bytes_at_end } in
            &self.each
        {
            writeln!(
                out,
                "    {:<14} {cpu_seconds:.2} s: {cpu_microseconds_per_operation:.1} us per {operation}, {:.1} MiB \
                 (process {pid})",
                if name.is_empty() { "(gone)" } else { name },
                mebibytes(*resident_bytes_at_end),
            )?;
        }
        Ok(())
    }
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// The CPU time between two readings, in seconds. A process that has ended by the second reading is not counted.
fn cpu_between(then: &[ProcessSample], now: &[ProcessSample]) -> f64 {
    let spent = |process: &ProcessSample| {
        let before = then.iter().find(|before| before.pid == process.pid);
        process
            .usage
            .cpu
            .saturating_sub(before.map(|before| before.usage.cpu).unwrap_or_default())
            .as_secs_f64()
    };
    now.iter().map(spent).sum()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn process(pid: u32, cpu_milliseconds: u64, resident_bytes: u64) -> ProcessSample {
        let usage =
            ResourceUsage { cpu: Duration::from_millis(cpu_milliseconds), resident_bytes, processes: 1 };
        ProcessSample { pid, name: "server".to_owned(), usage }
    }

    fn exited(pid: u32) -> ProcessSample {
        ProcessSample { pid, name: String::new(), usage: ResourceUsage::default() }
    }

    /// The measurements of two members. `end` are the processes at the end of the work.
    fn measured(end: Vec<ProcessSample>) -> RunMeasurements {
        RunMeasurements {
            duration: Duration::from_secs(2),
            before: vec![process(1, 800, 6_000_000), process(2, 200, 4_000_000)],
            start: vec![process(1, 1_000, 12_000_000), process(2, 500, 8_000_000)],
            end,
            generator_cpu: Duration::from_millis(500),
        }
    }

    #[test]
    fn usage_is_divided_by_operations_and_sessions() {
        let both = || vec![process(1, 2_500, 20_000_000), process(2, 1_000, 10_000_000)];
        let server_usage = ServerUsage::new(&measured(both()), 1_000, 100).unwrap();
        assert_eq!(server_usage.cpu_seconds, 2.0);
        assert_eq!(server_usage.cpu_microseconds_per_operation, 2_000.0);
        assert_eq!(
            (server_usage.resident_bytes_per_session, server_usage.resident_bytes_per_operation),
            (200_000.0, 10_000.0)
        );
        assert_eq!(server_usage.cpu_seconds_before_start, 0.5);
        let each: Vec<_> =
            server_usage.each.iter().map(|share| share.cpu_microseconds_per_operation).collect();
        assert_eq!(each, [1_500.0, 500.0]);
        let server_usage = ServerUsage::new(&measured(both()), 0, 0).unwrap();
        assert_eq!(
            (server_usage.cpu_microseconds_per_operation, server_usage.resident_bytes_per_session),
            (0.0, 0.0)
        );
    }

    #[test]
    fn ended_process_does_not_reduce_the_total() {
        let server_usage =
            ServerUsage::new(&measured(vec![exited(1), process(2, 1_000, 10_000_000)]), 1_000, 100).unwrap();
        assert_eq!((server_usage.cpu_seconds, server_usage.processes), (0.5, 1));
        assert!(ServerUsage::new(&measured(vec![exited(1), exited(2)]), 1_000, 100).is_none());
    }
}
