//! The file of `ejabberdctl dump`. Its first term names the fields of each table, and each further one is a row.

use super::accounts::{self, OTHER_RULE};
use super::nodes::NodeImporter;
use super::rooms;
use super::terms::{account, address, microseconds, text, to_xml, values};
use crate::collector::ImportCollector;
use crate::erlang::{ErlangParser, ErlangTerm};
use crate::error::{MigrationError, Result};
use crate::groups::SharedGroups;
use crate::xml::INVALID;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use stentor_transfer::{TransferOwner, TransferRecord, TransferRosterItem, TransferScramKeys};

/// Tables without data of users: indexes, counters and caches.
const IGNORED_TABLES: &[&str] =
    &["caps_features", "pubsub_index", "pubsub_last_item", "roster_version", "vcard_search"];

/// The tables that are read, each with the fields that are read or have no data of their own.
const IMPORTED_TABLES: &[(&str, &str)] = &[
    ("passwd", "us password"),
    ("last_activity", "us timestamp status"),
    ("roster", "usj us jid name subscription approved ask groups askmessage"),
    ("privacy", "us default lists"),
    ("private_storage", "usns xml"),
    ("vcard", "us vcard"),
    ("push_session", "us timestamp service node xml"),
    ("archive_prefs", "us default always never"),
    ("offline_msg", "us timestamp expire from to packet"),
    ("archive_msg", "us id timestamp peer bare_peer packet nick type origin_id"),
    ("muc_room", "name_host opts"),
    ("pubsub_node", "nodeid id parents type owners options"),
    ("pubsub_state", "stateid nodeidx items affiliation subscriptions"),
    ("pubsub_item", "itemid nodeidx creation modification payload"),
    ("sr_group", "group_host opts"),
    ("sr_user", "us group_host"),
];

/// A row, with the names of its table's fields.
#[derive(Clone, Copy)]
struct DumpRow<'a> {
    fields: &'a [String],
    term: &'a ErlangTerm,
}

impl<'a> DumpRow<'a> {
    fn get(self, field: &str) -> &'a ErlangTerm {
        self.fields
            .iter()
            .position(|name| name == field)
            .map_or(&ErlangTerm::Other, |at| self.term.at(at + 1))
    }

    fn text(self, field: &str) -> String {
        text(self.get(field))
    }

    /// The fields that have a value.
    fn filled(self) -> impl Iterator<Item = &'a String> {
        let is_empty = move |field: &str| matches!(self.get(field).text(), Some("" | "false" | "undefined"));
        self.fields.iter().filter(move |field| !is_empty(field))
    }
}

/// Reads a dump.
pub(crate) fn read_dump(path: &Path, collector: &ImportCollector<'_>) -> Result {
    let mut erlang_parser = ErlangParser::new(File::open(path).map_err(MigrationError::for_file(path))?);
    let mut next = || {
        erlang_parser.next_term().map_err(|error| {
            let reason = format!("{error}. Create a new dump with `ejabberdctl dump FILE`");
            MigrationError::unreadable(path.display(), reason)
        })
    };
    let header = next()?.filter(|header| header.at(0).is_atom("tables"));
    let header = header.ok_or_else(|| {
        MigrationError::unreadable(
            path.display(),
            "this is not an ejabberd dump; create one with `ejabberdctl dump FILE`",
        )
    })?;
    let fields = |table: &ErlangTerm| (text(table.at(0)), values(table.at(1).get("attributes")));
    let tables: BTreeMap<String, Vec<String>> = header.at(1).parts().iter().map(fields).collect();
    let mut groups = SharedGroups::default();
    while let Some(term) = next()? {
        let table = text(term.at(0));
        let row = DumpRow { fields: tables.get(&table).map_or(&[], Vec::as_slice), term: &term };
        if let Some((_, known)) = IMPORTED_TABLES.iter().find(|(name, _)| *name == table) {
            accounts::report_unknown_fields((&table, &account(term.at(1))), known, row.filled(), collector)?;
        }
        let group = || [0, 1].map(|at| text(row.get("group_host").at(at)));
        match (&*table, group()) {
            _ if row.fields.len() + 1 != term.parts().len() => {
                return Err(MigrationError::unreadable(
                    path.display(),
                    format!(
                        "a row does not match the columns of the table {table:.50}; create a new dump \
                         with `ejabberdctl dump FILE`"
                    ),
                ));
            }
            ("sr_group", [name, host]) => groups.add_options(&name, &host, row.get("opts")),
            ("sr_user", [name, host]) => groups.add_member(&name, &host, &account(row.get("us"))),
            ("muc_room", _) => rooms::room(&account(row.get("name_host")), row.get("opts"), collector)?,
            ("pubsub_node" | "pubsub_state" | "pubsub_item", _) => {
                read_node_row(&table, row, &NodeImporter(collector))?
            }
            _ if IGNORED_TABLES.contains(&&*table) => {}
            _ => read_account_row(&table, row, collector)?,
        }
    }
    NodeImporter(collector).finish()?;
    groups.finish(collector)
}

