//! The meaning of each store. A store has a value for each user, or a list of entries.

use super::folder::upload_path;
use super::rooms;
use super::stanzas::xml_of;
use crate::collector::Collector;
use crate::error::Result;
use crate::groups::SharedGroups;
use crate::lua::Value;
use crate::xml::{self, INVALID};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::cell::RefCell;
use std::path::Path;
use stentor_transfer::{Contact, Fields, Item, Keys, Message, Owner, Piece};

/// Stores without data of users: indexes, counters, and the state of a running server.
const TECHNICAL: &[&str] = &[
    "archive_cleanup",
    "cron",
    "muc_log_cleanup",
    "persistent",
    "skeletons",
    "smacks_h",
    "state",
    "upload_stats",
];

/// The stores of archived messages.
pub(super) const ARCHIVES: [&str; 3] = ["archive", "archive2", "muc_log"];

/// The options of a service's node that Prosody does not store, because they are its defaults.
const SERVICE_DEFAULTS: &[(&str, &str)] =
    &[("access_model", "open"), ("max_items", "20"), ("send_last_published_item", "never")];

/// The keys of an account that are read, or only say when it was written.
const ACCOUNT_KEYS: &[&str] = &[
    "created",
    "disabled",
    "disabled_meta",
    "iteration_count",
    "password",
    "salt",
    "server_key",
    "stored_key",
    "updated",
];

/// The role of Snikket's limited users, who are often children.
const RESTRICTED: &str = "prosody:restricted";

/// Where data is stored. The user is empty for a host's own data.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub host: &'a str,
    pub store: &'a str,
    pub user: &'a str,
}

impl Place<'_> {
    fn address(self) -> String {
        if self.user.is_empty() { self.host.to_owned() } else { format!("{}@{}", self.user, self.host) }
    }
}

/// An entry of a list.
pub(super) struct Entry {
    pub key: String,
    pub with: String,
    pub at: u64,
    /// `None` if it is no element.
    pub xml: Option<String>,
}

/// A time of Prosody in milliseconds.
pub(super) fn milliseconds(seconds: f64) -> u64 {
    (seconds * 1_000.0).round() as u64
}

pub(super) struct Stores<'a> {
    pub collector: &'a Collector<'a>,
    /// The data folder that has the uploaded files.
    uploads: &'a Path,
    /// Snikket's circles.
    groups: RefCell<SharedGroups>,
}

impl<'a> Stores<'a> {
    pub(super) fn new(collector: &'a Collector<'a>, uploads: &'a Path) -> Self {
        Self { collector, uploads, groups: RefCell::default() }
    }

    /// Adds the groups, once all stores are read.
    pub(super) fn finish(self) -> Result {
        self.groups.into_inner().finish(self.collector)
    }

    /// Takes the value of a user in a store.
    pub(super) fn value(&self, place: Place<'_>, value: &Value) -> Result {
        let (collector, account) = (self.collector, &Owner::Account(place.address()));
        match place.store {
            "accounts" => self.account(account, value),
            "account_roles" | "roles"
                if value.get("_default").text() == Some(RESTRICTED) || value.get(RESTRICTED).is_true() =>
            {
                let reason = "accounts: it was restricted, and no account here has such limits. So it is disabled \
                              until `stentor user enable`";
                collector.change(account, reason);
                collector.add(account, Piece::Disabled { reason: None })
            }
            "account_activity" | "lastlog" | "lastlog2" => collector.add(account, last_logout(value)),
            "group_info" | "groups" => {
                self.circle(place, value);
                Ok(())
            }
            "roster" => self.roster(account, value),
            "blocklist" => collector.add(account, Piece::Blocked(sorted(value.named().map(|(jid, _)| jid)))),
            "private" => {
                value.named().try_for_each(|(_, element)| self.element(account, element, Piece::Private))
            }
            "vcard" => self.element(account, value, Piece::Card),
            "vcard_muc" => self.element(&Owner::Room(place.address()), value, Piece::Card),
            "archive_prefs" | "archive2_prefs" => collector.add(account, preferences(value)),
            "cloud_notify" => {
                value.named().try_for_each(|(_, push)| collector.add(account, registration(push)))
            }
            "pep" => value.named().try_for_each(|(name, node)| self.node(account, &name, node)),
            "pubsub_nodes" => self.node(
                &Owner::Node { service: place.host.to_owned(), name: place.user.to_owned() },
                "",
                value,
            ),
            "config" => rooms::room(&place.address(), value, collector),
            "tombstones" => {
                let host = Owner::Host(place.host.to_owned());
                value.named().try_for_each(|(name, _)| collector.add(&host, Piece::RemovedName(name)))
            }
            _ => self.unread(place),
        }
    }

