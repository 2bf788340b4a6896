//! Takes the pieces of all readers. It brings older forms of data into the one that the server stores, and notes what
//! does not come.

use crate::earlier::{Earlier, Memory};
use crate::error::Result;
use crate::limits::PIECE_BYTES_MAX;
use crate::report::Report;
use crate::spool::{Placing, Spool, hash_of, json_of, owner_key, rank};
use crate::xml::{self, CLIENT, INVALID, STANZA_IDS, text_of};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rusqlite::{OptionalExtension, params};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha1::{Digest, Sha1};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;
use stentor_transfer::{Credentials, Item, Keys, Message, Owner, Piece};
use stentor_xml::{Element, ElementBuilder, Node};

pub(crate) const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const OLD_BOOKMARKS: &str = "storage:bookmarks";
const AVATAR_DATA: &str = "urn:xmpp:avatar:data";
const AVATAR_METADATA: &str = "urn:xmpp:avatar:metadata";
const VCARD: &str = "vcard-temp";
/// The private element by which ejabberd marks a banned account.
const BANNED: &str = "jabber:ejabberd:banned";

pub(crate) struct Collector<'a> {
    pub spool: Spool,
    pub report: RefCell<Report>,
    /// The owner and the position of the last message that came in the order of its archive.
    last: RefCell<Option<(Owner, u64)>>,
    progress: &'a dyn Fn(u64),
    memory: Memory<'a>,
    /// True if the server cannot take last logouts yet.
    pub skips_logouts: bool,
    /// Set if there is only one source: the time up to which the changes of its files count as finished.
    pub settled: Option<SystemTime>,
}

impl<'a> Collector<'a> {
    /// `progress` gets the number of pieces so far.
    pub(crate) fn new(progress: &'a dyn Fn(u64), earlier: Option<&'a dyn Earlier>) -> Result<Self> {
        Ok(Self {
            spool: Spool::new()?,
            report: RefCell::default(),
            last: RefCell::default(),
            progress,
            memory: Memory::new(earlier),
            skips_logouts: false,
            settled: None,
        })
    }

    /// The time before which an earlier run has brought all archived messages of an owner. Zero for a new owner.
    pub(crate) fn since(&self, owner: &Owner) -> Result<u64> {
        self.memory.since(owner, &self.spool)
    }

    /// See [`Memory::skips`].
    pub(crate) fn skips(&self, owner: &Owner, fingerprint: u64) -> Result<bool> {
        self.memory.skips(owner, fingerprint, &self.spool)
    }

    /// True if an earlier run has brought an owner of the domains so far.
    pub(crate) fn is_second_run(&self) -> bool {
        self.memory.has_owners.get()
    }

    /// Notes a thing that does not come. This never fails.
    pub(crate) fn leave_out(&self, name: impl ToString, reason: &str) -> Result {
        self.report.borrow_mut().leave_out(name, reason);
        Ok(())
    }

    /// Notes a thing that comes in another form.
    pub(crate) fn change(&self, name: impl ToString, reason: &str) {
        self.report.borrow_mut().change(name, reason);
    }

    /// Adds a piece. Items and messages stay in the order in which they come.
    pub(crate) fn add(&self, owner: &Owner, piece: Piece) -> Result {
        self.add_at(owner, 0, piece)
    }

    /// The same with a position, which orders items and messages.
    pub(crate) fn add_at(&self, owner: &Owner, position: u64, piece: Piece) -> Result {
        let is_account = matches!(owner, Owner::Account(_));
        match piece {
            Piece::LastLogout { at: 0, .. } => self.leave_out(owner, "last logouts: its time cannot be read"),
            Piece::LastLogout { .. } if self.skips_logouts => {
                self.leave_out(owner, "last logouts: they need `stentor cluster upgrade finish`")
            }
            Piece::Message(it) if !it.is_waiting && (1..self.since(owner)?).contains(&it.at) => Ok(()),
            Piece::Private(xml) => self.private(owner, &xml),
            Piece::Card(xml) if is_account => self.card(owner, &xml),
            // The server makes this node from the bookmarks.
            Piece::Item(item) if item.node == OLD_BOOKMARKS => self.private(owner, &item.xml),
            Piece::Settings { node, .. }
            | Piece::Affiliation { node, .. }
            | Piece::Subscription { node, .. }
                if node == OLD_BOOKMARKS =>
            {
                Ok(())
            }
            Piece::Affiliation { jid, .. } if is_account && jid == owner.to_string() => Ok(()),
            piece => self.put(owner, piece, Placing { position, ..Placing::default() }),
        }
    }

    fn put(&self, owner: &Owner, piece: Piece, placing: Placing) -> Result {
        self.memory.meet(owner, &self.spool)?;
        let (json, kind) = (json_of(&piece), Report::kind(owner, &piece));
        if matches!(piece, Piece::Message(Message { at: 0, .. })) {
            self.change(
                owner,
                &format!("{kind}: its time is missing or cannot be read, so it gets that of the import"),
            );
        }
        if json.len() > PIECE_BYTES_MAX {
            return self.leave_out(
                Report::name(owner, &piece),
                &format!("{kind}: it has more than {PIECE_BYTES_MAX} bytes"),
            );
        }
        self.spool.put(owner, (piece, json), placing)?;
        (self.progress)(self.spool.added());
        Ok(())
    }

