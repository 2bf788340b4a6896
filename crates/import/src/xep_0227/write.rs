//! Writes XEP-0227 1.1. The same data gives the same bytes.

use super::peers::ExportTarget;
use super::{ARCHIVE, FORMS, FORWARD, MAM, OWN, PIE, PRIVACY, PRIVATE, PUBSUB, PUBSUB_OWNER, ROSTER, SCRAM};
use crate::error::{MigrationError, Result};
use crate::spool::{ImportSpool, rank, to_json};
use crate::xml::{CLIENT, DELAY, STANZA_IDS, push_attribute, serialize, stamp, tag, with_text};
use std::io::Write;
use std::path::Path;
use stentor_transfer::{
    TransferFormFields, TransferMessage, TransferOwner, TransferRecord, TransferRosterItem, TransferScramKeys,
};
use stentor_xml::{Element, escape_text};

/// The folder beside the export that has the uploaded files, each under its slot.
pub const FILES: &str = "files";

/// Writes all owners of a spool as the host `domain`. `path` names `out` in errors.
///
/// # Errors
/// The spool or `out` has failed.
pub fn write_export(spool: &ImportSpool, domain: &str, out: &mut dyn Write, path: &Path) -> Result {
    let mut writer = PieWriter::begin(out, path, None)?;
    let host = host_tags(domain);
    writer.enter(&host)?;
    let mut last = None;
    while let Some(owner) = spool.owner_after(last.as_ref())? {
        let around: Vec<String> = host.iter().cloned().chain(owner_tag(&owner)).collect();
        writer.enter(&around)?;
        writer.write_owner(spool, &owner, &around)?;
        last = Some(owner);
    }
    writer.enter(&[])
}

/// Writes the data of one person: the account in a spool, and the messages of the spool's rooms and the items of its
/// nodes, which the person has written. These are only a part of their rooms and nodes, so an import does not read them.
/// `comment` precedes the root element.
///
/// # Errors
/// The spool or `out` has failed.
pub fn write_personal_export(
    spool: &ImportSpool,
    account: &TransferOwner,
    comment: Option<&str>,
    out: &mut dyn Write,
    path: &Path,
) -> Result {
    let mut writer = PieWriter::begin(out, path, None)?;
    if let Some(comment) = comment {
        writer.write_line(&format!("<!-- {comment} -->"))?;
    }
    let host = host_tags(account.domain());
    let around: Vec<String> = host.iter().cloned().chain(owner_tag(account)).collect();
    writer.enter(&around)?;
    writer.write_owner(spool, account, &around)?;
    let mut last = None;
    while let Some(owner) = spool.owner_after(last.as_ref())? {
        if let TransferOwner::Room(room) = &owner {
            writer.enter(&[&host[..], &[tag("stentor:messages", &[("room", Some(room))])]].concat())?;
            spool.for_each_piece(&owner, rank::MESSAGES..=rank::MESSAGES, |record| match record {
                TransferRecord::Message(message) => writer.write_line(&archived(&message).1),
                _ => Ok(()),
            })?;
        } else if let TransferOwner::Node { service, name } = &owner {
            let items = tag("stentor:items", &[("service", Some(service)), ("node", Some(name))]);
            writer.enter(&[&host[..], &[items]].concat())?;
            spool.for_each_piece(&owner, rank::NODES..=rank::NODES, |record| {
                writer.write_line(&piece_xml(&record).1)
            })?;
        }
        last = Some(owner);
    }
    writer.enter(&[])
}

/// The start tag around the records of an owner. Those of a host have none of their own.
fn owner_tag(owner: &TransferOwner) -> Option<String> {
    match owner {
        TransferOwner::Account(jid) => Some(tag("user", &[("name", jid.split('@').next())])),
        TransferOwner::Host(_) => None,
        TransferOwner::Room(jid) => Some(tag("stentor:room", &[("jid", Some(jid))])),
        TransferOwner::Group(jid) => Some(tag("stentor:group", &[("jid", Some(jid))])),
        TransferOwner::Node { service, name } => {
            Some(tag("stentor:node", &[("service", Some(service)), ("name", Some(name))]))
        }
    }
}

/// The start tags around the owners of a domain.
pub(super) fn host_tags(domain: &str) -> [String; 2] {
    let root = tag("server-data", &[("xmlns", Some(PIE)), ("xmlns:stentor", Some(OWN))]);
    [root, tag("host", &[("jid", Some(domain))])]
}

/// A file that is being written.
pub(super) struct PieWriter<'a> {
    out: &'a mut dyn Write,
    path: &'a Path,
    /// The other server that is to load it. Its spool has only the records that it reads.
    target: Option<ExportTarget>,
    /// The start tags of the open elements, without their `>`.
    open: Vec<String>,
}

/// XML, and the start tags of the elements around it.
type NestedXml = (Vec<String>, String);

