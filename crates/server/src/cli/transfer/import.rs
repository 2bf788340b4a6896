//! `stentor import`: reads the sources, checks their domains, and imports several owners concurrently.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::path::{Path, PathBuf};

use clap::Args;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliSession, plural};
use stentor_admin::inputs::DomainInput;
use stentor_admin::limits::CONTROL_CONNECTIONS_MAX;
use stentor_entity_core::transfer::owner_key;
use stentor_import::{ImportOptions, ImportSource, ImportSpool, MigrationError};
use stentor_transfer::TransferOwner;

use super::absent_people;
use super::domains::SourceDomains;
use super::groups::PendingGroups;
use super::owner::ImportRun;
use super::postgres::PostgresSource;
use super::renewal::{IN_USE, ServerImportHistory};
use super::server::{ProgressTicker, TransferAbortError};
use super::summary::TransferSummary;

/// The number of owners imported concurrently. Each has a thread and a connection. Some connections remain free for
/// other commands.
const OWNERS_MAX: usize = CONTROL_CONNECTIONS_MAX - 4;

/// `stentor import`
#[derive(Debug, Args)]
pub struct ImportArguments {
    /// Prosody's data folder, SQLite file or groups file, a dump of ejabberd, the postgresql:// or mysql:// URL of either's
    /// database, or a file or folder of XEP-0227
    #[arg(value_name = "SOURCE", required = true)]
    sources: Vec<PathBuf>,
    /// The uploaded files: Prosody's data folder, or the docroot of ejabberd
    #[arg(long, value_name = "DIR")]
    uploads: Option<PathBuf>,
    /// The domain of the accounts, if ejabberd's database does not store it
    #[arg(long)]
    domain: Option<DomainInput>,
    /// Skip this domain of accounts, rooms or nodes. Repeat the option for each domain
    #[arg(long, value_name = "DOMAIN")]
    skip: Vec<String>,
    /// Change nothing. Count what would be imported, list what would be skipped, and print the required
    /// settings
    #[arg(long)]
    dry_run: bool,
}

pub(in crate::cli) fn run(arguments: &ImportArguments, cli_session: &mut CliSession) -> Result<(), CliError> {
    // Reading can take long, and would be in vain without a server.
    cli_session.connect()?;
    let (summary, domains) =
        import(arguments, cli_session).map_err(|TransferAbortError(cli_error)| cli_error)?;
    let title = if arguments.dry_run { "Would import:" } else { "Imported:" };
    cli_session.output.print(&summary, |summary| summary.lines(title))?;
    summary.report.check_damage().map_err(|error| TransferAbortError::from(error).0)?;
    // Only a dry run gets here with a domain that is not served.
    domains.check_served()?;
    if summary.report.left_out.contains_key(IN_USE) {
        let message = "some accounts or rooms are in use, and did not get their new messages. Disconnect their users \
                       with `stentor session kick ADDRESS`, and run the import again";
        return Err(CliError::new(ControlErrorKind::Conflict, message));
    }
    Ok(())
}

fn source(path: &Path) -> Result<ImportSource, MigrationError> {
    let url = path.to_string_lossy();
    match url.split_once("://") {
        Some(("postgresql" | "postgres", _)) => {
            Ok(ImportSource::Database(Box::new(PostgresSource::open(&url)?)))
        }
        #[cfg(feature = "mysql")]
        Some(("mysql" | "mariadb", rest)) => {
            Ok(ImportSource::Database(Box::new(super::mysql::MySqlSource::open(rest)?)))
        }
        #[cfg(not(feature = "mysql"))]
        Some(("mysql" | "mariadb", _)) => Err(MigrationError::unreadable(
            "MySQL",
            "this program was compiled without the MySQL driver. Use the package or the image, or \
                 compile with --features mysql",
        )),
        // The rest of a URL can have a password.
        Some((scheme, _)) if !path.exists() => Err(MigrationError::unreadable(
            format!("the URL with {scheme}://"),
            "only postgresql:// and mysql:// can be read. For other databases, export XEP-0227 from \
                 the old server",
        )),
        _ => Ok(ImportSource::Path(path.to_owned())),
    }
}

