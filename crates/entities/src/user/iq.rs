//! Requests that the server answers: from an account's own clients to the account, from others to the account, and to
//! the server itself. The list of features has the handlers ([`super::features`]).

use super::User;
use super::feature::Asked;
use super::received::refused;
use super::sessions::Resource;
use crate::protocol::{Internal, Payload};
use crate::seldom::Empty;
use crate::user::Due;
use std::collections::VecDeque;
use std::fmt;
use stentor_engine::{Ask, Effects, Now, Outcome, Query, Rows};
use stentor_xml::Element;
use stentor_xmpp::{Condition, IqType, Jid, Kind, Stanza, StanzaError, ns};

/// The number of requests that may wait for the store. Some clients store all their bookmarks at once. When somebody
/// enters a room, all occupants ask for his picture at the same time.
const WAITING_MAX: usize = 1_024;
/// Their size in bytes.
const WAITING_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The prefix of the ids of operators' requests.
const OPERATOR: &str = "operator-";

/// Where a request comes from, and so where its answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The account's own resource at this index.
    Client(usize),
    /// Anybody else: another account, another server, or a component in its own name.
    Other,
    /// A component, in the account's name (XEP-0356).
    Component,
    /// An operator, or a session on behalf of its client.
    Operator,
    /// The server itself, which does something for the account.
    Server,
}

impl Origin {
    /// The index of the resource, if it is one of the account's own.
    pub(crate) fn client(self) -> Option<usize> {
        match self {
            Self::Client(index) => Some(index),
            Self::Other | Self::Component | Self::Operator | Self::Server => None,
        }
    }
}

/// A request to be answered here.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub now: Now,
    /// Get or set.
    pub kind: IqType,
    /// The sender.
    pub from: &'a Jid,
    pub origin: Origin,
    /// The domain of the recipient.
    pub to_domain: &'a str,
    /// The complete stanza.
    pub stanza: &'a Stanza,
    pub payload: Element,
}

impl Request<'_> {
    /// Its payload, which is an internal element.
    pub(crate) fn decode<T: Payload>(&self) -> Result<T, Condition> {
        T::decode(Some(&self.payload)).ok_or(Condition::BadRequest)
    }
}

/// How a request is answered.
pub(crate) type Answer = Result<Reply, StanzaError>;

/// The answer to a request that was not refused.
pub(crate) enum Reply {
    /// An empty result.
    Done,
    /// A result with this payload.
    With(Element),
    /// Questions to the store, and the function that continues with the answers.
    Ask(Vec<Query>, Next),
    /// The request reads data before it changes them. So it waits until no other such request of this account is
    /// under way. Then this handler answers.
    InTurn(Turn),
    /// The handler answers by itself, now or later.
    Itself,
}

