//! XEP-0227 1.1 as Prosody and ejabberd load it. Each reads a part of the format, and deviates in its own way.

use super::account_names::AccountNames;
use super::legacy_forms::LegacyForms;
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
use stentor_transfer::{TransferOwner, TransferRecord, TransferRosterItem, TransferScramKeys};

/// The hash function whose keys both servers use, unless they are configured otherwise.
const HASH: &str = "SHA-1";
/// Bytes of a file's name.
const NAME_BYTES_MAX: usize = 255;
/// The reason reported for data with an address that the server cannot prepare.
const REFUSED_ADDRESS: &str = "the other server does not accept the address";
/// The reason reported for data with an address that would mean another account.
const AMBIGUOUS_ADDRESS: &str = "the other server spells the address like that of another account";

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
        let domain = self.prepare_address(domain).unwrap_or_else(|| domain.to_owned());
        let host = host_tags(&domain);
        let source = &ExportSource { spool, names: AccountNames::read(self, spool)? };
        let mut owners = std::iter::successors(spool.owner_after(None).transpose(), |last| {
            spool.owner_after(Some(last.as_ref().ok()?)).transpose()
        });
        if self == Self::Ejabberd {
            return self.write_file(&folder.join("export.xml"), &host, |writer| {
                owners.try_for_each(|owner| {
                    let owner = owner?;
                    match self.account_address(&source.names, &owner, report) {
                        Some(jid) => self.write_account(source, &owner, &jid, &host, writer, report),
                        None => Ok(()),
                    }
                })
            });
        }
        for owner in owners {
            let owner = owner?;
            let Some(jid) = self.account_address(&source.names, &owner, report) else { continue };
            let name = format!("{jid}.xml");
            if name.len() > NAME_BYTES_MAX {
                report.record_omitted(&owner, "accounts: its address is too long for the name of a file");
                continue;
            }
            self.write_file(&folder.join(name), &host, |writer| {
                self.write_account(source, &owner, &jid, &host, writer, report)
            })?;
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
    fn can_load(self, record: &TransferRecord) -> bool {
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

    /// Returns the address that an account has at the server. `None` if the server cannot load this owner.
    fn account_address(
        self,
        names: &AccountNames,
        owner: &TransferOwner,
        report: &mut MigrationReport,
    ) -> Option<String> {
        let TransferOwner::Account(jid) = owner else {
            report.record_omitted(
                owner,
                "rooms, groups, nodes of services and reserved names: the other server loads none",
            );
            return None;
        };
        let Some(prepared) = self.prepare_address(jid) else {
            report.record_omitted(owner, &format!("accounts: {REFUSED_ADDRESS}"));
            return None;
        };
        if prepared == *jid {
            return Some(prepared);
        }
        let name = format!("{jid} as {prepared}");
        if names.means_other_account(jid, &prepared) {
            report.record_omitted(name, &format!("accounts: {AMBIGUOUS_ADDRESS}"));
            return None;
        }
        report.record_changed(name, "accounts: the other server spells its name differently");
        Some(prepared)
    }

    /// Writes an account, which gets the address `jid`.
    fn write_account(
        self,
        source: &ExportSource<'_>,
        owner: &TransferOwner,
        jid: &str,
        host: &[String],
        writer: &mut PieWriter<'_>,
        report: &mut MigrationReport,
    ) -> Result {
        let selected = ImportSpool::new()?;
        let account = self.select_records(source, owner, &selected, report)?;
        let user = [host, &[tag("user", &[("name", jid.split('@').next())])]].concat();
        writer.enter(&user)?;
        writer.write_line(&keys(HASH, &self.password(owner, &account, report)))?;
        // Prosody reads requests only while it reads a contact. It removes the user's own address from the roster.
        if self == Self::Prosody && !account.has_contacts {
            writer.enter(&[&user[..], &[within("query", ROSTER)]].concat())?;
            writer
                .write_line(&(tag("item", &[("jid", Some(jid)), ("subscription", Some("none"))]) + "/>"))?;
        }
        writer.write_owner(&selected, owner, &user)?;
        // Its migrator fails for an account without this element.
        if self == Self::Prosody {
            writer.enter(&[&user[..], &[within("archive", ARCHIVE)]].concat())?;
        }
        Ok(())
    }

    /// Copies the records of an account that the server loads to `selected`, and reports the others.
    fn select_records(
        self,
        source: &ExportSource<'_>,
        owner: &TransferOwner,
        selected: &ImportSpool,
        report: &mut MigrationReport,
    ) -> Result<AccountSummary> {
        let ExportSource { spool, names } = source;
        let mut account = AccountSummary::default();
        let mut legacy_forms = LegacyForms::default();
        report.count_owner(owner);
        let is_card_replaced = spool.is_card_replaced(owner)?;
        spool.for_each_piece(owner, 0..=rank::FILES, |record| {
            match record {
                TransferRecord::Credentials(mut credentials) => account.keys = credentials.keys.remove(HASH),
                TransferRecord::Disabled { .. } => account.is_disabled = true,
                TransferRecord::Card(_) if is_card_replaced => report.record_omitted(
                    owner,
                    "outdated vCards: a vCard4 has replaced them, and the other server would publish them",
                ),
                TransferRecord::CardIsReplaced => {}
                record => {
                    if self == Self::Ejabberd && legacy_forms.collect(&record) {
                        return Ok(());
                    }
                    let Some(record) = self.prepare_record(names, owner, record, report) else {
                        return Ok(());
                    };
                    account.has_contacts |= matches!(record, TransferRecord::Contact(_));
                    self.report_record(owner, &record, report);
                    if self.can_load(&record) {
                        selected.add(owner, selected.added(), record)?;
                    }
                }
            }
            Ok::<_, MigrationError>(())
        })?;
        for record in legacy_forms.into_records(owner, report) {
            report.count_piece(owner, &record);
            selected.add(owner, 0, record)?;
        }
        Ok(account)
    }

    /// Returns a record with addresses that the server accepts. Reports those that it refuses, and those that it would
    /// take for another account's.
    fn prepare_record(
        self,
        names: &AccountNames,
        owner: &TransferOwner,
        mut record: TransferRecord,
        report: &mut MigrationReport,
    ) -> Option<TransferRecord> {
        if !self.can_load(&record) {
            return Some(record);
        }
        let kind = match record {
            TransferRecord::Message(_) => "waiting messages",
            _ => MigrationReport::kind(owner, &record),
        };
        let address = |jid: &str| match self.prepare_address(jid) {
            Some(prepared) if names.means_other_account(jid, &prepared) => Err(AMBIGUOUS_ADDRESS),
            Some(prepared) => Ok(prepared),
            None => Err(REFUSED_ADDRESS),
        };
        let stanza = |xml: &str| self.prepare_stanza(xml).ok_or(REFUSED_ADDRESS);
        let mut accept = |prepared: std::result::Result<String, &str>, name: &str| {
            if let Err(reason) = &prepared {
                let name = format!("{owner} {name:.200}");
                report.record_omitted(name.trim_end(), &format!("{kind}: {reason}"));
            }
            prepared.ok()
        };
        match &mut record {
            TransferRecord::Contact(TransferRosterItem { jid, .. })
            | TransferRecord::Affiliation { jid, .. }
            | TransferRecord::Subscription { jid, .. } => *jid = accept(address(jid), jid)?,
            TransferRecord::Request { jid, xml } => {
                *jid = accept(address(jid), jid)?;
                *xml = accept(stanza(xml), jid)?;
            }
            TransferRecord::Blocked(jids) => {
                *jids = jids.iter().filter_map(|jid| accept(address(jid), jid)).collect();
                if jids.is_empty() {
                    return None;
                }
            }
            // Prosody does not check the addresses in an archive.
            TransferRecord::Message(message) if self == Self::Ejabberd => {
                message.xml = accept(stanza(&message.xml), "")?;
            }
            _ => {}
        }
        Some(record)
    }

    /// Counts the parts of a record that the server loads, and reports the others.
    fn report_record(self, owner: &TransferOwner, record: &TransferRecord, report: &mut MigrationReport) {
        let mut note = |kind, is_loaded| match is_loaded {
            true => report.count(kind, 1),
            false => report.record_omitted(owner, &format!("{kind}: the other server does not load them")),
        };
        match record {
            TransferRecord::Contact(contact) => {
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
            _ if self.can_load(record) => report.count_piece(owner, record),
            _ => note(MigrationReport::kind(owner, record), false),
        }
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

/// The data that is exported.
struct ExportSource<'a> {
    spool: &'a ImportSpool,
    names: AccountNames,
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
