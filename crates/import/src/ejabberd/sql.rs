//! The database, in both schemas: the newer one has the column `server_host`, the older one serves a single domain.

use super::accounts::{self, OTHER_RULE};
use super::compressed::decompress;
use super::nodes::NodeImporter;
use super::rooms;
use crate::collector::ImportCollector;
use crate::erlang::ErlangTerm;
use crate::error::{MigrationError, Result};
use crate::groups::SharedGroups;
use crate::sql::{ArchiveTable, SourceDatabase, SqlRow};
use stentor_transfer::{TransferOwner, TransferRecord, TransferRosterItem, TransferScramKeys};

/// The tables that are read, each with the order that makes two runs alike, and with the columns that are read or have
/// no data of their own. A table comes after those that it names.
const IMPORTED_TABLES: &[(&str, &str, &str)] = &[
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
    ("muc_room_subscribers", "", "room host jid nick nodes"),
    ("pubsub_node", "", "host node parent plugin nodeid"),
    ("pubsub_node_option", "", "nodeid name val"),
    ("pubsub_state", "", "nodeid jid affiliation subscriptions stateid"),
    ("pubsub_item", "ORDER BY nodeid, itemid", "nodeid itemid publisher creation modification payload"),
    ("sr_group", "", "name opts"),
    ("sr_user", "", "jid grp"),
];
/// Tables without data of users: indexes, caches, and the state of a running server.
const IGNORED_TABLES: &[&str] = &[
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
    database: &mut dyn SourceDatabase,
    tables: &[String],
    domain: Option<&str>,
    collector: &ImportCollector<'_>,
) -> Result {
    let source_name = database.display_name();
    let mut groups = SharedGroups::default();
    let host_of = |row: SqlRow<'_>| {
        let host = Some(row.get("server_host")).filter(|host| !host.is_empty()).or(domain).map(str::to_owned);
        host.ok_or_else(|| {
            MigrationError::unreadable(
                &source_name,
                "its schema does not store the domain: specify it with --domain",
            )
        })
    };
    for (table, order, known) in
        IMPORTED_TABLES.iter().filter(|(table, ..)| tables.iter().any(|name| name == table))
    {
        let known = format!("username server_host created_at {known}");
        let newer = match *table {
            "archive" if collector.is_second_run() => newer_messages(database, &host_of, collector)?,
            _ => None,
        };
        let take = &mut |row: SqlRow<'_>| {
            let filled =
                row.columns.iter().filter(|column| !matches!(row.get(column), "" | "f" | "false" | "0"));
            accounts::report_unknown_fields((table, row_name(table, &row)), &known, filled, collector)?;
            match *table {
                "sr_group" => groups.add_options(row.get("name"), &host_of(row)?, &term(row, "opts")),
                "sr_user" => groups.add_member(row.get("grp"), &host_of(row)?, row.get("jid")),
                "muc_room" => room(row, collector)?,
                "muc_room_subscribers" => room_subscriber(row, collector)?,
                "privacy_list_data" => read_privacy_rule(row, collector)?,
                _ if table.starts_with("pubsub") => read_node_row(table, row, &NodeImporter(collector))?,
                _ => read_account_row(
                    table,
                    &format!("{}@{}", row.get("username"), host_of(row)?),
                    row,
                    collector,
                )?,
            }
            Ok(())
        };
        let statements = newer.unwrap_or_else(|| vec![format!("SELECT * FROM \"{table}\" {order}")]);
        statements.iter().try_for_each(|statement| database.for_each_row(statement, take))?;
    }
    let is_known = |table: &str| {
        IGNORED_TABLES.contains(&table) || IMPORTED_TABLES.iter().any(|(read, ..)| *read == table)
    };
    for table in tables.iter().filter(|table| !is_known(table)) {
        database.for_each_row(&format!("SELECT * FROM \"{}\"", table.replace('"', "\"\"")), &mut |row| {
            collector.report_omitted(row_name(table, &row), &format!("ejabberd's table {table} is not read"))
        })?;
    }
    NodeImporter(collector).finish()?;
    groups.finish(collector)
}

