//! Collects the records of all readers. It converts older forms of data to the one that the server stores, and reports
//! the data that is not imported.

use crate::error::Result;
use crate::file_links;
use crate::history::{ImportHistory, ImportHistoryCache, ImportSourceIdentity};
use crate::limits::PIECE_BYTES_MAX;
use crate::report::MigrationReport;
use crate::spool::{ImportSpool, PiecePlacement, owner_key, rank, to_json};
use crate::wording::WITHOUT_SETTINGS;
use crate::xml::{self, AVATAR_DATA, AVATAR_METADATA, CLIENT, INVALID, STANZA_IDS, VCARD, serialize};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rusqlite::{OptionalExtension, params};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha1::{Digest, Sha1};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::SystemTime;
use stentor_transfer::bookmarks::{self, LEGACY as OLD_BOOKMARKS, NATIVE as BOOKMARKS};
use stentor_transfer::{
    TransferCredentials, TransferMessage, TransferNodeItem, TransferOwner, TransferRecord, TransferScramKeys,
};
use stentor_xml::{Element, ElementBuilder, ElementRef};

/// The private element by which ejabberd marks a banned account.
const BANNED: &str = "jabber:ejabberd:banned";

/// The start of the key of a note that lasts until all sources are read.
pub(crate) const LASTING: &str = "lasting ";

/// The key of the note with the hash of the photo in an account's vCard.
pub(crate) fn photo_note(owner: &TransferOwner) -> String {
    format!("{LASTING}photo {owner}")
}

pub(crate) struct ImportCollector<'a> {
    pub spool: ImportSpool,
    pub report: RefCell<MigrationReport>,
    /// The owner and the position of the last message that came in the order of its archive.
    last: RefCell<Option<(TransferOwner, u64)>>,
    progress: &'a dyn Fn(u64),
    previous_import: ImportHistoryCache<'a>,
    /// Set if there is only one source: the time up to which the changes of its files count as finished.
    pub stable_before: Option<SystemTime>,
}

impl<'a> ImportCollector<'a> {
    /// `progress` gets the number of records so far.
    pub(crate) fn new(
        progress: &'a dyn Fn(u64),
        import_history: Option<&'a dyn ImportHistory>,
    ) -> Result<Self> {
        Ok(Self {
            spool: ImportSpool::new()?,
            report: RefCell::default(),
            last: RefCell::default(),
            progress,
            previous_import: ImportHistoryCache::new(import_history),
            stable_before: None,
        })
    }

    /// The time before which an earlier run has imported all archived messages of an owner. Zero for a new owner.
    pub(crate) fn since(&self, owner: &TransferOwner) -> Result<u64> {
        self.previous_import.since(owner, &self.spool)
    }

    /// See [`ImportHistoryCache::is_unchanged`].
    pub(crate) fn is_unchanged(&self, owner: &TransferOwner, fingerprint: u64) -> Result<bool> {
        self.previous_import.is_unchanged(owner, fingerprint, &self.spool)
    }

    /// True if an earlier run has imported an owner of the domains so far.
    pub(crate) fn is_second_run(&self) -> bool {
        self.previous_import.has_owners.get()
    }

    /// Reports an item that is not imported. This never fails.
    pub(crate) fn report_omitted(&self, name: impl ToString, reason: &str) -> Result {
        self.report.borrow_mut().record_omitted(name, reason);
        Ok(())
    }

    /// Reports an item that is imported in another form.
    pub(crate) fn report_changed(&self, name: impl ToString, reason: &str) {
        self.report.borrow_mut().record_changed(name, reason);
    }

    /// Adds a record. Items and messages stay in the order in which they come.
    pub(crate) fn add(&self, owner: &TransferOwner, record: TransferRecord) -> Result {
        self.add_at(owner, 0, record)
    }

    /// Adds a record with a position, which orders items and messages.
    pub(crate) fn add_at(&self, owner: &TransferOwner, position: u64, record: TransferRecord) -> Result {
        let is_account = matches!(owner, TransferOwner::Account(_));
        match record {
            TransferRecord::LastLogout { at: 0, .. } => {
                self.report_omitted(owner, "last logouts: its time cannot be read")
            }
            TransferRecord::Message(message)
                if !message.is_waiting && (1..self.since(owner)?).contains(&message.at) =>
            {
                Ok(())
            }
            TransferRecord::Private(xml) => self.derive_bookmarks(owner, &xml),
            TransferRecord::Card(xml) if is_account => self.derive_avatar(owner, &xml),
            // The server makes this node from the bookmarks.
            TransferRecord::Item(item) if item.node == OLD_BOOKMARKS => {
                self.derive_bookmarks(owner, &item.xml)
            }
            TransferRecord::Settings { node, fields } if node == OLD_BOOKMARKS => {
                if fields.get("pubsub#access_model").is_some_and(|model| model != &["whitelist"]) {
                    self.report_changed(
                        owner,
                        "personal nodes: storage:bookmarks is made from the bookmarks, so it is private and has \
                         default settings",
                    );
                }
                Ok(())
            }
            TransferRecord::Affiliation { jid, .. } if is_account && jid == owner.to_string() => Ok(()),
            TransferRecord::Affiliation { node, jid, .. } | TransferRecord::Subscription { node, jid, .. }
                if node == OLD_BOOKMARKS =>
            {
                self.report_omitted(
                    format!("{owner} {jid:.200}"),
                    "affiliations and subscriptions of storage:bookmarks: only the account's own clients get this node",
                )
            }
            record => self.put(owner, record, PiecePlacement { position, ..PiecePlacement::default() }),
        }
    }

