//! Reads XEP-0227 1.1, also where other servers deviate from it.

use super::document::{NamespaceScope, OpenTag, PieDocument};
use super::{ARCHIVE, FORMS, FORWARD, MAM, OWN, PIE, PRIVACY, PRIVATE, PUBSUB, PUBSUB_OWNER, ROSTER, SCRAM};
use crate::collector::ImportCollector;
use crate::ejabberd::OTHER_RULE;
use crate::error::{MigrationError, Result};
use crate::limits::INCLUDES_MAX;
use crate::source::entries;
use crate::xml::{self, CLIENT, DELAY, INVALID, serialize};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use stentor_transfer::{
    TransferCredentials, TransferFormFields, TransferKeyPair, TransferMessage, TransferNodeItem,
    TransferOwner, TransferRecord, TransferRosterItem, TransferScramKeys,
};
use stentor_xml::{Element, ElementRef};

const XINCLUDE: &str = "http://www.w3.org/2001/XInclude";
/// The namespaces in which Tigase and Prosody write the state of an account.
const TIGASE: &str = "tigase:xep-0227:user:0";
const PROSODY: &str = "http://prosody.im/protocol/extended-xep0227";
/// The namespace in which Tigase writes a password, in base64.
const TIGASE_PLAIN: &str = "tigase:xep-0227:sasl:0#plain";

/// The elements that can be large, and are read a child at a time.
enum ParentElement {
    Top,
    Server,
    Host,
    /// A user, a room, a group, or the node of a service.
    Owner,
    Roster,
    Private,
    Offline,
    Archive,
    Nodes,
    Items(String),
    /// One person's messages in a room, or items in a node. The archive is incomplete, so it is not imported.
    Authored,
}

struct PieReader<'a> {
    collector: &'a ImportCollector<'a>,
    /// The folder that includes and files must be in.
    folder: PathBuf,
    includes: Cell<usize>,
    /// True if this server has written it.
    is_own: Cell<bool>,
}

/// Reads a file. Returns true if this server has written it.
pub(crate) fn read_file(path: &Path, collector: &ImportCollector<'_>) -> Result<bool> {
    let path = path.canonicalize().map_err(MigrationError::for_file(path))?;
    let folder = path.parent().unwrap_or(&path).to_owned();
    let pie_reader = PieReader { collector, folder, includes: Cell::new(0), is_own: Cell::new(false) };
    pie_reader.read_document(&path, &ParentElement::Top, &TransferOwner::Host(String::new()))?;
    Ok(pie_reader.is_own.get())
}

/// Reads the main files in a folder, which include the others.
pub(crate) fn read_folder(folder: &Path, collector: &ImportCollector<'_>) -> Result<bool> {
    let mut is_own = None;
    for path in entries(folder)?.iter().filter(|path| path.extension().is_some_and(|ending| ending == "xml"))
    {
        if PieDocument::open(path)?
            .next_child(&NamespaceScope::new())?
            .is_some_and(|root| root.start.name() == "server-data")
        {
            is_own = Some(read_file(path, collector)?);
        }
    }
    is_own.ok_or_else(|| {
        MigrationError::unreadable(
            folder.display(),
            "this is not a Prosody data folder, and it contains no XEP-0227 file",
        )
    })
}

