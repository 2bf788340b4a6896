//! The room service of a host (XEP-0045 6.1 to 6.3). This entity knows which rooms exist. Rooms report by reliable
//! mail how they are listed ([`listing`]).

mod listing;
mod xep_0433_search;

pub(crate) use listing::Listing;

use crate::Hosts;
use crate::mail::{Mail, SEEN};
use crate::stored;
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{
    Collection, Command, Effects, Entity, Epoch, Event, Forward, Key, Now, Outcome, Planted, Query, Reply,
    Retirement, Rows,
};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, IqType, Jid, Kind, Stanza, StanzaError, ns};

/// One record for each room, by its address.
const LISTED: Collection = Collection("listed");
/// Rooms of one service.
const ROOMS_MAX: u32 = 100_000;
/// Rooms in one answer.
const PAGE_MAX: usize = 200;

/// The features of the service, for service discovery.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MUC,
    ns::MUC_STABLE_ID,
    ns::MUC_SELF_PING,
    ns::OCCUPANT_ID,
    ns::PING,
    ns::RESULT_SETS,
    ns::VCARD,
    ns::CHANNEL_SEARCH,
];

/// See the module.
#[derive(Debug)]
pub struct RoomService {
    hosts: Arc<Hosts>,
    rooms: BTreeMap<BareJid, Listing>,
    mail: Mail,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for RoomService {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let mail = Mail::new(key, hosts.planted);
        let service = Self { hosts: Arc::clone(hosts), rooms: BTreeMap::new(), mail, is_unreadable: false };
        let all = |collection| Query::Records { collection, after: None, limit: ROOMS_MAX };
        (service, vec![all(LISTED), all(SEEN)])
    }

    fn loaded(&mut self, _now: Now, rows: Vec<Rows>, _effects: &mut Effects) {
        let Ok([Rows::Records(listed), Rows::Records(seen)]) = <[Rows; 2]>::try_from(rows) else {
            return self.is_unreadable = true;
        };
        for record in &listed {
            let room = BareJid::parse(&record.key).ok();
            if let Some(entry) = room.zip(stored::read(&record.value)) {
                self.rooms.extend([entry]);
            }
        }
        for record in &seen {
            let room = BareJid::parse(&record.key).ok();
            if let Some(room) = room {
                self.mail.recover_seen(Key::Room(room), &record.value);
            }
        }
    }