/// The statements for the archived messages that an earlier run has not imported.
fn newer_messages(
    database: &mut dyn SourceDatabase,
    host_of: &dyn Fn(SqlRow<'_>) -> Result<String>,
    collector: &ImportCollector<'_>,
) -> Result<Option<Vec<String>>> {
    let mut keys = vec!["username"];
    database.for_each_row("SELECT * FROM archive LIMIT 1", &mut |row| {
        if row.columns.iter().any(|column| column == "server_host") {
            keys.push("server_host");
        }
        Ok(())
    })?;
    ArchiveTable { table: "archive", filter: "1 = 1", keys: &keys, time: "timestamp", order: "" }
        .select_newer(database, &|row| {
            let owner = match row.get("username") {
                room if room.contains('@') => TransferOwner::Room(room.to_owned()),
                name => TransferOwner::Account(format!("{name}@{}", host_of(row)?)),
            };
            Ok(collector.since(&owner)?.saturating_mul(1_000))
        })
}

/// The name of a row in the report.
fn row_name<'a>(table: &'a str, row: &'a SqlRow<'_>) -> &'a str {
    [row.get("username"), row.get("jid")].into_iter().find(|name| !name.is_empty()).unwrap_or(table)
}

/// The term in a column. Any other text is bytes.
fn term(row: SqlRow<'_>, column: &str) -> ErlangTerm {
    ErlangTerm::parse(row.get(column)).unwrap_or_else(|| ErlangTerm::Bytes(row.get(column).into()))
}

