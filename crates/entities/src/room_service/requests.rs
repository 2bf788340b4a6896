//! Requests to the room service: its features, its list of rooms (XEP-0045 6.2, 6.3), and searches.

use super::finder::{Finder, RANKED, address_in};
use super::xep_0433_search::{self as search, Search};
use super::{Listing, RoomService};
use crate::directory::{self, PUBLIC, Pager, Source, WAITING_MAX};
use crate::limit;
use crate::stanza::xep_0059_paging::Page;
use crate::xep_0115_caps::with_features;
use stentor_engine::{Ask, Effects, Event, Reply, Rows};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, ErrorType, IqType, Jid, Kind, Stanza, StanzaError, ns};

/// Rooms in one answer.
const PAGE_MAX: usize = 200;
/// Searches of one person that may be under way. So nobody can fill the queue with them.
const SEARCHES_MAX: usize = 32;

/// The features of the service, for service discovery.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MUC,
    ns::MUC_STABLE_ID,
    ns::MUC_SELF_PING,
    ns::MUCSUB,
    ns::OCCUPANT_ID,
    ns::PING,
    ns::RESULT_SETS,
    ns::VCARD,
    ns::CHANNEL_SEARCH,
];

/// A request that needs the store.
#[derive(Debug)]
pub(super) struct Request {
    stanza: Stanza,
    /// The operator's command, if the request is one.
    ask: Option<Ask>,
    job: Job,
}

#[derive(Debug)]
enum Job {
    /// A page for service discovery.
    Items(Pager<Listing>),
    /// A page of a search for all rooms.
    All(Pager<Listing>),
    /// A search by words.
    Search(Box<Finder>),
}

/// The answer to a request, if it needs no records.
enum Answer {
    Now(Option<Element>),
    Later(Job),
}

impl Request {
    /// The bare JID of the sender, if this is a search.
    fn searcher(&self) -> Option<&str> {
        self.stanza.from().filter(|_| !matches!(self.job, Job::Items(_))).map(Jid::bare)
    }

    /// The entity ends. Returns the event for the next one. An operator's command fails.
    pub(super) fn hand_over(self, effects: &mut Effects) -> Option<Event> {
        let Some(ask) = self.ask else { return Some(Event::Relay(self.stanza)) };
        effects.reply(ask, Reply::Failed);
        None
    }
}

impl RoomService {
    /// Handles a stanza from a person.
    pub(super) fn relayed(&mut self, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.turn_away(self.service.domain(), stanza, effects) {
            return;
        }
        let is_request = stanza.kind() == Kind::Iq && stanza.iq_type() == IqType::Get;
        let answer = match stanza.payload().filter(|_| is_request) {
            Some(payload) => self.answer(&payload),
            None if stanza.kind() == Kind::Presence => return,
            None => Err(Condition::ServiceUnavailable.into()),
        };
        match answer {
            Ok(Answer::Now(payload)) => self.reply(stanza, None, Ok(payload), effects),
            Ok(Answer::Later(job)) => match self.hosts.check_directory(self.service.domain(), stanza) {
                Ok(()) => self.enqueue(Request { stanza: stanza.clone(), ask: None, job }, effects),
                Err(condition) => self.reply(stanza, None, Err(condition.into()), effects),
            },
            Err(error) => self.reply(stanza, None, Err(error), effects),
        }
    }

    /// Handles the operator's request for a page. It has hidden rooms as well.
    pub(super) fn list_all(&mut self, ask: Ask, stanza: Stanza, effects: &mut Effects) {
        match stanza.payload().and_then(|payload| items(&payload, Source::All).ok()) {
            Some(job) => self.enqueue(Request { stanza, ask: Some(ask), job }, effects),
            None => effects.reply(ask, Reply::NotFound),
        }
    }

    fn answer(&self, payload: &Element) -> Result<Answer, StanzaError> {
        Ok(match (payload.name(), payload.namespace()) {
            ("ping", ns::PING) => Answer::Now(None),
            // The asker's account has filled in the list.
            ("subscriptions", ns::MUCSUB) => Answer::Now(Some(payload.clone())),
            ("search", ns::CHANNEL_SEARCH) => match Search::read(payload)? {
                None => Answer::Now(Some(search::template())),
                Some(search) if !search.is_for_rooms => Answer::Now(Some(search::nothing())),
                Some(search) if search.words.is_empty() && self.index.is_built() => {
                    let order = if search.is_by_users { RANKED } else { PUBLIC };
                    Answer::Later(Job::All(Pager::new(Source::Indexed(order), search.page)))
                }
                Some(search) => {
                    Answer::Later(Job::Search(Box::new(Finder::new(search, &self.service, &self.index)?)))
                }
            },
            ("query", ns::DISCO_INFO | ns::DISCO_ITEMS) if payload.attribute("node").is_some() => {
                return Err(Condition::ItemNotFound.into());
            }
            ("query", ns::DISCO_INFO) => Answer::Now(Some(info())),
            ("query", ns::DISCO_ITEMS) => Answer::Later(items(payload, Source::public(&self.index))?),
            _ => return Err(Condition::ServiceUnavailable.into()),
        })
    }

