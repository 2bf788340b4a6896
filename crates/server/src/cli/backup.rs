//! `stentor backup`: the running server writes the backup. If no server runs, the command reads the store itself.

use std::fmt::Display;
use std::io::{self, BufRead, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use stentor_admin::cli::{CliError, CliErrorKind, CliOutput};
use stentor_admin::operations::data::backup::{StreamBackup, WriteBackup, write_backup};
use stentor_admin::operations::data::store::{CheckStore, StoreCheckReport};
use stentor_admin::{ControlErrorKind, Operation};
use stentor_config::Config;
use stentor_store::Store;

use super::ConfigSource;
use super::progress::{ByteProgress, CountingIo};
use super::store::{StoreAccess, store_access, with_store};

/// Writes a backup to `path`, which must not exist. `-` is the standard output.
pub(super) fn run(source: &ConfigSource, path: &Path, output: &CliOutput) -> Result<(), CliError> {
    let mut origin = store_access(source, output)?;
    if let StoreAccess::Server(cli_session) = &mut origin {
        warn_of_damage(output, |check| cli_session.call(check));
    }
    if path == Path::new("-") {
        let count = AtomicU64::new(0);
        return with_progress(output, &|| count.load(Ordering::Relaxed), || print(origin, &count, output));
    }
    // The server may run in another folder, so the path must be absolute.
    let backup = WriteBackup { path: std::path::absolute(path)? };
    let size = || backup.path.metadata().map_or(0, |file| file.len());
    let report = with_progress(output, &size, || match origin {
        StoreAccess::Server(mut cli_session) => cli_session.call(&backup),
        StoreAccess::Store(config) => {
            with_checked_store(&config, output, |store| Ok(write_backup(store, backup.path.clone())?))
        }
    })?;
    // Scripts may use these file names, so the slip is not refused.
    if let Some(word @ ("list" | "create")) = path.to_str() {
        let text = format!(
            "this wrote a backup to the file {word}. If you meant `stentor backups {word}`, delete it"
        );
        output.print_warning(&text, None);
    }
    output.print(&report, |report| backup.format_output(report))
}

/// Shows the progress only on a terminal, because cron mails whatever a nightly backup prints.
fn with_progress<T>(output: &CliOutput, bytes: &(dyn Fn() -> u64 + Sync), work: impl FnOnce() -> T) -> T {
    let progress = ByteProgress { verb: "written", bytes, total: None };
    if io::stderr().is_terminal() { progress.show(output, work) } else { work() }
}

/// Sets damaged blocks aside, so that the backup can read all others, and warns of each loss. If the check fails,
/// the backup is still attempted: the server's version may lack this check.
fn warn_of_damage(output: &CliOutput, check: impl FnOnce(&CheckStore) -> Result<StoreCheckReport, CliError>) {
    for damage in check(&CheckStore { files_only: true }).into_iter().flat_map(|report| report.damage) {
        output.print_warning(&damage, None);
    }
}

/// Opens the store for a backup.
fn with_checked_store<T>(
    config: &Config,
    output: &CliOutput,
    write: impl FnOnce(&Store) -> Result<T, CliError>,
) -> Result<T, CliError> {
    with_store(config, |store| {
        warn_of_damage(output, |check| Ok(check.run_on(store)?));
        write(store)
    })
}

/// Writes a backup to the standard output. Fails if the reader does not consume all of it.
fn print(store_access: StoreAccess, count: &AtomicU64, output: &CliOutput) -> Result<(), CliError> {
    let mut out = CountingIo(io::stdout().lock(), count);
    if out.0.is_terminal() {
        let message = "a backup contains secrets, and is not written to a terminal: pipe it to a program, or \
                 specify a file";
        return Err(CliError::with_kind(CliErrorKind::Usage, message));
    }
    let incomplete = |why: &dyn Display| {
        let why = stentor_jobs::without_final_period(why);
        CliError::new(
            ControlErrorKind::Fault,
            format!("the backup is incomplete: {why}. Fix the cause, and run `stentor backup` again"),
        )
    };
    match store_access {
        StoreAccess::Store(config) => with_checked_store(&config, output, |store| {
            store.export(&mut out).map(drop).map_err(|error| incomplete(&error))
        }),
        StoreAccess::Server(cli_session) => {
            let mut client = cli_session.connect()?;
            client.call(&StreamBackup::METADATA, serde_json::json!({}), &|_| {})?;
            copy(client.into_reader()?, out).map_err(|error| incomplete(&error))
        }
    }
}

/// Copies a backup, and checks that it has its last line.
fn copy(from: impl BufRead, to: impl Write) -> io::Result<()> {
    let mut to = BufWriter::new(to);
    let mut is_complete = false;
    for line in from.split(b'\n') {
        let line = line?;
        is_complete = line.starts_with(br#"{"end":"#) && line.ends_with(b"}}");
        to.write_all(&line)?;
        to.write_all(b"\n")?;
    }
    to.flush()?;
    if is_complete {
        Ok(())
    } else {
        Err(io::Error::other("the server aborted it; see the server's log for the reason"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_without_its_end_is_a_failure() {
        let whole = "{\"stentor_export\":2}\n{\"end\":{\"rows\":0}}\n";
        let mut copied = Vec::new();
        copy(whole.as_bytes(), &mut copied).unwrap();
        assert_eq!(copied, whole.as_bytes());
        for end in 0..whole.len() - 1 {
            assert!(copy(&whole.as_bytes()[..end], io::sink()).is_err(), "{end}");
        }
    }
}