    fn put(&self, owner: &TransferOwner, record: TransferRecord, placement: PiecePlacement) -> Result {
        self.previous_import.load_host(owner, &self.spool)?;
        let json = to_json(&record);
        let kind = MigrationReport::kind(owner, &record);
        if matches!(record, TransferRecord::Message(TransferMessage { at: 0, .. })) {
            self.report_changed(
                owner,
                &format!("{kind}: its time is missing or cannot be read, so it gets that of the import"),
            );
        }
        if json.len() > PIECE_BYTES_MAX {
            return self.report_omitted(
                MigrationReport::name(owner, &record),
                &format!("{kind}: it has more than {PIECE_BYTES_MAX} bytes"),
            );
        }
        file_links::observe(&record, self)?;
        self.spool.put(owner, (record, json), placement)?;
        (self.progress)(self.spool.added());
        Ok(())
    }

    /// Adds the next message of an archive. It stays behind the one before, even if the old server's clock went back.
    pub(crate) fn add_archived(&self, owner: &TransferOwner, message: TransferMessage) -> Result {
        let before = self.last.take().filter(|(last, _)| last == owner).map_or(0, |(_, position)| position);
        let position = before.max(message.at.saturating_mul(1_000));
        self.last.replace(Some((owner.clone(), position)));
        self.add_at(owner, position, TransferRecord::Message(message))
    }

    /// Adds an offline message. If its stanza id is in the archive, it is that entry.
    pub(crate) fn add_offline(&self, owner: &TransferOwner, at: Option<u64>, xml: String) -> Result {
        let Ok(message) = Element::parse(&xml, CLIENT) else {
            return self.report_omitted(owner, &format!("waiting messages: {INVALID}"));
        };
        let account = owner.to_string();
        let is_own =
            |id: &ElementRef<'_>| id.is("stanza-id", STANZA_IDS) && id.attribute("by") == Some(&account);
        let id = message.children().find(is_own).and_then(|id| id.attribute("id")).map(Into::into);
        let at = at.or_else(|| xml::delayed_since(&message, owner.domain())).unwrap_or(0);
        // Without a time it gets that of the import, so it comes last.
        let position = if at == 0 { u64::MAX >> 1 } else { at.saturating_mul(1_000) };
        let record = TransferRecord::Message(TransferMessage {
            id,
            at,
            xml,
            is_waiting: true,
            ..TransferMessage::default()
        });
        self.put(owner, record, PiecePlacement { position, is_derived: false })
    }

    /// Adds keys for SCRAM. Their length identifies the hash function, which exports omit or mislabel.
    pub(crate) fn add_scram_keys(&self, owner: &TransferOwner, keys: TransferScramKeys) -> Result {
        let hash = match STANDARD.decode(&keys.stored_key).map(|key| key.len()) {
            Ok(20) => "SHA-1",
            Ok(32) => "SHA-256",
            Ok(64) => "SHA-512",
            _ => {
                self.report_omitted(owner, "passwords: its keys are of no known hash function")?;
                return self.add(owner, TransferRecord::Credentials(TransferCredentials::default()));
            }
        };
        let keys = BTreeMap::from([(hash.to_owned(), keys)]);
        self.add(owner, TransferRecord::Credentials(TransferCredentials { keys, password: None }))
    }

    /// Adds a clear password.
    pub(crate) fn add_password(&self, owner: &TransferOwner, password: &str) -> Result {
        // Older versions of ejabberd ban an account by such a password.
        let is_ban = password.starts_with("BANNED_ACCOUNT--");
        if is_ban {
            self.add(owner, TransferRecord::suspension(password.splitn(3, "--").nth(2).map(Into::into)))?;
        }
        let password = Some(password.to_owned()).filter(|password| !password.is_empty() && !is_ban);
        self.add(owner, TransferRecord::Credentials(TransferCredentials { keys: BTreeMap::new(), password }))
    }