impl PieReader<'_> {
    fn read_document(&self, path: &Path, parent: &ParentElement, owner: &TransferOwner) -> Result {
        let mut document = PieDocument::open(path)?;
        let root = document
            .next_child(&NamespaceScope::new())?
            .ok_or_else(|| document.unreadable("it has no element"))?;
        self.read_element(&mut document, root, parent, owner)?;
        while let Some(root) = document.next_root()? {
            self.read_element(&mut document, root, parent, owner)?;
        }
        Ok(())
    }

    /// The path that a document names, if it is in the export's folder.
    fn resolve_path(&self, document: &PieDocument, name: &str) -> Result<PathBuf> {
        let beside = document.path.with_file_name("").join(name);
        // Tigase's paths begin at the top folder.
        let from_top = self.folder.join(name);
        let path = if !beside.exists() && from_top.exists() { from_top } else { beside };
        let path = path.canonicalize().map_err(MigrationError::for_file(&path))?;
        if path.starts_with(&self.folder) {
            Ok(path)
        } else {
            Err(document.unreadable("it includes a file outside its folder"))
        }
    }

    fn read_element(
        &self,
        document: &mut PieDocument,
        tag: OpenTag,
        parent: &ParentElement,
        owner: &TransferOwner,
    ) -> Result {
        let start = &tag.start;
        let attribute = |name| start.attribute(name).unwrap_or_default().to_owned();
        let (inner, owner) = match (parent, start.name(), start.namespace()) {
            (ParentElement::Server | ParentElement::Host | ParentElement::Owner, "include", XINCLUDE) => {
                let path =
                    self.resolve_path(document, &percent_decode_str(&attribute("href")).decode_utf8_lossy())?;
                if self.includes.replace(self.includes.get() + 1) >= INCLUDES_MAX {
                    return Err(document.unreadable("its files include each other too deeply"));
                }
                self.read_document(&path, parent, owner)?;
                self.includes.set(self.includes.get() - 1);
                return document.read_element(tag).map(drop);
            }
            (ParentElement::Top, "server-data", PIE | "http://www.xmpp.org/extensions/xep-0227.html#ns") => {
                self.is_own.set(tag.scope.values().any(|namespace| namespace == OWN));
                (ParentElement::Server, owner.clone())
            }
            (ParentElement::Top, "Openfire", _) => {
                return Err(
                    document.unreadable("this is Openfire's own format. Let its plugin write XEP-0227")
                );
            }
            (ParentElement::Top, ..) => {
                return Err(
                    document.unreadable("this is not a XEP-0227 export: its root element is not server-data")
                );
            }
            (ParentElement::Server, "host", _) => {
                (ParentElement::Host, TransferOwner::Host(attribute("jid")))
            }
            (ParentElement::Host, "user", _) => {
                (ParentElement::Owner, self.read_user(start, owner.domain())?)
            }
            (ParentElement::Host, "room", OWN) => {
                (ParentElement::Owner, TransferOwner::Room(attribute("jid")))
            }
            (ParentElement::Host, "group", OWN) => {
                (ParentElement::Owner, TransferOwner::Group(attribute("jid")))
            }
            (ParentElement::Host, "node", OWN) => (
                ParentElement::Owner,
                TransferOwner::Node { service: attribute("service"), name: attribute("name") },
            ),
            (ParentElement::Host, "messages" | "items", OWN) => (ParentElement::Authored, owner.clone()),
            (ParentElement::Owner, "query", ROSTER) => (ParentElement::Roster, owner.clone()),
            (ParentElement::Owner, "query", PRIVATE) => (ParentElement::Private, owner.clone()),
            (ParentElement::Owner, "offline-messages", _) => (ParentElement::Offline, owner.clone()),
            (ParentElement::Owner, "archive", ARCHIVE) => (ParentElement::Archive, owner.clone()),
            (ParentElement::Owner, "pubsub", PUBSUB | PUBSUB_OWNER) => (ParentElement::Nodes, owner.clone()),
            (ParentElement::Nodes, "items", _) => (ParentElement::Items(attribute("node")), owner.clone()),
            _ => {
                let name = start.name().to_owned();
                return match document.read_element(tag)? {
                    Some(element) => self.read_leaf(document, element, parent, owner),
                    None => self.collector.report_omitted(owner, &format!("the element {name}: {INVALID}")),
                };
            }
        };
        while let Some(child) = if tag.is_empty { None } else { document.next_child(&tag.scope)? } {
            self.read_element(document, child, &inner, &owner)?;
        }
        Ok(())
    }

    fn read_user(&self, user: &Element, host: &str) -> Result<TransferOwner> {
        let name = user.attribute("name").unwrap_or_default();
        let password = user.attribute("password");
        let owner = TransferOwner::Account(format!("{name}@{host}"));
        for attribute in user.root().attributes() {
            match (attribute.namespace, attribute.name, attribute.value) {
                ("", "name" | "password", _) | (TIGASE, "status", "active" | "vip" | "paid") => {}
                (TIGASE, "status", status) => {
                    self.collector.add(&owner, TransferRecord::suspension(Some(status.to_owned())))?;
                }
                (PROSODY, "disabled", _) => self.collector.add(&owner, TransferRecord::suspension(None))?,
                (_, name, _) => {
                    self.collector
                        .report_omitted(&owner, &format!("the attribute {name} of an account is not read"))?;
                }
            }
        }
        // Openfire writes the name if it does not know the password.
        if password == Some(name) {
            self.collector.report_omitted(
                &owner,
                "passwords: it is the account's name, which stands for an unknown one",
            )?;
        }
        match password.filter(|password| *password != name) {
            Some(password) => self.collector.add_password(&owner, password)?,
            None => {
                self.collector.add(&owner, TransferRecord::Credentials(TransferCredentials::default()))?
            }
        }
        Ok(owner)
    }

    fn read_leaf(
        &self,
        document: &PieDocument,
        element: Element,
        parent: &ParentElement,
        owner: &TransferOwner,
    ) -> Result {
        let collector = self.collector;
        let root = element.root();
        let attribute = |name| root.attribute(name).unwrap_or_default().to_owned();
        // Prosody leaves stanzas in the namespace of the file.
        let stanza = || client_stanza(root, PIE);
        match (parent, root.name(), root.namespace()) {
            (ParentElement::Authored, ..) => Ok(()),
            (ParentElement::Host | ParentElement::Owner, "data", OWN) => {
                match serde_json::from_str(&root.text()) {
                    Ok(TransferRecord::File { slot, path, name }) => collector.add_file(
                        owner,
                        &slot,
                        name.as_deref(),
                        &self.resolve_path(document, &path)?,
                    ),
                    Ok(record) => collector.add(owner, record),
                    Err(_) => Err(document.unreadable("it has data that is damaged, or of a later version")),
                }
            }
            (ParentElement::Owner, "scram-credentials", SCRAM) => collector.add_scram_keys(owner, keys(root)),
            (ParentElement::Owner, "plain-credentials", TIGASE_PLAIN) => {
                let encoded = root.child("password", TIGASE_PLAIN).map(|password| password.text());
                let decoded = encoded.and_then(|encoded| STANDARD.decode(encoded.trim()).ok());
                match decoded.and_then(|bytes| String::from_utf8(bytes).ok()) {
                    Some(password) => collector.add_password(owner, &password),
                    None => collector.report_omitted(owner, "passwords: it is not UTF-8 in base64"),
                }
            }
            (ParentElement::Owner, "vCard", _) => collector.add(owner, TransferRecord::Card(serialize(root))),
            (ParentElement::Owner, "query", PRIVACY) => self.read_privacy(root, owner),
            (ParentElement::Owner, "presence", _) if root.attribute("type") == Some("subscribe") => {
                let jid = attribute("from").split('/').next().unwrap_or_default().to_owned();
                collector.add(owner, TransferRecord::Request { jid, xml: stanza() })
            }
            (ParentElement::Roster, "item", _) => {
                collector.add(owner, TransferRecord::Contact(contact(root)))
            }
            (ParentElement::Private, ..) => collector.add(owner, TransferRecord::Private(serialize(root))),
            (ParentElement::Offline, "message", _) => collector.add_offline(owner, None, stanza()),
            (ParentElement::Archive, "result", MAM) => match archived(root) {
                Some(message) => collector.add_archived(owner, message),
                None => collector.report_omitted(owner, "archived messages: the result has no message"),
            },
            (ParentElement::Nodes, "configure", _) => collector
                .add(owner, TransferRecord::Settings { node: attribute("node"), fields: fields(root) }),
            (ParentElement::Nodes, "affiliations" | "subscriptions", _) => root
                .children()
                .filter_map(|child| person(&attribute("node"), child))
                .try_for_each(|record| collector.add(owner, record)),
            (ParentElement::Items(node), "item", _) => {
                let at = root.attribute_in(OWN, "published").and_then(xml::milliseconds).unwrap_or(0);
                let publisher = root.attribute("publisher").map(Into::into);
                let xml = root.children().next().map(serialize);
                let xml = xml.unwrap_or_default();
                let item = TransferNodeItem { node: node.clone(), id: attribute("id"), at, publisher, xml };
                collector.add(owner, TransferRecord::Item(item))
            }
            (_, name, namespace) => {
                collector.report_omitted(owner, &format!("the element {name} in {namespace} is not read"))
            }
        }
    }

    /// The block list is the part of the default list that denies everything to an address (XEP-0191 5).
    fn read_privacy(&self, query: ElementRef<'_>, owner: &TransferOwner) -> Result {
        let default = query.child("default", PRIVACY).and_then(|default| default.attribute("name"));
        let mut blocked = Vec::new();
        for list in query.children().filter(|list| list.name() == "list") {
            for rule in list.children() {
                let kind = (rule.attribute("type"), rule.attribute("action"), rule.children().count());
                if list.attribute("name") == default
                    && kind == (Some("jid"), Some("deny"), 0)
                    && let Some(jid) = rule.attribute("value")
                {
                    blocked.push(jid.to_owned());
                } else {
                    self.collector.report_omitted(owner, OTHER_RULE)?;
                }
            }
        }
        if blocked.is_empty() { Ok(()) } else { self.collector.add(owner, TransferRecord::Blocked(blocked)) }
    }
}

