//! The import of one owner. A portion is rehearsed in this process, unless the server has taken it without any remark.
//! That finds what the server leaves out. So a dry run, an import and its continuation all report the same.

use parking_lot::Mutex;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use stentor_admin::cli::{Failure, Terminal};
use stentor_admin::operations::transfer;
use stentor_admin::{Context, ControlErrorKind};
use stentor_entities::transfer::{Rehearsal, Remark, key_of};
use stentor_import::{Plan, Report, Spool};
use stentor_transfer::{
    Contents, FileAnswer, FileRequest, Kind, Owner, PART_BYTES, Piece, Portion, Progress,
};

use super::domains::Domain;
use super::renewal::{Difference, Renewer, USED};
use super::server::{Stop, Ticker, ask, ask_files, progress};
use super::summary::Summary;
use crate::cli::files::failure;

/// An import under way. Its threads share it.
pub(super) struct Run<'a> {
    terminal: &'a Terminal,
    spool: &'a Mutex<Spool>,
    is_dry: bool,
    /// True if the server can keep what a second run needs.
    is_renewable: bool,
    is_audited: AtomicBool,
    summary: Mutex<Summary>,
    /// Held while a file is sent, since the server takes one at a time.
    sending: Mutex<()>,
    ticker: Ticker,
    began: Instant,
    /// The pieces that are finished, and all.
    done: AtomicU64,
    total: u64,
}

fn changed_meanwhile(owner: &Owner) -> Failure {
    Failure::new(ControlErrorKind::Conflict, format!("another import has changed {owner} meanwhile"))
}

/// The contents that the server has after this run. Without an archive it lacks the messages, so the next run reads all again.
fn brought(plan: &Plan<'_>, domain: &Domain) -> Contents {
    let mut contents = plan.contents.clone();
    let lacks_archive = matches!(contents.owner, Owner::Account(_)) && domain.facts.archive_days.is_none();
    if lacks_archive && contents.since > 0 {
        (contents.since, contents.fingerprint) = (0, None);
        contents.digests.insert(Kind::Messages, 0);
    }
    contents
}

impl<'a> Run<'a> {
    pub(super) fn new(
        terminal: &'a Terminal,
        spool: &'a Mutex<Spool>,
        summary: Summary,
        is_dry: bool,
        is_renewable: bool,
    ) -> Self {
        Self {
            terminal,
            spool,
            is_dry,
            is_renewable,
            is_audited: AtomicBool::new(is_dry),
            summary: Mutex::new(summary),
            sending: Mutex::default(),
            ticker: Ticker::new(terminal.output),
            began: Instant::now(),
            done: AtomicU64::new(0),
            total: spool.lock().added(),
        }
    }

    pub(super) fn into_summary(self) -> Summary {
        let mut summary = std::mem::take(&mut *self.summary.lock());
        summary.report.sort();
        summary
    }

    /// Counts finished pieces, and shows the progress.
    fn advance(&self, pieces: u64) {
        let done = self.done.fetch_add(pieces, Relaxed) + pieces;
        self.ticker.tick(|| progress(done, self.total, self.began.elapsed()));
    }

    /// Imports or renews an owner.
    pub(super) fn owner(&self, owner: &Owner, domain: &Domain) -> Result<(), Stop> {
        if key_of(owner).is_none() {
            return Ok(());
        }
        let mut plan = Plan::new(self.spool, owner, Context::now())?;
        plan.report_repeated(&mut self.summary.lock().report);
        let mut left = plan.size();
        let mut advance = |pieces: u64| {
            self.advance(pieces.min(left));
            left = left.saturating_sub(pieces);
        };
        let has_files = match Difference::of(&plan) {
            Difference::New => self.bring(&mut plan, None, domain, &mut advance)?,
            Difference::Changed(kinds) => {
                let renewer = Renewer::new(self.terminal, &mut plan, kinds)?;
                self.bring(&mut plan, Some(renewer), domain, &mut advance)?
            }
            Difference::None => {
                plan.credentials.iter().for_each(|credentials| domain.note(credentials));
                let summary = &mut *self.summary.lock();
                summary.imported_before += 1;
                summary.report.count_owner(owner);
                true
            }
            Difference::Removed(portion, reason) => {
                match self.is_dry
                    || self.send(owner, (&portion, None), Progress::Stored(0))?.0 != Progress::Exists
                {
                    true => self.summary.lock().report.change(owner, reason),
                    false => self.summary.lock().report.leave_out(owner, USED),
                }
                false
            }
            Difference::Refused(reason) => {
                self.summary.lock().report.leave_out(owner, reason);
                false
            }
            Difference::RemovedBefore => false,
        };
        if has_files {
            self.files(&plan, domain, &mut advance)?;
        }
        advance(u64::MAX);
        Ok(())
    }

