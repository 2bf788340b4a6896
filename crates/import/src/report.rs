//! The report of an import or an export.

use crate::error::{MigrationError, Result};
use crate::limits::{NAMES_MAX, REASONS_MAX};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use stentor_transfer::{TransferOwner, TransferRecord};

/// The kinds of data that people miss at once. A reason for leaving out an item of such a kind begins with the kind.
const MAIN_KINDS: &[&str] = &[
    "passwords",
    "contacts",
    "blocked addresses",
    "vCards",
    "bookmarks",
    "OMEMO keys",
    "push registrations",
    "archived messages",
    "waiting messages",
    "rooms",
    "members and bans of rooms",
    "subscribers of rooms",
    "messages in rooms",
    "groups",
    "items of nodes",
    "files",
];

/// The data that an import or an export has transferred, changed or left out.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MigrationReport {
    /// The kind of each source, and the data that this kind never holds.
    pub sources: Vec<String>,
    /// The numbers of transferred items, by their kind.
    pub counts: BTreeMap<&'static str, u64>,
    /// The items that are left out, by the reason.
    pub left_out: BTreeMap<String, MigrationFinding>,
    /// The items that are transferred in another form, by the reason.
    pub changed: BTreeMap<String, MigrationFinding>,
    /// The scheme, host and port of the links to the imported files, as far as unencrypted messages show them.
    #[serde(skip)]
    pub link_origins: BTreeSet<String>,
    /// The files that are truncated or damaged, each with its reason. [`MigrationReport::check_damage`] names them.
    #[serde(skip)]
    pub(crate) damaged: MigrationFinding,
}

/// The items that are reported for one reason.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MigrationFinding {
    /// Their number.
    pub count: u64,
    /// The first thousand names. Consecutive items can share one.
    pub names: Vec<String>,
}

impl MigrationFinding {
    /// Counts an item, and keeps its name.
    pub(crate) fn add(&mut self, name: String) {
        self.count += 1;
        if self.names.len() < NAMES_MAX && self.names.last() != Some(&name) {
            self.names.push(name);
        }
    }
}

impl MigrationReport {
    /// Checks that the sources were whole. A damaged file may hold a ban or a block list, so no import may begin.
    ///
    /// # Errors
    /// Files are truncated or damaged. The error names them.
    pub fn check_damage(&self) -> Result {
        let MigrationFinding { count, names } = &self.damaged;
        let reason = format!("{count}. Repair or remove them before the import:\n{}", names.join("\n"));
        if *count == 0 { Ok(()) } else { Err(MigrationError::unreadable("damaged files", reason)) }
    }

