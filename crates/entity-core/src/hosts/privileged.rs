//! Components with delegated namespaces (XEP-0355) or privileges (XEP-0356): the advertisements that they get when they
//! connect, and the account to which their stanzas belong.

use super::{ComponentPrivileges, Hosts, NamespaceDelegation};
use stentor_engine::EntityKey;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaKind, ns};

/// The prefix of the ids of requests to components. The time, a number and the account's address follow.
pub const DELEGATED_ID_PREFIX: &str = "delegated-";
/// The prefix of the ids of requests in a user's name. The time, a number and the component's domain follow.
pub const ON_BEHALF_ID_PREFIX: &str = "on-behalf-";
/// The requests that components may send in users' names. Bridges need them for bookmarks, read markers and pictures.
pub const REQUESTS_ON_BEHALF: [&str; 3] = [ns::PUBSUB, ns::PUBSUB_OWNER, ns::UPLOAD];

/// XEP-0355 4.2: the stanza that shows a component its namespaces, without addresses. `None` if it has none.
pub fn delegation_advertisement(hosts: &Hosts, component: &str) -> Option<Stanza> {
    let delegations = hosts.delegations_of(&hosts.components.get(component)?.host);
    let mut delegations = delegations.filter(|delegation| *delegation.component == *component).peekable();
    delegations.peek()?;
    let all = delegations.fold(ElementBuilder::new("delegation", ns::DELEGATION), |all, delegation| {
        all.open("delegated", ns::DELEGATION).attr("namespace", &delegation.namespace).close()
    });
    Some(Stanza::message(MessageType::Normal).with(&all.build()))
}

/// The address of the account in the id of a delegated request, or of its response.
pub fn delegating_account(stanza: &Stanza) -> Option<&str> {
    if stanza.kind() != StanzaKind::Iq {
        return None;
    }
    stanza.id()?.strip_prefix(DELEGATED_ID_PREFIX)?.splitn(3, '-').nth(2)
}

impl Hosts {
    /// The account that waits for this response of a component. The response is addressed to the host that sent the
    /// request.
    pub fn delegation_requester(&self, response: &Stanza) -> Option<EntityKey> {
        let account = delegating_account(response)?;
        response.from().filter(|from| self.components.contains_key(from.domain()))?;
        // A client can choose such an id for a request of its own.
        response.to().filter(|to| to.local().is_none())?;
        let account = BareJid::parse(account).ok()?;
        self.get(account.domain()).map(|_| EntityKey::User(account))
    }

    /// The delegated namespaces of a host.
    pub fn delegations_of(&self, host: &str) -> impl Iterator<Item = &NamespaceDelegation> {
        self.delegations.for_host(host).iter()
    }
}

/// XEP-0356 3.2, 4.2, 5.2: the stanza that shows a component its rights, without addresses.
pub fn privilege_advertisement(privileges: ComponentPrivileges) -> Stanza {
    let permission =
        |builder: ElementBuilder, access| builder.open("perm", ns::PRIVILEGE).attr("access", access);
    let builder = ElementBuilder::new("privilege", ns::PRIVILEGE);
    let pushes = if privileges.gets_pushes() { "true" } else { "false" };
    let builder =
        permission(builder, "roster").attr("type", privileges.roster.name()).attr("push", pushes).close();
    let message = if privileges.message { "outgoing" } else { "none" };
    let builder = permission(builder, "message").attr("type", message).close();
    let builder = REQUESTS_ON_BEHALF.iter().fold(permission(builder, "iq"), |builder, namespace| {
        let access = privileges.iq.name();
        builder.open("namespace", ns::PRIVILEGE).attr("ns", namespace).attr("type", access).close()
    });
    let builder = permission(builder.close(), "presence").attr("type", privileges.presence.name()).close();
    Stanza::message(MessageType::Normal).with(&builder.build())
}

impl Hosts {
    /// The rights of this address over the accounts of this domain. `None` if it is not a component of the domain.
    pub fn privileges(&self, from: &Jid, domain: &str) -> Option<ComponentPrivileges> {
        let component = self.components.get(from.domain());
        component.filter(|component| *component.host == *domain).map(|component| component.privileges)
    }

    /// The domain that sent a request. For a request in a user's name, it is the component's.
    pub fn requester_domain<'a>(&self, request: &'a Stanza) -> Option<&'a str> {
        let from = request.from()?;
        // Only the server sends from the bare address of an account. Clients send from full addresses.
        let is_of_account = from.is_bare() && from.local().is_some() && self.get(from.domain()).is_some();
        let id = if is_of_account {
            request.id().and_then(|id| id.strip_prefix(ON_BEHALF_ID_PREFIX))
        } else {
            None
        };
        Some(id.and_then(|id| id.splitn(3, '-').nth(2)).unwrap_or(from.domain()))
    }

    /// XEP-0356 4.1: the user or the server in whose name a component may send a message.
    pub fn impersonated_sender(&self, stanza: &Stanza) -> Option<BareJid> {
        let from = forwarded(stanza)?.attribute("from").and_then(|from| BareJid::parse(from).ok())?;
        self.privileges(stanza.from()?, from.domain()).filter(|rights| rights.message).map(|_| from)
    }
}

/// The message that a component's message contains.
pub fn forwarded(stanza: &Stanza) -> Option<Element> {
    if stanza.kind() != StanzaKind::Message {
        return None;
    }
    let privilege = stanza.child("privilege", ns::PRIVILEGE)?;
    let message = privilege.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    Some(message.to_element())
}
