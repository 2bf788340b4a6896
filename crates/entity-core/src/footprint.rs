//! The data that a stanza reads or changes, and the resulting dependencies between the stanzas of one sender.
//!
//! An account keeps its clients' stanzas in order by these rules, and [`crate::InboundQueue`] those of other servers and
//! components (`docs/decisions/0050-stanza-order.md`).

use crate::node_model::{action_element, address};
use crate::stanza::rfc_6121_subscriptions::changes_subscription;
use crate::{Hosts, RouteTarget};
use stentor_engine::EntityKey;
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, StanzaKind, ns};

/// The namespaces of the requests that a room has finished before it handles its next stanza.
const IMMEDIATE_AT_ROOMS: &[&str] =
    &[ns::DISCO_INFO, ns::DISCO_ITEMS, ns::MUC_ADMIN, ns::MUC_OWNER, ns::MUCSUB, ns::PING, ns::REGISTER];

/// The data that a stanza reads or changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The sender's account or server, except for the roster and the block list. It names the subject of a request,
    /// if that is known. Otherwise the request can concern anything.
    Account(Option<Box<str>>),
    /// The roster and its subscriptions, which decide what the sender may read elsewhere. It names the contact whose
    /// subscription changes, if there is one.
    Roster(Option<BareJid>),
    /// The block list, which decides whether a response is delivered.
    Blocklist,
    /// The offline messages, which available presence reads from the store and delivers.
    OfflineMessages,
    /// Another account, a room or a node of this server.
    Entity(EntityKey),
    /// The client's messages that this room has not confirmed. They are only tracked while its stream waits for them.
    RoomMessages(EntityKey),
    /// The rooms that the client is in. Its unavailable presence leaves all of them.
    JoinedRooms,
    /// A service's lists of its rooms or nodes.
    Directory(BareJid),
    /// Nothing that a request to this server reads or changes.
    Unrelated,
}

impl Scope {
    /// True if the response has to come from another entity than the sender's account.
    pub fn is_other_entity(&self) -> bool {
        matches!(self, Self::Entity(_) | Self::RoomMessages(_) | Self::Directory(_) | Self::Roster(Some(_)))
    }
}

/// The kind of a stanza's access to its scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A request that changes nothing.
    Read,
    /// Any other request, or presence.
    Write,
    /// A message. It changes its scope, and the sender's archive.
    Message,
    /// A request to enter a room.
    Join,
    /// A subscription to a node. It takes effect at once, and then reads the last item.
    Subscribe,
}

/// The scope of a stanza, and its access to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// The data.
    pub scope: Scope,
    /// The kind of access to the data.
    pub access: Access,
    /// True if its recipient may handle later stanzas first, because it waits for the store or for another entity.
    is_deferred: bool,
}

impl Footprint {
    /// The footprint of a stanza that its recipient finishes before the next one.
    pub fn immediate(scope: Scope, access: Access) -> Self {
        Self { scope, access, is_deferred: false }
    }

    /// The footprint of a stanza for which all later ones to its recipient have to wait.
    pub fn deferred(scope: Scope, access: Access) -> Self {
        Self { scope, access, is_deferred: true }
    }

    /// The footprint of a stanza. `sender` is a client's account, or another domain. `None` for the response to a request.
    pub fn of(stanza: &Stanza, sender: &EntityKey, hosts: &Hosts) -> Option<Self> {
        let recipient = match stanza.to().map(|to| (to, hosts.resolve(to))) {
            Some((_, RouteTarget::Server)) if matches!(sender, EntityKey::Domain(_)) => Scope::Unrelated,
            None | Some((_, RouteTarget::Server)) => Scope::Account(None),
            Some((to, RouteTarget::Entity(key))) if to.is_bare() && key == *sender => Scope::Account(None),
            Some((_, RouteTarget::Entity(EntityKey::Domain(_)) | RouteTarget::Unroutable)) => {
                Scope::Unrelated
            }
            Some((_, RouteTarget::Entity(EntityKey::Service(service)))) => Scope::Directory(service),
            Some((_, RouteTarget::Entity(key))) => Scope::Entity(key),
        };
        match (stanza.kind(), stanza.iq_type()) {
            (StanzaKind::Message, _) => Some(Self::of_message(stanza, recipient, hosts)),
            (StanzaKind::Presence, _) => Some(Self::of_presence(stanza, recipient)),
            (StanzaKind::Iq, IqType::Get | IqType::Set) => Self::of_request(stanza, recipient, hosts),
            (StanzaKind::Iq, IqType::Result | IqType::Error) => None,
        }
    }

