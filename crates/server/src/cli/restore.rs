//! `stentor restore`

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{Failure, Output};
use stentor_admin::socket::ControlClient;
use stentor_config::{Config, StoreEngine};
use stentor_engine::MemberId;
use stentor_files::TextReader;
use stentor_store::{Backend, ImportError, Imported, LaneId, List, Secret, Store};

use super::files::failure;
use super::progress::{Counted, Progress};
use crate::wiring::{self, Database};

/// Accounts that are read at once.
const ACCOUNTS_PAGE: usize = 1_000;

/// Creates the store of `config` from the backup at `path`. `-` is the standard input.
pub(super) fn run(config: &Config, path: &Path, output: &Output) -> Result<(), Failure> {
    // The store's own lock would refuse too, but this message says what to do.
    if ControlClient::connect(&config.control.socket).is_ok() {
        return Err(Failure::new(
            ControlErrorKind::Conflict,
            "the server is running: stop it with `stentor stop` first",
        ));
    }
    let file: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(std::io::stdin()),
        false => Box::new(File::open(path).map_err(|error| failure(path, &error))?),
    };
    let count = AtomicU64::new(0);
    let total = path.metadata().ok().filter(|_| path != Path::new("-")).map(|file| file.len());
    let progress = Progress { verb: "read", bytes: &|| count.load(Ordering::Relaxed), total };
    let input = BufReader::new(TextReader::new(Counted(file, &count)));
    let (place, imported) = match config.store.embedded() {
        Some(store) => {
            if let Some(parent) = config.store.path.parent() {
                stentor_files::create_folder(parent, 0o777)?;
            }
            let imported = progress.show(output, || stentor_store::import(&store, input));
            give_to_owner(&config.store.path, &config.data)?;
            (config.store.path.display().to_string(), imported)
        }
        None => (
            config.store.url.clone().unwrap_or_default(),
            progress.show(output, || restore_shared(config, input))?,
        ),
    };
    let removal = match config.store.engine {
        StoreEngine::Embedded(_) => None,
        StoreEngine::Postgres => Some("DROP SCHEMA stentor CASCADE"),
        StoreEngine::MongoDb => Some("db.dropDatabase()"),
    };
    let summary = imported.map_err(|error| not_imported(error, path, &place, removal))?;
    let has_secret = restore_secret(config, summary.secret)?;
    let unserved = not_served(config);
    if config.store.embedded().is_some() {
        // The store was opened again, which creates new files.
        give_to_owner(&config.store.path, &config.data)?;
    }
    for (domain, accounts) in unserved? {
        let text = format!(
            "the backup has accounts of {domain} ({accounts}), but the configuration has no [[host]] for this \
             domain: nobody can log in to them until you add one"
        );
        output.warning(&text, None);
    }
    if !has_secret {
        let text = format!(
            "this backup is of an older version, and lacks the server's secret: before the first start, copy the old \
             server's file `secret` to {}. Without it, clients that use a login token need their password again",
            config.data.display()
        );
        output.warning(&text, None);
    }
    let data = serde_json::json!({ "rows": summary.rows, "store": place });
    output.print(&data, |_| vec![format!("{place}: {} rows", summary.rows)])
}

/// Stores the secret of the backup where the server looks for it. Returns whether there is a secret now.
fn restore_secret(config: &Config, secret: Option<Secret>) -> Result<bool, Failure> {
    match (secret, config.store.embedded()) {
        (None, _) => return Ok(kept_secret(config).is_ok_and(|kept| kept.is_some())),
        (Some(secret), Some(_)) => {
            let file = wiring::replace_secret(&config.data, secret).map_err(|error| unavailable(&error))?;
            give_to_owner(&file, &config.data)?;
        }
        (Some(secret), None) => {
            shared(config)?.replace_secret(secret).map_err(|error| unavailable(&error))?
        }
    }
    Ok(true)
}

/// The secret with which the server would start. `None` if it would make a new one.
fn kept_secret(config: &Config) -> Result<Option<Secret>, Failure> {
    if config.store.embedded().is_none()
        && let Some(secret) = shared(config)?.kept_secret().map_err(|error| unavailable(&error))?
    {
        return Ok(Some(secret));
    }
    wiring::secret_in(&config.data).map_err(|error| unavailable(&error))
}

/// Gives the file or folder at `path`, with its content, to the owner of `folder`. So a server that has its own user
/// can open a store that root has restored.
pub(super) fn give_to_owner(path: &Path, folder: &Path) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = folder.metadata().map_err(|error| failure(folder, &error))?;
    let mut paths = vec![path.to_owned()];
    while let Some(path) = paths.pop() {
        let failed = |error: std::io::Error| failure(&path, &error);
        let metadata = match path.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            metadata => metadata.map_err(failed)?,
        };
        lchown(&path, Some(owner.uid()), Some(owner.gid())).map_err(failed)?;
        if metadata.is_dir() {
            for entry in path.read_dir().map_err(failed)? {
                paths.push(entry.map_err(failed)?.path());
            }
        }
    }
    Ok(())
}

