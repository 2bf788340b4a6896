//! Reads XEP-0227 1.1, also where other servers deviate from it.

use super::document::{Document, Scope, Tag};
use super::{ARCHIVE, FORMS, FORWARD, MAM, OWN, PIE, PRIVACY, PRIVATE, PUBSUB, PUBSUB_OWNER, ROSTER, SCRAM};
use crate::collector::Collector;
use crate::ejabberd::OTHER_RULE;
use crate::error::{Error, Result};
use crate::limits::INCLUDES_MAX;
use crate::source::entries;
use crate::xml::{self, CLIENT, DELAY, INVALID, text_of};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use stentor_transfer::{Contact, Credentials, Fields, Item, KeyPair, Keys, Message, Owner, Piece};
use stentor_xml::{Element, Node};

const XINCLUDE: &str = "http://www.w3.org/2001/XInclude";
/// The namespaces in which Tigase and Prosody write the state of an account.
const TIGASE: &str = "tigase:xep-0227:user:0";
const PROSODY: &str = "http://prosody.im/protocol/extended-xep0227";

/// The elements that can be large, and are read a child at a time.
enum Within {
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
}

struct Export<'a> {
    collector: &'a Collector<'a>,
    /// The folder that includes and files must be in.
    folder: PathBuf,
    includes: Cell<usize>,
    /// True if this server has written it.
    is_own: Cell<bool>,
}

/// Reads a file. Returns true if this server has written it.
pub(crate) fn read_file(path: &Path, collector: &Collector<'_>) -> Result<bool> {
    let path = path.canonicalize().map_err(Error::of_file(path))?;
    let folder = path.parent().unwrap_or(&path).to_owned();
    let export = Export { collector, folder, includes: Cell::new(0), is_own: Cell::new(false) };
    export.file(&path, &Within::Top, &Owner::Host(String::new()))?;
    Ok(export.is_own.get())
}

/// Reads the main files in a folder, which include the others.
pub(crate) fn read_folder(folder: &Path, collector: &Collector<'_>) -> Result<bool> {
    let mut is_own = None;
    for path in entries(folder)?.iter().filter(|path| path.extension().is_some_and(|ending| ending == "xml"))
    {
        if Document::open(path)?.child(&Scope::new())?.is_some_and(|root| root.start.name() == "server-data")
        {
            is_own = Some(read_file(path, collector)?);
        }
    }
    is_own.ok_or_else(|| {
        Error::unreadable(folder.display(), "this is no data folder of Prosody, and has no file of XEP-0227")
    })
}

