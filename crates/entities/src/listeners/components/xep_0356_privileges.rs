//! XEP-0356 Privileged Entity, version 0.4.1: components that read and change rosters, send messages and requests in
//! users' names, and see who is online. The [`Rights`] of each component say which of these it may do.

use crate::hosts::privileged::{ON_BEHALF, REQUESTS_ON_BEHALF, forwarded};
use crate::user::{Answer, Asked, Fact, Feature, Gate, Listener, Origin, Reply, Request, Step};
use crate::{Responsible, Rights, Watched, limit, protocol};
use stentor_engine::Outcome;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, IqType, Jid, Kind, PresenceType, Stanza, StanzaError, ns};

const FEATURE: Feature =
    Feature { namespaces: &[ns::PRIVILEGE], ..Feature::named("XEP-0356", "Privileged Entity", "0.4.1") };

/// Requests in one user's name that may wait for an answer.
const WAITING_MAX: usize = 64;

/// Requests that components have sent in a user's name.
#[derive(Debug, Default)]
pub(crate) struct Privileges {
    waiting: Vec<Waits>,
    /// The number of the last one.
    last: u64,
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

/// The stanza that a component has packed into one of its own.
fn stanza(element: &Element) -> Result<Stanza, Condition> {
    let mut text = String::new();
    element.write_to(ns::CLIENT, &mut text);
    let mut stanza = Stanza::parse(&text).map_err(|_| Condition::BadRequest)?;
    protocol::strip(&mut stanza).map_err(|_| Condition::Forbidden)?;
    Ok(stanza)
}

impl Listener for Privileges {
    const FEATURES: &[Feature] = &[FEATURE];
    const OUTLIVES_ACCOUNT: bool = true;

    #[inline]
    fn hear(account: &mut Privileged<'_>, fact: Fact<'_>) {
        match fact {
            // 6.1. The component's entity keeps the current state, for when the component reconnects.
            Fact::Shown(presence) => account.show(presence, |rights| rights.presence != Watched::Nobody),
            Fact::PresenceReceived(presence) => account.show_contact(presence),
            Fact::RosterChanged(query) => account.push_to_components(query),
            Fact::Answered(None, answer) => account.answered_on_behalf(answer),
            _ => {}
        }
    }

    #[inline]
    fn judge(account: &mut Privileged<'_>, gate: Gate, stanza: &Stanza) -> Step {
        match (gate, stanza.kind()) {
            // There need not be an account: a component may also speak for the server.
            (Gate::Guarded, Kind::Message) => account.send_on_behalf(stanza),
            (Gate::Last, Kind::Iq) => account.refuse_misdirected(stanza),
            _ => Step::Continue,
        }
    }

    fn answer(account: &mut Privileged<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        (asked == Asked::Account && request.payload.namespace() == ns::PRIVILEGE)
            .then(|| account.ask_on_behalf(request))
    }
}

/// An account with the requests in its name.
type Privileged<'a> = crate::user::Account<'a, Privileges>;

impl Privileged<'_> {
    /// 7.4: sends the presence of a contact to components, also while the user is offline. Several users can have the
    /// same contact. The components' entities make sure that each component gets the presence only once.
    pub(crate) fn show_contact(&mut self, presence: &Stanza) {
        let item = presence.from().and_then(|from| self.roster().get(&from.to_bare()));
        let is_shown =
            matches!(presence.presence_type(), PresenceType::Available | PresenceType::Unavailable);
        if is_shown && item.is_some_and(|item| item.subscription.state.is_to()) {
            self.show(presence, |rights| rights.presence == Watched::Contacts);
        }
    }

    fn show(&mut self, presence: &Stanza, has_right: impl Fn(Rights) -> bool) {
        self.components_with(has_right).into_iter().for_each(|to| self.send_copy(presence, to));
    }

    /// The components that have such rights over this account.
    fn components_with(&self, has_right: impl Fn(Rights) -> bool) -> Vec<Jid> {
        let components = &self.hosts().components;
        let is_privileged =
            move |domain: &&str| components.get(domain).is_some_and(|it| has_right(it.rights));
        let privileged = components.of_host(self.jid().domain()).filter(is_privileged);
        privileged.filter_map(|domain| Jid::parse(domain).ok()).collect()
    }

    /// 4.4: sends a change of the roster to the components that may read it.
    pub(crate) fn push_to_components(&mut self, query: &Element) {
        for to in self.components_with(Rights::gets_pushes) {
            let push = Stanza::iq(IqType::Set, &format!("push-{}", self.roster().version));
            self.send_copy(&push.with_from(self.jid()).with(query), to);
        }
    }

