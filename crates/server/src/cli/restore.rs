//! `stentor restore`

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use stentor_admin::ControlErrorKind;
use stentor_admin::backups::decompressed;
use stentor_admin::cli::{CliError, CliOutput, plural};
use stentor_admin::socket::ControlClient;
use stentor_config::{Config, StoreEngine};
use stentor_engine::ClusterMemberId;
use stentor_files::text_reader;
use stentor_store::{
    LaneId, OwnerList, PreparedRestore, RestoreError, RestoreSummary, Store, StoreBackend, StoreError,
    StoreSecret,
};

use super::progress::{ByteProgress, CountingIo};
use super::{restore_folder, restore_revocations};
use crate::wiring::{self, SharedDatabase};

/// The number of accounts that are read in one page.
const ACCOUNTS_PAGE: usize = 1_000;

/// Creates the store of `config` from the backup at `path`. `-` is the standard input. A folder is a scheduled backup,
/// which also has the uploaded files.
pub(super) fn run(
    config: &Config,
    path: &Path,
    undoes_revocations: bool,
    output: &CliOutput,
) -> Result<(), CliError> {
    // The store's own lock would refuse too, but this message says what to do.
    if ControlClient::connect(&config.control.socket).is_ok() {
        return Err(CliError::new(
            ControlErrorKind::Conflict,
            "the server is running: stop it with `stentor stop` first",
        ));
    }
    if path == Path::new("-") || !path.is_dir() {
        let (location, rows) = restore_store(config, path, output)?;
        let kept = restore_revocations::keep(config, path, undoes_revocations, output)?;
        let data = serde_json::json!({ "rows": rows, "store": location, "kept": kept });
        return output
            .print(&data, |_| restore_revocations::lines(format!("{location}: {rows} rows"), &kept));
    }
    let backup = restore_folder::open_verified(path)?;
    restore_folder::set_aside_unused_store(config, output)?;
    require_empty_store(config, &backup.store_file())?;
    // The files come first. So a store exists only once everything is there, and a failed restore can be repeated.
    restore_folder::restore_uploads(config, &backup, output)?;
    let (location, rows) = restore_store(config, &backup.store_file(), output)?;
    let kept = restore_revocations::keep(config, path, undoes_revocations, output)?;
    let warned = restore_folder::warn_of_missing_secret(config, output);
    chown_like(&config.store.path, &config.data)?;
    warned?;
    let files = backup.manifest.files;
    let data = serde_json::json!({ "rows": rows, "store": location, "files": files, "kept": kept });
    let restored = format!("{location}: {rows} rows, {}", plural(files, "uploaded file"));
    output.print(&data, |_| restore_revocations::lines(restored.clone(), &kept))
}

/// Fails if the store has data, as restoring the file at `path` would.
fn require_empty_store(config: &Config, path: &Path) -> Result<(), CliError> {
    let checked = if config.store.embedded().is_some() {
        let has_files = config.store.path.read_dir().is_ok_and(|mut files| files.next().is_some());
        if has_files { Err(RestoreError::NotEmpty(config.store.path.clone())) } else { Ok(()) }
    } else {
        let input =
            File::open(path).and_then(decompressed).map_err(|error| CliError::for_file(path, &error))?;
        let database = open_shared(config)?;
        PreparedRestore::new(&*read_only_backend(&*database)?.reader(), BufReader::new(input)).map(drop)
    };
    checked
        .map_err(|error| restore_failure(error, path, config.store.url.as_deref().unwrap_or_default(), None))
}