    /// Adds the next message of an archive. It stays behind the one before, even if the old server's clock went back.
    pub(crate) fn archived(&self, owner: &Owner, message: Message) -> Result {
        let before = self.last.take().filter(|(last, _)| last == owner).map_or(0, |(_, position)| position);
        let position = before.max(message.at.saturating_mul(1_000));
        self.last.replace(Some((owner.clone(), position)));
        self.add_at(owner, position, Piece::Message(message))
    }

    /// Adds a message that waits for its recipient. If its stanza id is in the archive, it is that entry.
    pub(crate) fn waiting(&self, owner: &Owner, at: Option<u64>, xml: String) -> Result {
        let Ok(message) = Element::parse(&xml, CLIENT) else {
            return self.leave_out(owner, &format!("waiting messages: {INVALID}"));
        };
        let account = owner.to_string();
        let is_own = |id: &Node<'_>| id.is("stanza-id", STANZA_IDS) && id.attribute("by") == Some(&account);
        let id = message.children().find(is_own).and_then(|id| id.attribute("id")).map(Into::into);
        let at = at.or_else(|| xml::delayed_since(&message, owner.domain())).unwrap_or(0);
        // Without a time it gets that of the import, so it comes last.
        let position = if at == 0 { u64::MAX >> 1 } else { at.saturating_mul(1_000) };
        let piece = Piece::Message(Message { id, at, xml, is_waiting: true, ..Message::default() });
        self.put(owner, piece, Placing { position, is_derived: false })
    }

    /// Adds keys for SCRAM. Their length tells the hash function, which exports omit or mislabel.
    pub(crate) fn keys(&self, owner: &Owner, keys: Keys) -> Result {
        let hash = match STANDARD.decode(&keys.stored_key).map(|key| key.len()) {
            Ok(20) => "SHA-1",
            Ok(32) => "SHA-256",
            Ok(64) => "SHA-512",
            _ => {
                self.leave_out(owner, "passwords: its keys are of no known hash function")?;
                return self.add(owner, Piece::Credentials(Credentials::default()));
            }
        };
        let keys = BTreeMap::from([(hash.to_owned(), keys)]);
        self.add(owner, Piece::Credentials(Credentials { keys, password: None }))
    }

    /// Adds a clear password.
    pub(crate) fn password(&self, owner: &Owner, password: &str) -> Result {
        // Older versions of ejabberd ban an account by such a password.
        let is_ban = password.starts_with("BANNED_ACCOUNT--");
        if is_ban {
            self.add(owner, Piece::Disabled { reason: password.splitn(3, "--").nth(2).map(Into::into) })?;
        }
        let password = Some(password.to_owned()).filter(|password| !password.is_empty() && !is_ban);
        self.add(owner, Piece::Credentials(Credentials { keys: BTreeMap::new(), password }))
    }

    /// Adds an uploaded file, if it exists. A link is not followed, since the file becomes public.
    pub(crate) fn file(&self, owner: &Owner, slot: &str, path: &Path) -> Result {
        match path.to_str().filter(|_| path.symlink_metadata().is_ok_and(|about| about.is_file())) {
            Some(path) => self.add(owner, Piece::File { slot: slot.to_owned(), path: path.to_owned() }),
            None => {
                self.leave_out(path.display(), "files: there is no such file; --uploads names their folder")
            }
        }
    }

    fn derived_item(&self, owner: &Owner, node: &str, id: &str, payload: &Element) -> Result {
        let xml = text_of(payload.root());
        let item = Item { node: node.to_owned(), id: id.to_owned(), xml, ..Item::default() };
        self.put(owner, Piece::Item(item), Placing { is_derived: true, ..Placing::default() })
    }

    /// The rooms in an old list of bookmarks become items (XEP-0402 5.3).
    fn private(&self, owner: &Owner, xml: &str) -> Result {
        let Ok(mut element) = Element::parse(xml, "") else {
            return self.leave_out(owner, &format!("private elements: {INVALID}"));
        };
        if element.namespace() == BANNED {
            return self
                .add(owner, Piece::Disabled { reason: element.child("reason", BANNED).map(Node::text) });
        } else if element.is("storage", OLD_BOOKMARKS) {
            let mut rest = ElementBuilder::new("storage", OLD_BOOKMARKS);
            for child in element.children() {
                match child.attribute("jid").filter(|_| child.is("conference", OLD_BOOKMARKS)) {
                    Some(room) => self.derived_item(owner, BOOKMARKS, room, &bookmark(child))?,
                    None => rest = rest.child(child),
                }
            }
            element = rest.build();
        }
        self.put(owner, Piece::Private(text_of(element.root())), Placing::default())
    }