    /// The time before which an earlier run has brought all entries of a list. Zero unless it is an archive.
    pub(super) fn since(&self, place: Place<'_>) -> Result<u64> {
        match place.store {
            "muc_log" => self.collector.since(&Owner::Room(place.address())),
            store if ARCHIVES.contains(&store) => self.collector.since(&Owner::Account(place.address())),
            _ => Ok(0),
        }
    }

    /// Takes an entry of a list.
    pub(super) fn entry(&self, place: Place<'_>, Entry { key, with, at, xml }: Entry) -> Result {
        let (key, with) = (&*key, &*with);
        let (collector, account) = (self.collector, &Owner::Account(place.address()));
        let Some(xml) = xml else {
            return collector
                .leave_out(account, &format!("an entry of the store {}: {INVALID}", place.store));
        };
        let message = |xml| {
            let id = Some(key.to_owned()).filter(|id| !id.is_empty());
            Message { id, at, xml, is_archived: true, ..Message::default() }
        };
        let item = |node: &str, publisher, xml| {
            Piece::Item(Item { node: node.to_owned(), id: key.to_owned(), at, publisher, xml })
        };
        match (place.store, place.store.split_once('_')) {
            ("archive" | "archive2", _) => collector.archived(account, message(xml)),
            ("offline", _) => collector.waiting(account, Some(at), xml),
            ("muc_log", _) => rooms::message(&place.address(), with, message(xml), collector),
            ("uploads", _) => collector.file(
                &Owner::Account(with.to_owned()),
                key,
                &upload_path(self.uploads, place.host, key),
            ),
            (_, Some(("pep", node))) => collector.add(account, item(node, None, xml)),
            (_, Some(("pubsub", name))) => {
                let node = Owner::Node { service: place.host.to_owned(), name: name.to_owned() };
                collector.add(&node, item("", Some(with.to_owned()).filter(|it| !it.is_empty()), xml))
            }
            _ => self.unread(place),
        }
    }

    fn unread(&self, place: Place<'_>) -> Result {
        if TECHNICAL.contains(&place.store) {
            return Ok(());
        }
        self.collector.leave_out(place.address(), &format!("Prosody's store {} is not read", place.store))
    }

    fn element(&self, owner: &Owner, element: &Value, piece: fn(String) -> Piece) -> Result {
        match xml_of(element, false) {
            Some(xml) => self.collector.add(owner, piece(xml)),
            None => self.collector.leave_out(owner, &format!("a vCard or a private element: {INVALID}")),
        }
    }

    /// Takes the name or the members of a group of mod_groups_internal. The place's user is the group's id.
    fn circle(&self, place: Place<'_>, value: &Value) {
        let (key, mut groups) = (place.address(), self.groups.borrow_mut());
        let group = groups.entry(&key);
        (group.host, group.displayed) = (Some(place.host.to_owned()), vec![key.clone()]);
        if place.store == "groups" {
            return value.named().for_each(|(user, _)| group.add(&format!("{user}@{}", place.host), None));
        }
        group.label = value.get("name").text().unwrap_or(place.user).to_owned();
        group.name.clone_from(&group.label);
        if value.get("muc_jid").is_true() || !value.get("mucs").list().is_empty() {
            self.collector
                .change(&key, "groups: its rooms keep their members, but new members do not join them");
        }
    }

    fn account(&self, owner: &Owner, account: &Value) -> Result {
        for (key, _) in account.named().filter(|(key, _)| !ACCOUNT_KEYS.contains(&&**key)) {
            self.collector
                .leave_out(owner, &format!("the key {key} of Prosody's store accounts is not read"))?;
        }
        if account.get("disabled").is_true() {
            let reason = account.get("disabled_meta").get("reason").text().map(Into::into);
            self.collector.add(owner, Piece::Disabled { reason })?;
        }
        // The keys are in hexadecimal. The salt is the text of a UUID.
        let key = |name| {
            let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(account.get(name).text()?.as_bytes());
            Some(STANDARD.encode(bytes.ok()?))
        };
        let keys = || {
            let Value::Text(salt) = account.get("salt") else { return None };
            let (stored_key, server_key) = (key("stored_key")?, key("server_key")?);
            let iterations = account.get("iteration_count").number()? as u32;
            let salt = STANDARD.encode(salt);
            Some(Keys { salt, iterations, stored_key, server_key, sasl_prepared: None })
        };
        match (account.get("password").text().filter(|it| !it.is_empty()), keys()) {
            (None, Some(keys)) => self.collector.keys(owner, keys),
            (password, _) => self.collector.password(owner, password.unwrap_or_default()),
        }
    }