    /// Adds an uploaded file, if it exists. A link is not followed, since the file becomes public.
    pub(crate) fn add_file(
        &self,
        owner: &TransferOwner,
        slot: &str,
        name: Option<&str>,
        path: &Path,
    ) -> Result {
        let is_file = path.symlink_metadata().is_ok_and(|metadata| metadata.is_file());
        let file_path = if is_file { path.to_str() } else { None };
        match file_path {
            Some(path) => {
                let name = name.map(str::to_owned);
                self.add(owner, TransferRecord::File { slot: slot.to_owned(), path: path.to_owned(), name })
            }
            None => self
                .report_omitted(path.display(), "files: there is no such file; --uploads names their folder"),
        }
    }

    fn add_derived_item(&self, owner: &TransferOwner, node: &str, id: &str, payload: &Element) -> Result {
        let xml = serialize(payload.root());
        let item =
            TransferNodeItem { node: node.to_owned(), id: id.to_owned(), xml, ..TransferNodeItem::default() };
        self.put(
            owner,
            TransferRecord::Item(item),
            PiecePlacement { is_derived: true, ..PiecePlacement::default() },
        )
    }

    /// The rooms in an old list of bookmarks become items (XEP-0402 5.3).
    fn derive_bookmarks(&self, owner: &TransferOwner, xml: &str) -> Result {
        let Ok(mut element) = Element::parse(xml, "") else {
            return self.report_omitted(owner, &format!("private elements: {INVALID}"));
        };
        if element.namespace() == BANNED {
            return self.add(
                owner,
                TransferRecord::suspension(element.child("reason", BANNED).map(ElementRef::text)),
            );
        } else if element.is("storage", OLD_BOOKMARKS) {
            let mut rest = ElementBuilder::new("storage", OLD_BOOKMARKS);
            for child in element.children() {
                if child.is("conference", OLD_BOOKMARKS)
                    && let Some(room) = child.attribute("jid")
                {
                    self.add_derived_item(owner, BOOKMARKS, room, &bookmarks::to_native(child, None))?;
                } else {
                    rest = rest.child(child);
                }
            }
            element = rest.build();
        }
        self.put(owner, TransferRecord::Private(serialize(element.root())), PiecePlacement::default())
    }

    /// The picture of a vCard becomes the avatar (XEP-0398).
    fn derive_avatar(&self, owner: &TransferOwner, xml: &str) -> Result {
        let Ok(card) = Element::parse(xml, VCARD) else {
            return self.report_omitted(owner, &format!("vCards: {INVALID}"));
        };
        let mut rest = ElementBuilder::new("vCard", VCARD);
        for child in card.children() {
            let text = if child.name() == "PHOTO" {
                child.child("BINVAL", VCARD).map(ElementRef::text)
            } else {
                None
            };
            let base64: String = text.unwrap_or_default().split_ascii_whitespace().collect();
            let Some(picture) = STANDARD.decode(&base64).ok().filter(|picture| !picture.is_empty()) else {
                rest = rest.child(child);
                continue;
            };
            let hash = data_encoding::HEXLOWER.encode(&Sha1::digest(&picture));
            self.remember(&photo_note(owner), &hash)?;
            let kind = child.child("TYPE", VCARD).map_or_else(|| "image/png".to_owned(), ElementRef::text);
            let info = ElementBuilder::new("metadata", AVATAR_METADATA).open("info", AVATAR_METADATA);
            let info = info.attr("bytes", picture.len().to_string()).attr("id", &hash).attr("type", kind);
            let data = ElementBuilder::new("data", AVATAR_DATA).text(&base64).build();
            self.add_derived_item(owner, AVATAR_DATA, &hash, &data)?;
            self.add_derived_item(owner, AVATAR_METADATA, &hash, &info.build())?;
        }
        self.put(owner, TransferRecord::Card(serialize(rest.build().root())), PiecePlacement::default())
    }

    /// Remembers a value under a key, for rows that name each other.
    pub(crate) fn remember(&self, key: &str, value: &impl Serialize) -> Result {
        let mut insert = self.spool.database.prepare_cached("INSERT OR REPLACE INTO notes VALUES (?, ?)")?;
        insert.execute([key, &to_json(value)])?;
        Ok(())
    }

    /// The value that was remembered.
    pub(crate) fn remembered<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>> {
        let mut select = self.spool.database.prepare_cached("SELECT json FROM notes WHERE key = ?")?;
        let json = select.query_row([key], |row| row.get(0));
        Ok(json.optional()?.and_then(|json: String| serde_json::from_str(&json).ok()))
    }

    /// Keeps a value until [`ImportCollector::for_each_deferred`], because the row that it names may come later.
    pub(crate) fn defer(&self, key: &str, value: &impl Serialize) -> Result {
        self.spool
            .database
            .prepare_cached("INSERT INTO later VALUES (?, ?)")?
            .execute([key, &to_json(value)])?;
        Ok(())
    }