fn keys(credentials: ElementRef<'_>) -> TransferScramKeys {
    let text =
        |name| credentials.child(name, SCRAM).map(|child| child.text().trim().to_owned()).unwrap_or_default();
    let mut values = ["salt", "stored-key", "server-key"].map(text);
    // ejabberd writes all three in base64 twice. The key's length shows that.
    if STANDARD.decode(text("stored-key")).is_ok_and(|key| [28, 44, 88].contains(&key.len())) {
        values = values
            .map(|value| String::from_utf8_lossy(&STANDARD.decode(value).unwrap_or_default()).into_owned());
    }
    let [salt, stored_key, server_key] = values;
    let other = |name| Some(credentials.child("sasl-prepared", OWN)?.attribute(name)?.to_owned());
    let sasl_prepared = other("stored-key")
        .zip(other("server-key"))
        .map(|(stored_key, server_key)| TransferKeyPair { stored_key, server_key });
    TransferScramKeys {
        salt,
        iterations: text("iter-count").parse().unwrap_or(0),
        stored_key,
        server_key,
        sasl_prepared,
    }
}

fn contact(item: ElementRef<'_>) -> TransferRosterItem {
    TransferRosterItem {
        name: item.attribute("name").map(Into::into),
        groups: item.children().filter(|child| child.name() == "group").map(ElementRef::text).collect(),
        asks: item.attribute("ask") == Some("subscribe"),
        is_approved: matches!(item.attribute("approved"), Some("true" | "1")),
        ..TransferRosterItem::new(
            item.attribute("jid").unwrap_or_default(),
            item.attribute("subscription").unwrap_or_default(),
        )
    }
}

