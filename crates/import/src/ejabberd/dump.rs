//! The file of `ejabberdctl dump`. Its first term names the fields of each table, and each further one is a row.

use super::accounts::{self, OTHER_RULE};
use super::nodes::Nodes;
use super::rooms;
use super::terms::{account, address, microseconds, text, values, xml_of};
use crate::collector::Collector;
use crate::erlang::{Reader, Term};
use crate::error::{Error, Result};
use crate::groups::SharedGroups;
use crate::xml::INVALID;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use stentor_transfer::{Contact, Keys, Owner, Piece};

/// Tables without data of users: indexes, counters and caches.
const TECHNICAL: &[&str] =
    &["caps_features", "pubsub_index", "pubsub_last_item", "roster_version", "vcard_search"];

/// The tables that are read, each with the fields that are read or have no data of their own.
const READ: &[(&str, &str)] = &[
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
struct Row<'a> {
    fields: &'a [String],
    term: &'a Term,
}

impl<'a> Row<'a> {
    fn get(self, field: &str) -> &'a Term {
        self.fields.iter().position(|name| name == field).map_or(&Term::Other, |at| self.term.at(at + 1))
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
pub(crate) fn read_dump(path: &Path, collector: &Collector<'_>) -> Result {
    let mut reader = Reader::new(File::open(path).map_err(Error::of_file(path))?);
    let mut next = || reader.term().map_err(|error| Error::unreadable(path.display(), error));
    let header = next()?.filter(|header| header.at(0).is("tables"));
    let header = header.ok_or_else(|| Error::unreadable(path.display(), "this is no dump of ejabberd"))?;
    let fields = |table: &Term| (text(table.at(0)), values(table.at(1).get("attributes")));
    let tables: BTreeMap<String, Vec<String>> = header.at(1).parts().iter().map(fields).collect();
    let mut groups = SharedGroups::default();
    while let Some(term) = next()? {
        let table = text(term.at(0));
        let row = Row { fields: tables.get(&table).map_or(&[], Vec::as_slice), term: &term };
        if let Some((_, known)) = READ.iter().find(|(name, _)| *name == table) {
            accounts::unread((&table, &account(term.at(1))), known, row.filled(), collector)?;
        }
        let group = || [0, 1].map(|at| text(row.get("group_host").at(at)));
        match (&*table, group()) {
            _ if row.fields.len() + 1 != term.parts().len() => {
                return Err(Error::unreadable(
                    path.display(),
                    format!("a row does not fit the table {table:.50}"),
                ));
            }
            ("sr_group", [name, host]) => groups.group(&name, &host, row.get("opts")),
            ("sr_user", [name, host]) => groups.member(&name, &host, &account(row.get("us"))),
            ("muc_room", _) => rooms::room(&account(row.get("name_host")), row.get("opts"), collector)?,
            ("pubsub_node" | "pubsub_state" | "pubsub_item", _) => of_node(&table, row, &Nodes(collector))?,
            _ if TECHNICAL.contains(&&*table) => {}
            _ => of_account(&table, row, collector)?,
        }
    }
    Nodes(collector).finish()?;
    groups.finish(collector)
}

fn of_account(table: &str, row: Row<'_>, collector: &Collector<'_>) -> Result {
    let owner = &Owner::Account(account(row.term.at(1)));
    let with_xml = |field, take: &dyn Fn(String) -> Result| match xml_of(row.get(field)) {
        Some(xml) => take(xml),
        None => collector.leave_out(owner, &format!("a row of the table {table}: {INVALID}")),
    };
    match table {
        "passwd" => password(owner, row.get("password"), collector),
        "last_activity" => {
            let at = row.get("timestamp").number().unwrap_or(0).saturating_mul(1_000);
            collector.add(owner, Piece::LastLogout { at, status: row.text("status") })
        }
        "roster" => {
            let contact = Contact::new(&address(row.get("jid")), &row.text("subscription"));
            let (name, groups) = (Some(row.text("name")), values(row.get("groups")));
            let contact = Contact { name, groups, is_approved: row.get("approved").is("true"), ..contact };
            accounts::contact(owner, contact, &row.text("ask"), &row.text("askmessage"), collector)
        }
        "privacy" => privacy(owner, row, collector),
        "private_storage" => with_xml("xml", &|xml| collector.add(owner, Piece::Private(xml))),
        "vcard" => with_xml("vcard", &|xml| collector.add(owner, Piece::Card(xml))),
        "push_session" => {
            let (service, options) = (address(row.get("service")), xml_of(row.get("xml")));
            collector.add(owner, Piece::Push { service, node: row.text("node"), resource: None, options })
        }
        "archive_prefs" => collector
            .add(owner, accounts::preferences(&row.text("default"), row.get("always"), row.get("never"))),
        "offline_msg" => with_xml("packet", &|xml| {
            collector.waiting(owner, Some(microseconds(row.get("timestamp")) / 1_000), xml)
        }),
        "archive_msg" => with_xml("packet", &|xml| {
            let position = microseconds(row.get("timestamp"));
            let mut message = accounts::archived(position, xml);
            message.id = Some(row.text("id"));
            if !row.get("type").is("groupchat") {
                return collector.add_at(owner, position, Piece::Message(message));
            }
            let (author, nick) = (address(row.get("bare_peer")), row.text("nick"));
            rooms::message(&owner.to_string(), [&author, &nick], position, message, collector)
        }),
        _ => {
            let name = if row.term.at(1).parts().len() == 2 { owner.to_string() } else { table.to_owned() };
            collector.leave_out(name, &format!("ejabberd's table {table} is not read"))
        }
    }
}

/// `{scram, StoredKey, ServerKey, Salt, Hash, Rounds}`, at first without the hash, or the password itself.
fn password(owner: &Owner, password: &Term, collector: &Collector<'_>) -> Result {
    if !password.at(0).is("scram") {
        return collector.password(owner, password.text().unwrap_or_default());
    }
    let [stored_key, server_key, salt] = [1, 2, 3].map(|at| text(password.at(at)));
    let iterations =
        password.parts().last().and_then(|rounds| u32::try_from(rounds.number()?).ok()).unwrap_or(0);
    collector.keys(owner, Keys { salt, iterations, stored_key, server_key, sasl_prepared: None })
}

/// The block list is the part of the default list that denies everything to an address. A rule is
/// `{listitem, Type, Value, Action, Order, MatchAll, …}`.
fn privacy(owner: &Owner, row: Row<'_>, collector: &Collector<'_>) -> Result {
    let mut blocked = Vec::new();
    for list in row.get("lists").parts() {
        for rule in list.at(1).parts() {
            if list.at(0) == row.get("default")
                && rule.at(1).is("jid")
                && rule.at(3).is("deny")
                && rule.at(5).is("true")
            {
                blocked.push(address(rule.at(2)));
            } else {
                collector.leave_out(owner, OTHER_RULE)?;
            }
        }
    }
    if blocked.is_empty() { Ok(()) } else { collector.add(owner, Piece::Blocked(blocked)) }
}

fn of_node(table: &str, row: Row<'_>, nodes: &Nodes<'_>) -> Result {
    let key = row.term.at(1);
    match table {
        "pubsub_node" => {
            let host = if key.at(0).parts().is_empty() { text(key.at(0)) } else { account(key.at(0)) };
            nodes.node(&row.text("id"), &host, &text(key.at(1)))?;
            let options = row.get("options").parts().iter();
            nodes.options(
                &row.text("id"),
                options.filter_map(|option| Some((option.at(0).text()?, option.at(1)))),
            )
        }
        "pubsub_state" => {
            let states: Vec<&str> =
                row.get("subscriptions").parts().iter().filter_map(|it| it.at(0).text()).collect();
            nodes.state(&text(key.at(1)), &address(key.at(0)), &row.text("affiliation"), &states)
        }
        _ => {
            let (change, payload) = (row.get("modification"), row.get("payload").parts());
            let payload = payload.iter().find(|child| child.at(0).is("xmlel"));
            let Some(xml) = payload.map_or(Some(String::new()), xml_of) else {
                return nodes.0.leave_out(text(key.at(0)), &format!("items of nodes: {INVALID}"));
            };
            let (at, publisher) = (microseconds(change.at(0)), address(change.at(1)));
            nodes.item(&text(key.at(1)), &text(key.at(0)), at, &publisher, xml)
        }
    }
}
