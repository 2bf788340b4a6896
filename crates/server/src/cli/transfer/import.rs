//! `stentor import`. Every portion is first rehearsed in this process, which finds what the server will leave out. So a
//! dry run, an import and its continuation all report the same.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use stentor_admin::cli::{Failure, Terminal};
use stentor_admin::inputs::Domain as DomainName;
use stentor_admin::operations::{transfer, upgrade};
use stentor_admin::{Context, ControlErrorKind};
use stentor_engine::FormatLevel;
use stentor_entities::transfer::{Rehearsal, Remark, key_of};
use stentor_import::{Options, Report, Source, Spool};
use stentor_transfer::{FileAnswer, FileRequest, Owner, PART_BYTES, Piece, Portion, Progress};

use super::domains::{Domain, Domains};
use super::postgres::Postgres;
use super::server::{Stop, Ticker, ask, ask_files, call};
use super::summary::Summary;
use crate::cli::files::failure;

/// `stentor import`
#[derive(Debug, Args)]
pub struct ImportArguments {
    /// Prosody's data folder, SQLite file or groups file, a dump of ejabberd, the postgresql:// URL of either's database, or a file
    /// or folder of XEP-0227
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

/// An import under way.
struct Run<'a> {
    terminal: &'a mut Terminal,
    spool: &'a Spool,
    ticker: Ticker,
    is_dry: bool,
    is_audited: bool,
    summary: Summary,
    pieces: u64,
}

pub(in crate::cli) fn run(arguments: &ImportArguments, terminal: &mut Terminal) -> Result<(), Failure> {
    // Reading can take long, and would be in vain without a server.
    terminal.connect()?;
    let summary = import(arguments, terminal).map_err(|Stop(failure)| failure)?;
    let title = if arguments.dry_run { "Would import:" } else { "Imported:" };
    terminal.output.print(&summary, |summary| summary.lines(title))?;
    summary.report.check_damage().map_err(|error| Stop::from(error).0)
}

fn source(path: &Path) -> Result<Source, stentor_import::Error> {
    let url = path.to_string_lossy();
    match url.split_once("://") {
        Some(("postgresql" | "postgres", _)) => Ok(Source::Database(Box::new(Postgres::open(&url)?))),
        // The rest of a URL can have a password.
        Some((scheme, _)) if !path.exists() => Err(stentor_import::Error::unreadable(
            format!("the URL with {scheme}://"),
            "only postgresql:// can be read. From MySQL or another database, let the old server write XEP-0227",
        )),
        _ => Ok(Source::Path(path.to_owned())),
    }
}

fn import(arguments: &ImportArguments, terminal: &mut Terminal) -> Result<Summary, Stop> {
    let sources = arguments.sources.iter().map(|path| source(path)).collect::<Result<_, _>>()?;
    let options = Options {
        uploads: arguments.uploads.clone(),
        domain: arguments.domain.as_ref().map(ToString::to_string),
        skips_logouts: call(terminal, &upgrade::Status {})?.level < FormatLevel::V3.number(),
    };
    let ticker = Ticker::new(terminal.output);
    let (spool, report) =
        stentor_import::read(sources, &options, &|count| ticker.tick(|| format!("read {count} things")))?;
    if !arguments.dry_run {
        report.check_damage()?;
    }

    let reason_against = |owner: &Owner| match key_of(owner).map(|_| owner.domain().parse::<DomainName>()) {
        _ if arguments.skip.iter().any(|domain| domain == owner.domain()) => {
            Some("everything of it: --skip names its domain")
        }
        Some(Ok(_)) => None,
        _ => Some("everything of it: its address is invalid"),
    };
    let mut domains = Domains::default();
    each_owner(&spool, |owner| match reason_against(owner) {
        None => Ok(domains.of(owner, terminal).map(drop)?),
        Some(_) => Ok(()),
    })?;
    if !arguments.dry_run && !domains.unserved().is_empty() {
        let settings = domains.unserved().join("\n  ");
        let message =
            format!("nothing was imported. Leave out a domain with --skip, or configure:\n  {settings}");
        return Err(Failure::new(ControlErrorKind::Refused, message).into());
    }

    let (summary, is_dry) = (Summary { report, ..Summary::default() }, arguments.dry_run);
    let mut run = Run { terminal, spool: &spool, ticker, is_dry, is_audited: is_dry, summary, pieces: 0 };
    let done = each_owner(&spool, |owner| {
        match reason_against(owner) {
            Some(reason) => run.summary.report.leave_out(owner, reason),
            None => {
                let domain = domains.of(owner, run.terminal)?;
                run.owner(owner, domain)?;
            }
        }
        Ok(())
    });
    done.map_err(|Stop(failure)| Failure {
        message: format!("{}\nthe same command continues the import", failure.message),
        ..failure
    })?;
    let notes = domains.notes(run.summary.report.counts.contains_key("files"));
    Ok(Summary { settings: domains.settings(), notes, ..run.summary })
}

fn changed_meanwhile(owner: &Owner) -> Failure {
    Failure::new(ControlErrorKind::Conflict, format!("another import has changed {owner} meanwhile"))
}

fn each_owner(spool: &Spool, mut take: impl FnMut(&Owner) -> Result<(), Stop>) -> Result<(), Stop> {
    let mut last = None;
    while let Some(owner) = spool.owner_after(last.as_ref())? {
        take(&owner)?;
        last = Some(owner);
    }
    Ok(())
}