fn import(
    arguments: &ImportArguments,
    cli_session: &CliSession,
) -> Result<(TransferSummary, SourceDomains), TransferAbortError> {
    let sources = arguments.sources.iter().map(|path| source(path)).collect::<Result<_, _>>()?;
    let options = ImportOptions {
        uploads: arguments.uploads.clone(),
        domain: arguments.domain.as_ref().map(ToString::to_string),
    };
    let ticker = ProgressTicker::new(cli_session.output);
    let server = ServerImportHistory(cli_session);
    let progress = |count| ticker.tick(|| format!("read {}", plural(count, "record")));
    let (spool, report) = stentor_import::read(sources, &options, Some(&server), &progress)?;
    if !arguments.dry_run {
        report.check_damage()?;
    }

    let mut summary = TransferSummary { report, ..TransferSummary::default() };
    let domains = domains(&spool, arguments, cli_session, &mut summary)?;
    if !arguments.dry_run {
        domains.check_served()?;
    }
    let missing =
        absent_people::record(cli_session, &spool, &domains, arguments.dry_run, &mut summary.report)?;
    let spool = Mutex::new(spool);
    let run = ImportRun::new(cli_session, &spool, summary, missing, arguments.dry_run);
    let pending_groups = PendingGroups::default();
    let done = for_each_owner(&spool, |owner| {
        let Some(domain) = domains.for_owner(owner) else { return Ok(()) };
        match owner {
            TransferOwner::Group(group) if !arguments.dry_run => pending_groups.add(group),
            TransferOwner::Node { .. } => pending_groups.wait(cli_session)?,
            _ => {}
        }
        run.import_owner(owner, domain)
    });
    let done =
        done.and_then(|()| if arguments.dry_run { Ok(()) } else { Ok(domains.record_keyless(cli_session)?) });
    done.map_err(|TransferAbortError(mut cli_error)| {
        if !arguments.dry_run {
            cli_error.message += "\nrun the same command again to continue the import";
        }
        cli_error
    })?;
    if !arguments.dry_run {
        run.repeat_erasures()?;
    }
    let summary = run.into_summary();
    let has_files = summary.report.counts.contains_key("files");
    let mut notes = domains.notes(has_files);
    if has_files {
        notes.push(note_on_links(&summary.report.link_origins));
    }
    Ok((TransferSummary { settings: domains.missing_settings(), notes, ..summary }, domains))
}

/// Says which host name and port must lead to this server, so that the links of imported files work.
fn note_on_links(origins: &BTreeSet<String>) -> String {
    let origins: Vec<&str> = origins.iter().map(String::as_str).collect();
    let known = match origins.as_slice() {
        [] => ". No unencrypted message shows one, so look it up in the old server's settings".to_owned(),
        _ => format!(", which begin with {}", origins.join(" or ")),
    };
    format!(
        "Files keep their URLs{known}. Add the port to web.listen and the host name to web.other_names, or use a \
         reverse proxy: see docs/migrate.md."
    )
}

/// Returns the domains of all owners that are imported. Omitted owners are recorded in the report.
fn domains(
    spool: &ImportSpool,
    arguments: &ImportArguments,
    cli_session: &CliSession,
    summary: &mut TransferSummary,
) -> Result<SourceDomains, TransferAbortError> {
    let mut domains = SourceDomains::default();
    let skipped: BTreeSet<_> = arguments.skip.iter().map(|domain| normalize_domain(domain)).collect();
    let mut unmatched = skipped.clone();
    let mut last = None;
    while let Some(owner) = spool.owner_after(last.as_ref())? {
        let domain = normalize_domain(owner.domain());
        if skipped.contains(&domain) {
            unmatched.remove(&domain);
            summary.report.record_omitted(&owner, "all of its data: its domain is excluded by --skip");
        } else if owner_key(&owner).is_none()
            || domains.for_owner(&owner).is_none() && owner.domain().parse::<DomainInput>().is_err()
        {
            summary.report.record_omitted(&owner, "all of its data: its address is invalid");
        } else if domains.is_at_account_domain(&owner) {
            let reason = "all of its data: its service uses the same domain as the accounts, but needs a \
                     subdomain here";
            summary.report.record_omitted(&owner, reason);
        } else {
            domains.add(&owner, cli_session)?;
        }
        last = Some(owner);
    }
    for domain in unmatched {
        let text =
            format!("--skip {domain} has no effect: the sources have no such domain; check the spelling");
        cli_session.output.print_warning(&text, None);
    }
    Ok(domains)
}

/// Returns the normal form of a domain. An invalid one stays as it is, so that `--skip` can name it.
fn normalize_domain(domain: &str) -> String {
    domain.parse::<DomainInput>().map_or_else(|_| domain.to_owned(), |normalized| normalized.0)
}

/// Calls `take` with each owner, on several threads. The owners of one kind are finished before the next kind begins.
/// After a failure no further owner begins.
fn for_each_owner(
    spool: &Mutex<ImportSpool>,
    take: impl Fn(&TransferOwner) -> Result<(), TransferAbortError> + Sync,
) -> Result<(), TransferAbortError> {
    let next = Mutex::new(spool.lock().owner_after(None).map_err(TransferAbortError::from));
    loop {
        let Ok(Some(kind)) = next.lock().as_ref().map(|next| next.as_ref().map(discriminant)).map_err(drop)
        else {
            break;
        };
        let advance = || {
            let mut next = next.lock();
            let owner = next.as_mut().ok()?.take_if(|owner| discriminant(owner) == kind)?;
            *next = spool.lock().owner_after(Some(&owner)).map_err(TransferAbortError::from);
            Some(owner)
        };
        let work = || {
            if let Err(error) = std::iter::from_fn(advance).try_for_each(|owner| take(&owner)) {
                *next.lock() = Err(error);
            }
        };
        std::thread::scope(|scope| {
            // If the system refuses a thread, the others do its work.
            for _ in 1..OWNERS_MAX {
                drop(std::thread::Builder::new().spawn_scoped(scope, work));
            }
            work();
        });
    }
    std::mem::replace(&mut *next.lock(), Ok(None)).map(drop)
}
