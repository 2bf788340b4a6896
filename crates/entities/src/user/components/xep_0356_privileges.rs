//! XEP-0356 Privileged Entity, version 0.4.1: components that read and change rosters, send messages and requests in
//! users' names, and see who is online. The [`Rights`] of each component say which of these it may do.

use crate::limit;
use crate::seldom::Empty;
use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Origin, Reply, Request};
use crate::user::received::{Received, Step};
use crate::{Hosts, Responsible, Rights, Watched, protocol};
use stentor_engine::{Effects, Outcome};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{
    BareJid, Condition, IqType, Jid, Kind, MessageType, PresenceType, Stanza, StanzaError, ns,
};

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    requests: &[(Asked::Account, ns::PRIVILEGE, User::ask_on_behalf)],
    ..Feature::named("XEP-0356", "Privileged Entity", "0.4.1")
};

/// The requests that components may send in users' names (5.1). Bridges need them for bookmarks, read marks and
/// pictures.
const REQUESTS: [&str; 3] = [ns::PUBSUB, ns::PUBSUB_OWNER, ns::UPLOAD];
/// The prefix of the ids of such requests. The time, a number and the component's domain follow.
const ID: &str = "on-behalf-";
/// Requests in one user's name that may wait for an answer.
const WAITING_MAX: usize = 64;

/// Requests that components have sent in a user's name.
#[derive(Debug, Default)]
pub(super) struct OnBehalf {
    /// The last number that a request of a component got.
    pub(super) last: u64,
    waiting: Vec<Waits>,
}

impl Empty for OnBehalf {
    const EMPTY: &'static Self = &Self { last: 0, waiting: Vec::new() };
}

/// A request that waits for its answer.
#[derive(Debug)]
struct Waits {
    /// The id with which it was sent.
    id: String,
    /// The id that the component chose.
    given: String,
    /// The component's own request, which contains it.
    outer: Stanza,
}

/// 3.2, 4.2, 5.2: the stanza that shows a component its rights, without addresses.
pub(crate) fn announced_privileges(rights: Rights) -> Stanza {
    let permission =
        |builder: ElementBuilder, access| builder.open("perm", ns::PRIVILEGE).attr("access", access);
    let builder = ElementBuilder::new("privilege", ns::PRIVILEGE);
    let pushes = if rights.gets_pushes() { "true" } else { "false" };
    let builder =
        permission(builder, "roster").attr("type", rights.roster.name()).attr("push", pushes).close();
    let message = if rights.message { "outgoing" } else { "none" };
    let builder = permission(builder, "message").attr("type", message).close();
    let builder = REQUESTS.iter().fold(permission(builder, "iq"), |builder, namespace| {
        let access = rights.iq.name();
        builder.open("namespace", ns::PRIVILEGE).attr("ns", namespace).attr("type", access).close()
    });
    let builder = permission(builder.close(), "presence").attr("type", rights.presence.name()).close();
    let mut message = Stanza::message(MessageType::Normal);
    message.push(&builder.build());
    message
}

impl Hosts {
    /// The rights of this address over the accounts of this domain. `None` if it is not a component of the domain.
    fn rights(&self, from: &Jid, domain: &str) -> Option<Rights> {
        let component = self.components.get(from.domain());
        component.filter(|component| *component.host == *domain).map(|component| component.rights)
    }

    /// The domain that sent a request. For a request in a user's name, it is the component's.
    pub(super) fn asking_domain<'a>(&self, request: &'a Stanza) -> Option<&'a str> {
        let from = request.from()?;
        // Only the server sends from the bare address of an account. Clients send from full addresses.
        let is_of_account = from.is_bare() && from.local().is_some() && self.get(from.domain()).is_some();
        let id = request.id().filter(|_| is_of_account).and_then(|id| id.strip_prefix(ID));
        Some(id.and_then(|id| id.splitn(3, '-').nth(2)).unwrap_or(from.domain()))
    }

    /// 4.1: the user or the server in whose name a component may send a message.
    pub(crate) fn spoken_for(&self, stanza: &Stanza) -> Option<BareJid> {
        let from = forwarded(stanza)?.attribute("from").and_then(|from| BareJid::parse(from).ok())?;
        self.rights(stanza.from()?, from.domain()).filter(|rights| rights.message).map(|_| from)
    }
}

