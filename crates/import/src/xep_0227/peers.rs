//! XEP-0227 1.1 as Prosody and ejabberd load it. Each reads a part of the format, and deviates in its own way.

use super::write::{PieWriter, host_tags, keys, within};
use super::{ARCHIVE, ROSTER};
use crate::error::{MigrationError, Result};
use crate::report::MigrationReport;
use crate::spool::{ImportSpool, rank};
use crate::xml::tag;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use stentor_transfer::{TransferOwner, TransferRecord, TransferScramKeys};

/// The hash function whose keys both servers use, unless they are configured otherwise.
const HASH: &str = "SHA-1";
/// Bytes of a file's name.
const NAME_BYTES_MAX: usize = 255;

/// A server for which an export is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExportTarget {
    /// It gets a file for each account, and the configuration of `prosody-migrator`.
    Prosody,
    /// It gets `export.xml`, for `ejabberdctl import_piefxis`.
    Ejabberd,
}

impl ExportTarget {
    /// Writes the accounts of a spool into a folder. `report` counts what this server loads, and names the rest.
    ///
    /// # Errors
    /// The spool has failed, or a file cannot be written.
    pub fn write(
        self,
        spool: &ImportSpool,
        domain: &str,
        folder: &Path,
        report: &mut MigrationReport,
    ) -> Result {
        let host = host_tags(domain);
        let mut owners = std::iter::successors(spool.owner_after(None).transpose(), |last| {
            spool.owner_after(Some(last.as_ref().ok()?)).transpose()
        });
        if self == Self::Ejabberd {
            return self.write_file(&folder.join("export.xml"), &host, |writer| {
                owners.try_for_each(|owner| self.write_owner(spool, &owner?, &host, Some(writer), report))
            });
        }
        for owner in owners {
            let owner = owner?;
            let name = format!("{owner}.xml");
            match owner {
                TransferOwner::Account(_) if name.len() > NAME_BYTES_MAX => {
                    report.record_omitted(&owner, "accounts: its address is too long for the name of a file");
                }
                TransferOwner::Account(_) => self.write_file(&folder.join(name), &host, |writer| {
                    self.write_owner(spool, &owner, &host, Some(writer), report)
                })?,
                _ => self.write_owner(spool, &owner, &host, None, report)?,
            }
        }
        let stores = r#""accounts", "roster", "vcard", "private", "archive-archive", "pep-pubsub""#;
        let configuration = format!(
            "input {{ type = \"xep0227\"; hosts = {{ [{domain:?}] = {{ {stores} }} }} }}\n\
             output {{ type = \"internal\" }}\n"
        );
        let path = folder.join("migrator.cfg.lua");
        create(&path)?.write_all(configuration.as_bytes()).map_err(MigrationError::for_file(&path))
    }

    /// True if the server loads this record of an account.
    pub(super) fn can_load(self, record: &TransferRecord) -> bool {
        match record {
            TransferRecord::Contact(_)
            | TransferRecord::Request { .. }
            | TransferRecord::Private(_)
            | TransferRecord::Card(_) => true,
            TransferRecord::Blocked(_) => self == Self::Ejabberd,
            TransferRecord::Settings { .. }
            | TransferRecord::Affiliation { .. }
            | TransferRecord::Subscription { .. } => self == Self::Prosody,
            TransferRecord::Item(item) => self == Self::Prosody && !item.xml.is_empty(),
            TransferRecord::Message(message) if self == Self::Prosody => message.is_archived,
            TransferRecord::Message(message) => message.is_waiting,
            _ => false,
        }
    }