    /// The kinds of which items are left out, and none is transferred.
    pub fn missing_kinds(&self) -> impl Iterator<Item = &'static str> {
        let is_left_out = |kind: &str| {
            self.left_out.keys().any(|reason| reason.split_once(": ").is_some_and(|(of, _)| of == kind))
        };
        MAIN_KINDS.iter().copied().filter(move |kind| !self.counts.contains_key(kind) && is_left_out(kind))
    }

    /// Sorts the names of each finding, which several threads have noted.
    pub fn sort(&mut self) {
        for MigrationFinding { names, .. } in self.left_out.values_mut().chain(self.changed.values_mut()) {
            names.sort();
            names.dedup();
        }
    }

    /// Records an item that is left out.
    pub fn record_omitted(&mut self, name: impl ToString, reason: &str) {
        add(&mut self.left_out, name, reason);
    }

    /// Records an item that is transferred in another form.
    pub fn record_changed(&mut self, name: impl ToString, reason: &str) {
        add(&mut self.changed, name, reason);
    }

    /// Adds `count` items of a kind.
    pub fn count(&mut self, kind: &'static str, count: u64) {
        *self.counts.entry(kind).or_default() += count;
    }

    /// Counts an account, a room, a node or a group.
    pub fn count_owner(&mut self, owner: &TransferOwner) {
        match owner {
            TransferOwner::Account(_) => self.count("accounts", 1),
            TransferOwner::Room(_) => self.count("rooms", 1),
            TransferOwner::Node { .. } => self.count("nodes of services", 1),
            TransferOwner::Group(_) => self.count("groups", 1),
            TransferOwner::Host(_) => {}
        }
    }

    /// Counts a record.
    pub fn count_piece(&mut self, owner: &TransferOwner, record: &TransferRecord) {
        match record {
            TransferRecord::Blocked(jids) => self.count(Self::kind(owner, record), jids.len() as u64),
            TransferRecord::Group(group) => self.count("members of groups", group.members.len() as u64),
            TransferRecord::Message(message) if message.is_waiting && message.is_archived => {
                self.count("waiting messages", 1);
                self.count("archived messages", 1);
            }
            TransferRecord::Settings { .. } if !matches!(owner, TransferOwner::Account(_)) => {}
            TransferRecord::Credentials(credentials)
                if credentials.keys.is_empty() && credentials.password.is_none() => {}
            TransferRecord::CardIsReplaced | TransferRecord::OccupantKey(_) => {}
            _ => self.count(Self::kind(owner, record), 1),
        }
    }

    /// The kind of a record, in the plural.
    pub fn kind(owner: &TransferOwner, record: &TransferRecord) -> &'static str {
        let is_room = matches!(owner, TransferOwner::Room(_));
        match record {
            TransferRecord::Credentials(_) => "passwords",
            TransferRecord::Disabled { .. } => "disabled accounts",
            TransferRecord::Restricted => "restrictions",
            TransferRecord::LastLogout { .. } => "last logouts",
            TransferRecord::Contact(_) => "contacts",
            TransferRecord::Request { .. } => "contact requests",
            TransferRecord::Blocked(_) => "blocked addresses",
            TransferRecord::Private(_) => "private elements",
            TransferRecord::Card(_) | TransferRecord::CardIsReplaced => "vCards",
            TransferRecord::Preferences { .. } => "archive preferences",
            TransferRecord::Chat { .. } => "boxes and mutes of chats",
            TransferRecord::Push { .. } => "push registrations",
            TransferRecord::Settings { .. } | TransferRecord::OccupantKey(_) if is_room => "rooms",
            TransferRecord::Settings { .. } if matches!(owner, TransferOwner::Node { .. }) => {
                "nodes of services"
            }
            TransferRecord::Settings { .. } | TransferRecord::OccupantKey(_) => "personal nodes",
            TransferRecord::Affiliation { .. } if is_room => "members and bans of rooms",
            TransferRecord::Affiliation { .. } => "affiliations with nodes",
            TransferRecord::Subscription { .. } => "subscriptions to nodes",
            TransferRecord::RoomSubscriber { .. } => "subscribers of rooms",
            TransferRecord::Item(item) if item.node == stentor_transfer::bookmarks::NATIVE => "bookmarks",
            TransferRecord::Item(item) if item.node.contains("axolotl") || item.node.contains(":omemo:") => {
                "OMEMO keys"
            }
            TransferRecord::Item(_) => "items of nodes",
            TransferRecord::Message(_) if is_room => "messages in rooms",
            TransferRecord::Message(message) if message.is_archived => "archived messages",
            TransferRecord::Message(_) => "waiting messages",
            TransferRecord::Subject { .. } => "subjects of rooms",
            TransferRecord::RemovedName(_) => "names of removed accounts",
            TransferRecord::Group(_) => "groups",
            TransferRecord::File { .. } => "files",
        }
    }

    /// The name by which an operator finds a record. It contains no text that a user wrote.
    pub fn name(owner: &TransferOwner, record: &TransferRecord) -> String {
        let details = match record {
            TransferRecord::Contact(contact) => [&*contact.jid, ""],
            TransferRecord::Request { jid: name, .. }
            | TransferRecord::RoomSubscriber { jid: name, .. }
            | TransferRecord::RemovedName(name)
            | TransferRecord::File { slot: name, .. } => [name, ""],
            TransferRecord::Settings { node, .. } => [node, ""],
            TransferRecord::Affiliation { node, jid, .. }
            | TransferRecord::Subscription { node, jid, .. } => [&**node, jid],
            TransferRecord::Item(item) => [&*item.node, &item.id],
            _ => ["", ""],
        };
        details
            .iter()
            .filter(|detail| !detail.is_empty())
            .fold(owner.to_string(), |name, detail| format!("{name} {detail:.200}"))
    }
}

fn add(findings: &mut BTreeMap<String, MigrationFinding>, name: impl ToString, reason: &str) {
    let has_room = findings.len() < REASONS_MAX || findings.contains_key(reason);
    let finding =
        findings.entry(format!("{:.400}", if has_room { reason } else { "further reasons" })).or_default();
    finding.add(name.to_string());
}
