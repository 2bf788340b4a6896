//! `stentor export`: a folder with a file of XEP-0227, and the uploaded files.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use serde_json::json;
use stentor_admin::cli::{CliError, CliSession, plural};
use stentor_admin::inputs::{AccountOrDomainJid, DomainInput};
use stentor_admin::limits::EXPORT_BATCH_SIZE;
use stentor_admin::operations::data::person_export::{
    DETAILS_FILE, DOCUMENT_FILE, NOT_IN_PERSON_EXPORT, PersonExport, file_path,
};
use stentor_admin::operations::data::transfer_export::{BatchedExportPage, ExportOwnerKind};
use stentor_admin::operations::data::{transfer, transfer_export};
use stentor_admin::operations::people::{group_list, user_trash};
use stentor_import::{ExportTarget, FILES, ImportSpool, write_export, write_personal_export};
use stentor_transfer::{
    ExportCursor, ExportPage, FileRequest, FileResponse, NOT_EXPORTED, TransferOwner, TransferRecord,
};
use stentor_xmpp::BareJid;

use super::server::{ProgressTicker, TransferAbortError, call, call_json, request_file, unexpected};
use super::summary::TransferSummary;
use crate::cli::files::create_private_folder;

/// `stentor export`
#[derive(Debug, Args)]
pub struct ExportArguments {
    /// An account with what it has written in rooms and nodes, or a domain with all its accounts, groups, rooms and nodes
    #[arg(value_name = "JID|DOMAIN")]
    address: AccountOrDomainJid,
    /// The folder to write, which must not exist yet [default: the address]
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Write the accounts in the format that this server software imports
    #[arg(long = "for", value_name = "SERVER")]
    reader: Option<ExportFormat>,
}

/// The values of `--for`.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum ExportFormat {
    Prosody,
    Ejabberd,
}

impl ExportFormat {
    /// The server, and how it loads the export.
    fn peer(self) -> (ExportTarget, &'static str) {
        match self {
            Self::Prosody => (
                ExportTarget::Prosody,
                "Copy these files to Prosody's data folder, and make the user prosody their owner. \
                     In that folder, run `prosody-migrator --keep-going --config \
                     $PWD/migrator.cfg.lua`, and then delete the files. You can ignore its one error \
                     about the host.",
            ),
            Self::Ejabberd => (
                ExportTarget::Ejabberd,
                "Make export.xml readable by the user ejabberd, and run `ejabberdctl \
                     import_piefxis` with its absolute path. ejabberd needs `auth_password_format: \
                     scram`.",
            ),
        }
    }
}

/// The state of a running export.
struct ExportRun<'a> {
    cli_session: &'a mut CliSession,
    folder: &'a Path,
    spool: ImportSpool,
    ticker: ProgressTicker,
    has_files: bool,
    /// True if the export is for another server. No such server loads files, so their content is not read.
    is_for_peer: bool,
    /// True if the export is one person's data, for people to read.
    is_personal: bool,
    /// The exported address, until it is recorded in the audit log.
    unaudited_address: Option<String>,
    /// The deleted accounts of all domains that could still be restored. The export is as it would be after their erasure.
    deleted: BTreeSet<String>,
    summary: TransferSummary,
}

pub(in crate::cli) fn run(arguments: &ExportArguments, cli_session: &mut CliSession) -> Result<(), CliError> {
    let folder = arguments.folder.clone().unwrap_or_else(|| arguments.address.to_string().into());
    DirBuilder::new().mode(0o700).create(&folder).map_err(|error| CliError::for_file(&folder, &error))?;
    let summary = export(arguments, &folder, cli_session);
    if summary.is_err() {
        // A partial export could be mistaken for a complete one.
        let _ = std::fs::remove_dir_all(&folder);
    }
    let summary = summary.map_err(|TransferAbortError(cli_error)| cli_error)?;
    cli_session.output.print(&summary, |summary| summary.lines(&format!("Exported to {}:", folder.display())))
}