    fn roster(&self, owner: &Owner, roster: &Value) -> Result {
        // Before 0.10, the requests had a key among the contacts.
        for (jid, item) in
            roster.named().filter(|(jid, item)| jid != "pending" || item.get("groups").is_true())
        {
            let contact = Contact {
                name: item.get("name").text().map(Into::into),
                groups: sorted(item.get("groups").named().map(|(group, _)| group)),
                asks: item.get("ask").is_true(),
                is_approved: item.get("approved").is_true(),
                ..Contact::new(&jid, item.get("subscription").text().unwrap_or_default())
            };
            self.collector.add(owner, Piece::Contact(contact))?;
        }
        let old = roster.get("pending").named().filter(|(_, request)| **request == Value::Flag(true));
        for (jid, request) in roster.about().get("pending").named().chain(old) {
            let xml = xml_of(request, false).unwrap_or_else(|| xml::request(""));
            self.collector.add(owner, Piece::Request { jid, xml })?;
        }
        Ok(())
    }

    /// `name` is empty for the node of a service.
    fn node(&self, owner: &Owner, name: &str, node: &Value) -> Result {
        let defaults = SERVICE_DEFAULTS.iter().filter(|_| name.is_empty());
        let mut fields: Fields =
            defaults.map(|(option, value)| (format!("pubsub#{option}"), vec![(*value).to_owned()])).collect();
        for (option, value) in node.get("config").named().filter(|(option, _)| !option.starts_with('_')) {
            let option = match &*option {
                "payload_type" => "type",
                "include_payload" => "deliver_payloads",
                "notify_items" => "deliver_notifications",
                option => option,
            };
            fields.insert(format!("pubsub#{option}"), values(value));
        }
        self.collector.add(owner, Piece::Settings { node: name.to_owned(), fields })?;
        for (jid, affiliation) in node.get("affiliations").named() {
            let affiliation = affiliation.text().unwrap_or_default().replace('_', "-");
            self.collector.add(
                owner,
                Piece::Affiliation { node: name.to_owned(), jid, affiliation, nick: None, reason: None },
            )?;
        }
        for (jid, _) in node.get("subscribers").named() {
            self.collector.add(
                owner,
                Piece::Subscription { node: name.to_owned(), jid, is_pending: false, is_paused: false },
            )?;
        }
        Ok(())
    }
}

fn sorted(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<String> = texts.collect();
    texts.sort();
    texts
}

/// A setting as the values of a field. A table is a list, or a set.
pub(super) fn values(value: &Value) -> Vec<String> {
    match value {
        Value::Nil => Vec::new(),
        Value::Flag(flag) => vec![u8::from(*flag).to_string()],
        Value::Number(number) => vec![number.to_string()],
        Value::Text(text) => vec![String::from_utf8_lossy(text).into_owned()],
        Value::Table(list, _) => {
            let set = value.named().filter(|(_, is_in)| is_in.is_true()).map(|(name, _)| name);
            sorted(list.iter().filter_map(Value::text).map(Into::into).chain(set))
        }
    }
}

/// The latest time in a store of activity. mod_lastlog2 has one for each kind of event.
fn last_logout(value: &Value) -> Piece {
    let events = [value, value.get("login"), value.get("logout"), value.get("registered")];
    let times = events.into_iter().filter_map(|event| event.get("timestamp").number());
    Piece::LastLogout { at: times.map(milliseconds).max().unwrap_or(0), status: String::new() }
}

fn preferences(value: &Value) -> Piece {
    let default = match value.about() {
        Value::Flag(false) => "never",
        other => other.text().unwrap_or("always"),
    };
    let list = |is_archived| {
        sorted(value.named().filter(|(_, rule)| rule.is_true() == is_archived).map(|(jid, _)| jid))
    };
    Piece::Preferences { default: default.to_owned(), always: list(true), never: list(false) }
}

fn registration(push: &Value) -> Piece {
    let text = |name| push.get(name).text().unwrap_or_default().to_owned();
    let options = xml_of(push.get("options"), false);
    Piece::Push { service: text("jid"), node: text("node"), resource: None, options }
}
