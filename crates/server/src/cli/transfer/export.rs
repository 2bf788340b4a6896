//! `stentor export`: a folder with a file of XEP-0227, and the uploaded files.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use serde_json::json;
use stentor_admin::cli::{Failure, Terminal};
use stentor_admin::inputs::{Account, Domain, Person};
use stentor_admin::operations::{group_list, transfer, user_list};
use stentor_import::{FILES, Peer, Spool, write_export};
use stentor_transfer::{Cursor, FileAnswer, FileRequest, Owner, Page, Piece};

use super::server::{Stop, Ticker, ask, ask_files, call, unexpected};
use super::summary::Summary;
use crate::cli::files::{create_private_folder, failure};

/// `stentor export`
#[derive(Debug, Args)]
pub struct ExportArguments {
    /// An account, or a domain with all its accounts, groups, rooms and nodes
    #[arg(value_name = "JID|DOMAIN")]
    address: Person,
    /// The folder to write, which must not exist yet [default: the address]
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Write the accounts in the form that this server loads
    #[arg(long = "for", value_name = "SERVER")]
    reader: Option<Reader>,
}

/// The values of `--for`.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Reader {
    Prosody,
    Ejabberd,
}

impl Reader {
    /// The server, and how it loads the export.
    fn peer(self) -> (Peer, &'static str) {
        match self {
            Self::Prosody => (
                Peer::Prosody,
                "Give these files to the user prosody, in its data folder. There run `prosody-migrator --keep-going \
                 --config $PWD/migrator.cfg.lua`, and then delete them. Its one error about the host does no harm.",
            ),
            Self::Ejabberd => (
                Peer::Ejabberd,
                "Give export.xml to the user ejabberd, and run `ejabberdctl import_piefxis` with its absolute path. \
                 ejabberd needs `auth_password_format: scram`.",
            ),
        }
    }
}

/// An export under way.
struct Run<'a> {
    terminal: &'a mut Terminal,
    folder: &'a Path,
    spool: Spool,
    ticker: Ticker,
    has_files: bool,
    /// True if another server is to load it. None loads files, so their content is not read.
    is_for_peer: bool,
    /// The exported address, until the audit log has it.
    begins: Option<String>,
    summary: Summary,
}

pub(in crate::cli) fn run(arguments: &ExportArguments, terminal: &mut Terminal) -> Result<(), Failure> {
    let folder = arguments.folder.clone().unwrap_or_else(|| arguments.address.to_string().into());
    DirBuilder::new().mode(0o700).create(&folder).map_err(|error| failure(&folder, &error))?;
    // A part of an export could be taken for the whole.
    let summary =
        export(arguments, &folder, terminal).inspect_err(|_| drop(std::fs::remove_dir_all(&folder)));
    let summary = summary.map_err(|Stop(failure)| failure)?;
    terminal.output.print(&summary, |summary| summary.lines(&format!("Exported to {}:", folder.display())))
}

fn export(arguments: &ExportArguments, folder: &Path, terminal: &mut Terminal) -> Result<Summary, Stop> {
    let ExportArguments { address, reader, .. } = arguments;
    let domain = Domain(address.domain().to_owned());
    let has_files = call(terminal, &transfer::Describe { domain: domain.clone() })?.file_days.is_some();
    let (ticker, begins) = (Ticker::new(terminal.output), Some(address.to_string()));
    let mut run = Run {
        terminal,
        folder,
        spool: Spool::new()?,
        ticker,
        has_files,
        is_for_peer: reader.is_some(),
        begins,
        summary: Summary::default(),
    };
    match address.local() {
        Some(_) => run.owner(&Owner::Account(address.to_string()))?,
        None => run.domain(&domain)?,
    }
    if let Some((peer, advice)) = reader.map(Reader::peer) {
        run.summary.report.counts.clear();
        peer.write(&run.spool, &domain, folder, &mut run.summary.report)?;
        run.summary.notes.push(advice.to_owned());
    } else {
        let path = folder.join("export.xml");
        let mut out = BufWriter::new(create(&path)?);
        write_export(&run.spool, &domain, &mut out, &path)?;
        out.flush().map_err(|error| failure(&path, &error))?;
    }
    let synced = stentor_files::sync_tree(folder).and_then(|()| stentor_files::sync_name(folder));
    synced.map_err(|error| failure(folder, &error))?;
    Ok(run.summary)
}