/// The error after a failed import. If the backup is damaged, a database keeps the rows before the error.
/// `removal` is its command that removes them.
fn not_imported(error: ImportError, path: &Path, place: &str, removal: Option<&str>) -> Failure {
    let (kind, message) = match error {
        ImportError::NotEmpty(store) => (
            ControlErrorKind::Conflict,
            format!(
                "{} is not empty, but a backup needs an empty store: move the old one away, or set another \
                 folder in store.path",
                store.display()
            ),
        ),
        ImportError::Place { directory, reason } => (
            ControlErrorKind::Conflict,
            format!(
                "{} cannot be replaced by a new store ({reason}). If it is a mount point or a symbolic link, name a folder \
                 in it by store.path",
                directory.display()
            ),
        ),
        ImportError::HasRows => (
            ControlErrorKind::Conflict,
            format!(
                "{place} already has accounts, but a backup needs an empty database: set another one in store.url"
            ),
        ),
        ImportError::NoExport => {
            (ControlErrorKind::Refused, format!("{}: this is not a backup of Stentor", path.display()))
        }
        error @ ImportError::Newer(_) => (ControlErrorKind::Refused, format!("{}: {error}", path.display())),
        error => {
            let advice = removal.map(|removal| {
                format!(
                    ". A part of the backup may be in {place} now: remove that ({removal}) before you try again or \
                     start a server"
                )
            });
            (ControlErrorKind::Fault, format!("{}: {error}{}", path.display(), advice.unwrap_or_default()))
        }
    };
    Failure::new(kind, message)
}

/// Domains with accounts in the store that are neither hosts of the configuration nor stored, and the number of accounts of each.
fn not_served(config: &Config) -> Result<BTreeMap<String, u64>, Failure> {
    let store = open(config)?;
    let mut domains = BTreeMap::new();
    let mut last = None;
    loop {
        let page = store.marks(&List::Accounts, last.as_ref(), ACCOUNTS_PAGE);
        let page = page.map_err(|error| unavailable(&error))?;
        for account in &page {
            let domain = account.owner.address.rsplit('@').next().unwrap_or_default();
            if !config.hosts.iter().any(|host| host.domain == domain) {
                *domains.entry(domain.to_owned()).or_default() += 1;
            }
        }
        if page.len() < ACCOUNTS_PAGE {
            break;
        }
        last = page.into_iter().next_back();
    }
    let stored = actix_rt::System::new().block_on(stentor_jobs::domains::read_all(&store));
    for record in stored.map_err(|error| unavailable(&error))?.domains {
        if record.state != stentor_entities::State::Removed {
            domains.remove(&record.domain);
        }
    }
    store.close();
    Ok(domains)
}

/// Opens the store. No server may use it at the same time.
pub(super) fn open(config: &Config) -> Result<Store, Failure> {
    let store = match config.store.embedded() {
        Some(embedded) => Store::open(&embedded),
        None => Store::over(alone(config)?),
    };
    store.map_err(|error| unavailable(&error))
}

/// Restores into the shared store of a cluster. No member may run, since nobody else may write at the same time.
fn restore_shared(config: &Config, input: impl BufRead) -> Result<Result<Imported, ImportError>, Failure> {
    Ok(stentor_store::restore(&mut *alone(config)?, input))
}

fn alone(config: &Config) -> Result<Box<dyn Backend>, Failure> {
    shared(config)?.alone().map_err(|error| unavailable(&error))
}

fn shared(config: &Config) -> Result<Box<dyn Database>, Failure> {
    let settings = wiring::database_settings(config).map_err(|error| unavailable(&error))?;
    settings.open().map_err(|error| unavailable(&error))
}

fn unavailable(error: &dyn Display) -> Failure {
    Failure::new(ControlErrorKind::Unavailable, format!("store: {error}"))
}

/// Opens the store only to read. A database may be in use by another server, or by the members of a cluster. A writer
/// would lock them out.
pub(super) fn open_to_read(config: &Config) -> Result<Store, Failure> {
    let secret = kept_secret(config)?;
    if config.store.embedded().is_some() {
        return Ok(open(config)?.with_secret(secret));
    }
    let lane = LaneId { member: MemberId(0), lane: 0 };
    let backend = shared(config)?.backend(lane).map_err(|error| unavailable(&error))?;
    Ok(Store::over(backend).map_err(|error| unavailable(&error))?.with_secret(secret))
}