/// The word among these that begins with the letter in a column.
fn word(initial: &str, words: &[&'static str]) -> &'static str {
    let has_initial = |word: &&&str| word.get(..1).is_some_and(|first| first.eq_ignore_ascii_case(initial));
    words.iter().find(has_initial).copied().unwrap_or("none")
}

fn read_account_row(table: &str, jid: &str, row: SqlRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let owner = &TransferOwner::Account(jid.to_owned());
    let text = |column| row.get(column).to_owned();
    match table {
        "users" => match row.get("iterationcount").parse() {
            Ok(iterations @ 1..) => {
                // Keys of other hash functions than SHA-1 begin with their name and a colon.
                let stored_key = row.get("password").rsplit(':').next().unwrap_or_default().to_owned();
                let salt = text("salt");
                let server_key = text("serverkey");
                collector.add_scram_keys(
                    owner,
                    TransferScramKeys { salt, iterations, stored_key, server_key, sasl_prepared: None },
                )
            }
            _ => collector.add_password(owner, row.get("password")),
        },
        "last" => {
            let at = row.get("seconds").parse().unwrap_or(0_u64).saturating_mul(1_000);
            collector.add(owner, TransferRecord::LastLogout { at, status: text("state") })
        }
        "rosterusers" => {
            let contact = TransferRosterItem::new(
                row.get("jid"),
                word(row.get("subscription"), &["both", "to", "from"]),
            );
            let ask = word(row.get("ask"), &["both", "in", "out", "subscribe"]);
            let contact = TransferRosterItem {
                name: Some(text("nick")),
                is_approved: row.is_true("approved"),
                ..contact
            };
            accounts::contact(owner, contact, ask, row.get("askmessage"), collector)
        }
        "rostergroups" => collector.add(
            owner,
            TransferRecord::Contact(TransferRosterItem {
                groups: vec![text("grp")],
                ..TransferRosterItem::new(row.get("jid"), "")
            }),
        ),
        "privacy_default_list" => collector.remember(&format!("default {jid}"), &row.get("name")),
        "privacy_list" => {
            let is_default = collector.remembered(&format!("default {jid}"))? == Some(text("name"));
            collector.remember(&format!("list {}", row.get("id")), &(owner, is_default))
        }
        "private_storage" => collector.add(owner, TransferRecord::Private(text("data"))),
        "vcard" => accounts::card(owner, text("vcard"), collector),
        "push_session" => {
            let options = Some(text("xml")).filter(|xml| !xml.is_empty());
            collector.add(
                owner,
                TransferRecord::Push {
                    service: text("service"),
                    node: text("node"),
                    resource: None,
                    options,
                    tigase: None,
                },
            )
        }
        "archive_prefs" => collector
            .add(owner, accounts::preferences(row.get("def"), &term(row, "always"), &term(row, "never"))),
        "spool" => collector.add_offline(owner, None, text("xml")),
        _ => archived(owner, row, collector),
    }
}

fn archived(owner: &TransferOwner, row: SqlRow<'_>, collector: &ImportCollector<'_>) -> Result {
    // The name is a localpart for an account, and a whole address for a room.
    let name = row.get("username");
    let position = row.get("timestamp").parse().unwrap_or(0);
    let is_room = name.contains('@');
    let xml = match row.get("xml") {
        xml if xml.starts_with('<') => Some(xml.to_owned()),
        compressed if is_room => decompress(compressed, name, row.get("peer")),
        compressed => decompress(compressed, &owner.to_string(), row.get("peer")),
    };
    let Some(xml) = xml else {
        let kind = if is_room { "messages in rooms" } else { "archived messages" };
        return collector.report_omitted(name, &format!("{kind}: its compressed XML cannot be read"));
    };
    let message = accounts::archived(position, xml);
    match is_room {
        true => rooms::message(name, [row.get("bare_peer"), row.get("nick")], position, message, collector),
        false => collector.add_at(owner, position, TransferRecord::Message(message)),
    }
}

fn read_privacy_rule(row: SqlRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let is_block = (row.get("t"), row.get("action")) == ("j", "d") && row.is_true("match_all");
    match collector.remembered::<(TransferOwner, bool)>(&format!("list {}", row.get("id")))? {
        Some((owner, true)) if is_block => {
            collector.add(&owner, TransferRecord::Blocked(vec![row.get("value").to_owned()]))
        }
        list => collector.report_omitted(
            list.map_or_else(|| row.get("id").to_owned(), |(owner, _)| owner.to_string()),
            OTHER_RULE,
        ),
    }
}

fn room(row: SqlRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let jid = format!("{}@{}", row.get("name"), row.get("host"));
    match term(row, "opts") {
        options @ ErlangTerm::List(_) => rooms::room(&jid, &options, collector),
        _ => collector.report_omitted(jid, "rooms: its options are damaged"),
    }
}

fn room_subscriber(row: SqlRow<'_>, collector: &ImportCollector<'_>) -> Result {
    let room = format!("{}@{}", row.get("room"), row.get("host"));
    rooms::subscriber(
        &room,
        row.get("jid").to_owned(),
        row.get("nick").to_owned(),
        &term(row, "nodes"),
        collector,
    )
}

fn read_node_row(table: &str, row: SqlRow<'_>, node_importer: &NodeImporter<'_>) -> Result {
    let number = row.get("nodeid");
    match table {
        "pubsub_node" => node_importer.add_node(number, row.get("host"), row.get("node")),
        "pubsub_node_option" => {
            node_importer.add_options(number, [(row.get("name"), &term(row, "val"))].into_iter())
        }
        "pubsub_state" => {
            let affiliation = match row.get("affiliation") {
                "u" => "publish_only",
                "c" => "outcast",
                initial => word(initial, &["owner", "publisher", "member"]),
            };
            // Each subscription is a letter, a colon and an id.
            let initials =
                row.get("subscriptions").split(',').filter_map(|subscription| subscription.split(':').next());
            let states: Vec<&str> =
                initials.map(|initial| word(initial, &["subscribed", "pending", "unconfigured"])).collect();
            node_importer.add_state(number, row.get("jid"), affiliation, &states)
        }
        _ => {
            let parts =
                row.get("modification").split(':').map(|part| ErlangTerm::Integer(part.parse().unwrap_or(0)));
            let time = super::terms::microseconds(&ErlangTerm::Tuple(parts.collect()));
            node_importer.add_item(
                number,
                row.get("itemid"),
                time,
                row.get("publisher"),
                row.get("payload").to_owned(),
            )
        }
    }
}