    /// The picture of a vCard becomes the avatar (XEP-0398).
    fn card(&self, owner: &Owner, xml: &str) -> Result {
        let Ok(card) = Element::parse(xml, VCARD) else {
            return self.leave_out(owner, &format!("vCards: {INVALID}"));
        };
        let mut rest = ElementBuilder::new("vCard", VCARD);
        for child in card.children() {
            let text = child.child("BINVAL", VCARD).filter(|_| child.name() == "PHOTO").map(Node::text);
            let base64: String = text.unwrap_or_default().split_ascii_whitespace().collect();
            let Some(picture) = STANDARD.decode(&base64).ok().filter(|picture| !picture.is_empty()) else {
                rest = rest.child(child);
                continue;
            };
            let hash = data_encoding::HEXLOWER.encode(&Sha1::digest(&picture));
            let kind = child.child("TYPE", VCARD).map_or_else(|| "image/png".to_owned(), Node::text);
            let info = ElementBuilder::new("metadata", AVATAR_METADATA).open("info", AVATAR_METADATA);
            let info = info.attr("bytes", picture.len().to_string()).attr("id", &hash).attr("type", kind);
            let data = ElementBuilder::new("data", AVATAR_DATA).text(&base64).build();
            self.derived_item(owner, AVATAR_DATA, &hash, &data)?;
            self.derived_item(owner, AVATAR_METADATA, &hash, &info.build())?;
        }
        self.put(owner, Piece::Card(text_of(rest.build().root())), Placing::default())
    }

    /// Remembers a value under a key, for rows that name each other.
    pub(crate) fn note(&self, key: &str, value: &impl Serialize) -> Result {
        let mut insert = self.spool.database.prepare_cached("INSERT OR REPLACE INTO notes VALUES (?, ?)")?;
        insert.execute([key, &json_of(value)])?;
        Ok(())
    }

    /// The value that was remembered.
    pub(crate) fn noted<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>> {
        let mut select = self.spool.database.prepare_cached("SELECT json FROM notes WHERE key = ?")?;
        let json = select.query_row([key], |row| row.get(0));
        Ok(json.optional()?.and_then(|json: String| serde_json::from_str(&json).ok()))
    }

    /// Keeps a value until [`Collector::each_deferred`], because the row that it names may come later.
    pub(crate) fn defer(&self, key: &str, value: &impl Serialize) -> Result {
        self.spool
            .database
            .prepare_cached("INSERT INTO later VALUES (?, ?)")?
            .execute([key, &json_of(value)])?;
        Ok(())
    }

    /// Calls `take` with each deferred value and its key. Then forgets these, and all notes.
    pub(crate) fn each_deferred<T: DeserializeOwned>(&self, take: impl Fn(&str, T) -> Result) -> Result {
        let mut statement = self.spool.database.prepare("SELECT key, json FROM later")?;
        for row in statement.query_map([], |row| <(String, String)>::try_from(row))? {
            let (key, json) = row?;
            serde_json::from_str(&json).map_or(Ok(()), |value| take(&key, value))?;
        }
        Ok(self.spool.database.execute_batch("DELETE FROM later; DELETE FROM notes")?)
    }

    /// Calls `take` with the address of each account so far.
    pub(crate) fn each_account(&self, mut take: impl FnMut(&str) -> Result) -> Result {
        let mut owner = None;
        while let Some(Owner::Account(jid)) = self.spool.owner_after(owner.as_ref())? {
            take(&jid)?;
            owner = Some(Owner::Account(jid));
        }
        Ok(())
    }

    /// Removes what all sources together have shown to be needless or without an owner. `origin` names them.
    pub(crate) fn finish(mut self, origin: &str) -> Result<(Spool, Report)> {
        // The rooms of a host may come from a server of their own, whose run must not remove the accounts.
        let has_accounts = matches!(self.spool.owner_after(None)?, Some(Owner::Account(_)));
        self.spool.origin = hash_of(&format!("{origin} {has_accounts}"));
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
                Owner::Account(_) if !has(&data)? => match has(&files)? {
                    true => "files: their owner has no account",
                    false => "last logouts: there is no such account",
                },
                Owner::Account(_) if has(&own_avatar)? => {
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
                Owner::Room(_) | Owner::Node { .. } if !has(&settings)? => {
                    "the messages or items of a room or node that does not exist any more"
                }
                _ => "",
            };
            if !reason.is_empty() {
                database.execute("DELETE FROM pieces WHERE owner = ?", [&key])?;
                self.leave_out(&next, reason)?;
            }
            owner = Some(next);
        }
        self.spool.note_absent()?;
        Ok((self.spool, self.report.into_inner()))
    }
}

/// A room of XEP-0048 in the form of XEP-0402.
fn bookmark(old: Node<'_>) -> Element {
    let attributes = ["name", "autojoin"].into_iter().filter_map(|name| Some((name, old.attribute(name)?)));
    let room = attributes
        .fold(ElementBuilder::new("conference", BOOKMARKS), |room, (name, value)| room.attr(name, value));
    let children = old.children().filter(|child| matches!(child.name(), "nick" | "password"));
    children.fold(room, |room, child| room.open(child.name(), BOOKMARKS).text(&child.text()).close()).build()
}