impl<'a> PieWriter<'a> {
    pub(super) fn begin(
        out: &'a mut dyn Write,
        path: &'a Path,
        target: Option<ExportTarget>,
    ) -> Result<Self> {
        let mut writer = Self { out, path, target, open: Vec::new() };
        writer.write_line("<?xml version='1.0' encoding='UTF-8'?>")?;
        Ok(writer)
    }

    pub(super) fn write_line(&mut self, xml: &str) -> Result {
        writeln!(self.out, "{:indent$}{xml}", "", indent = self.open.len())
            .map_err(MigrationError::for_file(self.path))
    }

    /// Ends and begins elements until these are open.
    pub(super) fn enter(&mut self, tags: &[String]) -> Result {
        let same = self.open.iter().zip(tags).take_while(|(open, tag)| open == tag).count();
        while self.open.len() > same {
            let start = self.open.pop().unwrap_or_default();
            self.write_line(&format!("</{}>", start.split(['<', ' ']).nth(1).unwrap_or_default()))?;
        }
        for tag in tags.iter().skip(same) {
            self.write_line(&format!("{tag}>"))?;
            self.open.push(tag.clone());
        }
        Ok(())
    }

    pub(super) fn write_owner(
        &mut self,
        spool: &ImportSpool,
        owner: &TransferOwner,
        around: &[String],
    ) -> Result {
        let target = self.target;
        let mut pass = |ranks, to_xml: &dyn Fn(&TransferRecord) -> Option<NestedXml>| {
            spool.for_each_piece(owner, ranks, |record| {
                let Some((tags, xml)) = to_xml(&record) else { return Ok(()) };
                self.enter(&[around, &tags].concat())?;
                self.write_line(&xml)
            })
        };
        let TransferOwner::Account(jid) = owner else {
            return pass(0..=rank::FILES, &|record| Some(data(record)));
        };
        // A user has one element for the settings of all nodes and one for their items, and an offline message can also
        // be in the archive. So these kinds are read twice.
        pass(0..=rank::NODES, &|record| {
            (!matches!(record, TransferRecord::Item(_))).then(|| piece_xml(record))
        })?;
        pass(rank::NODES..=rank::NODES, &|record| match record {
            // Prosody's migrator fails for a node without the element for its items.
            TransferRecord::Settings { node, .. } if target.is_some() => {
                Some((items_tags(node), String::new()))
            }
            record => matches!(record, TransferRecord::Item(_)).then(|| piece_xml(record)),
        })?;
        pass(rank::NODES + 1..=rank::MESSAGES, &|record| match record {
            TransferRecord::Message(_) if target == Some(ExportTarget::Prosody) => None,
            TransferRecord::Message(message) => {
                message.is_waiting.then(|| waiting(message, jid, owner.domain()))
            }
            record => Some(piece_xml(record)),
        })?;
        pass(rank::MESSAGES..=rank::FILES, &|record| match record {
            TransferRecord::Message(_) if target == Some(ExportTarget::Ejabberd) => None,
            TransferRecord::Message(message) => message.is_archived.then(|| archived(message)),
            record => Some(piece_xml(record)),
        })
    }
}

fn items_tags(node: &str) -> Vec<String> {
    vec![within("pubsub", PUBSUB), tag("items", &[("node", Some(node))])]
}

pub(super) fn within(name: &str, namespace: &str) -> String {
    tag(name, &[("xmlns", Some(namespace))])
}

/// A record for which the format has no place.
fn data(record: &TransferRecord) -> NestedXml {
    let mut xml = "<stentor:data>".to_owned();
    escape_text(&to_json(record), &mut xml);
    (Vec::new(), xml + "</stentor:data>")
}

/// A stanza with its namespace.
fn stanza(xml: &str) -> String {
    Element::parse(xml, CLIENT).map(|stanza| serialize(stanza.root())).unwrap_or_default()
}

/// A stanza with its namespace, and from `sender` if it names none. A stanza without a sender would end the import of
/// another server.
fn stanza_from(xml: &str, sender: &str) -> String {
    let mut written = stanza(xml);
    if Element::parse(xml, CLIENT).is_ok_and(|stanza| stanza.attribute("from").is_none()) {
        let mut from = String::new();
        push_attribute("from", sender, &mut from);
        written.insert_str(written.find(' ').unwrap_or(0), &from);
    }
    written
}