fn read_account_row(table: &str, row: DumpRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let owner = &TransferOwner::Account(account(row.term.at(1)));
    let with_xml = |field, take: &dyn Fn(String) -> Result| match to_xml(row.get(field)) {
        Some(xml) => take(xml),
        None => collector.report_omitted(owner, &format!("a row of the table {table}: {INVALID}")),
    };
    match table {
        "passwd" => password(owner, row.get("password"), collector),
        "last_activity" => {
            let at = row.get("timestamp").number().unwrap_or(0).saturating_mul(1_000);
            collector.add(owner, TransferRecord::LastLogout { at, status: row.text("status") })
        }
        "roster" => {
            let contact = TransferRosterItem::new(&address(row.get("jid")), &row.text("subscription"));
            let name = Some(row.text("name"));
            let groups = values(row.get("groups"));
            let contact = TransferRosterItem {
                name,
                groups,
                is_approved: row.get("approved").is_atom("true"),
                ..contact
            };
            accounts::contact(owner, contact, &row.text("ask"), &row.text("askmessage"), collector)
        }
        "privacy" => read_privacy(owner, row, collector),
        "private_storage" => with_xml("xml", &|xml| collector.add(owner, TransferRecord::Private(xml))),
        "vcard" => with_xml("vcard", &|xml| accounts::card(owner, xml, collector)),
        "push_session" => {
            let service = address(row.get("service"));
            let options = to_xml(row.get("xml"));
            collector.add(
                owner,
                TransferRecord::Push {
                    service,
                    node: row.text("node"),
                    resource: None,
                    options,
                    tigase: None,
                },
            )
        }
        "archive_prefs" => collector
            .add(owner, accounts::preferences(&row.text("default"), row.get("always"), row.get("never"))),
        "offline_msg" => with_xml("packet", &|xml| {
            collector.add_offline(owner, Some(microseconds(row.get("timestamp")) / 1_000), xml)
        }),
        "archive_msg" => with_xml("packet", &|xml| {
            let position = microseconds(row.get("timestamp"));
            let mut message = accounts::archived(position, xml);
            message.id = Some(row.text("id"));
            if !row.get("type").is_atom("groupchat") {
                return collector.add_at(owner, position, TransferRecord::Message(message));
            }
            let author = address(row.get("bare_peer"));
            let nick = row.text("nick");
            rooms::message(&owner.to_string(), [&author, &nick], position, message, collector)
        }),
        _ => {
            let name = if row.term.at(1).parts().len() == 2 { owner.to_string() } else { table.to_owned() };
            collector.report_omitted(name, &format!("ejabberd's table {table} is not read"))
        }
    }
}

/// `{scram, StoredKey, ServerKey, Salt, Hash, Rounds}`, at first without the hash, or the password itself.
fn password(owner: &TransferOwner, password: &ErlangTerm, collector: &ImportCollector<'_>) -> Result {
    if !password.at(0).is_atom("scram") {
        return collector.add_password(owner, password.text().unwrap_or_default());
    }
    let [stored_key, server_key, salt] = [1, 2, 3].map(|at| text(password.at(at)));
    let iterations =
        password.parts().last().and_then(|rounds| u32::try_from(rounds.number()?).ok()).unwrap_or(0);
    collector.add_scram_keys(
        owner,
        TransferScramKeys { salt, iterations, stored_key, server_key, sasl_prepared: None },
    )
}

/// The block list is the part of the default list that denies everything to an address. A rule is
/// `{listitem, Type, Value, Action, Order, MatchAll, …}`.
fn read_privacy(owner: &TransferOwner, row: DumpRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let mut blocked = Vec::new();
    for list in row.get("lists").parts() {
        for rule in list.at(1).parts() {
            if list.at(0) == row.get("default")
                && rule.at(1).is_atom("jid")
                && rule.at(3).is_atom("deny")
                && rule.at(5).is_atom("true")
            {
                blocked.push(address(rule.at(2)));
            } else {
                collector.report_omitted(owner, OTHER_RULE)?;
            }
        }
    }
    if blocked.is_empty() { Ok(()) } else { collector.add(owner, TransferRecord::Blocked(blocked)) }
}

fn read_node_row(table: &str, row: DumpRow<'_>, node_importer: &NodeImporter<'_>) -> Result {
    let key = row.term.at(1);
    match table {
        "pubsub_node" => {
            let host = if key.at(0).parts().is_empty() { text(key.at(0)) } else { account(key.at(0)) };
            node_importer.add_node(&row.text("id"), &host, &text(key.at(1)))?;
            let options = row.get("options").parts().iter();
            node_importer.add_options(
                &row.text("id"),
                options.filter_map(|option| Some((option.at(0).text()?, option.at(1)))),
            )
        }
        "pubsub_state" => {
            let states: Vec<&str> = row
                .get("subscriptions")
                .parts()
                .iter()
                .filter_map(|subscription| subscription.at(0).text())
                .collect();
            node_importer.add_state(&text(key.at(1)), &address(key.at(0)), &row.text("affiliation"), &states)
        }
        _ => {
            let change = row.get("modification");
            let payload = row.get("payload").parts();
            let payload = payload.iter().find(|child| child.at(0).is_atom("xmlel"));
            let Some(xml) = payload.map_or(Some(String::new()), to_xml) else {
                return node_importer
                    .0
                    .report_omitted(text(key.at(0)), &format!("items of nodes: {INVALID}"));
            };
            let at = microseconds(change.at(0));
            let publisher = address(change.at(1));
            node_importer.add_item(&text(key.at(1)), &text(key.at(0)), at, &publisher, xml)
        }
    }
}