impl Export<'_> {
    fn file(&self, path: &Path, within: &Within, owner: &Owner) -> Result {
        let mut document = Document::open(path)?;
        let root = document.child(&Scope::new())?.ok_or_else(|| document.unreadable("it has no element"))?;
        self.element(&mut document, root, within, owner)
    }

    /// The path that a document names, if it is in the export's folder.
    fn path(&self, document: &Document, name: &str) -> Result<PathBuf> {
        let beside = document.path.with_file_name("").join(name);
        // Tigase's paths begin at the top folder.
        let path =
            Some(self.folder.join(name)).filter(|it| !beside.exists() && it.exists()).unwrap_or(beside);
        let path = path.canonicalize().map_err(Error::of_file(&path))?;
        if path.starts_with(&self.folder) {
            Ok(path)
        } else {
            Err(document.unreadable("it names a file outside its folder"))
        }
    }

    fn element(&self, document: &mut Document, tag: Tag, within: &Within, owner: &Owner) -> Result {
        let start = &tag.start;
        let attribute = |name| start.attribute(name).unwrap_or_default().to_owned();
        let (inner, owner) = match (within, start.name(), start.namespace()) {
            (Within::Server | Within::Host | Within::Owner, "include", XINCLUDE) => {
                let path =
                    self.path(document, &percent_decode_str(&attribute("href")).decode_utf8_lossy())?;
                if self.includes.replace(self.includes.get() + 1) >= INCLUDES_MAX {
                    return Err(document.unreadable("its files include each other too deeply"));
                }
                self.file(&path, within, owner)?;
                self.includes.set(self.includes.get() - 1);
                return document.whole(tag).map(drop);
            }
            (Within::Top, "server-data", PIE | "http://www.xmpp.org/extensions/xep-0227.html#ns") => {
                self.is_own.set(tag.scope.values().any(|namespace| namespace == OWN));
                (Within::Server, owner.clone())
            }
            (Within::Top, "Openfire", _) => {
                return Err(
                    document.unreadable("this is Openfire's own format. Let its plugin write XEP-0227")
                );
            }
            (Within::Top, ..) => {
                return Err(document.unreadable("this is no XEP-0227: its root is not server-data"));
            }
            (Within::Server, "host", _) => (Within::Host, Owner::Host(attribute("jid"))),
            (Within::Host, "user", _) => (Within::Owner, self.user(start, owner.domain())?),
            (Within::Host, "room", OWN) => (Within::Owner, Owner::Room(attribute("jid"))),
            (Within::Host, "group", OWN) => (Within::Owner, Owner::Group(attribute("jid"))),
            (Within::Host, "node", OWN) => {
                (Within::Owner, Owner::Node { service: attribute("service"), name: attribute("name") })
            }
            (Within::Owner, "query", ROSTER) => (Within::Roster, owner.clone()),
            (Within::Owner, "query", PRIVATE) => (Within::Private, owner.clone()),
            (Within::Owner, "offline-messages", _) => (Within::Offline, owner.clone()),
            (Within::Owner, "archive", ARCHIVE) => (Within::Archive, owner.clone()),
            (Within::Owner, "pubsub", PUBSUB | PUBSUB_OWNER) => (Within::Nodes, owner.clone()),
            (Within::Nodes, "items", _) => (Within::Items(attribute("node")), owner.clone()),
            _ => {
                let name = start.name().to_owned();
                return match document.whole(tag)? {
                    Some(element) => self.leaf(document, element, within, owner),
                    None => self.collector.leave_out(owner, &format!("the element {name}: {INVALID}")),
                };
            }
        };
        while let Some(child) = if tag.is_empty { None } else { document.child(&tag.scope)? } {
            self.element(document, child, &inner, &owner)?;
        }
        Ok(())
    }

    fn user(&self, user: &Element, host: &str) -> Result<Owner> {
        let (name, password) = (user.attribute("name").unwrap_or_default(), user.attribute("password"));
        let owner = Owner::Account(format!("{name}@{host}"));
        for attribute in user.root().attributes() {
            match (attribute.namespace, attribute.name, attribute.value) {
                ("", "name" | "password", _) | (TIGASE, "status", "active" | "vip" | "paid") => {}
                (TIGASE, "status", status) => {
                    self.collector.add(&owner, Piece::Disabled { reason: Some(status.to_owned()) })?;
                }
                (PROSODY, "disabled", _) => self.collector.add(&owner, Piece::Disabled { reason: None })?,
                (_, name, _) => {
                    self.collector
                        .leave_out(&owner, &format!("the attribute {name} of an account is not read"))?;
                }
            }
        }
        // Openfire writes the name if it does not know the password.
        if password == Some(name) {
            self.collector
                .leave_out(&owner, "passwords: it is the account's name, which stands for an unknown one")?;
        }
        match password.filter(|password| *password != name) {
            Some(password) => self.collector.password(&owner, password)?,
            None => self.collector.add(&owner, Piece::Credentials(Credentials::default()))?,
        }
        Ok(owner)
    }

    fn leaf(&self, document: &Document, element: Element, within: &Within, owner: &Owner) -> Result {
        let (collector, root) = (self.collector, element.root());
        let attribute = |name| root.attribute(name).unwrap_or_default().to_owned();
        // Prosody leaves stanzas in the namespace of the file.
        let stanza = || text_of(element.clone().with_namespace(PIE, CLIENT).root());
        match (within, root.name(), root.namespace()) {
            (Within::Host | Within::Owner, "data", OWN) => match serde_json::from_str(&root.text()) {
                Ok(Piece::File { slot, path }) => collector.file(owner, &slot, &self.path(document, &path)?),
                Ok(piece) => collector.add(owner, piece),
                Err(_) => Err(document.unreadable("it has data that is damaged, or of a later version")),
            },
            (Within::Owner, "scram-credentials", SCRAM) => collector.keys(owner, keys(root)),
            (Within::Owner, "vCard", _) => collector.add(owner, Piece::Card(text_of(root))),
            (Within::Owner, "query", PRIVACY) => self.privacy(root, owner),
            (Within::Owner, "presence", _) if root.attribute("type") == Some("subscribe") => {
                let jid = attribute("from").split('/').next().unwrap_or_default().to_owned();
                collector.add(owner, Piece::Request { jid, xml: stanza() })
            }
            (Within::Roster, "item", _) => collector.add(owner, Piece::Contact(contact(root))),
            (Within::Private, ..) => collector.add(owner, Piece::Private(text_of(root))),
            (Within::Offline, "message", _) => collector.waiting(owner, None, stanza()),
            (Within::Archive, "result", MAM) => match archived(root) {
                Some(message) => collector.archived(owner, message),
                None => collector.leave_out(owner, "archived messages: the result has no message"),
            },
            (Within::Nodes, "configure", _) => {
                collector.add(owner, Piece::Settings { node: attribute("node"), fields: fields(root) })
            }
            (Within::Nodes, "affiliations" | "subscriptions", _) => root
                .children()
                .filter_map(|child| person(&attribute("node"), child))
                .try_for_each(|it| collector.add(owner, it)),
            (Within::Items(node), "item", _) => {
                let at = root.attribute_in(OWN, "published").and_then(xml::milliseconds).unwrap_or(0);
                let (publisher, xml) =
                    (root.attribute("publisher").map(Into::into), root.children().next().map(text_of));
                let xml = xml.unwrap_or_default();
                let item = Item { node: node.clone(), id: attribute("id"), at, publisher, xml };
                collector.add(owner, Piece::Item(item))
            }
            (_, name, namespace) => {
                collector.leave_out(owner, &format!("the element {name} in {namespace} is not read"))
            }
        }
    }

    /// The block list is the part of the default list that denies everything to an address (XEP-0191 5).
    fn privacy(&self, query: Node<'_>, owner: &Owner) -> Result {
        let default = query.child("default", PRIVACY).and_then(|default| default.attribute("name"));
        let mut blocked = Vec::new();
        for list in query.children().filter(|list| list.name() == "list") {
            for rule in list.children() {
                let kind = (rule.attribute("type"), rule.attribute("action"), rule.children().count());
                match rule
                    .attribute("value")
                    .filter(|_| list.attribute("name") == default && kind == (Some("jid"), Some("deny"), 0))
                {
                    Some(jid) => blocked.push(jid.to_owned()),
                    None => self.collector.leave_out(owner, OTHER_RULE)?,
                }
            }
        }
        if blocked.is_empty() { Ok(()) } else { self.collector.add(owner, Piece::Blocked(blocked)) }
    }
}