fn export(
    arguments: &ExportArguments,
    folder: &Path,
    cli_session: &mut CliSession,
) -> Result<TransferSummary, TransferAbortError> {
    let ExportArguments { address, reader: export_format, .. } = arguments;
    let domain = DomainInput(address.domain().to_owned());
    let has_files =
        call(cli_session, &transfer::DescribeImportDomain { domain: domain.clone() })?.file_days.is_some();
    let ticker = ProgressTicker::new(cli_session.output);
    let unaudited_address = Some(address.to_string());
    let mut list = user_trash::ListDeletedUsers { search: None, host: None, limit: None, after: None };
    let deleted = cli_session.fetch_all_cursor_pages(&mut list, |list| &mut list.after)?;
    let mut run = ExportRun {
        cli_session,
        folder,
        spool: ImportSpool::new()?,
        ticker,
        has_files,
        is_for_peer: export_format.is_some(),
        is_personal: address.local().is_some() && export_format.is_none(),
        unaudited_address,
        deleted: deleted.into_iter().map(|account| account.jid).collect(),
        summary: TransferSummary::default(),
    };
    let account = TransferOwner::Account(address.to_string());
    match address.local() {
        Some(_) if run.is_for_peer => run.export_owner(&account)?,
        Some(_) => run.export_person(address, &account)?,
        None => run.export_domain(&domain)?,
    }
    if let Some((peer, advice)) = export_format.map(ExportFormat::peer) {
        run.summary.report.counts.clear();
        peer.write(&run.spool, &domain, folder, &mut run.summary.report)?;
        run.summary.notes.push(advice.to_owned());
    } else {
        let path = folder.join(DOCUMENT_FILE);
        let mut out = BufWriter::new(create(&path)?);
        match address.local() {
            Some(_) => write_personal_export(&run.spool, &account, None, &mut out, &path)?,
            None => write_export(&run.spool, &domain, &mut out, &path)?,
        }
        out.flush().map_err(|error| CliError::for_file(&path, &error))?;
    }
    let omitted = if run.is_personal { NOT_IN_PERSON_EXPORT } else { NOT_EXPORTED };
    run.summary.notes.push(format!("An export does not contain {omitted}."));
    let synced = stentor_files::sync_tree(folder).and_then(|()| stentor_files::sync_name(folder));
    synced.map_err(|error| CliError::for_file(folder, &error))?;
    Ok(run.summary)
}

fn create(path: &Path) -> Result<File, CliError> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| CliError::for_file(path, &error))
}

/// The account to which a record gives access, or whose request for access it holds.
fn grantee(record: &TransferRecord) -> Option<&str> {
    let jid = match record {
        TransferRecord::Affiliation { jid, affiliation, .. } if affiliation != "outcast" => jid,
        TransferRecord::Contact(contact) => &contact.jid,
        TransferRecord::Request { jid, .. }
        | TransferRecord::Subscription { jid, .. }
        | TransferRecord::RoomSubscriber { jid, .. } => jid,
        _ => return None,
    };
    jid.split('/').next()
}