    fn of_message(message: &Stanza, recipient: Scope, hosts: &Hosts) -> Self {
        let scope = match recipient {
            Scope::Entity(EntityKey::Room(_)) => recipient,
            Scope::Directory(service) => {
                Scope::Entity(hosts.handler_key(message, EntityKey::Service(service)))
            }
            _ => Scope::Unrelated,
        };
        Self::immediate(scope, Access::Message)
    }

    fn of_presence(presence: &Stanza, recipient: Scope) -> Self {
        match recipient {
            _ if changes_subscription(presence.presence_type()) => {
                Self::immediate(Scope::Roster(presence.to().map(Jid::to_bare)), Access::Write)
            }
            Scope::Entity(EntityKey::Room(_)) if presence.has_child("x", ns::MUC) => {
                Self::immediate(recipient, Access::Join)
            }
            Scope::Entity(EntityKey::Room(_)) => Self::immediate(recipient, Access::Write),
            _ if presence.to().is_none() && presence.presence_type() == PresenceType::Unavailable => {
                Self::immediate(Scope::JoinedRooms, Access::Write)
            }
            _ => Self::immediate(Scope::Unrelated, Access::Write),
        }
    }

    fn of_request(request: &Stanza, recipient: Scope, hosts: &Hosts) -> Option<Self> {
        let payload = request.children().next()?;
        let namespace = payload.namespace;
        // XEP-0313 sends its queries with the type `set`.
        let is_archive_query = (payload.name, namespace) == ("query", ns::ARCHIVE);
        let access =
            if request.iq_type() == IqType::Get || is_archive_query { Access::Read } else { Access::Write };
        let is_to_client = request.to().is_some_and(|to| !to.is_bare());
        Some(match recipient {
            Scope::Account(_) if namespace == ns::ROSTER => {
                Self::immediate(Scope::Roster(removed_contact(request)), access)
            }
            Scope::Account(_) if namespace == ns::BLOCKING => Self::deferred(Scope::Blocklist, access),
            Scope::Account(_) => Self::deferred(Scope::Account(subject(request, namespace)), access),
            _ if is_to_client => Self::immediate(Scope::Unrelated, access),
            Scope::Entity(EntityKey::Room(_)) if IMMEDIATE_AT_ROOMS.contains(&namespace) => {
                Self::immediate(recipient, access)
            }
            Scope::Directory(service) => Self::of_service_request(request, service, access, hosts)?,
            _ => Self::deferred(recipient, access),
        })
    }

    fn of_service_request(request: &Stanza, service: BareJid, access: Access, hosts: &Hosts) -> Option<Self> {
        let payload = request.payload()?;
        let action = action_element(&payload).map_or("", |action| action.name());
        let name =
            if hosts.is_pubsub_service(service.domain()) { address::named_node(&payload) } else { None };
        let node = name.and_then(|name| address::node_address(&service, name));
        Some(match node.map(|node| Scope::Entity(EntityKey::Node(node))) {
            // The service passes a creation on to the node, and the node reads items from the store.
            Some(node) if matches!(action, "create" | "items") => Self::deferred(node, access),
            Some(node) if action == "subscribe" => Self::immediate(node, Access::Subscribe),
            Some(node) => Self::immediate(node, access),
            None if matches!(payload.namespace(), ns::DISCO_INFO | ns::PING) => {
                Self::immediate(Scope::Unrelated, access)
            }
            None => Self::deferred(Scope::Directory(service), access),
        })
    }

