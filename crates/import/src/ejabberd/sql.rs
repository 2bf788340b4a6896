//! The database, in both schemas: the newer one has the column `server_host`, the older one serves a single domain.

use super::accounts::{self, OTHER_RULE};
use super::nodes::Nodes;
use super::rooms;
use crate::collector::Collector;
use crate::erlang::Term;
use crate::error::{Error, Result};
use crate::groups::SharedGroups;
use crate::sql::{Archive, Database, Row};
use stentor_transfer::{Contact, Keys, Owner, Piece};

/// The tables that are read, each with the order that makes two runs alike, and with the columns that are read or have
/// no data of their own. A table comes after those that it names.
const READ: &[(&str, &str, &str)] = &[
    ("users", "", "type password serverkey salt iterationcount"),
    ("last", "", "seconds state"),
    ("rosterusers", "", "jid nick subscription approved ask askmessage server subscribe type"),
    ("rostergroups", "", "jid grp"),
    ("privacy_default_list", "", "name"),
    ("privacy_list", "", "name id"),
    (
        "privacy_list_data",
        "",
        "id t value action ord match_all match_iq match_message match_presence_in match_presence_out",
    ),
    ("private_storage", "", "namespace data"),
    ("vcard", "", "vcard"),
    ("push_session", "", "timestamp service node xml"),
    ("archive_prefs", "", "def always never"),
    ("spool", "ORDER BY seq", "xml seq"),
    ("archive", "", "timestamp peer bare_peer xml txt id kind nick origin_id"),
    ("muc_room", "", "name host opts"),
    ("pubsub_node", "", "host node parent plugin nodeid"),
    ("pubsub_node_option", "", "nodeid name val"),
    ("pubsub_state", "", "nodeid jid affiliation subscriptions stateid"),
    ("pubsub_item", "ORDER BY nodeid, itemid", "nodeid itemid publisher creation modification payload"),
    ("sr_group", "", "name opts"),
    ("sr_user", "", "jid grp"),
];
/// Tables without data of users: indexes, caches, and the state of a running server.
const TECHNICAL: &[&str] = &[
    "bosh",
    "caps_features",
    "muc_online_room",
    "muc_online_users",
    "proxy65",
    "pubsub_node_owner",
    "roster_version",
    "route",
    "schema_version",
    "sm",
    "sqlite_sequence",
    "vcard_search",
];

/// Reads these tables. `domain` is that of the accounts in the older schema.
pub(crate) fn read_database(
    database: &mut dyn Database,
    tables: &[String],
    domain: Option<&str>,
    collector: &Collector<'_>,
) -> Result {
    let (place, mut groups) = (database.place(), SharedGroups::default());
    let host_of = |row: Row<'_>| {
        let host = Some(row.get("server_host")).filter(|host| !host.is_empty()).or(domain).map(str::to_owned);
        host.ok_or_else(|| {
            Error::unreadable(&place, "its schema does not store the domain: name it with --domain")
        })
    };
    for (table, order, known) in READ.iter().filter(|(table, ..)| tables.iter().any(|name| name == table)) {
        let known = format!("username server_host created_at {known}");
        let newer = match *table {
            "archive" if collector.is_second_run() => newer_messages(database, &host_of, collector)?,
            _ => None,
        };
        let take = &mut |row: Row<'_>| {
            let filled = row.columns.iter().filter(|it| !matches!(row.get(it), "" | "f" | "false" | "0"));
            accounts::unread((table, name_of(table, &row)), &known, filled, collector)?;
            match *table {
                "sr_group" => groups.group(row.get("name"), &host_of(row)?, &term(row, "opts")),
                "sr_user" => groups.member(row.get("grp"), &host_of(row)?, row.get("jid")),
                "muc_room" => room(row, collector)?,
                "privacy_list_data" => privacy_rule(row, collector)?,
                _ if table.starts_with("pubsub") => of_node(table, row, &Nodes(collector))?,
                _ => {
                    of_account(table, &format!("{}@{}", row.get("username"), host_of(row)?), row, collector)?
                }
            }
            Ok(())
        };
        let statements = newer.unwrap_or_else(|| vec![format!("SELECT * FROM \"{table}\" {order}")]);
        statements.iter().try_for_each(|statement| database.rows(statement, take))?;
    }
    let is_known = |table: &str| TECHNICAL.contains(&table) || READ.iter().any(|(read, ..)| *read == table);
    for table in tables.iter().filter(|table| !is_known(table)) {
        database.rows(&format!("SELECT * FROM \"{}\"", table.replace('"', "\"\"")), &mut |row| {
            collector.leave_out(name_of(table, &row), &format!("ejabberd's table {table} is not read"))
        })?;
    }
    Nodes(collector).finish()?;
    groups.finish(collector)
}