/// Continues a request with the store's answers. None of them is [`Rows::Failed`].
pub(crate) type Next = Box<dyn FnOnce(&mut User, &Request<'_>, Vec<Rows>, &mut Effects) -> Answer + Send>;

/// Answers a request when its turn has come.
pub(crate) type Turn = Box<dyn FnOnce(&mut User, &Request<'_>, &mut Effects) -> Answer + Send>;

/// Lets a request wait for its turn, see [`Reply::InTurn`].
pub(crate) fn in_turn(
    turn: impl FnOnce(&mut User, &Request<'_>, &mut Effects) -> Answer + Send + 'static,
) -> Answer {
    Ok(Reply::InTurn(Box::new(turn)))
}

/// A result with this internal element.
pub(crate) fn with(answer: &impl Internal) -> Answer {
    Ok(Reply::With(answer.to_element()))
}

/// Answers a request.
pub(crate) type Handler = fn(&mut User, &Request<'_>, &mut Effects) -> Answer;

/// Requests that wait for their turn, and those of operators.
#[derive(Default)]
pub(crate) struct Waiting {
    /// True if a request that is answered in turn is under way.
    is_turn_taken: bool,
    /// Requests that wait for their turn.
    turns: VecDeque<(Origin, Stanza, Turn)>,
    /// Requests of operators without an answer, each with its recipient.
    asks: Vec<(Ask, Option<Jid>)>,
    /// The last number that a request of a component got.
    last: u64,
}

impl Empty for Waiting {
    const EMPTY: &'static Self =
        &Self { is_turn_taken: false, turns: VecDeque::new(), asks: Vec::new(), last: 0 };
}

/// A request that waits for the store.
pub(crate) struct Waits {
    origin: Origin,
    stanza: Stanza,
    next: Next,
    /// True if the answer to this request allows the next request in turn to begin.
    has_turn: bool,
}

impl fmt::Debug for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} turns", self.turns.len())
    }
}

impl Waiting {
    /// A number that no other request of a component gets.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Answers the open requests of operators, since the user is lost.
    pub(crate) fn give_up(&mut self, effects: &mut Effects) {
        for (ask, _) in self.asks.drain(..) {
            effects.reply(ask, stentor_engine::Reply::Failed);
        }
    }

    /// Gives an operator's request the id by which its answer is known.
    pub(crate) fn await_answer(&mut self, ask: Ask, request: &mut Stanza) {
        request.set_id(Some(&format!("{OPERATOR}{}", ask.0)));
        if self.asks.len() >= 2 * WAITING_MAX {
            // Another server may never answer.
            self.asks.remove(0);
        }
        self.asks.push((ask, request.to().cloned()));
    }

    /// True if no operator waits for an answer.
    pub(crate) fn has_no_ask(&self) -> bool {
        self.asks.is_empty()
    }

    /// Passes a stanza to the operator whose request it answers, if there is one.
    pub(crate) fn answer_ask(&mut self, reply: &Stanza, effects: &mut Effects) {
        let ask = reply.id().and_then(|id| id.strip_prefix(OPERATOR)?.parse().ok()).map(Ask);
        let is_it = |(waits, to): &(Ask, Option<Jid>)| Some(*waits) == ask && to.as_ref() == reply.from();
        if let Some(at) = self.asks.iter().position(is_it) {
            effects.reply(self.asks.remove(at).0, stentor_engine::Reply::Answer(reply.clone()));
        }
    }
}

impl User {
    /// Handles a request of an operator, or of a session on behalf of its client.
    pub(crate) fn serve_operator(&mut self, now: Now, ask: Ask, mut stanza: Stanza, effects: &mut Effects) {
        stanza.set_from(Some(self.jid.to_domain().to_jid()));
        stanza.set_to(Some(self.jid.to_jid()));
        self.waiting.await_answer(ask, &mut stanza);
        self.ask(now, Origin::Operator, Asked::Operator, &stanza, effects);
    }

    /// Handles a request from somebody else, to the account or to the server. The server answers for the account.
    pub(crate) fn serve_other(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Outcome {
        let is_to_uploads = || stanza.to().is_some_and(|to| self.hosts.has_uploads(to.domain()));
        let asked = match (self.jid.local(), self.roster_right(stanza)) {
            // Only components get here. For clients, their account answers such requests itself.
            (None, _) if is_to_uploads() => Asked::Uploads,
            (None, _) => Asked::Server,
            (Some(_), Some(true)) => Asked::OwnAccount,
            // XEP-0356 4.3
            (Some(_), Some(false)) => return refused(Condition::Forbidden),
            (Some(_), None) => Asked::Account,
        };
        self.ask(now, Origin::Other, asked, stanza, effects);
        Outcome::Accepted
    }

    /// Answers a request.
    pub(crate) fn ask(
        &mut self,
        now: Now,
        origin: Origin,
        asked: Asked,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let answer = match request(now, origin, stanza) {
            Some(request) => self.answer_behind(0, asked, &request, effects),
            None => Err(Condition::BadRequest.into()),
        };
        self.answer_request(origin, stanza, false, answer, effects);
        self.take_turns(now, effects);
    }

    /// The answer of the listeners behind this place, or else of the core.
    pub(super) fn answer_behind(
        &mut self,
        place: u64,
        asked: Asked,
        request: &Request<'_>,
        effects: &mut Effects,
    ) -> Answer {
        let namespace = request.payload.namespace();
        if (asked, namespace, request.kind) == (Asked::OwnAccount, ns::ROSTER, IqType::Get) {
            // The client gets the roster's changes, whoever answers.
            self.asks_for_roster(request, effects);
        }
        self.ask_listeners(place, asked, request, effects).unwrap_or_else(|| {
            self.handler(asked, namespace).ok_or(Condition::ServiceUnavailable)?(self, request, effects)
        })
    }

    /// XEP-0356 4.3: whether a component may send this roster request. `None` if it is not a roster request, or not from
    /// a component of this host.
    pub(crate) fn roster_right(&self, request: &Stanza) -> Option<bool> {
        self.account.as_ref().filter(|_| request.has_child("query", ns::ROSTER))?;
        Some(self.hosts.rights(request.from()?, self.jid.domain())?.roster.allows(request.iq_type()))
    }

    /// Reads from the store for a request of the server itself, and continues with the answers.
    pub(crate) fn read_for_server(
        &mut self,
        request: &Stanza,
        queries: Vec<Query>,
        next: Next,
        effects: &mut Effects,
    ) {
        self.answer_request(Origin::Server, request, false, Ok(Reply::Ask(queries, next)), effects);
    }

    /// Handles the requests that are answered in turn, until one waits for the store.
    fn take_turns(&mut self, now: Now, effects: &mut Effects) {
        while !self.waiting.is_turn_taken
            && !self.waiting.turns.is_empty()
            && let Some((origin, stanza, handler)) = self.waiting.turns.pop_front()
        {
            self.waiting.is_turn_taken = true;
            let origin = self.origin_now(origin, &stanza);
            let answer = match request(now, origin, &stanza) {
                _ if self.is_removed() => Err(Condition::ServiceUnavailable.into()),
                Some(request) => handler(self, &request, effects),
                None => Err(Condition::BadRequest.into()),
            };
            self.answer_request(origin, &stanza, true, answer, effects);
        }
    }

    /// True if the account was removed, perhaps while a request waited. Nothing may then be stored for it: it would
    /// belong to the next person who takes the name.
    pub(crate) fn is_removed(&self) -> bool {
        self.account.is_none() && self.jid.local().is_some()
    }

    /// Answers a request for which the handler returned [`Reply::Itself`]. The payload of the request is not needed.
    pub(super) fn answer_later(&mut self, request: &Stanza, answer: Answer, effects: &mut Effects) {
        self.answer_request(self.origin_now(Origin::Other, request), request, false, answer, effects);
    }

    /// The origin of a request that has waited. Its resource may have another index now. If it has ended, nobody gets
    /// the answer.
    fn origin_now(&self, before: Origin, stanza: &Stanza) -> Origin {
        let index =
            || self.resources.iter().position(|it| stanza.from().map(Jid::as_str) == Some(it.jid.as_str()));
        match before {
            Origin::Client(_) | Origin::Other => index().map_or(Origin::Other, Origin::Client),
            Origin::Component | Origin::Operator | Origin::Server => before,
        }
    }

    /// The resource that sent a request, if it is one of the account's own.
    pub(super) fn client_of(&mut self, request: &Request<'_>) -> Option<&mut Resource> {
        self.resources.get_mut(request.origin.client()?)
    }

    /// The requests that wait for the store.
    pub(crate) fn reading(&self) -> impl Iterator<Item = &Stanza> {
        self.questions
            .iter()
            .filter_map(|due| if let Due::Request(waits) = due { Some(&waits.stanza) } else { None })
    }

    /// Continues a request with the store's answer.
    pub(super) fn request_goes_on(&mut self, now: Now, waits: Waits, rows: Vec<Rows>, effects: &mut Effects) {
        let Waits { origin, stanza, next, has_turn } = waits;
        let origin = self.origin_now(origin, &stanza);
        let is_failed = rows.iter().any(|rows| matches!(rows, Rows::Failed(_)));
        let answer = match request(now, origin, &stanza) {
            _ if self.is_removed() => Err(Condition::ServiceUnavailable.into()),
            Some(request) if !is_failed => next(self, &request, rows, effects),
            _ => Err(Condition::InternalServerError.into()),
        };
        self.answer_request(origin, &stanza, has_turn, answer, effects);
        self.take_turns(now, effects);
    }

    /// True if no further request of this kind may wait. Requests of the account's own clients, of the server and of
    /// others have separate limits. So nobody else can prevent a login.
    fn is_full_for(&self, stanza: &Stanza) -> bool {
        let sender = |asked: &Stanza| {
            let from = asked.from().map_or("", Jid::bare);
            [self.jid.as_str(), self.jid.domain()].iter().position(|known| *known == from)
        };
        let waiting = self.reading().chain(self.waiting.turns.iter().map(|(_, stanza, _)| stanza));
        let asks = sender(stanza);
        let (count, bytes) = waiting
            .filter(|other| sender(other) == asks)
            .fold((0, 0), |(count, bytes), other| (count + 1, bytes + other.size()));
        count >= WAITING_MAX || bytes >= WAITING_BYTES_MAX
    }

    fn answer_request(
        &mut self,
        origin: Origin,
        stanza: &Stanza,
        has_turn: bool,
        answer: Answer,
        effects: &mut Effects,
    ) {
        let reply = match answer {
            Ok(Reply::Done) => Some(stanza.result_reply(None)),
            Ok(Reply::With(payload)) => Some(stanza.result_reply(Some(&payload))),
            Ok(Reply::Itself) => None,
            // A request that has its turn was counted already.
            Ok(Reply::Ask(..) | Reply::InTurn(_)) if !has_turn && self.is_full_for(stanza) => {
                let text = format!("At most {WAITING_MAX} requests, or {WAITING_BYTES_MAX} bytes, can wait.");
                stanza.error_reply(StanzaError::new(Condition::ResourceConstraint).with_text(text))
            }
            Ok(Reply::InTurn(handler)) => {
                self.waiting.turns.push_back((origin, stanza.clone(), handler));
                return;
            }
            Ok(Reply::Ask(queries, next)) => {
                let waits = Waits { origin, stanza: stanza.clone(), next, has_turn };
                return self.questions.ask(Due::Request(Box::new(waits)), queries, effects);
            }
            Err(error) => stanza.error_reply(error),
        };
        if has_turn {
            self.waiting.is_turn_taken = false;
        }
        let Some(reply) = reply else { return };
        match origin {
            Origin::Client(index) => self.reply(index, &reply, effects),
            Origin::Operator => self.waiting.answer_ask(&reply, effects),
            Origin::Server
                if reply.is_error() && reply.to().is_some_and(|to| to.as_str() == self.jid.as_str()) =>
            {
                self.tell_of_refusal(&reply, effects);
            }
            Origin::Other | Origin::Component | Origin::Server => self.route(reply, effects),
        }
    }
}

fn request(now: Now, origin: Origin, stanza: &Stanza) -> Option<Request<'_>> {
    let (payload, from) = (stanza.payload()?, stanza.from()?);
    let to_domain = stanza.to().unwrap_or(from).domain();
    Some(Request { now, kind: stanza.iq_type(), from, origin, to_domain, stanza, payload })
}

/// True for the answer to a request that an operator has sent in the name of an account or a host.
pub(crate) fn is_for_operator(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Iq
        && matches!(stanza.iq_type(), IqType::Result | IqType::Error)
        && stanza.id().is_some_and(|id| id.starts_with(OPERATOR))
}

/// Refuses a `set` for data that can only be read.
pub(crate) fn only_get(request: &Request<'_>) -> Result<(), Condition> {
    if request.kind == IqType::Get { Ok(()) } else { Err(Condition::NotAllowed) }
}