    /// True if the result of either stanza could change, unless this one waits until the `earlier` one is finished.
    pub fn depends_on(&self, earlier: &Self) -> bool {
        use Scope::{
            Account, Blocklist, Directory, Entity, JoinedRooms, OfflineMessages, RoomMessages, Roster,
            Unrelated,
        };
        if (earlier.access, self.access) == (Access::Read, Access::Read) {
            return false;
        }
        match (&earlier.scope, &self.scope) {
            (RoomMessages(awaited), Entity(room)) if awaited == room => true,
            (RoomMessages(_), _) => self.access != Access::Message,
            (Account(first), Account(second)) => first.is_none() || second.is_none() || first == second,
            (Account(first), _) if earlier.access == Access::Write => {
                first.is_none() || self.access != Access::Read
            }
            (Account(_), later) => *later == Blocklist || self.access == Access::Message,
            (_, Blocklist) => self.access == Access::Write,
            // A message that the client gets in a page of the archive is no longer delivered to it.
            (OfflineMessages, Account(subject)) => subject.as_deref() == Some(ns::ARCHIVE),
            // Later presence can end the delivery.
            (OfflineMessages, JoinedRooms | Unrelated) => self.access == Access::Write,
            // The contact's account may respond at once, which changes the roster.
            (Roster(first), Roster(second)) => {
                self.access == Access::Read || first.is_some() && first == second
            }
            (Entity(EntityKey::Room(_)), JoinedRooms) => earlier.is_deferred,
            // Accounts and nodes check the sender's subscription.
            (Roster(_), Entity(EntityKey::Node(_))) => true,
            (Entity(EntityKey::User(_) | EntityKey::Node(_)), Roster(_)) => self.access == Access::Write,
            (Entity(first), Entity(second)) if first == second => match (earlier.access, self.access) {
                _ if earlier.is_deferred => true,
                // It goes through the service, and in a cluster that path can be the faster one.
                _ if self.is_creation() => true,
                (Access::Subscribe, later) => later != Access::Read,
                // The account would take the room's error for earlier presence as the refusal of the join.
                (earlier, Access::Join) => earlier != Access::Read,
                _ => false,
            },
            // A creation counts the nodes that its sender still has.
            (Entity(EntityKey::Node(_)), Entity(EntityKey::Node(_))) => {
                self.is_creation() && earlier.access == Access::Write && !earlier.is_creation()
            }
            (Entity(key), Directory(service)) | (Directory(service), Entity(key)) => {
                key.jid().domain() == service.domain()
            }
            (Directory(first), Directory(second)) => first == second && earlier.access != self.access,
            _ => false,
        }
    }

    /// True if this `stanza` may overtake an earlier one that is parked. Only a message may, and only a stanza that has
    /// another recipient.
    pub fn may_pass(&self, stanza: &Stanza, parked: &Stanza, parked_footprint: Option<&Self>) -> bool {
        let has_other_recipient = parked.to().is_some_and(|to| Some(to.bare()) != stanza.to().map(Jid::bare));
        self.access == Access::Message
            && match parked_footprint {
                Some(Self { scope: Scope::Roster(_), access, .. }) => *access == Access::Read,
                Some(earlier) => has_other_recipient && !self.depends_on(earlier),
                None => has_other_recipient,
            }
    }

    fn is_creation(&self) -> bool {
        matches!(self.scope, Scope::Entity(EntityKey::Node(_)))
            && self.access == Access::Write
            && self.is_deferred
    }
}

/// The part of an account that a request with a payload of this namespace reads or changes, if that is known.
fn subject(request: &Stanza, namespace: &str) -> Option<Box<str>> {
    let name: Box<str> = match namespace {
        ns::ARCHIVE | ns::CARBONS | ns::PUSH | ns::VCARD => namespace.into(),
        ns::PUBSUB | ns::PUBSUB_OWNER => address::named_node(&request.payload()?)?.into(),
        ns::PRIVATE => {
            let query = request.payload()?;
            let mut elements = query.children();
            let (Some(element), None) = (elements.next(), elements.next()) else { return None };
            element.namespace().into()
        }
        _ => return None,
    };
    // The account converts between the formats of each of these.
    if name.contains("bookmarks") {
        return Some(ns::BOOKMARKS.into());
    }
    if ["vcard", "avatar", "nick"].iter().any(|word| name.contains(word)) {
        return Some(ns::VCARD.into());
    }
    Some(name)
}

/// The contact that a roster request removes. That ends its subscriptions (RFC 6121 2.5.2).
fn removed_contact(request: &Stanza) -> Option<BareJid> {
    let query = request.payload()?;
    let item = query.child("item", ns::ROSTER)?;
    if item.attribute("subscription") != Some("remove") {
        return None;
    }
    BareJid::parse(item.attribute("jid")?).ok()
}