/// The statements for the archived messages that an earlier run has not brought.
fn newer_messages(
    database: &mut dyn Database,
    host_of: &dyn Fn(Row<'_>) -> Result<String>,
    collector: &Collector<'_>,
) -> Result<Option<Vec<String>>> {
    let mut keys = vec!["username"];
    database.rows("SELECT * FROM archive LIMIT 1", &mut |row| {
        keys.extend(row.columns.iter().any(|it| it == "server_host").then_some("server_host"));
        Ok(())
    })?;
    Archive { table: "archive", filter: "1 = 1", keys: &keys, time: "timestamp", order: "" }.newer(
        database,
        &|row| {
            let owner = match row.get("username") {
                room if room.contains('@') => Owner::Room(room.to_owned()),
                name => Owner::Account(format!("{name}@{}", host_of(row)?)),
            };
            Ok(collector.since(&owner)?.saturating_mul(1_000))
        },
    )
}

/// The name of a row in the report.
fn name_of<'a>(table: &'a str, row: &'a Row<'_>) -> &'a str {
    [row.get("username"), row.get("jid")].into_iter().find(|name| !name.is_empty()).unwrap_or(table)
}

/// The term in a column. Any other text is bytes.
fn term(row: Row<'_>, column: &str) -> Term {
    Term::parse(row.get(column)).unwrap_or_else(|| Term::Bytes(row.get(column).into()))
}