/// The XML of a stanza, in `jabber:client` if it has inherited `outer` from the element around it. If the stanza
/// declares its namespace, elements in `outer` are payload, such as a forwarded message, and stay as they are.
fn client_stanza(stanza: ElementRef<'_>, outer: &str) -> String {
    if stanza.namespace() != outer {
        return serialize(stanza);
    }
    serialize(stanza.to_element().with_namespace(outer, CLIENT).root())
}

fn archived(result: ElementRef<'_>) -> Option<TransferMessage> {
    let forwarded = result.child("forwarded", FORWARD)?;
    let at = forwarded.child("delay", DELAY).and_then(|delay| xml::milliseconds(delay.attribute("stamp")?));
    let message = forwarded.children().find(|child| child.name() == "message")?;
    let xml = client_stanza(message, FORWARD);
    let id = result.attribute("id").map(Into::into);
    Some(TransferMessage { id, at: at.unwrap_or(0), xml, is_archived: true, ..TransferMessage::default() })
}

/// The fields that have a value. Prosody writes those empty that have its default.
fn fields(configure: ElementRef<'_>) -> TransferFormFields {
    let field = |field: ElementRef<'_>| {
        let values = field.children().filter(|child| child.name() == "value").map(ElementRef::text);
        let values: Vec<String> = values.filter(|value| !value.is_empty()).collect();
        Some((
            field.attribute("var").filter(|name| *name != "FORM_TYPE" && !values.is_empty())?.to_owned(),
            values,
        ))
    };
    configure.child("x", FORMS).into_iter().flat_map(ElementRef::children).filter_map(field).collect()
}

fn person(node: &str, person: ElementRef<'_>) -> Option<TransferRecord> {
    let node = node.to_owned();
    let jid = person.attribute("jid")?.to_owned();
    Some(match (person.attribute("affiliation"), person.attribute("subscription")) {
        (Some(affiliation), _) => TransferRecord::Affiliation {
            node,
            jid,
            affiliation: affiliation.to_owned(),
            nick: None,
            reason: None,
        },
        (None, Some("none")) => return None,
        (None, state) => {
            TransferRecord::Subscription { node, jid, is_pending: state == Some("pending"), is_paused: false }
        }
    })
}