    /// Calls `take` with each deferred value and its key. Then forgets these, and the notes that are not [`LASTING`].
    pub(crate) fn for_each_deferred<T: DeserializeOwned>(&self, take: impl Fn(&str, T) -> Result) -> Result {
        let mut statement = self.spool.database.prepare("SELECT key, json FROM later")?;
        for row in statement.query_map([], |row| <(String, String)>::try_from(row))? {
            let (key, json) = row?;
            serde_json::from_str(&json).map_or(Ok(()), |value| take(&key, value))?;
        }
        Ok(self.spool.database.execute_batch(&format!(
            "DELETE FROM later; DELETE FROM notes WHERE key NOT GLOB '{LASTING}*'"
        ))?)
    }

    /// Calls `take` with the address of each account so far.
    pub(crate) fn for_each_account(&self, mut take: impl FnMut(&str) -> Result) -> Result {
        let mut owner = None;
        while let Some(TransferOwner::Account(jid)) = self.spool.owner_after(owner.as_ref())? {
            take(&jid)?;
            owner = Some(TransferOwner::Account(jid));
        }
        Ok(())
    }

    /// Removes the records that are redundant or have no owner, once all sources are read. `sources` has their names.
    pub(crate) fn finish(mut self, sources: &BTreeSet<String>) -> Result<(ImportSpool, MigrationReport)> {
        // The rooms of a host may come from a server of their own, whose run must not remove the accounts.
        let has_accounts = matches!(self.spool.owner_after(None)?, Some(TransferOwner::Account(_)));
        self.spool.origin = ImportSourceIdentity::new(sources, has_accounts);
        let database = &self.spool.database;
        let [data, files, own_avatar, settings] = [
            format!("rank NOT IN ({}, {})", rank::LAST_LOGOUT, rank::FILES),
            format!("rank = {}", rank::FILES),
            format!(
                "rank = {} AND node = '{AVATAR_METADATA}' AND part = {} AND NOT is_derived",
                rank::NODES,
                rank::ITEMS
            ),
            format!("rank = {} AND part = 0", rank::NODES),
        ]
        .map(|condition| format!("SELECT 1 FROM pieces WHERE owner = ? AND {condition}"));
        let mut owner = None;
        while let Some(next) = self.spool.owner_after(owner.as_ref())? {
            let key = owner_key(&next);
            let has = |sql: &str| database.prepare_cached(sql)?.exists([&key]);
            let reason = match next {
                TransferOwner::Account(_) if !has(&data)? => match has(&files)? {
                    true => "files: their owner has no account",
                    false => "last logouts: there is no such account",
                },
                TransferOwner::Account(_) if has(&own_avatar)? => {
                    let sql =
                        "DELETE FROM pieces WHERE owner = ? AND rank = ? AND node IN (?, ?) AND is_derived";
                    database.prepare_cached(sql)?.execute(params![
                        key,
                        rank::NODES,
                        AVATAR_DATA,
                        AVATAR_METADATA
                    ])?;
                    ""
                }
                // With default settings, everybody could read it.
                TransferOwner::Room(_) | TransferOwner::Node { .. } if !has(&settings)? => WITHOUT_SETTINGS,
                _ => "",
            };
            if !reason.is_empty() {
                database.execute("DELETE FROM pieces WHERE owner = ?", [&key])?;
                self.report_omitted(&next, reason)?;
            }
            owner = Some(next);
        }
        self.spool.record_absent()?;
        Ok((self.spool, self.report.into_inner()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report_for(record: TransferRecord) -> MigrationReport {
        let collector = ImportCollector::new(&|_| {}, None).unwrap();
        collector.add(&TransferOwner::Account("juliet@example.org".to_owned()), record).unwrap();
        collector.report.into_inner()
    }

    #[test]
    fn old_bookmarks_node_is_reported_only_if_others_could_read_it() {
        for (model, findings) in [(None, 0), (Some("whitelist"), 0), (Some("presence"), 1)] {
            let field = |model: &str| ("pubsub#access_model".to_owned(), vec![model.to_owned()]);
            let fields = model.map(field).into_iter().collect();
            let report = report_for(TransferRecord::Settings { node: OLD_BOOKMARKS.to_owned(), fields });
            assert_eq!(report.changed.len(), findings, "{model:?}");
        }
    }

    #[test]
    fn subscription_of_the_old_bookmarks_node_is_reported() {
        let report = report_for(TransferRecord::Subscription {
            node: OLD_BOOKMARKS.to_owned(),
            jid: "romeo@example.org".to_owned(),
            is_pending: false,
            is_paused: false,
        });
        assert_eq!(report.left_out.len(), 1);
    }
}