    /// 4.3: sends the message that a component wants to send in this user's name, or in that of the server.
    pub(crate) fn send_on_behalf(&mut self, outer: &Stanza) -> Step {
        let Some(message) = forwarded(outer) else { return Step::Continue };
        // 4.1: the sender must be the server, or the bare address of one of its users.
        let exists = self.standing().exists || self.jid().local().is_none();
        let is_allowed = exists && self.hosts().spoken_for(outer).is_some_and(|named| named == *self.jid());
        let said = if is_allowed { stanza(&message) } else { Err(Condition::Forbidden) };
        match said.map_err(StanzaError::from).and_then(|said| self.send(Origin::Component, said)) {
            Ok(()) => Step::TAKEN,
            Err(error) => Step::Done(Outcome::Refused(error)),
        }
    }

    /// 5.3: refuses a request that a component sends in a user's name to another address than the user's bare one.
    /// Clients must not get such requests.
    pub(crate) fn refuse_misdirected(&self, request: &Stanza) -> Step {
        let component = request.from().and_then(|from| self.hosts().rights(from, self.jid().domain()));
        let is_of_user = self.standing().exists && request.to().is_some_and(Jid::is_bare);
        let is_misdirected = matches!(request.iq_type(), IqType::Get | IqType::Set)
            && component.is_some()
            && !is_of_user
            && request.has_child("privileged_iq", ns::PRIVILEGE);
        let refused = || Outcome::Refused(Condition::Forbidden.into());
        if is_misdirected { Step::Done(refused()) } else { Step::Continue }
    }

    /// 5.3: a component sends a request in the user's name.
    fn ask_on_behalf(&mut self, request: &Request<'_>) -> Answer {
        let rights =
            self.hosts().rights(request.from, self.jid().domain()).filter(|_| self.standing().exists);
        let rights = rights.ok_or(Condition::ServiceUnavailable)?;
        let inner =
            request.payload.child("iq", ns::CLIENT).ok_or(match request.payload.children().next() {
                Some(_) => Condition::Forbidden,
                None => Condition::BadRequest,
            })?;
        let mut inner = stanza(&inner.to_element())?;
        let payload = inner.payload().ok_or(Condition::BadRequest)?;
        let is_same = inner.kind() == Kind::Iq && inner.iq_type() == request.kind;
        let is_own = inner.from().is_none_or(|from| from.as_str() == self.jid().as_str());
        let is_allowed = rights.iq.allows(request.kind) && REQUESTS_ON_BEHALF.contains(&payload.namespace());
        if !(is_same && is_own && is_allowed) {
            return Err(Condition::Forbidden.into());
        }
        if self.waiting.len() >= WAITING_MAX {
            return Err(limit::full("open requests in a user's name", WAITING_MAX));
        }
        self.last += 1;
        let (number, component) = (self.last, request.from.domain());
        let id = format!("{ON_BEHALF}{}-{number}-{component}", request.now.unix);
        let given = inner.id().unwrap_or_default().to_owned();
        self.waiting.push(Waits { id: id.clone(), given, outer: request.stanza.clone() });
        inner.set_id(Some(&id));
        inner.set_from(Some(self.jid().to_jid()));
        let to = inner.to().cloned().unwrap_or_else(|| self.jid().to_jid());
        let is_here =
            to.as_str() == self.jid().as_str() || self.hosts().responsible(&to) == Responsible::Server;
        inner.set_to(Some(to.clone()));
        // The answer goes to the account's address, wherever it comes from.
        if is_here {
            self.serve(Origin::Component, Asked::by_own(&inner, self.hosts()), &inner);
        } else {
            self.send_copy(&inner, to);
        }
        Ok(Reply::Itself)
    }

    /// Passes the answer to such a request to its component. Other stanzas are ignored.
    pub(crate) fn answered_on_behalf(&mut self, answer: &Stanza) {
        let waits = |waits: &Waits| {
            let asked = waits.outer.payload();
            let asked = asked.as_ref().and_then(|asked| asked.child("iq", ns::CLIENT));
            // Only the recipient of the request may answer it.
            let to = asked.and_then(|asked| asked.attribute("to")).and_then(|to| Jid::parse(to).ok());
            let to = to.unwrap_or_else(|| self.jid().to_jid());
            answer.id() == Some(&*waits.id) && answer.from().is_none_or(|from| *from == to)
        };
        let Some(index) = self.waiting.iter().position(waits) else { return };
        let Waits { given, outer, .. } = self.waiting.swap_remove(index);
        let mut inner = answer.clone();
        inner.set_id(Some(&given));
        let text = String::from_utf8_lossy(&inner.to_bytes()).into_owned();
        let Ok(inner) = Element::parse(&text, ns::CLIENT) else { return };
        let forwarded = ElementBuilder::new("privilege", ns::PRIVILEGE).open("forwarded", ns::FORWARD);
        // The outer answer has the type of the inner one.
        let mut reply = Stanza::iq(answer.iq_type(), outer.id().unwrap_or_default()).with_from(self.jid());
        reply.push(&forwarded.child(inner.root()).close().build());
        outer.from().into_iter().for_each(|to| self.send_copy(&reply, to.clone()));
    }
}
