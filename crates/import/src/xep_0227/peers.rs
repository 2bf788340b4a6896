//! XEP-0227 1.1 as Prosody and ejabberd load it. Each reads a part of the format, and deviates in its own way.

use super::write::{Writer, host_tags, keys, within};
use super::{ARCHIVE, ROSTER};
use crate::error::{Error, Result};
use crate::report::Report;
use crate::spool::{Spool, rank};
use crate::xml::tag;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use stentor_transfer::{Keys, Owner, Piece};

/// The hash function whose keys both servers use, unless they are configured otherwise.
const HASH: &str = "SHA-1";
/// Bytes of a file's name.
const NAME_BYTES_MAX: usize = 255;

/// A server for which an export is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// It gets a file for each account, and the configuration of `prosody-migrator`.
    Prosody,
    /// It gets `export.xml`, for `ejabberdctl import_piefxis`.
    Ejabberd,
}

impl Peer {
    /// Writes the accounts of a spool into a folder. `report` counts what this server loads, and names the rest.
    ///
    /// # Errors
    /// The spool has failed, or a file cannot be written.
    pub fn write(self, spool: &Spool, domain: &str, folder: &Path, report: &mut Report) -> Result {
        let host = host_tags(domain);
        let mut owners = std::iter::successors(spool.owner_after(None).transpose(), |last| {
            spool.owner_after(Some(last.as_ref().ok()?)).transpose()
        });
        if self == Self::Ejabberd {
            return self.file(&folder.join("export.xml"), &host, |writer| {
                owners.try_for_each(|owner| self.owner(spool, &owner?, &host, Some(writer), report))
            });
        }
        for owner in owners {
            let owner = owner?;
            let name = format!("{owner}.xml");
            match owner {
                Owner::Account(_) if name.len() > NAME_BYTES_MAX => {
                    report.leave_out(&owner, "accounts: its address is too long for the name of a file");
                }
                Owner::Account(_) => self.file(&folder.join(name), &host, |writer| {
                    self.owner(spool, &owner, &host, Some(writer), report)
                })?,
                _ => self.owner(spool, &owner, &host, None, report)?,
            }
        }
        let stores = r#""accounts", "roster", "vcard", "private", "archive-archive", "pep-pubsub""#;
        let configuration = format!(
            "input {{ type = \"xep0227\"; hosts = {{ [{domain:?}] = {{ {stores} }} }} }}\n\
             output {{ type = \"internal\" }}\n"
        );
        let path = folder.join("migrator.cfg.lua");
        create(&path)?.write_all(configuration.as_bytes()).map_err(Error::of_file(&path))
    }

    /// True if the server loads this piece of an account.
    pub(super) fn loads(self, piece: &Piece) -> bool {
        match piece {
            Piece::Contact(_) | Piece::Request { .. } | Piece::Private(_) | Piece::Card(_) => true,
            Piece::Blocked(_) => self == Self::Ejabberd,
            Piece::Settings { .. } | Piece::Affiliation { .. } | Piece::Subscription { .. } => {
                self == Self::Prosody
            }
            Piece::Item(item) => self == Self::Prosody && !item.xml.is_empty(),
            Piece::Message(message) if self == Self::Prosody => message.is_archived,
            Piece::Message(message) => message.is_waiting,
            _ => false,
        }
    }