    fn enqueue(&mut self, request: Request, effects: &mut Effects) {
        let searcher = request.searcher();
        let (what, most) = if self.requests.is_full() && request.ask.is_none() {
            ("requests that wait", WAITING_MAX)
        } else if searcher.is_some()
            && self.requests.iter().filter(|it| it.searcher() == searcher).count() >= SEARCHES_MAX
        {
            ("your searches at a time", SEARCHES_MAX)
        } else {
            return self.requests.push(request, &self.reports);
        };
        let mut error = limit::full(what, most);
        if searcher.is_some() {
            error = error.with_application(search::RATE_LIMIT);
        }
        self.reply(&request.stanza, request.ask, Err(error.with_type(ErrorType::Wait)), effects);
    }

    /// Asks the store for the next records that a request needs.
    pub(super) fn read_for(&mut self, request: Request, effects: &mut Effects) {
        let queries = match &request.job {
            Job::Items(pager) | Job::All(pager) => vec![pager.query()],
            Job::Search(finder) => finder.queries(),
        };
        self.requests.ask(request, queries, effects);
    }

    /// Continues a request with the store's answer.
    pub(super) fn found(&mut self, mut request: Request, rows: Vec<Rows>, effects: &mut Effects) {
        let Some(answers) = directory::records(rows) else {
            let error = StanzaError::new(Condition::InternalServerError).with_type(ErrorType::Wait);
            return self.reply(&request.stanza, request.ask, Err(error), effects);
        };
        let is_complete = match &mut request.job {
            Job::Items(pager) | Job::All(pager) => answers.first().is_none_or(|records| pager.take(records)),
            Job::Search(finder) => finder.take(answers),
        };
        if !is_complete {
            return self.read_for(request, effects);
        }
        let answer = match request.job {
            Job::Items(pager) => Ok(self.page(&request.stanza, pager)),
            Job::All(pager) => {
                let (rooms, set) = pager.finish(&self.index);
                Ok(search::result(rooms.iter().map(|(key, listing)| (address_in(key), listing)), &set))
            }
            Job::Search(finder) => finder.finish(),
        };
        self.reply(&request.stanza, request.ask, answer.map(Some), effects);
    }

    fn page(&self, request: &Stanza, pager: Pager<Listing>) -> Element {
        let is_paged = request.payload().is_some_and(|query| query.child("set", ns::RESULT_SETS).is_some());
        let has_set = is_paged || pager.has_more();
        let (rooms, set) = pager.finish(&self.index);
        let mut query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        for (room, listing) in &rooms {
            let item = query.open("item", ns::DISCO_ITEMS).attr("jid", room);
            query = item.attr("name", listing.name_or(room)).close();
        }
        if has_set { query.child(set.root()).build() } else { query.build() }
    }

    fn reply(
        &self,
        request: &Stanza,
        ask: Option<Ask>,
        answer: Result<Option<Element>, StanzaError>,
        effects: &mut Effects,
    ) {
        let reply = match answer {
            Ok(payload) => Some(request.result_reply(payload.as_ref())),
            Err(error) => request.error_reply(error),
        };
        match (ask, reply) {
            (Some(ask), reply) => effects.reply(ask, reply.map_or(Reply::Failed, Reply::Answer)),
            (None, Some(reply)) => self.hosts.send(reply, effects),
            (None, None) => {}
        }
    }
}

/// The job for the page that a request for items names (6.3).
fn items(payload: &Element, source: Source) -> Result<Job, Condition> {
    let page = Page::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |room| Ok(room.into()))?;
    Ok(Job::Items(Pager::new(source, page)))
}

/// The identity and the features of the service (6.2).
fn info() -> Element {
    let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = identity.attr("category", "conference").attr("type", "text").attr("name", "Rooms").close();
    with_features(query, FEATURES).build()
}