fn keys(credentials: Node<'_>) -> Keys {
    let text =
        |name| credentials.child(name, SCRAM).map(|it| it.text().trim().to_owned()).unwrap_or_default();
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
        .map(|(stored_key, server_key)| KeyPair { stored_key, server_key });
    Keys { salt, iterations: text("iter-count").parse().unwrap_or(0), stored_key, server_key, sasl_prepared }
}

fn contact(item: Node<'_>) -> Contact {
    Contact {
        name: item.attribute("name").map(Into::into),
        groups: item.children().filter(|child| child.name() == "group").map(Node::text).collect(),
        asks: item.attribute("ask") == Some("subscribe"),
        is_approved: matches!(item.attribute("approved"), Some("true" | "1")),
        ..Contact::new(
            item.attribute("jid").unwrap_or_default(),
            item.attribute("subscription").unwrap_or_default(),
        )
    }
}

fn archived(result: Node<'_>) -> Option<Message> {
    let forwarded = result.child("forwarded", FORWARD)?;
    let at = forwarded.child("delay", DELAY).and_then(|delay| xml::milliseconds(delay.attribute("stamp")?));
    let message = forwarded.children().find(|child| child.name() == "message")?.to_element();
    let xml = text_of(message.with_namespace(FORWARD, CLIENT).root());
    let id = result.attribute("id").map(Into::into);
    Some(Message { id, at: at.unwrap_or(0), xml, is_archived: true, ..Message::default() })
}

/// The fields that have a value. Prosody writes those empty that have its default.
fn fields(configure: Node<'_>) -> Fields {
    let field = |field: Node<'_>| {
        let values = field.children().filter(|child| child.name() == "value").map(Node::text);
        let values: Vec<String> = values.filter(|value| !value.is_empty()).collect();
        Some((
            field.attribute("var").filter(|name| *name != "FORM_TYPE" && !values.is_empty())?.to_owned(),
            values,
        ))
    };
    configure.child("x", FORMS).into_iter().flat_map(Node::children).filter_map(field).collect()
}

fn person(node: &str, person: Node<'_>) -> Option<Piece> {
    let (node, jid) = (node.to_owned(), person.attribute("jid")?.to_owned());
    Some(match (person.attribute("affiliation"), person.attribute("subscription")) {
        (Some(affiliation), _) => {
            Piece::Affiliation { node, jid, affiliation: affiliation.to_owned(), nick: None, reason: None }
        }
        (None, Some("none")) => return None,
        (None, state) => {
            Piece::Subscription { node, jid, is_pending: state == Some("pending"), is_paused: false }
        }
    })
}
