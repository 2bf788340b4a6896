//! The meaning of each store. A store has a value for each user, or a list of entries.

use super::folder::upload_path;
use super::push::PushImporter;
use super::rooms;
use super::stanzas::to_xml;
use crate::collector::ImportCollector;
use crate::error::Result;
use crate::groups::SharedGroups;
use crate::lua::LuaValue;
use crate::xml::{self, INVALID};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::cell::RefCell;
use std::path::Path;
use stentor_transfer::{
    TransferFormFields, TransferMessage, TransferNodeItem, TransferOwner, TransferRecord, TransferRosterItem,
    TransferScramKeys,
};
use stentor_xml::Element;

/// Stores without data of users: indexes, counters, and the state of a running server.
const IGNORED_STORES: &[&str] = &[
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
pub(super) struct ProsodyLocation<'a> {
    pub host: &'a str,
    pub store: &'a str,
    pub user: &'a str,
}

impl ProsodyLocation<'_> {
    fn address(self) -> String {
        if self.user.is_empty() { self.host.to_owned() } else { format!("{}@{}", self.user, self.host) }
    }
}

/// An entry of a list.
pub(super) struct ProsodyListEntry {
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

pub(super) struct ProsodyImporter<'a> {
    pub collector: &'a ImportCollector<'a>,
    /// The data folder that has the uploaded files.
    uploads: &'a Path,
    /// Snikket's circles.
    groups: RefCell<SharedGroups>,
    push: RefCell<PushImporter>,
}

impl<'a> ProsodyImporter<'a> {
    pub(super) fn new(collector: &'a ImportCollector<'a>, uploads: &'a Path) -> Self {
        Self { collector, uploads, groups: RefCell::default(), push: RefCell::default() }
    }

    /// Adds the subscribers of rooms and the groups, once all stores are read.
    pub(super) fn finish(self) -> Result {
        self.push.into_inner().finish(self.collector)?;
        self.groups.into_inner().finish(self.collector)
    }

    /// Imports the value of a user in a store.
    pub(super) fn add_value(&self, location: ProsodyLocation<'_>, value: &LuaValue) -> Result {
        let collector = self.collector;
        let account = &TransferOwner::Account(location.address());
        match location.store {
            "accounts" => self.add_account(account, value),
            "account_roles" | "roles"
                if value.get("_default").text() == Some(RESTRICTED) || value.get(RESTRICTED).is_true() =>
            {
                let reason = "accounts: it was restricted, and no account here has such limits. So it is disabled \
                              until `stentor user enable`";
                collector.report_changed(account, reason);
                collector.add(account, TransferRecord::suspension(None))
            }
            "account_activity" | "lastlog" | "lastlog2" => collector.add(account, last_logout(value)),
            "group_info" | "groups" => {
                self.add_circle(location, value);
                Ok(())
            }
            "roster" => self.add_roster(account, value),
            "blocklist" => {
                collector.add(account, TransferRecord::Blocked(sorted(value.named().map(|(jid, _)| jid))))
            }
            "private" => value
                .named()
                .try_for_each(|(_, element)| self.add_element(account, element, TransferRecord::Private)),
            "vcard" => self.add_element(account, value, TransferRecord::Card),
            "vcard_muc" => {
                self.add_element(&TransferOwner::Room(location.address()), value, TransferRecord::Card)
            }
            "archive_prefs" | "archive2_prefs" => collector.add(account, preferences(value)),
            "cloud_notify" => self.push.borrow_mut().add_registrations(&location.address(), value, collector),
            "pep" => value.named().try_for_each(|(name, node)| self.add_node(account, &name, node)),
            "pubsub_nodes" => self.add_node(
                &TransferOwner::Node { service: location.host.to_owned(), name: location.user.to_owned() },
                "",
                value,
            ),
            "config" => rooms::room(&location.address(), value, &mut self.push.borrow_mut(), collector),
            "tombstones" => {
                let host = TransferOwner::Host(location.host.to_owned());
                value
                    .named()
                    .try_for_each(|(name, _)| collector.add(&host, TransferRecord::RemovedName(name)))
            }
            _ => self.report_unsupported(location),
        }
    }

    /// The time before which an earlier run has imported all entries of a list. Zero unless it is an archive.
    pub(super) fn since(&self, location: ProsodyLocation<'_>) -> Result<u64> {
        match location.store {
            "muc_log" => self.collector.since(&TransferOwner::Room(location.address())),
            store if ARCHIVES.contains(&store) => {
                self.collector.since(&TransferOwner::Account(location.address()))
            }
            _ => Ok(0),
        }
    }