impl Run<'_> {
    fn owner(&mut self, owner: &Owner, domain: &mut Domain) -> Result<(), Stop> {
        let Some(mut rehearsal) = Rehearsal::new(owner, &domain.hosts) else { return Ok(()) };
        let (spool, mut progress) = (self.spool, Progress::Stored(0));
        spool.portions(owner, |portion| {
            if domain.is_served {
                progress = self.send(owner, &portion, progress)?;
            }
            if progress != Progress::Exists {
                if let Some(Piece::Credentials(credentials)) = portion.pieces.last() {
                    domain.note(credentials);
                }
                self.note(owner, &portion, rehearsal.take(Context::now(), &portion));
            }
            self.pieces += portion.pieces.len() as u64;
            self.ticker.tick(|| format!("{} of about {} things, at {owner}", self.pieces, spool.added()));
            Ok::<_, Stop>(())
        })?;
        if !self.is_dry && matches!(progress, Progress::Stored(_)) {
            return Err(changed_meanwhile(owner).into());
        } else if progress == Progress::Exists {
            self.summary
                .report
                .leave_out(owner, "everything of it: it exists here already, and was not changed");
            return Ok(());
        }
        self.summary.imported_before += u64::from(progress == Progress::FinishedBefore);
        self.summary.report.count_owner(owner);
        self.files(owner, domain)
    }

    /// Brings a portion to the server, unless `progress` shows that it is there. A dry run only asks for the progress.
    fn send(&mut self, owner: &Owner, portion: &Portion, progress: Progress) -> Result<Progress, Failure> {
        let question =
            Portion { source: portion.source.clone(), from: u64::MAX, pieces: Vec::new(), is_last: false };
        let sent = match progress {
            _ if self.is_dry && portion.from == 0 => &question,
            Progress::Stored(stored) if !self.is_dry && stored == portion.from => portion,
            _ => return Ok(progress),
        };
        let json = serde_json::to_string(&(owner, sent)).unwrap_or_default();
        let is_continued = std::mem::replace(&mut self.is_audited, true);
        match ask(self.terminal, &transfer::Import { json, is_continued })? {
            Progress::Stored(stored) if !self.is_dry && (portion.is_last || stored <= portion.from) => {
                Err(changed_meanwhile(owner))
            }
            progress => Ok(progress),
        }
    }

    /// Counts the pieces that come, and names the others.
    fn note(&mut self, owner: &Owner, portion: &Portion, remarks: Vec<Remark>) {
        let (report, mut left_out) = (&mut self.summary.report, Vec::new());
        for Remark { piece: at, text, is_left_out } in remarks {
            let Some(piece) = at.and_then(|at| portion.pieces.get(at)) else {
                report.change(owner, &text);
                continue;
            };
            let (name, reason) =
                (Report::name(owner, piece), format!("{}: {text}", Report::kind(owner, piece)));
            if is_left_out {
                report.leave_out(name, &reason);
                left_out.extend(at);
            } else {
                report.change(name, &reason);
            }
        }
        let stored = portion.pieces.iter().enumerate().filter(|(at, _)| !left_out.contains(at));
        stored.for_each(|(_, piece)| report.count_piece(owner, piece));
    }

    fn files(&mut self, owner: &Owner, domain: &Domain) -> Result<(), Stop> {
        let (spool, mut total) = (self.spool, 0);
        let account = key_of(owner).map(|key| key.jid().to_string()).unwrap_or_default();
        spool.files(owner, |slot, path| {
            if domain.facts.file_days.is_none() {
                self.summary.report.leave_out(
                    path,
                    "files: this server has no uploads; they need web.listen and [host.upload]",
                );
                return Ok(());
            }
            let bytes = self.file(&account, slot, Path::new(path))?;
            self.ticker.tick(|| format!("{} of about {} things, at {owner}", self.pieces, spool.added()));
            (self.pieces, total) = (self.pieces + 1, total + bytes);
            self.summary.report.count("files", 1);
            Ok::<_, Stop>(())
        })?;
        if total > domain.facts.file_bytes_max {
            let reason = "its files exceed upload.account_bytes_max, so its next upload deletes some of them";
            self.summary.report.change(owner, reason);
        }
        Ok(())
    }

    /// Brings a file to the server, and returns its size. A dry run only opens it.
    fn file(&mut self, account: &str, slot: &str, path: &Path) -> Result<u64, Failure> {
        let failed = |error: std::io::Error| failure(path, &error);
        let mut file = File::open(path).map_err(failed)?;
        let (bytes, mut offset) = (file.metadata().map_err(failed)?.len(), 0);
        if self.is_dry {
            return Ok(bytes);
        }
        loop {
            let mut part = Vec::new();
            file.by_ref().take(PART_BYTES as u64).read_to_end(&mut part).map_err(failed)?;
            let (account, slot) = (account.to_owned(), slot.to_owned());
            let request = FileRequest::Write { account, slot, bytes, offset, part: STANDARD.encode(&part) };
            match ask_files(self.terminal, &request)? {
                FileAnswer::Stored => return Ok(bytes),
                _ if part.is_empty() => return Err(failed(std::io::ErrorKind::UnexpectedEof.into())),
                _ => offset += part.len() as u64,
            }
        }
    }
}
