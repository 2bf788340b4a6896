//! The progress of a long command, as a line on the standard error output every few seconds.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use stentor_admin::cli::CliOutput;

/// The time before the first line, and between two lines.
const INTERVAL: Duration = Duration::from_secs(5);

/// The bytes that a command has read or written.
pub(super) struct ByteProgress<'a> {
    /// The verb for the message, such as "written".
    pub(super) verb: &'a str,
    pub(super) bytes: &'a (dyn Fn() -> u64 + Sync),
    pub(super) total: Option<u64>,
}

impl ByteProgress<'_> {
    /// Shows the progress while `work` runs.
    pub(super) fn show<T>(&self, output: &CliOutput, work: impl FnOnce() -> T) -> T {
        self.show_every(INTERVAL, |line| output.print_progress(line), work)
    }

    fn show_every<T>(&self, interval: Duration, show: impl Fn(&str) + Send, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            let (_working, ended) = sync_channel::<()>(0);
            let tick = move || {
                while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    show(&self.line());
                }
            };
            // If the thread cannot be spawned, the work runs without progress output.
            let _ = std::thread::Builder::new().name("progress".to_owned()).spawn_scoped(scope, tick);
            work()
        })
    }

    fn line(&self) -> String {
        let bytes = (self.bytes)();
        let verb = self.verb;
        let done = bytes / 1_000_000;
        match self.total.filter(|total| *total > 0) {
            Some(total) => format!("{done} of {} MB {verb} ({} %)", total / 1_000_000, bytes * 100 / total),
            None => format!("{done} MB {verb}"),
        }
    }
}

/// A reader or writer that counts its bytes.
pub(super) struct CountingIo<'a, T>(pub(super) T, pub(super) &'a AtomicU64);

impl<T> CountingIo<'_, T> {
    fn add(&self, bytes: usize) {
        self.1.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl<T: Read> Read for CountingIo<'_, T> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(to)?;
        self.add(read);
        Ok(read)
    }
}

impl<T: Write> Write for CountingIo<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.write(bytes)?;
        self.add(written);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_shown_while_the_work_runs() {
        for (total, expected) in [(None, "3 MB read"), (Some(12_000_000), "3 of 12 MB read (25 %)")] {
            let count = AtomicU64::new(0);
            let (shown, lines) = std::sync::mpsc::channel();
            io::copy(&mut CountingIo(io::repeat(0).take(3_000_000), &count), &mut io::sink()).unwrap();
            let progress = ByteProgress { verb: "read", bytes: &|| count.load(Ordering::Relaxed), total };
            let show = |line: &str| shown.send(line.to_owned()).unwrap();
            assert_eq!(
                progress.show_every(Duration::from_millis(1), show, || lines.recv().unwrap()),
                expected
            );
        }
    }
}