    /// Imports an entry of a list.
    pub(super) fn add_entry(
        &self,
        location: ProsodyLocation<'_>,
        ProsodyListEntry { key, with, at, xml }: ProsodyListEntry,
    ) -> Result {
        let key = &*key;
        let with = &*with;
        let collector = self.collector;
        let account = &TransferOwner::Account(location.address());
        let Some(xml) = xml else {
            return collector
                .report_omitted(account, &format!("an entry of the store {}: {INVALID}", location.store));
        };
        let message = |xml| {
            let id = Some(key.to_owned()).filter(|id| !id.is_empty());
            TransferMessage { id, at, xml, is_archived: true, ..TransferMessage::default() }
        };
        let item = |node: &str, publisher, xml| {
            TransferRecord::Item(TransferNodeItem {
                node: node.to_owned(),
                id: key.to_owned(),
                at,
                publisher,
                xml,
            })
        };
        match (location.store, location.store.split_once('_')) {
            ("archive" | "archive2", _) => collector.add_archived(account, message(xml)),
            ("offline", _) => collector.add_offline(account, Some(at), xml),
            ("muc_log", _) => rooms::message(&location.address(), with, message(xml), collector),
            ("uploads", _) => {
                let request = Element::parse(&xml, "").ok();
                let name = request.as_ref().and_then(|request| request.attribute("filename"));
                let path = upload_path(self.uploads, location.host, key);
                collector.add_file(&TransferOwner::Account(with.to_owned()), key, name, &path)
            }
            (_, Some(("pep", node))) => collector.add(account, item(node, None, xml)),
            (_, Some(("pubsub", name))) => {
                let node = TransferOwner::Node { service: location.host.to_owned(), name: name.to_owned() };
                collector.add(
                    &node,
                    item("", Some(with.to_owned()).filter(|publisher| !publisher.is_empty()), xml),
                )
            }
            _ => self.report_unsupported(location),
        }
    }

    fn report_unsupported(&self, location: ProsodyLocation<'_>) -> Result {
        if IGNORED_STORES.contains(&location.store) {
            return Ok(());
        }
        let content = match location.store {
            "account_details" => {
                ": it has the time and the form fields of a registration, which logins do not need"
            }
            _ => "",
        };
        let reason = format!("Prosody's store {} is not read{content}", location.store);
        self.collector.report_omitted(location.address(), &reason)
    }

    fn add_element(
        &self,
        owner: &TransferOwner,
        element: &LuaValue,
        record: fn(String) -> TransferRecord,
    ) -> Result {
        match to_xml(element, false) {
            Some(xml) => self.collector.add(owner, record(xml)),
            None => self.collector.report_omitted(owner, &format!("a vCard or a private element: {INVALID}")),
        }
    }

    /// Imports the name or the members of a group of mod_groups_internal. The location's user is the group's id.
    fn add_circle(&self, location: ProsodyLocation<'_>, value: &LuaValue) {
        let key = location.address();
        let mut groups = self.groups.borrow_mut();
        let group = groups.entry(&key);
        group.host = Some(location.host.to_owned());
        group.displayed = vec![key.clone()];
        if location.store == "groups" {
            for (user, _) in value.named() {
                group.add_member(&format!("{user}@{}", location.host), None);
            }
            return;
        }
        group.label = value.get("name").text().unwrap_or(location.user).to_owned();
        group.name.clone_from(&group.label);
        if value.get("muc_jid").is_true() || !value.get("mucs").list().is_empty() {
            self.collector.report_changed(
                &key,
                "groups: its rooms keep their members, but new members do not join them",
            );
        }
    }

    fn add_account(&self, owner: &TransferOwner, account: &LuaValue) -> Result {
        for (key, _) in account.named().filter(|(key, _)| !ACCOUNT_KEYS.contains(&&**key)) {
            self.collector
                .report_omitted(owner, &format!("the key {key} of Prosody's store accounts is not read"))?;
        }
        if account.get("disabled").is_true() {
            let reason = account.get("disabled_meta").get("reason").text().map(Into::into);
            self.collector.add(owner, TransferRecord::suspension(reason))?;
        }
        // The keys are in hexadecimal. The salt is the text of a UUID.
        let key = |name| {
            let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(account.get(name).text()?.as_bytes());
            Some(STANDARD.encode(bytes.ok()?))
        };
        let keys = || {
            let LuaValue::Text(salt) = account.get("salt") else { return None };
            let stored_key = key("stored_key")?;
            let server_key = key("server_key")?;
            let iterations = account.get("iteration_count").number()? as u32;
            let salt = STANDARD.encode(salt);
            Some(TransferScramKeys { salt, iterations, stored_key, server_key, sasl_prepared: None })
        };
        match (account.get("password").text().filter(|password| !password.is_empty()), keys()) {
            (None, Some(keys)) => self.collector.add_scram_keys(owner, keys),
            (password, _) => self.collector.add_password(owner, password.unwrap_or_default()),
        }
    }