fn piece_xml(record: &TransferRecord) -> NestedXml {
    let of_node =
        |list: &str, node: &str| vec![within("pubsub", PUBSUB_OWNER), tag(list, &[("node", Some(node))])];
    let person = |name, jid: &str, state: &str| tag(name, &[("jid", Some(jid)), (name, Some(state))]) + "/>";
    match record {
        TransferRecord::Credentials(credentials) => {
            (Vec::new(), credentials.keys.iter().map(|(hash, scram_keys)| keys(hash, scram_keys)).collect())
        }
        TransferRecord::Contact(contact) => (vec![within("query", ROSTER)], roster_item(contact)),
        TransferRecord::Request { jid, xml } => (Vec::new(), stanza_from(xml, jid)),
        TransferRecord::Blocked(jids) => (vec![within("query", PRIVACY)], block_list(jids)),
        TransferRecord::Private(xml) => (vec![within("query", PRIVATE)], xml.clone()),
        TransferRecord::Card(xml) => (Vec::new(), xml.clone()),
        TransferRecord::Settings { node, fields } => (of_node("configure", node), form(fields)),
        TransferRecord::Affiliation { node, jid, affiliation, .. } => {
            (of_node("affiliations", node), person("affiliation", jid, affiliation))
        }
        TransferRecord::Subscription { node, jid, .. } => {
            (of_node("subscriptions", node), person("subscription", jid, "subscribed"))
        }
        TransferRecord::Item(item) => {
            let start = tag("item", &[("id", Some(&item.id)), ("stentor:published", Some(&stamp(item.at)))]);
            let mut payload = String::new();
            if let Ok(element) = Element::parse(&item.xml, "") {
                element.write_to(PUBSUB, &mut payload);
            }
            (items_tags(&item.node), format!("{start}>{payload}</item>"))
        }
        _ => data(record),
    }
}

pub(super) fn keys(hash: &str, keys: &TransferScramKeys) -> String {
    let mut xml =
        tag("scram-credentials", &[("xmlns", Some(SCRAM)), ("mechanism", Some(&format!("SCRAM-{hash}")))]);
    xml += &format!(">{}", with_text("iter-count", &keys.iterations.to_string()));
    for (name, value) in
        [("salt", &keys.salt), ("server-key", &keys.server_key), ("stored-key", &keys.stored_key)]
    {
        xml += &with_text(name, value);
    }
    if let Some(pair) = &keys.sasl_prepared {
        let keys = [("server-key", Some(&*pair.server_key)), ("stored-key", Some(&*pair.stored_key))];
        xml += &(tag("stentor:sasl-prepared", &keys) + "/>");
    }
    xml + "</scram-credentials>"
}

fn roster_item(contact: &TransferRosterItem) -> String {
    let attributes = [
        ("jid", Some(&*contact.jid)),
        ("name", contact.name.as_deref()),
        ("subscription", Some(contact.subscription())),
        ("ask", contact.asks.then_some("subscribe")),
        ("approved", contact.is_approved.then_some("true")),
    ];
    let groups: String = contact.groups.iter().map(|group| with_text("group", group)).collect();
    format!("{}>{groups}</item>", tag("item", &attributes))
}

/// The block list as the default privacy list (XEP-0191 5).
fn block_list(jids: &[String]) -> String {
    let rule = |(order, jid): (usize, &String)| {
        let order = order.to_string();
        tag(
            "item",
            &[("type", Some("jid")), ("value", Some(jid)), ("action", Some("deny")), ("order", Some(&order))],
        ) + "/>"
    };
    format!(
        "<default name='blocked'/><list name='blocked'>{}</list>",
        jids.iter().enumerate().map(rule).collect::<String>()
    )
}

fn form(fields: &TransferFormFields) -> String {
    let field = |(name, values): (&String, &Vec<String>)| {
        let values: String = values.iter().map(|value| with_text("value", value)).collect();
        format!("{}>{values}</field>", tag("field", &[("var", Some(name))]))
    };
    let kind = format!("<field var='FORM_TYPE' type='hidden'><value>{PUBSUB}#node_config</value></field>");
    format!("<x xmlns='{FORMS}' type='form'>{kind}{}</x>", fields.iter().map(field).collect::<String>())
}

/// The XML of an offline message, with its time and its id in the archive.
fn waiting(message: &TransferMessage, account: &str, domain: &str) -> NestedXml {
    let xml = stanza_from(&message.xml, account);
    let open =
        xml.strip_suffix("</message>").map_or_else(|| format!("{}>", xml.trim_end_matches("/>")), Into::into);
    let delay =
        tag("delay", &[("xmlns", Some(DELAY)), ("from", Some(domain)), ("stamp", Some(&stamp(message.at)))]);
    let id =
        |id| tag("stanza-id", &[("xmlns", Some(STANZA_IDS)), ("by", Some(account)), ("id", Some(id))]) + "/>";
    (
        vec![tag("offline-messages", &[])],
        format!("{open}{delay}/>{}</message>", message.id.as_deref().map(id).unwrap_or_default()),
    )
}

fn archived(message: &TransferMessage) -> NestedXml {
    let result = tag("result", &[("xmlns", Some(MAM)), ("id", message.id.as_deref())]);
    let delay = format!("<delay xmlns='{DELAY}' stamp='{}'/>", stamp(message.at));
    let xml =
        format!("{result}><forwarded xmlns='{FORWARD}'>{delay}{}</forwarded></result>", stanza(&message.xml));
    (vec![within("archive", ARCHIVE)], xml)
}