    fn file(self, path: &Path, host: &[String], fill: impl FnOnce(&mut Writer<'_>) -> Result) -> Result {
        let mut out = BufWriter::new(create(path)?);
        let mut writer = Writer::begin(&mut out, path, Some(self))?;
        writer.enter(host)?;
        fill(&mut writer)?;
        writer.enter(&[])?;
        out.flush().map_err(Error::of_file(path))
    }

    /// Writes an account. Any other owner is only named.
    fn owner(
        self,
        spool: &Spool,
        owner: &Owner,
        host: &[String],
        writer: Option<&mut Writer<'_>>,
        report: &mut Report,
    ) -> Result {
        let (Owner::Account(jid), Some(writer)) = (owner, writer) else {
            report.leave_out(
                owner,
                "rooms, groups, nodes of services and reserved names: the other server loads none",
            );
            return Ok(());
        };
        let account = self.survey(spool, owner, report)?;
        let user = [host, &[tag("user", &[("name", jid.split('@').next())])]].concat();
        writer.enter(&user)?;
        writer.line(&keys(HASH, &self.password(owner, &account, report)))?;
        // Prosody reads requests only while it reads a contact. It removes the user's own address from the roster.
        if self == Self::Prosody && !account.has_contacts {
            writer.enter(&[&user[..], &[within("query", ROSTER)]].concat())?;
            writer.line(&(tag("item", &[("jid", Some(jid)), ("subscription", Some("none"))]) + "/>"))?;
        }
        writer.owner(spool, owner, &user)?;
        // Its migrator fails for an account without this element.
        if self == Self::Prosody {
            writer.enter(&[&user[..], &[within("archive", ARCHIVE)]].concat())?;
        }
        Ok(())
    }

    /// Counts the pieces of an account that the server loads, and names the others.
    fn survey(self, spool: &Spool, owner: &Owner, report: &mut Report) -> Result<Account> {
        let mut account = Account::default();
        report.count_owner(owner);
        spool.each(owner, 0..=rank::FILES, |piece| {
            let mut note = |kind, is_loaded| match is_loaded {
                true => report.count(kind, 1),
                false => report.leave_out(owner, &format!("{kind}: the other server does not load them")),
            };
            match piece {
                Piece::Credentials(mut credentials) => account.keys = credentials.keys.remove(HASH),
                Piece::Disabled { .. } => account.is_disabled = true,
                Piece::CardIsReplaced => {}
                Piece::Contact(contact) => {
                    account.has_contacts = true;
                    note("contacts", true);
                    if contact.is_approved {
                        note("approvals in advance", false);
                    }
                    if contact.asks && self == Self::Ejabberd {
                        note("own contact requests", false);
                    }
                }
                Piece::Message(message) => {
                    if message.is_archived {
                        note("archived messages", self == Self::Prosody);
                    }
                    if message.is_waiting {
                        note("waiting messages", self == Self::Ejabberd);
                    }
                }
                piece if self.loads(&piece) => report.count_piece(owner, &piece),
                piece => note(Report::kind(owner, &piece), false),
            }
            Ok::<_, Error>(())
        })?;
        Ok(account)
    }

    /// The keys to write. Neither server loads a ban, or an account without keys. Such an account gets keys that no
    /// password fits, so that it stays locked and nobody can register its name.
    fn password(self, owner: &Owner, account: &Account, report: &mut Report) -> Keys {
        let mut keys = match account.keys.clone().filter(|_| !account.is_disabled) {
            Some(keys) => {
                report.count("passwords", 1);
                keys
            }
            None => {
                let why = if account.is_disabled { "is disabled" } else { "has no keys for SCRAM-SHA-1" };
                report.change(
                    owner,
                    &format!("accounts: it {why}, so no password fits until it gets a new one"),
                );
                let zeros = || STANDARD.encode([0; 20]);
                let (salt, stored_key, server_key) = (zeros(), zeros(), zeros());
                Keys { salt, iterations: 4_096, stored_key, server_key, sasl_prepared: None }
            }
        };
        // Both prepare passwords by SASLprep.
        if let Some(pair) = keys.sasl_prepared.take() {
            (keys.stored_key, keys.server_key) = (pair.stored_key, pair.server_key);
        }
        // ejabberd decodes these once, and stores the result as base64.
        if self == Self::Ejabberd {
            for value in [&mut keys.salt, &mut keys.stored_key, &mut keys.server_key] {
                *value = STANDARD.encode(&*value);
            }
        }
        keys
    }
}

/// The facts about an account that decide how it is written.
#[derive(Default)]
struct Account {
    keys: Option<Keys>,
    is_disabled: bool,
    has_contacts: bool,
}

/// Creates a file that only its owner can read.
fn create(path: &Path) -> Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(Error::of_file(path))
}