    fn add_roster(&self, owner: &TransferOwner, roster: &LuaValue) -> Result {
        // Before 0.10, the requests had a key among the contacts.
        for (jid, item) in
            roster.named().filter(|(jid, item)| jid != "pending" || item.get("groups").is_true())
        {
            let contact = TransferRosterItem {
                name: item.get("name").text().map(Into::into),
                groups: sorted(item.get("groups").named().map(|(group, _)| group)),
                asks: item.get("ask").is_true(),
                is_approved: item.get("approved").is_true(),
                ..TransferRosterItem::new(&jid, item.get("subscription").text().unwrap_or_default())
            };
            self.collector.add(owner, TransferRecord::Contact(contact))?;
        }
        let old = roster.get("pending").named().filter(|(_, request)| **request == LuaValue::Boolean(true));
        for (jid, request) in roster.metadata().get("pending").named().chain(old) {
            let xml = to_xml(request, false).unwrap_or_else(|| xml::request(""));
            self.collector.add(owner, TransferRecord::Request { jid, xml })?;
        }
        Ok(())
    }

    /// `name` is empty for the node of a service.
    fn add_node(&self, owner: &TransferOwner, name: &str, node: &LuaValue) -> Result {
        let defaults = if name.is_empty() { SERVICE_DEFAULTS } else { &[] };
        let mut fields: TransferFormFields = defaults
            .iter()
            .map(|(option, value)| (format!("pubsub#{option}"), vec![(*value).to_owned()]))
            .collect();
        for (option, value) in node.get("config").named().filter(|(option, _)| !option.starts_with('_')) {
            let option = match &*option {
                "payload_type" => "type",
                "include_payload" => "deliver_payloads",
                "notify_items" => "deliver_notifications",
                option => option,
            };
            fields.insert(format!("pubsub#{option}"), values(value));
        }
        self.collector.add(owner, TransferRecord::Settings { node: name.to_owned(), fields })?;
        for (jid, affiliation) in node.get("affiliations").named() {
            let affiliation = affiliation.text().unwrap_or_default().replace('_', "-");
            self.collector.add(
                owner,
                TransferRecord::Affiliation {
                    node: name.to_owned(),
                    jid,
                    affiliation,
                    nick: None,
                    reason: None,
                },
            )?;
        }
        for (jid, _) in node.get("subscribers").named() {
            self.collector.add(
                owner,
                TransferRecord::Subscription {
                    node: name.to_owned(),
                    jid,
                    is_pending: false,
                    is_paused: false,
                },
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
pub(super) fn values(value: &LuaValue) -> Vec<String> {
    match value {
        LuaValue::Nil => Vec::new(),
        LuaValue::Boolean(flag) => vec![u8::from(*flag).to_string()],
        LuaValue::Number(number) => vec![number.to_string()],
        LuaValue::Text(text) => vec![String::from_utf8_lossy(text).into_owned()],
        LuaValue::Table(list, _) => {
            let set = value.named().filter(|(_, is_in)| is_in.is_true()).map(|(name, _)| name);
            sorted(list.iter().filter_map(LuaValue::text).map(Into::into).chain(set))
        }
    }
}

/// The latest time in a store of activity. mod_lastlog2 has one for each kind of event.
fn last_logout(value: &LuaValue) -> TransferRecord {
    let events = [value, value.get("login"), value.get("logout"), value.get("registered")];
    let times = events.into_iter().filter_map(|event| event.get("timestamp").number());
    TransferRecord::LastLogout { at: times.map(milliseconds).max().unwrap_or(0), status: String::new() }
}

fn preferences(value: &LuaValue) -> TransferRecord {
    let default = match value.metadata() {
        LuaValue::Boolean(false) => "never",
        other => other.text().unwrap_or("always"),
    };
    let list = |is_archived| {
        sorted(value.named().filter(|(_, rule)| rule.is_true() == is_archived).map(|(jid, _)| jid))
    };
    TransferRecord::Preferences { default: default.to_owned(), always: list(true), never: list(false) }
}