    fn write_file(
        self,
        path: &Path,
        host: &[String],
        fill: impl FnOnce(&mut PieWriter<'_>) -> Result,
    ) -> Result {
        let mut out = BufWriter::new(create(path)?);
        let mut writer = PieWriter::begin(&mut out, path, Some(self))?;
        writer.enter(host)?;
        fill(&mut writer)?;
        writer.enter(&[])?;
        out.flush().map_err(MigrationError::for_file(path))
    }

    /// Writes an account. Any other owner is only named.
    fn write_owner(
        self,
        spool: &ImportSpool,
        owner: &TransferOwner,
        host: &[String],
        writer: Option<&mut PieWriter<'_>>,
        report: &mut MigrationReport,
    ) -> Result {
        let (TransferOwner::Account(jid), Some(writer)) = (owner, writer) else {
            report.record_omitted(
                owner,
                "rooms, groups, nodes of services and reserved names: the other server loads none",
            );
            return Ok(());
        };
        let account = self.summarize(spool, owner, report)?;
        let user = [host, &[tag("user", &[("name", jid.split('@').next())])]].concat();
        writer.enter(&user)?;
        writer.write_line(&keys(HASH, &self.password(owner, &account, report)))?;
        // Prosody reads requests only while it reads a contact. It removes the user's own address from the roster.
        if self == Self::Prosody && !account.has_contacts {
            writer.enter(&[&user[..], &[within("query", ROSTER)]].concat())?;
            writer
                .write_line(&(tag("item", &[("jid", Some(jid)), ("subscription", Some("none"))]) + "/>"))?;
        }
        writer.write_owner(spool, owner, &user)?;
        // Its migrator fails for an account without this element.
        if self == Self::Prosody {
            writer.enter(&[&user[..], &[within("archive", ARCHIVE)]].concat())?;
        }
        Ok(())
    }

    /// Counts the records of an account that the server loads, and names the others.
    fn summarize(
        self,
        spool: &ImportSpool,
        owner: &TransferOwner,
        report: &mut MigrationReport,
    ) -> Result<AccountSummary> {
        let mut account = AccountSummary::default();
        report.count_owner(owner);
        let is_card_replaced = spool.is_card_replaced(owner)?;
        spool.for_each_piece(owner, 0..=rank::FILES, |record| {
            let mut note = |kind, is_loaded| match is_loaded {
                true => report.count(kind, 1),
                false => {
                    report.record_omitted(owner, &format!("{kind}: the other server does not load them"))
                }
            };
            match record {
                TransferRecord::Credentials(mut credentials) => account.keys = credentials.keys.remove(HASH),
                TransferRecord::Disabled { .. } => account.is_disabled = true,
                TransferRecord::Card(_) if is_card_replaced => report.record_omitted(
                    owner,
                    "outdated vCards: a vCard4 has replaced them, and the other server would publish them",
                ),
                TransferRecord::CardIsReplaced => {}
                TransferRecord::Contact(contact) => {
                    account.has_contacts = true;
                    note("contacts", true);
                    if contact.is_approved {
                        note("approvals in advance", false);
                    }
                    if contact.asks && self == Self::Ejabberd {
                        note("own contact requests", false);
                    }
                }
                TransferRecord::Message(message) => {
                    if message.is_archived {
                        note("archived messages", self == Self::Prosody);
                    }
                    if message.is_waiting {
                        note("waiting messages", self == Self::Ejabberd);
                    }
                }
                record if self.can_load(&record) => report.count_piece(owner, &record),
                record => note(MigrationReport::kind(owner, &record), false),
            }
            Ok::<_, MigrationError>(())
        })?;
        Ok(account)
    }

    /// The keys to write. Neither server loads a ban, or an account without keys. Such an account gets keys that no
    /// password fits, so that it stays locked and nobody can register its name.
    fn password(
        self,
        owner: &TransferOwner,
        account: &AccountSummary,
        report: &mut MigrationReport,
    ) -> TransferScramKeys {
        let usable_keys = if account.is_disabled { None } else { account.keys.clone() };
        let mut keys = match usable_keys {
            Some(keys) => {
                report.count("passwords", 1);
                keys
            }
            None => {
                let why = if account.is_disabled { "is disabled" } else { "has no keys for SCRAM-SHA-1" };
                report.record_changed(
                    owner,
                    &format!("accounts: it {why}, so no password fits until it gets a new one"),
                );
                let zeros = || STANDARD.encode([0; 20]);
                let salt = zeros();
                let stored_key = zeros();
                let server_key = zeros();
                TransferScramKeys { salt, iterations: 4_096, stored_key, server_key, sasl_prepared: None }
            }
        };
        // Both prepare passwords by SASLprep.
        if let Some(pair) = keys.sasl_prepared.take() {
            keys.stored_key = pair.stored_key;
            keys.server_key = pair.server_key;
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
struct AccountSummary {
    keys: Option<TransferScramKeys>,
    is_disabled: bool,
    has_contacts: bool,
}

/// Creates a file that only its owner can read.
fn create(path: &Path) -> Result<File> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(MigrationError::for_file(path))
}