/// Creates the store from the file at `path`. Returns the store's location, and the number of its rows.
fn restore_store(config: &Config, path: &Path, output: &CliOutput) -> Result<(String, u64), CliError> {
    let file: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(std::io::stdin()),
        false => Box::new(File::open(path).map_err(|error| CliError::for_file(path, &error))?),
    };
    let count = AtomicU64::new(0);
    let total = if path == Path::new("-") { None } else { path.metadata().ok().map(|file| file.len()) };
    let progress = ByteProgress { verb: "read", bytes: &|| count.load(Ordering::Relaxed), total };
    let input = decompressed(CountingIo(file, &count)).map_err(|error| CliError::for_file(path, &error))?;
    let input = BufReader::new(text_reader(input));
    let (location, imported) = match config.store.embedded() {
        Some(store) => {
            if let Some(parent) = config.store.path.parent() {
                stentor_files::create_folder(parent, 0o777)?;
            }
            let imported = progress.show(output, || stentor_store::import(&store, input));
            chown_like(&config.store.path, &config.data)?;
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
    let summary = imported.map_err(|error| restore_failure(error, path, &location, removal))?;
    let has_secret = restore_secret(config, summary.secret)?;
    if config.store.embedded().is_none() {
        open_shared(config)?.set_restoring(false).map_err(|error| unavailable(&error))?;
    }
    let unserved = unserved_domains(config);
    if config.store.embedded().is_some() {
        // The store was opened again, which creates new files.
        chown_like(&config.store.path, &config.data)?;
    }
    for (domain, accounts) in unserved? {
        let text = format!(
            "the backup has accounts of {domain} ({accounts}), but the configuration has no [[host]] for this \
             domain: nobody can log in to them until you add one"
        );
        output.print_warning(&text, None);
    }
    if !has_secret {
        let text = format!(
            "this backup is from an older version, and does not contain the server's secret: before \
                 the first start, copy the old server's file `secret` to {}. Otherwise, clients that \
                 use a login token must enter their password again",
            config.data.display()
        );
        output.print_warning(&text, None);
    }
    Ok((location, summary.rows))
}

/// Stores the secret of the backup where the server looks for it. Returns whether there is a secret now.
fn restore_secret(config: &Config, secret: Option<StoreSecret>) -> Result<bool, CliError> {
    match (secret, config.store.embedded()) {
        (None, _) => return Ok(stored_secret(config).is_ok_and(|kept| kept.is_some())),
        (Some(secret), Some(_)) => {
            let file = wiring::replace_secret(&config.data, secret).map_err(|error| unavailable(&error))?;
            chown_like(&file, &config.data)?;
        }
        (Some(secret), None) => {
            open_shared(config)?.replace_secret(secret).map_err(|error| unavailable(&error))?
        }
    }
    Ok(true)
}

/// The secret with which the server would start. `None` if it would make a new one.
pub(super) fn stored_secret(config: &Config) -> Result<Option<StoreSecret>, CliError> {
    if config.store.embedded().is_none()
        && let Some(secret) = open_shared(config)?.stored_secret().map_err(|error| unavailable(&error))?
    {
        return Ok(Some(secret));
    }
    wiring::secret_in(&config.data).map_err(|error| unavailable(&error))
}

/// Gives the file or folder at `path`, with its content, to the owner of `folder`. So a server that has its own user
/// can open a store that root has restored.
pub(super) fn chown_like(path: &Path, folder: &Path) -> Result<(), CliError> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = folder.metadata().map_err(|error| CliError::for_file(folder, &error))?;
    let mut paths = vec![path.to_owned()];
    while let Some(path) = paths.pop() {
        let failed = |error: std::io::Error| CliError::for_file(&path, &error);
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

/// Builds the error for a failed restore. If the backup is damaged, a database keeps the rows written before the
/// error. `removal` is the database command that removes them.
pub(super) fn restore_failure(
    error: RestoreError,
    path: &Path,
    location: &str,
    removal: Option<&str>,
) -> CliError {
    let (kind, message) = match error {
        RestoreError::NotEmpty(store) => (
            ControlErrorKind::Conflict,
            format!(
                "{} is not empty, but a backup needs an empty store: move the old one away, or set another \
                 folder in store.path",
                store.display()
            ),
        ),
        RestoreError::Rename { directory, reason } => (
            ControlErrorKind::Conflict,
            format!(
                "{} cannot be replaced by a new store ({reason}). If it is a mount point or a \
                     symbolic link, set store.path to a folder inside it",
                directory.display()
            ),
        ),
        RestoreError::HasRows => (
            ControlErrorKind::Conflict,
            format!(
                "{location} already has accounts, or a server has run on it. A backup needs an empty database: move \
                 the old tables aside as docs/backup.md describes, or set another database in store.url"
            ),
        ),
        RestoreError::NoExport => (
            ControlErrorKind::Refused,
            format!(
                "{}: this is not a backup of Stentor; specify a file that `stentor backup` wrote. If the file \
                 is compressed, unpack it, as in `zcat FILE | stentor restore -`",
                path.display()
            ),
        ),
        error @ RestoreError::Newer(_) => (ControlErrorKind::Refused, format!("{}: {error}", path.display())),
        error => {
            let advice = removal.map(|removal| {
                format!(
                    ". A part of the backup may be in {location} now: remove that ({removal}) before you try again or \
                     start a server"
                )
            });
            (ControlErrorKind::Fault, format!("{}: {error}{}", path.display(), advice.unwrap_or_default()))
        }
    };
    CliError::new(kind, message)
}

/// Returns the domains that have accounts in the store but are neither configured hosts nor stored domains, each
/// with its number of accounts.
fn unserved_domains(config: &Config) -> Result<BTreeMap<String, u64>, CliError> {
    let store = open(config)?;
    let mut domains = BTreeMap::new();
    let mut last = None;
    loop {
        let page = store.index_entries(&OwnerList::Accounts, last.as_ref(), ACCOUNTS_PAGE);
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
        if record.state != stentor_entity_core::DomainState::Removed {
            domains.remove(&record.domain);
        }
    }
    store.close();
    Ok(domains)
}

/// Opens the store. No server may use it at the same time.
pub(super) fn open(config: &Config) -> Result<Store, CliError> {
    let store = match config.store.embedded() {
        Some(embedded) => Store::open(&embedded),
        None => Store::from_backend(open_standalone(config)?),
    };
    store.map_err(|error| unavailable(&error))
}

/// Restores into the shared store of a cluster. No member may run, since nobody else may write at the same time.
fn restore_shared(
    config: &Config,
    input: impl BufRead,
) -> Result<Result<RestoreSummary, RestoreError>, CliError> {
    let database = open_shared(config)?;
    let reader = read_only_backend(&*database)?.reader();
    let prepared = match PreparedRestore::new(&*reader, input) {
        Ok(prepared) => prepared,
        Err(error) => return Ok(Err(error)),
    };
    drop(reader);
    let mut backend = database.standalone_backend().map_err(|error| unavailable(&error))?;
    let mark_incomplete =
        || database.set_restoring(true).map_err(|error| StoreError::Engine(error.to_string()));
    Ok(prepared.write(&mut *backend, mark_incomplete))
}

/// A backend that must only read. Opening it locks out no server.
fn read_only_backend(database: &dyn SharedDatabase) -> Result<Box<dyn StoreBackend>, CliError> {
    let lane = LaneId { member: ClusterMemberId(0), lane: 0 };
    database.backend(lane).map_err(|error| unavailable(&error))
}

fn open_standalone(config: &Config) -> Result<Box<dyn StoreBackend>, CliError> {
    open_shared(config)?.standalone_backend().map_err(|error| unavailable(&error))
}

fn open_shared(config: &Config) -> Result<Box<dyn SharedDatabase>, CliError> {
    let settings = wiring::database_settings(config).map_err(|error| unavailable(&error))?;
    settings.open().map_err(|error| unavailable(&error))
}

pub(super) fn unavailable(error: &dyn Display) -> CliError {
    CliError::new(ControlErrorKind::Unavailable, format!("store: {error}"))
}

/// Opens the store only to read. A database may be in use by another server, or by the members of a cluster. A writer
/// would lock them out.
pub(super) fn open_read_only(config: &Config) -> Result<Store, CliError> {
    let secret = stored_secret(config)?;
    if config.store.embedded().is_some() {
        return Ok(open(config)?.with_secret(secret));
    }
    let database = open_shared(config)?;
    database.check_complete().map_err(|error| unavailable(&error))?;
    // The first server stores a secret. A restore may store only rows.
    let has_secret = database.stored_secret().map_err(|error| unavailable(&error))?.is_some();
    let backend = read_only_backend(&*database)?;
    let store = Store::from_backend(backend).map_err(|error| unavailable(&error))?;
    if !has_secret && store.read_all() == (0, None) {
        store.close();
        let message = "the database is empty, and no server has used it: check the settings in [store]";
        return Err(CliError::new(ControlErrorKind::NotFound, message));
    }
    Ok(store.with_secret(secret))
}