/// The message that a component's message contains.
fn forwarded(stanza: &Stanza) -> Option<Element> {
    if stanza.kind() != Kind::Message {
        return None;
    }
    let privilege = stanza.child("privilege", ns::PRIVILEGE)?;
    let message = privilege.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    Some(message.to_element())
}

/// The stanza that a component has packed into one of its own.
fn stanza(element: &Element) -> Result<Stanza, Condition> {
    let mut text = String::new();
    element.write_to(ns::CLIENT, &mut text);
    let mut stanza = Stanza::parse(&text).map_err(|_| Condition::BadRequest)?;
    protocol::strip(&mut stanza).map_err(|_| Condition::Forbidden)?;
    Ok(stanza)
}

impl User {
    /// 4.3: whether a component may send this roster request. `None` if it is not a roster request, or not from a
    /// component of this host.
    pub(crate) fn roster_right(&self, request: &Stanza) -> Option<bool> {
        self.account.as_ref().filter(|_| request.has_child("query", ns::ROSTER))?;
        let rights = self.hosts.rights(request.from()?, self.jid.domain())?;
        Some(rights.roster.allows(request.iq_type()))
    }

    /// 6.1: sends components a client's first presence, and its last. The component's entity keeps the current state,
    /// for when the component reconnects.
    pub(crate) fn show_components(&self, presence: &Stanza, effects: &mut Effects) {
        self.show(presence, |rights| rights.presence != Watched::Nobody, effects);
    }

    /// 7.4: sends the presence of a contact to components, also while the user is offline. Several users can have the
    /// same contact. The components' entities make sure that each component gets the presence only once.
    pub(crate) fn show_contact(&self, presence: &Stanza, effects: &mut Effects) {
        let item = presence.from().and_then(|from| self.roster.get(&from.to_bare()));
        let is_shown =
            matches!(presence.presence_type(), PresenceType::Available | PresenceType::Unavailable);
        if is_shown && item.is_some_and(|item| item.subscription.state.is_to()) {
            self.show(presence, |rights| rights.presence == Watched::Contacts, effects);
        }
    }

    fn show(&self, presence: &Stanza, has_right: impl Fn(Rights) -> bool, effects: &mut Effects) {
        self.components_with(has_right).for_each(|to| self.send_copy(presence, to, effects));
    }

    /// The components that have such rights over this account.
    fn components_with(&self, has_right: impl Fn(Rights) -> bool) -> impl Iterator<Item = Jid> {
        let components = &self.hosts.components;
        let is_privileged =
            move |domain: &&str| components.get(domain).is_some_and(|it| has_right(it.rights));
        components
            .of_host(self.jid.domain())
            .filter(is_privileged)
            .filter_map(|domain| Jid::parse(domain).ok())
    }

    /// 4.4: sends a change of the roster to the components that may read it.
    pub(crate) fn push_to_components(&self, query: &Element, effects: &mut Effects) {
        for to in self.components_with(Rights::gets_pushes) {
            let mut push = Stanza::iq(IqType::Set, &format!("push-{}", self.roster.version));
            push.set_from(Some(self.jid.to_jid()));
            push.set_to(Some(to));
            push.push(query);
            self.route(push, effects);
        }
    }

