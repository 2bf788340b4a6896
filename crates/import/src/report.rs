//! What an import brings, and what it does not.

use crate::error::{Error, Result};
use crate::limits::{NAMES_MAX, REASONS_MAX};
use serde::Serialize;
use std::collections::BTreeMap;
use stentor_transfer::{Owner, Piece};

/// See the module.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The kind of each source, and the data that this kind never holds.
    pub sources: Vec<String>,
    /// The things that come, by their kind.
    pub counts: BTreeMap<&'static str, u64>,
    /// The things that do not come, by the reason.
    pub left_out: BTreeMap<String, Finding>,
    /// The things that come, but differ from before, by the reason.
    pub changed: BTreeMap<String, Finding>,
    /// The files that are cut or damaged, each with its reason. [`Report::check_damage`] names them.
    #[serde(skip)]
    pub(crate) damaged: Finding,
}

/// The things with one reason.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Finding {
    /// Their number.
    pub count: u64,
    /// The first thousand names. Several things in a row can have the same.
    pub names: Vec<String>,
}

impl Finding {
    /// Counts a thing, and keeps its name.
    pub(crate) fn add(&mut self, name: String) {
        self.count += 1;
        if self.names.len() < NAMES_MAX && self.names.last() != Some(&name) {
            self.names.push(name);
        }
    }
}

impl Report {
    /// Checks that the sources were whole. A damaged file may hold a ban or a block list, so no import may begin.
    ///
    /// # Errors
    /// Files are cut or damaged. The error names them.
    pub fn check_damage(&self) -> Result {
        let Finding { count, names } = &self.damaged;
        let reason = format!("{count}. Repair or remove them before the import:\n{}", names.join("\n"));
        if *count == 0 { Ok(()) } else { Err(Error::unreadable("damaged files", reason)) }
    }

    /// Sorts the names of each finding, which several threads have noted.
    pub fn sort(&mut self) {
        for Finding { names, .. } in self.left_out.values_mut().chain(self.changed.values_mut()) {
            names.sort();
            names.dedup();
        }
    }

    /// Notes a thing that does not come.
    pub fn leave_out(&mut self, name: impl ToString, reason: &str) {
        add(&mut self.left_out, name, reason);
    }

    /// Notes a thing that comes in another form.
    pub fn change(&mut self, name: impl ToString, reason: &str) {
        add(&mut self.changed, name, reason);
    }

    /// Counts so many things of a kind.
    pub fn count(&mut self, kind: &'static str, count: u64) {
        *self.counts.entry(kind).or_default() += count;
    }

    /// Counts an account, a room, a node or a group.
    pub fn count_owner(&mut self, owner: &Owner) {
        match owner {
            Owner::Account(_) => self.count("accounts", 1),
            Owner::Room(_) => self.count("rooms", 1),
            Owner::Node { .. } => self.count("nodes of services", 1),
            Owner::Group(_) => self.count("groups", 1),
            Owner::Host(_) => {}
        }
    }

    /// Counts a piece.
    pub fn count_piece(&mut self, owner: &Owner, piece: &Piece) {
        match piece {
            Piece::Blocked(jids) => self.count(Self::kind(owner, piece), jids.len() as u64),
            Piece::Group(group) => self.count("members of groups", group.members.len() as u64),
            Piece::Message(message) if message.is_waiting && message.is_archived => {
                self.count("waiting messages", 1);
                self.count("archived messages", 1);
            }
            Piece::Settings { .. } if !matches!(owner, Owner::Account(_)) => {}
            Piece::Credentials(credentials)
                if credentials.keys.is_empty() && credentials.password.is_none() => {}
            Piece::CardIsReplaced | Piece::OccupantKey(_) => {}
            _ => self.count(Self::kind(owner, piece), 1),
        }
    }

    /// The kind of a piece, in the plural.
    pub fn kind(owner: &Owner, piece: &Piece) -> &'static str {
        let is_room = matches!(owner, Owner::Room(_));
        match piece {
            Piece::Credentials(_) => "passwords",
            Piece::Disabled { .. } => "disabled accounts",
            Piece::LastLogout { .. } => "last logouts",
            Piece::Contact(_) => "contacts",
            Piece::Request { .. } => "contact requests",
            Piece::Blocked(_) => "blocked addresses",
            Piece::Private(_) => "private elements",
            Piece::Card(_) | Piece::CardIsReplaced => "vCards",
            Piece::Preferences { .. } => "archive preferences",
            Piece::Push { .. } => "push registrations",
            Piece::Settings { .. } | Piece::OccupantKey(_) if is_room => "rooms",
            Piece::Settings { .. } | Piece::OccupantKey(_) => "personal nodes",
            Piece::Affiliation { .. } if is_room => "members and bans of rooms",
            Piece::Affiliation { .. } => "affiliations with nodes",
            Piece::Subscription { .. } => "subscriptions to nodes",
            Piece::Item(item) if item.node == crate::collector::BOOKMARKS => "bookmarks",
            Piece::Item(item) if item.node.contains("axolotl") || item.node.contains(":omemo:") => {
                "OMEMO keys"
            }
            Piece::Item(_) => "items of nodes",
            Piece::Message(_) if is_room => "messages in rooms",
            Piece::Message(message) if message.is_archived => "archived messages",
            Piece::Message(_) => "waiting messages",
            Piece::Subject { .. } => "subjects of rooms",
            Piece::RemovedName(_) => "names of removed accounts",
            Piece::Group(_) => "groups",
            Piece::File { .. } => "files",
        }
    }

    /// The name by which an operator finds a piece. It has nothing that somebody wrote.
    pub fn name(owner: &Owner, piece: &Piece) -> String {
        let details = match piece {
            Piece::Contact(contact) => [&*contact.jid, ""],
            Piece::Request { jid: name, .. } | Piece::RemovedName(name) | Piece::File { slot: name, .. } => {
                [name, ""]
            }
            Piece::Settings { node, .. } => [node, ""],
            Piece::Affiliation { node, jid, .. } | Piece::Subscription { node, jid, .. } => [&**node, jid],
            Piece::Item(item) => [&*item.node, &item.id],
            _ => ["", ""],
        };
        details
            .iter()
            .filter(|it| !it.is_empty())
            .fold(owner.to_string(), |name, it| format!("{name} {it:.200}"))
    }
}

fn add(findings: &mut BTreeMap<String, Finding>, name: impl ToString, reason: &str) {
    let has_room = findings.len() < REASONS_MAX || findings.contains_key(reason);
    let finding =
        findings.entry(format!("{:.400}", if has_room { reason } else { "further reasons" })).or_default();
    finding.add(name.to_string());
}