    /// Sends the portions of a plan. Returns false if the server has refused the owner.
    fn bring(
        &self,
        plan: &mut Plan<'_>,
        mut renewer: Option<Renewer<'_>>,
        domain: &Domain,
        advance: &mut dyn FnMut(u64),
    ) -> Result<bool, Stop> {
        let (owner, mut progress) = (&plan.contents.owner.clone(), Progress::Stored(0));
        let Some(mut rehearsal) = Rehearsal::new(owner, &domain.hosts) else { return Ok(false) };
        let (mut rehearsed, mut is_plain) = (0, false);
        // Otherwise the server has to look into a portion before its entity does.
        let has_password = plan.credentials.as_ref().is_some_and(|it| it.password.is_some());
        let is_ready = renewer.is_none() && !matches!(owner, Owner::Group(_));
        while let Some(mut written) = plan.next_portion()? {
            advance(written.size());
            let is_last = written.portion.is_last;
            written.portion.contents = (is_last && self.is_renewable).then(|| brought(plan, domain));
            let json = (is_ready && !(is_last && has_password)).then(|| written.to_json());
            if json.is_none() {
                written.complete()?;
            }
            if let Some(renewer) = &mut renewer {
                renewer.reduce(plan, &mut written.portion)?;
            }
            if domain.is_served && !(self.is_dry && renewer.is_some()) {
                (progress, is_plain) = self.send(owner, (&written.portion, json), progress)?;
            }
            if progress == Progress::Exists {
                let exists = "everything of it: it exists here already, and was not changed";
                self.summary.lock().report.leave_out(owner, if renewer.is_some() { USED } else { exists });
                return Ok(false);
            }
            // Later remarks can depend on any piece but an archived message.
            let is_archived = |piece: &Piece| matches!(piece, Piece::Message(it) if !it.is_waiting);
            if is_plain && (is_last || written.portion.pieces.iter().all(is_archived)) {
                written.count_archived(owner, &mut self.summary.lock().report);
                self.note(owner, &written.portion, Vec::new());
                continue;
            }
            written.complete()?;
            let mut portion = written.portion;
            (portion.from, rehearsed) = (rehearsed, rehearsed + portion.pieces.len() as u64);
            // The end of a rehearsal looks at the password, which a renewal may not have.
            let has_password = matches!(portion.pieces.last(), Some(Piece::Credentials(_)));
            portion.is_last &= portion.renewal.take().is_none() || has_password;
            self.note(owner, &portion, rehearsal.take(Context::now(), &portion));
        }
        if !self.is_dry && matches!(progress, Progress::Stored(_)) {
            return Err(changed_meanwhile(owner).into());
        }
        plan.credentials.iter().for_each(|credentials| domain.note(credentials));
        let summary = &mut *self.summary.lock();
        match renewer.map(|renewer| renewer.lifts_ban) {
            None => summary.imported_before += u64::from(progress == Progress::FinishedBefore),
            Some(lifts_ban) => {
                summary.renewed += 1;
                if plan.contents.digests.is_empty() {
                    summary.report.change(
                        owner,
                        "accounts: the old server has nothing of it, so only its archive stays",
                    );
                }
                if lifts_ban {
                    summary.report.change(owner, "accounts: it is enabled again, as it is at the old server");
                }
            }
        }
        summary.report.count_owner(owner);
        Ok(true)
    }