fn create(path: &Path) -> Result<File, Failure> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| failure(path, &error))
}

impl Run<'_> {
    fn domain(&mut self, domain: &Domain) -> Result<(), Stop> {
        self.owner(&Owner::Host(domain.to_string()))?;
        let mut accounts: user_list::List =
            serde_json::from_value(json!({ "host": domain })).map_err(|_| unexpected())?;
        loop {
            let page = call(self.terminal, &accounts)?;
            for account in page.entries {
                accounts.after = account.jid.parse::<Account>().ok();
                self.owner(&Owner::Account(account.jid))?;
            }
            if !page.has_more {
                break;
            }
        }
        let mut groups =
            group_list::List { host: Some(domain.clone()), prefix: None, limit: None, after: None };
        for entry in self.terminal.pages(&mut groups, |list, last| list.after = last.group.parse().ok())? {
            self.owner(&Owner::Group(entry.group))?;
        }
        for is_nodes in [false, true] {
            let mut listed = transfer::Listed { domain: domain.clone(), is_nodes, after: None };
            while let owners = ask::<Vec<Owner>>(self.terminal, &listed)?
                && let Some(Owner::Room(last) | Owner::Node { name: last, .. }) = owners.last()
            {
                listed.after = Some(last.clone());
                owners.iter().try_for_each(|owner| self.owner(owner))?;
            }
        }
        Ok(())
    }

    fn owner(&mut self, owner: &Owner) -> Result<(), Stop> {
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next {
            let request =
                transfer::Export { json: json!((owner, cursor)).to_string(), begins: self.begins.take() };
            let page: Page = ask(self.terminal, &request)?;
            for place in page.unreadable {
                self.summary.report.leave_out(format!("{owner} {place}"), "the stored value is damaged");
            }
            page.pieces.into_iter().try_for_each(|(position, piece)| self.add(owner, position, piece))?;
            next = page.next;
        }
        self.summary.report.count_owner(owner);
        if let Owner::Account(account) = owner
            && self.has_files
        {
            let FileAnswer::Slots(mut slots) = ask_files(self.terminal, &FileRequest::List(account.clone()))?
            else {
                return Err(unexpected().into());
            };
            slots.sort();
            slots.dedup();
            slots.into_iter().try_for_each(|slot| self.file(owner, slot))?;
        }
        Ok(())
    }

    fn add(&mut self, owner: &Owner, position: u64, piece: Piece) -> Result<(), Stop> {
        self.summary.report.count_piece(owner, &piece);
        self.ticker.tick(|| format!("read {} things, at {owner}", self.spool.added()));
        Ok(self.spool.add(owner, position, piece)?)
    }

    fn file(&mut self, owner: &Owner, slot: String) -> Result<(), Stop> {
        if self.is_for_peer {
            return self.add(owner, 0, Piece::File { slot, path: String::new() });
        }
        create_private_folder(&self.folder.join(FILES))?;
        let name = format!("{FILES}/{slot}");
        let (path, mut offset) = (self.folder.join(&name), 0);
        let mut file = create(&path)?;
        loop {
            let part = match ask_files(self.terminal, &FileRequest::Read { slot: slot.clone(), offset })? {
                FileAnswer::Part(part) => STANDARD.decode(part).map_err(|_| unexpected())?,
                // It has expired meanwhile, or its upload has never ended.
                _ => {
                    self.summary
                        .report
                        .leave_out(format!("{owner} {slot}"), "files: it is listed, but does not exist");
                    return Ok(std::fs::remove_file(&path).map_err(|error| failure(&path, &error))?);
                }
            };
            if part.is_empty() {
                return self.add(owner, 0, Piece::File { slot, path: name });
            }
            file.write_all(&part).map_err(|error| failure(&path, &error))?;
            offset += part.len() as u64;
        }
    }
}