    fn handle(&mut self, _now: Now, event: Event, effects: &mut Effects) {
        match event {
            Event::Forward(forward) if !self.is_unreadable => self.forwarded(forward, effects),
            Event::Relay(stanza) => self.relayed(&stanza, effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                let reply = self.mail.known_delivery(&delivery).unwrap_or_else(|| {
                    self.relayed(&delivery.stanza, effects);
                    self.mail.delivered(&delivery, effects)
                });
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, Command::Request(stanza)) => {
                // The operator sees hidden rooms as well.
                let items = stanza.payload().map(|payload| self.items(&payload, true));
                let reply =
                    items.map_or(Reply::NotFound, |items| Reply::Answer(stanza.result_reply(Some(&items))));
                effects.reply(ask, reply);
            }
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, _effects: &mut Effects) {}

    fn hand_over(self, _effects: &mut Effects) -> Vec<Event> {
        Vec::new()
    }

    fn retire(&mut self, _now: Now, _why: Retirement, _effects: &mut Effects) {}

    fn is_idle(&self) -> bool {
        true
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl RoomService {
    /// Handles mail. Rooms report how they are listed. Messages from people are refused.
    fn forwarded(&mut self, forward: Forward, effects: &mut Effects) {
        let Forward { name, previous, stanza } = forward;
        let Key::Room(room) = name.sender.clone() else {
            let refused = Outcome::Refused(Condition::ServiceUnavailable.into());
            return self.mail.confirm(name, refused, effects);
        };
        if let Some(outcome) = self.mail.known(&name, previous) {
            return self.mail.confirm(name, outcome, effects);
        }
        match Listing::of(&stanza) {
            Some(Some(listing)) => {
                effects.put(LISTED, room.as_str(), serde_json::json!(listing).to_string());
                self.rooms.insert(room, listing);
            }
            Some(None) => {
                effects.delete(LISTED, room.as_str());
                self.rooms.remove(&room);
            }
            None => {}
        }
        self.mail.decided(name, previous, Outcome::Accepted, effects);
    }

    fn relayed(&self, stanza: &Stanza, effects: &mut Effects) {
        let is_request = stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        let answer = match stanza.payload().filter(|_| is_request && !self.is_unreadable) {
            Some(payload) => self.answer(stanza.iq_type(), &payload),
            None if stanza.kind() == Kind::Presence => return,
            None => Err(Condition::ServiceUnavailable.into()),
        };
        let reply = match answer {
            Ok(payload) => Some(stanza.result_reply(payload.as_ref())),
            Err(error) => stanza.error_reply(error),
        };
        let to = reply.as_ref().and_then(|reply| reply.to()).and_then(|to: &Jid| self.hosts.entity_of(to));
        if let Some((to, reply)) = to.zip(reply) {
            effects.send(to, Event::Relay(reply));
        }
    }

    fn answer(&self, kind: IqType, payload: &Element) -> Result<Option<Element>, StanzaError> {
        match (payload.name(), payload.namespace()) {
            _ if kind == IqType::Set => Err(Condition::ServiceUnavailable.into()),
            ("ping", ns::PING) => Ok(None),
            ("search", ns::CHANNEL_SEARCH) => self.search(payload).map(Some),
            ("query", ns::DISCO_INFO | ns::DISCO_ITEMS) if payload.attribute("node").is_some() => {
                Err(Condition::ItemNotFound.into())
            }
            ("query", ns::DISCO_INFO) => Ok(Some(info())),
            ("query", ns::DISCO_ITEMS) => Ok(Some(self.items(payload, false))),
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    /// The rooms, in pages (6.3, XEP-0059 2.1 to 2.3). Only the operator sees hidden ones.
    fn items(&self, payload: &Element, has_hidden: bool) -> Element {
        let text = |name| Some(payload.child("set", ns::RESULT_SETS)?.child(name, ns::RESULT_SETS)?.text());
        let most = text("max").and_then(|max| max.trim().parse().ok()).unwrap_or(PAGE_MAX).min(PAGE_MAX);
        let after = text("after").filter(|after| !after.is_empty());
        let public = || self.rooms.iter().filter(|(_, listing)| listing.is_public || has_hidden);
        let is_before = |room: &BareJid| after.as_deref().is_some_and(|after| room.as_str() <= after);
        let index = public().take_while(|(room, _)| is_before(room)).count();
        let page: Vec<_> = public().skip(index).take(most).collect();
        let mut query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        for (room, listing) in &page {
            let name = if listing.name.is_empty() { room.local().unwrap_or_default() } else { &listing.name };
            query = query.open("item", ns::DISCO_ITEMS).attr("jid", room.as_str()).attr("name", name).close();
        }
        let count = public().count();
        if page.len() < count || payload.child("set", ns::RESULT_SETS).is_some() {
            query = query.open("set", ns::RESULT_SETS);
            if let (Some((first, _)), Some((last, _))) = (page.first(), page.last()) {
                query = query.open("first", ns::RESULT_SETS).attr("index", index.to_string());
                query = query.text(first.as_str()).close();
                query = query.open("last", ns::RESULT_SETS).text(last.as_str()).close();
            }
            query = query.open("count", ns::RESULT_SETS).text(&count.to_string()).close().close();
        }
        query.build()
    }
}

/// The identity and the features of the service (6.2).
fn info() -> Element {
    let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = identity.attr("category", "conference").attr("type", "text").attr("name", "Rooms").close();
    let feature = |query: ElementBuilder, feature: &&str| {
        query.open("feature", ns::DISCO_INFO).attr("var", feature).close()
    };
    FEATURES.iter().fold(query, feature).build()
}