    /// Brings a portion to the server, unless `progress` shows that it is there. A dry run only asks for the progress.
    /// `written` is the whole portion, if the server can pass it on as it is.
    /// The flag is true if the server has taken the portion without any remark.
    fn send(
        &self,
        owner: &Owner,
        (portion, written): (&Portion, Option<String>),
        progress: Progress,
    ) -> Result<(Progress, bool), Failure> {
        let question = Portion { source: portion.source.clone(), from: u64::MAX, ..Portion::default() };
        let (sent, written) = match progress {
            _ if self.is_dry && portion.from == 0 => (&question, None),
            // All pieces of this portion of a renewal are here already.
            _ if portion.pieces.is_empty() && written.is_none() && !portion.is_last => {
                return Ok((progress, false));
            }
            Progress::Stored(stored) if !self.is_dry && stored == portion.from => {
                (if written.is_some() { &question } else { portion }, written)
            }
            _ => return Ok((progress, false)),
        };
        let json = serde_json::to_string(&(owner, sent)).unwrap_or_default();
        let is_continued = self.is_audited.swap(true, Relaxed);
        match ask(self.terminal, &transfer::Import { json, written, is_continued })? {
            (Progress::Stored(stored), _) if !self.is_dry && (portion.is_last || stored <= portion.from) => {
                Err(changed_meanwhile(owner))
            }
            answer => Ok(answer),
        }
    }

    /// Counts the pieces that come, and names the others.
    fn note(&self, owner: &Owner, portion: &Portion, remarks: Vec<Remark>) {
        let (report, mut left_out) = (&mut self.summary.lock().report, Vec::new());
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

    fn files(&self, plan: &Plan<'_>, domain: &Domain, advance: &mut dyn FnMut(u64)) -> Result<(), Stop> {
        let (owner, mut total) = (&plan.contents.owner, 0);
        for file in plan.files() {
            let (slot, path) = file?;
            advance(1);
            if domain.facts.file_days.is_none() {
                let reason = "files: this server has no uploads; they need web.listen and [host.upload]";
                self.summary.lock().report.leave_out(path, reason);
            } else {
                total += self.file(plan, slot, Path::new(&path))?;
            }
        }
        if total > domain.facts.file_bytes_max {
            let reason = "its files exceed upload.account_bytes_max, so its next upload deletes some of them";
            self.summary.lock().report.change(owner, reason);
        }
        Ok(())
    }

    /// Brings a file to the server, unless an earlier run has. Returns its size. A dry run only opens it.
    fn file(&self, plan: &Plan<'_>, slot: String, path: &Path) -> Result<u64, Failure> {
        let failed = |error: std::io::Error| failure(path, &error);
        let mut file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.summary
                    .lock()
                    .report
                    .leave_out(path.display(), "files: the old server has just deleted it");
                return Ok(0);
            }
            file => file.map_err(failed)?,
        };
        let (bytes, mut offset) = (file.metadata().map_err(failed)?.len(), 0);
        let end = FileRequest::Read { slot: slot.clone(), offset: bytes };
        if plan.known.is_some() && ask_files(self.terminal, &end)? != FileAnswer::Missing {
            return Ok(bytes);
        }
        self.summary.lock().report.count("files", 1);
        if self.is_dry {
            return Ok(bytes);
        }
        let account = key_of(&plan.contents.owner).map(|key| key.jid().to_string()).unwrap_or_default();
        let _sending = self.sending.lock();
        loop {
            let mut part = Vec::new();
            file.by_ref().take(PART_BYTES as u64).read_to_end(&mut part).map_err(failed)?;
            let (account, slot) = (account.clone(), slot.clone());
            let request = FileRequest::Write { account, slot, bytes, offset, part: STANDARD.encode(&part) };
            match ask_files(self.terminal, &request)? {
                FileAnswer::Stored => return Ok(bytes),
                _ if part.is_empty() => return Err(failed(ErrorKind::UnexpectedEof.into())),
                _ => offset += part.len() as u64,
            }
        }
    }
}
