//! `stentor import`: it reads the sources, checks their domains, and keeps several owners under way.

use parking_lot::Mutex;
use std::mem::discriminant;
use std::path::{Path, PathBuf};

use clap::Args;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{Failure, Terminal};
use stentor_admin::inputs::Domain as DomainName;
use stentor_admin::limits::CONTROL_CONNECTIONS_MAX;
use stentor_admin::operations::upgrade;
use stentor_engine::FormatLevel;
use stentor_entities::transfer::key_of;
use stentor_import::{Earlier, Error, Options, Source, Spool};
use stentor_transfer::Owner;

use super::domains::Domains;
use super::owner::Run;
use super::postgres::Postgres;
use super::renewal::Server;
use super::server::{Stop, Ticker, call};
use super::summary::Summary;

/// Owners that are under way at once. Each has a thread and a connection. Some connections stay for other commands.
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
    domain: Option<DomainName>,
    /// Leave out this domain of accounts, rooms or nodes. Repeat the option for each
    #[arg(long, value_name = "DOMAIN")]
    skip: Vec<String>,
    /// Change nothing. Count what would come, name what would not, and print the settings that are needed
    #[arg(long)]
    dry_run: bool,
}

pub(in crate::cli) fn run(arguments: &ImportArguments, terminal: &mut Terminal) -> Result<(), Failure> {
    // Reading can take long, and would be in vain without a server.
    terminal.connect()?;
    let summary = import(arguments, terminal).map_err(|Stop(failure)| failure)?;
    let title = if arguments.dry_run { "Would import:" } else { "Imported:" };
    terminal.output.print(&summary, |summary| summary.lines(title))?;
    summary.report.check_damage().map_err(|error| Stop::from(error).0)
}

fn source(path: &Path) -> Result<Source, Error> {
    let url = path.to_string_lossy();
    match url.split_once("://") {
        Some(("postgresql" | "postgres", _)) => Ok(Source::Database(Box::new(Postgres::open(&url)?))),
        #[cfg(feature = "mysql")]
        Some(("mysql" | "mariadb", rest)) => Ok(Source::Database(Box::new(super::mysql::MySql::open(rest)?))),
        #[cfg(not(feature = "mysql"))]
        Some(("mysql" | "mariadb", _)) => Err(Error::unreadable(
            "MySQL",
            "this program was compiled without its driver. Use the package or the image, or compile with --features mysql",
        )),
        // The rest of a URL can have a password.
        Some((scheme, _)) if !path.exists() => Err(Error::unreadable(
            format!("the URL with {scheme}://"),
            "only postgresql:// and mysql:// can be read. From another database, let the old server write XEP-0227",
        )),
        _ => Ok(Source::Path(path.to_owned())),
    }
}

fn import(arguments: &ImportArguments, terminal: &Terminal) -> Result<Summary, Stop> {
    let sources = arguments.sources.iter().map(|path| source(path)).collect::<Result<_, _>>()?;
    let is_renewable = call(terminal, &upgrade::Status {})?.level >= FormatLevel::V3.number();
    let options = Options {
        uploads: arguments.uploads.clone(),
        domain: arguments.domain.as_ref().map(ToString::to_string),
        skips_logouts: !is_renewable,
    };
    let (ticker, server) = (Ticker::new(terminal.output), Server(terminal));
    let earlier = is_renewable.then_some::<&dyn Earlier>(&server);
    let progress = |count| ticker.tick(|| format!("read {count} things"));
    let (spool, report) = stentor_import::read(sources, &options, earlier, &progress)?;
    if !arguments.dry_run {
        report.check_damage()?;
    }

    let mut summary = Summary { report, ..Summary::default() };
    let domains = domains(&spool, arguments, terminal, &mut summary)?;
    let spool = Mutex::new(spool);
    let run = Run::new(terminal, &spool, summary, arguments.dry_run, is_renewable);
    let done =
        each_owner(&spool, |owner| domains.of(owner).map_or(Ok(()), |domain| run.owner(owner, domain)));
    done.map_err(|Stop(failure)| Failure {
        message: format!("{}\nthe same command continues the import", failure.message),
        ..failure
    })?;
    let summary = run.into_summary();
    let mut notes = domains.notes(summary.report.counts.contains_key("files"));
    if !is_renewable {
        notes.push(
            "A second run can bring changes only if `stentor cluster upgrade finish` precedes the first."
                .to_owned(),
        );
    }
    Ok(Summary { settings: domains.settings(), notes, ..summary })
}

/// The domains of all owners that are imported. The other owners are noted.
fn domains(
    spool: &Spool,
    arguments: &ImportArguments,
    terminal: &Terminal,
    summary: &mut Summary,
) -> Result<Domains, Stop> {
    let (mut domains, mut last) = (Domains::default(), None);
    while let Some(owner) = spool.owner_after(last.as_ref())? {
        if arguments.skip.iter().any(|domain| domain == owner.domain()) {
            summary.report.leave_out(&owner, "everything of it: --skip names its domain");
        } else if key_of(&owner).is_none()
            || domains.of(&owner).is_none() && owner.domain().parse::<DomainName>().is_err()
        {
            summary.report.leave_out(&owner, "everything of it: its address is invalid");
        } else {
            domains.add(&owner, terminal)?;
        }
        last = Some(owner);
    }
    if arguments.dry_run || domains.unserved().is_empty() {
        return Ok(domains);
    }
    let settings = domains.unserved().join("\n  ");
    let message =
        format!("nothing was imported. Leave out a domain with --skip, or configure:\n  {settings}");
    Err(Failure::new(ControlErrorKind::Refused, message).into())
}

/// Calls `take` with each owner, on several threads. The owners of one kind are finished before the next kind begins.
/// After a failure no further owner begins.
fn each_owner(spool: &Mutex<Spool>, take: impl Fn(&Owner) -> Result<(), Stop> + Sync) -> Result<(), Stop> {
    let next = Mutex::new(spool.lock().owner_after(None).map_err(Stop::from));
    loop {
        let Ok(Some(kind)) = next.lock().as_ref().map(|next| next.as_ref().map(discriminant)).map_err(drop)
        else {
            break;
        };
        let advance = || {
            let mut next = next.lock();
            let owner = next.as_mut().ok()?.take_if(|owner| discriminant(owner) == kind)?;
            *next = spool.lock().owner_after(Some(&owner)).map_err(Stop::from);
            Some(owner)
        };
        let work = || {
            if let Err(stop) = std::iter::from_fn(advance).try_for_each(|owner| take(&owner)) {
                *next.lock() = Err(stop);
            }
        };
        std::thread::scope(|scope| {
            // If the system refuses a thread, the others do its work.
            (1..OWNERS_MAX).for_each(|_| drop(std::thread::Builder::new().spawn_scoped(scope, work)));
            work();
        });
    }
    std::mem::replace(&mut *next.lock(), Ok(None)).map(drop)
}