/// The word among these that begins with the letter in a column.
fn word(letter: &str, words: &[&'static str]) -> &'static str {
    let is_it = |word: &&&str| word.get(..1).is_some_and(|first| first.eq_ignore_ascii_case(letter));
    words.iter().find(is_it).copied().unwrap_or("none")
}

fn of_account(table: &str, jid: &str, row: Row<'_>, collector: &Collector<'_>) -> Result {
    let (owner, text) = (&Owner::Account(jid.to_owned()), |column| row.get(column).to_owned());
    match table {
        "users" => match row.get("iterationcount").parse() {
            Ok(iterations @ 1..) => {
                // Keys of other hash functions than SHA-1 begin with their name and a colon.
                let stored_key = row.get("password").rsplit(':').next().unwrap_or_default().to_owned();
                let (salt, server_key) = (text("salt"), text("serverkey"));
                collector.keys(owner, Keys { salt, iterations, stored_key, server_key, sasl_prepared: None })
            }
            _ => collector.password(owner, row.get("password")),
        },
        "last" => {
            let at = row.get("seconds").parse().unwrap_or(0_u64).saturating_mul(1_000);
            collector.add(owner, Piece::LastLogout { at, status: text("state") })
        }
        "rosterusers" => {
            let contact =
                Contact::new(row.get("jid"), word(row.get("subscription"), &["both", "to", "from"]));
            let ask = word(row.get("ask"), &["both", "in", "out", "subscribe"]);
            let contact =
                Contact { name: Some(text("nick")), is_approved: row.is_true("approved"), ..contact };
            accounts::contact(owner, contact, ask, row.get("askmessage"), collector)
        }
        "rostergroups" => collector.add(
            owner,
            Piece::Contact(Contact { groups: vec![text("grp")], ..Contact::new(row.get("jid"), "") }),
        ),
        "privacy_default_list" => collector.note(&format!("default {jid}"), &row.get("name")),
        "privacy_list" => {
            let is_default = collector.noted(&format!("default {jid}"))? == Some(text("name"));
            collector.note(&format!("list {}", row.get("id")), &(owner, is_default))
        }
        "private_storage" => collector.add(owner, Piece::Private(text("data"))),
        "vcard" => collector.add(owner, Piece::Card(text("vcard"))),
        "push_session" => {
            let options = Some(text("xml")).filter(|xml| !xml.is_empty());
            collector.add(
                owner,
                Piece::Push { service: text("service"), node: text("node"), resource: None, options },
            )
        }
        "archive_prefs" => collector
            .add(owner, accounts::preferences(row.get("def"), &term(row, "always"), &term(row, "never"))),
        "spool" => collector.waiting(owner, None, text("xml")),
        _ => archived(owner, row, collector),
    }
}

fn archived(owner: &Owner, row: Row<'_>, collector: &Collector<'_>) -> Result {
    // The name is a localpart for an account, and a whole address for a room.
    let (name, position) = (row.get("username"), row.get("timestamp").parse().unwrap_or(0));
    if !row.get("xml").starts_with('<') {
        return collector.leave_out(name, "archived messages: they are in the binary form of compress_xml");
    }
    let message = accounts::archived(position, row.get("xml").to_owned());
    match name.contains('@') {
        true => rooms::message(name, [row.get("bare_peer"), row.get("nick")], position, message, collector),
        false => collector.add_at(owner, position, Piece::Message(message)),
    }
}

fn privacy_rule(row: Row<'_>, collector: &Collector<'_>) -> Result {
    let is_block = (row.get("t"), row.get("action")) == ("j", "d") && row.is_true("match_all");
    match collector.noted::<(Owner, bool)>(&format!("list {}", row.get("id")))? {
        Some((owner, true)) if is_block => {
            collector.add(&owner, Piece::Blocked(vec![row.get("value").to_owned()]))
        }
        list => collector.leave_out(
            list.map_or_else(|| row.get("id").to_owned(), |(owner, _)| owner.to_string()),
            OTHER_RULE,
        ),
    }
}

fn room(row: Row<'_>, collector: &Collector<'_>) -> Result {
    let jid = format!("{}@{}", row.get("name"), row.get("host"));
    match term(row, "opts") {
        options @ Term::List(_) => rooms::room(&jid, &options, collector),
        _ => collector.leave_out(jid, "rooms: its options are damaged"),
    }
}

fn of_node(table: &str, row: Row<'_>, nodes: &Nodes<'_>) -> Result {
    let number = row.get("nodeid");
    match table {
        "pubsub_node" => nodes.node(number, row.get("host"), row.get("node")),
        "pubsub_node_option" => nodes.options(number, [(row.get("name"), &term(row, "val"))].into_iter()),
        "pubsub_state" => {
            let affiliation = match row.get("affiliation") {
                "u" => "publish_only",
                "c" => "outcast",
                letter => word(letter, &["owner", "publisher", "member"]),
            };
            // Each subscription is a letter, a colon and an id.
            let letters = row.get("subscriptions").split(',').filter_map(|it| it.split(':').next());
            let states: Vec<&str> =
                letters.map(|letter| word(letter, &["subscribed", "pending", "unconfigured"])).collect();
            nodes.state(number, row.get("jid"), affiliation, &states)
        }
        _ => {
            let parts =
                row.get("modification").split(':').map(|part| Term::Integer(part.parse().unwrap_or(0)));
            let time = super::terms::microseconds(&Term::Tuple(parts.collect()));
            nodes.item(number, row.get("itemid"), time, row.get("publisher"), row.get("payload").to_owned())
        }
    }
}