impl ExportRun<'_> {
    fn export_domain(&mut self, domain: &DomainInput) -> Result<(), TransferAbortError> {
        self.export_owner(&TransferOwner::Host(domain.to_string()))?;
        self.export_deleted_names(domain)?;
        self.export_listed(domain, ExportOwnerKind::Accounts)?;
        let mut groups = group_list::ListGroups {
            host: Some(domain.clone()),
            invited: false,
            prefix: None,
            limit: None,
            after: None,
        };
        for entry in self
            .cli_session
            .fetch_all_pages(&mut groups, |list, last| list.after = last.group.parse().ok())?
        {
            // An import would make a dormant group active. The accounts have its restriction.
            if !entry.is_dormant {
                self.export_owner(&TransferOwner::Group(entry.group))?;
            }
        }
        self.export_listed(domain, ExportOwnerKind::Rooms)?;
        self.export_listed(domain, ExportOwnerKind::Nodes)
    }

    /// Keeps the names of deleted accounts reserved. Their data is left out.
    fn export_deleted_names(&mut self, domain: &DomainInput) -> Result<(), TransferAbortError> {
        let host = TransferOwner::Host(domain.to_string());
        for account in self.deleted.clone() {
            if let Some(name) = account.strip_suffix(&format!("@{domain}")) {
                self.add(&host, 0, TransferRecord::RemovedName(name.to_owned()))?;
                self.summary.report.record_omitted(&account, "deleted accounts: restore one to export it");
            }
        }
        Ok(())
    }

    /// Exports all accounts, rooms or nodes of a domain, page by page.
    fn export_listed(
        &mut self,
        domain: &DomainInput,
        kind: ExportOwnerKind,
    ) -> Result<(), TransferAbortError> {
        let mut request =
            transfer_export::ListExportOwners { domain: domain.clone(), kind, after: None, service: None };
        while let owners = call_json::<Vec<TransferOwner>>(self.cli_session, &request)?
            && let Some(
                TransferOwner::Account(last)
                | TransferOwner::Room(last)
                | TransferOwner::Node { name: last, .. },
            ) = owners.last()
        {
            request.after = Some(last.clone());
            request.service = owners.last().map(|owner| owner.domain().to_owned());
            self.export_owners(owners)?;
        }
        Ok(())
    }

    /// Exports accounts, rooms or nodes, with a page of several of them in each request.
    fn export_owners(&mut self, owners: Vec<TransferOwner>) -> Result<(), TransferAbortError> {
        let mut pending: VecDeque<_> =
            owners.into_iter().map(|owner| (owner, ExportCursor::default())).collect();
        while !pending.is_empty() {
            let json = json!(pending.iter().take(EXPORT_BATCH_SIZE).collect::<Vec<_>>()).to_string();
            let request = transfer_export::ReadExportBatch { json, has_files: self.has_files };
            for text in call(self.cli_session, &request)? {
                let (owner, _) = pending.pop_front().ok_or_else(unexpected)?;
                let Some(BatchedExportPage { mut page, slots }) =
                    serde_json::from_str(&text).map_err(|_| unexpected())?
                else {
                    if !self.deleted.contains(&owner.to_string()) {
                        self.summary
                            .report
                            .record_omitted(&owner, "accounts: it was deleted during the export");
                    }
                    continue;
                };
                let next = page.next.take();
                self.add_page(&owner, page)?;
                match next {
                    Some(cursor) => pending.push_back((owner, cursor)),
                    None => {
                        self.summary.report.count_owner(&owner);
                        self.export_files(&owner, slots)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Exports an account, what its person has written in rooms and nodes, and the details.
    fn export_person(&mut self, person: &BareJid, account: &TransferOwner) -> Result<(), TransferAbortError> {
        let mut export = PersonExport::new(person);
        while let Some(request) = export.next_request() {
            let request =
                transfer_export::ReadExportPage { begins: self.unaudited_address.take(), ..request };
            let (owner, page) = export.advance(call(self.cli_session, &request)?).map_err(CliError::from)?;
            self.add_page(&owner, page)?;
        }
        let path = self.folder.join(DETAILS_FILE);
        let details = format!("{:#}", export.details());
        create(&path)?.write_all(details.as_bytes()).map_err(|error| CliError::for_file(&path, &error))?;
        self.finish_owner(account)
    }

    fn export_owner(&mut self, owner: &TransferOwner) -> Result<(), TransferAbortError> {
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let json = json!((owner, cursor)).to_string();
            let request =
                transfer_export::ReadExportPage { json, begins: self.unaudited_address.take(), person: None };
            let mut page: ExportPage = call_json(self.cli_session, &request)?;
            next = page.next.take();
            self.add_page(owner, page)?;
        }
        self.finish_owner(owner)
    }

    fn add_page(&mut self, owner: &TransferOwner, page: ExportPage) -> Result<(), TransferAbortError> {
        for location in page.unreadable {
            self.summary.report.record_omitted(format!("{owner} {location}"), "the stored value is damaged");
        }
        for kind in page.omitted {
            let reason = format!("{kind}: an export cannot hold them; `stentor backup` keeps them");
            self.summary.report.record_omitted(owner, &reason);
        }
        for (position, piece) in page.pieces {
            if !grantee(&piece).is_some_and(|account| self.deleted.contains(account)) {
                self.add(owner, position, piece)?;
            }
        }
        Ok(())
    }

    /// Counts an owner whose records are exported, and exports the files of an account.
    fn finish_owner(&mut self, owner: &TransferOwner) -> Result<(), TransferAbortError> {
        self.summary.report.count_owner(owner);
        if let TransferOwner::Account(account) = owner
            && self.has_files
        {
            let FileResponse::Slots(slots) =
                request_file(self.cli_session, &FileRequest::List(account.clone()))?
            else {
                return Err(unexpected().into());
            };
            self.export_files(owner, slots)?;
        }
        Ok(())
    }

    fn export_files(
        &mut self,
        owner: &TransferOwner,
        mut slots: Vec<String>,
    ) -> Result<(), TransferAbortError> {
        slots.sort();
        slots.dedup();
        for slot in slots {
            self.export_file(owner, slot)?;
        }
        Ok(())
    }

    fn add(
        &mut self,
        owner: &TransferOwner,
        position: u64,
        record: TransferRecord,
    ) -> Result<(), TransferAbortError> {
        self.summary.report.count_piece(owner, &record);
        self.ticker.tick(|| format!("read {}, at {owner}", plural(self.spool.added(), "record")));
        Ok(self.spool.add(owner, position, record)?)
    }

    fn export_file(&mut self, owner: &TransferOwner, slot: String) -> Result<(), TransferAbortError> {
        if self.is_for_peer {
            return self.add(owner, 0, TransferRecord::File { slot, path: String::new(), name: None });
        }
        create_private_folder(&self.folder.join(FILES))?;
        let request = FileRequest::Name { account: owner.to_string(), slot: slot.clone() };
        let FileResponse::Name(name) = request_file(self.cli_session, &request)? else {
            return Err(unexpected().into());
        };
        let relative_path = file_path(&slot, if self.is_personal { name.as_deref() } else { None });
        let path = self.folder.join(&relative_path);
        let mut offset = 0;
        let mut file = create(&path)?;
        loop {
            let part =
                match request_file(self.cli_session, &FileRequest::Read { slot: slot.clone(), offset })? {
                    FileResponse::Part(part) => STANDARD.decode(part).map_err(|_| unexpected())?,
                    // The file has expired in the meantime, or its upload never finished.
                    _ => {
                        self.summary.report.record_omitted(
                            format!("{owner} {slot}"),
                            "files: it is listed, but does not exist",
                        );
                        return Ok(
                            std::fs::remove_file(&path).map_err(|error| CliError::for_file(&path, &error))?
                        );
                    }
                };
            if part.is_empty() {
                return self.add(owner, 0, TransferRecord::File { slot, path: relative_path, name });
            }
            file.write_all(&part).map_err(|error| CliError::for_file(&path, &error))?;
            offset += part.len() as u64;
        }
    }
}