    /// 4.3: sends the message that a component wants to send in this user's name, or in that of the server.
    pub(crate) fn send_on_behalf(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza: outer, .. } = received;
        let Some(message) = forwarded(outer) else { return Step::Continue };
        // 4.1: the sender must be the server, or the bare address of one of its users.
        let exists = self.account.is_some() || self.jid.local().is_none();
        let is_allowed = exists && self.hosts.spoken_for(outer).is_some_and(|user| user == self.jid);
        let said = if is_allowed { stanza(&message) } else { Err(Condition::Forbidden) };
        match said
            .map_err(StanzaError::from)
            .and_then(|said| self.send(now, Origin::Component, said, effects))
        {
            Ok(()) => Step::TAKEN,
            Err(error) => Step::Done(Outcome::Refused(error)),
        }
    }

    /// 5.3: refuses a request that a component sends in a user's name to another address than the user's bare one.
    /// Clients must not get such requests.
    pub(crate) fn refuse_misdirected(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        let request = received.stanza;
        let component = request.from().and_then(|from| self.hosts.rights(from, self.jid.domain()));
        let is_of_user = self.account.is_some() && request.to().is_some_and(Jid::is_bare);
        let is_misdirected = matches!(request.iq_type(), IqType::Get | IqType::Set)
            && component.is_some()
            && !is_of_user
            && request.has_child("privileged_iq", ns::PRIVILEGE);
        if is_misdirected {
            Step::Done(Outcome::Refused(Condition::Forbidden.into()))
        } else {
            Step::Continue
        }
    }

    /// 5.3: a component sends a request in the user's name.
    fn ask_on_behalf(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answer {
        let rights = self.account.as_ref().and_then(|_| self.hosts.rights(request.from, self.jid.domain()));
        let rights = rights.ok_or(Condition::ServiceUnavailable)?;
        let inner =
            request.payload.child("iq", ns::CLIENT).ok_or(match request.payload.children().next() {
                Some(_) => Condition::Forbidden,
                None => Condition::BadRequest,
            })?;
        let mut inner = stanza(&inner.to_element())?;
        let payload = inner.payload().ok_or(Condition::BadRequest)?;
        let is_same = inner.kind() == Kind::Iq && inner.iq_type() == request.kind;
        let is_own = inner.from().is_none_or(|from| from.as_str() == self.jid.as_str());
        if !is_same || !is_own || !rights.iq.allows(request.kind) || !REQUESTS.contains(&payload.namespace())
        {
            return Err(Condition::Forbidden.into());
        }
        if self.components.on_behalf.waiting.len() >= WAITING_MAX {
            return Err(limit::reached(
                Condition::ResourceConstraint,
                "open requests in a user's name",
                WAITING_MAX,
            ));
        }
        let (number, component) = (self.components.next_number(), request.from.domain());
        let id = format!("{ID}{}-{number}-{component}", request.now.unix);
        let given = inner.id().unwrap_or_default().to_owned();
        self.components.on_behalf.waiting.push(Waits {
            id: id.clone(),
            given,
            outer: request.stanza.clone(),
        });
        inner.set_id(Some(&id));
        inner.set_from(Some(self.jid.to_jid()));
        let to = inner.to().cloned().unwrap_or_else(|| self.jid.to_jid());
        let is_here = to.as_str() == self.jid.as_str() || self.hosts.responsible(&to) == Responsible::Server;
        inner.set_to(Some(to));
        // The answer goes to the account's address, wherever it comes from.
        if is_here {
            self.serve(request.now, Origin::Component, &inner, effects);
        } else {
            self.route(inner, effects);
        }
        Ok(Reply::Itself)
    }

    /// Passes the answer to such a request to its component. Other stanzas are ignored.
    pub(crate) fn answered_on_behalf(&mut self, answer: &Stanza, effects: &mut Effects) {
        let waits = |waits: &Waits| {
            let asked = waits.outer.payload();
            let asked = asked.as_ref().and_then(|asked| asked.child("iq", ns::CLIENT));
            // Only the recipient of the request may answer it.
            let to = asked.and_then(|asked| asked.attribute("to")).and_then(|to| Jid::parse(to).ok());
            let to = to.unwrap_or_else(|| self.jid.to_jid());
            answer.id() == Some(&*waits.id) && answer.from().is_none_or(|from| *from == to)
        };
        let Some(index) = self.components.on_behalf.waiting.iter().position(waits) else { return };
        let Waits { given, outer, .. } = self.components.on_behalf.waiting.swap_remove(index);
        let mut inner = answer.clone();
        inner.set_id(Some(&given));
        let text = String::from_utf8_lossy(&inner.to_bytes()).into_owned();
        let Ok(inner) = Element::parse(&text, ns::CLIENT) else { return };
        let forwarded = ElementBuilder::new("privilege", ns::PRIVILEGE).open("forwarded", ns::FORWARD);
        // The outer answer has the type of the inner one.
        let mut reply = Stanza::iq(answer.iq_type(), outer.id().unwrap_or_default());
        reply.set_from(Some(self.jid.to_jid()));
        reply.set_to(outer.from().cloned());
        reply.push(&forwarded.child(inner.root()).close().build());
        self.route(reply, effects);
    }
}
