//! A user: an account with its roster, its log, and its connected resources.
//!
//! [`sent`] handles the stanzas of its sessions, and decides where each goes. A stanza that must be kept is sent by
//! [`Mail`], others directly. [`received`] handles the stanzas of others. It decides by RFC 6121 8.5, and
//! passes them to the inbox in [`messages`] if they must be kept, or else directly to resources. [`sessions`] handles
//! attachments. Listeners hear each [`Fact`] through an [`Account`]. Each subject has a folder, which others use only through its `mod.rs`. Each specification has a file of
//! its own.

mod account;
mod chores;
mod contacts;
mod fact;
mod feature;
mod features;
mod foreign;
mod iq;
mod listener;
mod load;
mod messages;
mod notices;
mod pacing;
mod parking;
mod received;
mod rooms;
mod sent;
mod services;
mod sessions;
mod timer;
mod view;
mod xep_0227_transfer;

use crate::archive::{Expiry, Ids};
use crate::mail::{Mail, Settled};
use crate::seldom::Seldom;
use crate::state::{Parked, Questions, States};
use crate::{Hosts, Profile};
use account::{Disabled, Existing, PasswordChange};
use contacts::{Blocked, Expected, Gone, Online, Owed, Roster};
use iq::{Waiting, Waits};
use load::Over;
use messages::{Inbox, Preferences, Uncopied};
use pacing::Paced;
use rooms::Rooms;
use sessions::Gathering;
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{self as engine, Attach, Collection, Effects, Entity, Epoch, Event, FromSession, Key};
use stentor_engine::{Now, Planted, Query, Retirement, Rows, SessionKey, StreamId, ToSession};
use stentor_xmpp::{BareJid, FullJid, StreamCondition};

pub(crate) use account::REMOVED;
pub use account::{CREDENTIALS, DISABLED, GUEST, invitation_id, invitation_probe, invitation_uri};
pub use account::{EXTERNAL, External, is_later, is_name_reserved, is_suspension, removed_name};
pub(crate) use contacts::{Sharing, bare_presence, named_author};
pub(crate) use fact::{Fact, Gate};
pub(crate) use feature::Asked;
pub use feature::Feature;
pub(crate) use features::FEATURES;
pub(crate) use foreign::changes_subscription;
pub(crate) use iq::{Answer, Origin, Reply, Request, is_for_operator, only_get, with};
pub(crate) use listener::{Listener, Recover, Subscriptions, Wakeable, features as listeners_features};
pub(crate) use messages::is_marker;
pub(crate) use messages::{add_stanza_id, strip_forged, strip_own};
pub(crate) use received::Step;
pub(crate) use services::server_info;
pub use services::{CallServer, CallServers, OPERATION_NODES, ROLE, STANDARD_NODES, Uploads};
pub use sessions::RESTING;
pub(crate) use sessions::Resource;
pub(crate) use view::{Account, after, ask, in_turn};
pub(crate) use xep_0227_transfer::EXPORTED;
pub use xep_0227_transfer::credentials_in;

/// Collections of a user's records, besides those of its mail.
pub mod collection {
    use super::Collection;
    /// One record, [`super::CREDENTIALS`]. Without it there is no account.
    pub const ACCOUNT: Collection = Collection("account");
    /// One record for each contact.
    pub const ROSTER: Collection = Collection("roster");
    /// One record for each stream: the number of handled stanzas, if the log does not show it.
    pub const STREAMS: Collection = Collection("streams");
    /// One record for each resource that others see. A single server has only those that are seen elsewhere.
    pub const ONLINE: Collection = Collection("online");
    /// One record for each installation of a client.
    pub const CLIENTS: Collection = Collection("clients");
    /// Single records, such as the roster's version, the last logout, and the log entries that one client has and
    /// others still need.
    pub const STATE: Collection = Collection("state");
}

/// What continues when a question has its answer.
enum Due {
    Request(Box<Waits>),
    /// The resource with this attachment catches up.
    Page(u64),
    /// Old entries are removed.
    Expired,
    /// Watched entries count as missed.
    Unacknowledged,
    /// The listener at this place goes on.
    Listener(u64, view::Then),
    Password(Box<PasswordChange>),
}

/// The user of a bare JID.
#[derive(Debug)]
pub struct User {
    key: Key,
    epoch: Epoch,
    jid: BareJid,
    hosts: Arc<Hosts>,
    /// The settings of its host. `None` if its domain is not served.
    host: Option<Arc<Profile>>,
    /// True if its host is closed, or is not served.
    is_closed: bool,
    /// `None` if the account does not exist. Then everything is refused.
    account: Option<Existing>,
    /// An operator has disabled the account.
    disabled: Option<Box<Disabled>>,
    /// True if an operator has given the account a role (XEP-0133).
    has_role: bool,
    /// Set if the account was imported, or is being imported.
    imported: Option<Box<crate::transfer::Imported>>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<crate::submission::Latest>>,
    roster: Roster,
    resources: Vec<Resource>,
    /// Set while sessions of the previous user are expected to attach.
    gathering: Option<Box<Gathering>>,
    /// Unknown sessions that were asked to attach.
    strangers: Vec<SessionKey>,
    /// When it was loaded, on the monotonic clock, if the previous owner gave the slot away. Then contacts know
    /// everything that this owner sent.
    given_at: Option<u64>,
    online: Online,
    /// Resources that ended lately.
    ended: Vec<FullJid>,
    owed: Owed,
    gone: Gone,
    expiry: Expiry,
    /// The last number given to an attachment.
    attachments: u64,
    mail: Mail,
    paced: Seldom<Paced>,
    parked: Seldom<Parked>,
    inbox: Inbox,
    /// Settled entries of received messages, which a later write removes from the log.
    settled: Vec<Settled>,
    /// The key of the names that clients use for log entries.
    ids: Ids,
    /// The blocked addresses (XEP-0191).
    blocked: Blocked,
    /// The account's choice of what is archived, if it has made one (XEP-0441).
    preferences: Option<Box<Preferences>>,
    uncopied: Seldom<Uncopied>,
    /// Tokens of people whom the user has invited (XEP-0379).
    expected: Seldom<Expected>,
    is_settle_due: bool,
    is_sent_settle_due: bool,
    /// Streams that have ended.
    streams: BTreeMap<StreamId, Over>,
    questions: Questions<Due>,
    /// Requests that wait for their turn, or for their answer.
    waiting: Seldom<Waiting>,
    rooms: Rooms,
    listeners: States,
    /// When the last resource ended, and its last status text (XEP-0012).
    last_activity: Option<(u64, Box<str>)>,
    /// The store could not be read, so the user decides nothing.
    is_unreadable: bool,
}

impl Entity for User {
    type Context = Arc<Hosts>;

    fn new(key: Key, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let jid = key.jid().clone();
        let host = hosts.get(jid.domain()).cloned();
        let mail = Mail::new(key.clone(), hosts.planted);
        let user = Self {
            is_closed: hosts.is_closed(jid.domain()),
            key,
            epoch,
            jid,
            hosts: hosts.clone(),
            host,
            account: None,
            disabled: None,
            has_role: false,
            imported: None,
            receipts: None,
            roster: Roster::default(),
            resources: Vec::new(),
            gathering: None,
            given_at: None,
            strangers: Vec::new(),
            online: Online::default(),
            ended: Vec::new(),
            owed: Owed::default(),
            gone: Gone::default(),
            expiry: Expiry::default(),
            attachments: 0,
            mail,
            paced: Seldom::default(),
            parked: Seldom::default(),
            inbox: Inbox::default(),
            settled: Vec::new(),
            ids: Ids::default(),
            blocked: Blocked::default(),
            preferences: None,
            uncopied: Seldom::default(),
            expected: Seldom::default(),
            is_settle_due: false,
            is_sent_settle_due: false,
            streams: BTreeMap::new(),
            questions: Questions::default(),
            waiting: Seldom::default(),
            rooms: Rooms::default(),
            listeners: States::default(),
            last_activity: None,
            is_unreadable: false,
        };
        let queries = load::queries(&user.hosts);
        (user, queries)
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        self.load(now, rows, effects);
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.decline(event, effects);
        }
        if matches!(event, Event::MemberGone { .. }) {
            self.doubt_seats(now, None, effects);
        }
        if let Some(event) = self.gather(now, event, effects) {
            self.take_back_lost(now, effects);
            self.take(now, event, effects);
        }
        if !self.parked.is_empty() && self.gathering.is_none() {
            self.unpark(now, effects);
        }
        self.end_closed(now, effects);
        self.answer_rooms(effects);
        self.bounce_refused(now, effects);
        self.end_overrun(now, effects);
        self.watch_sleepers(now, effects);
        self.tell(now, Fact::EventEnds { is_gathering: self.gathering.is_some() }, effects);
        self.watch_absence(now, effects);
        self.settle_along(now, effects);
        self.keep_pace(now, effects);
        self.tend_journal(now, effects);
        self.mail.record_lead(effects);
        self.end_guest(now, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.host = hosts.get(self.jid.domain()).cloned();
        self.is_closed = hosts.is_closed(self.jid.domain());
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            self.becomes_unavailable(Now::default(), index, None, effects);
        }
        for session in self.resources.iter().filter_map(|resource| resource.session) {
            effects.session(session, ToSession::End(StreamCondition::InternalServerError.into()));
        }
        self.waiting.give_up(effects);
        self.decline_parked(effects);
        for event in self.gathering.into_iter().flat_map(|gathering| gathering.deferred) {
            if let Event::Command(ask, _) = event {
                effects.reply(ask, engine::Reply::Failed);
            }
        }
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<Event> {
        self.decline_parked(effects);
        self.left(effects)
    }

    fn retire(&mut self, now: Now, _: Retirement, effects: &mut Effects) {
        self.release_paced(now, effects);
        self.decline_parked(effects);
        self.confirm_all(effects);
        self.record_told(now, effects);
        self.tell(now, Fact::Retiring, effects);
        self.record_resting(now, effects);
        self.write_settled(now, effects);
        self.resend_all(now, effects);
    }

    fn is_idle(&self) -> bool {
        self.resources.is_empty()
            && self.gathering.is_none()
            && self.parked.is_empty()
            && self.mail.is_quiet()
            && self.online.is_empty()
            && self.owed.is_empty()
            && self.are_listeners_idle()
            && self.settled.is_empty()
            && self.inbox.unrecorded() == 0
            && !self.inbox.absence.is_watching
            && self.mail.settled() == 0
            && FEATURES.iter().all(|feature| (feature.is_idle)(self))
    }

    fn is_vacant(&self) -> bool {
        // A served domain needs no account to answer.
        self.account.is_none() && (self.host.is_none() || self.jid.local().is_some())
    }

    fn streams(&self) -> Vec<(Option<SessionKey>, Attach)> {
        self.resources.iter().filter_map(|resource| resource.managed(|| self.taken_in_log())).collect()
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl User {
    /// True if the host stores what its accounts send and get.
    fn keeps(&self) -> bool {
        self.host.as_ref().is_some_and(|host| host.keep)
    }

    /// Continues with what the store has read.
    fn rows(&mut self, now: Now, token: u64, rows: Vec<Rows>, effects: &mut Effects) {
        match (self.questions.answered(token), &rows[..]) {
            (Some(Due::Request(waits)), _) => self.request_goes_on(now, *waits, rows, effects),
            (Some(Due::Page(attachment)), [Rows::Log(rows)]) => self.page(attachment, Some(rows), effects),
            (Some(Due::Page(attachment)), _) => self.page_failed(attachment, effects),
            (Some(Due::Expired), _) => self.remove_expired(&rows, effects),
            (Some(Due::Unacknowledged), _) => self.miss_unacknowledged(now, &rows, effects),
            (Some(Due::Listener(_, then)), _) => then(self, now, rows, effects),
            (Some(Due::Password(_)) | None, _) => {}
        }
    }

    fn take(&mut self, now: Now, event: Event, effects: &mut Effects) {
        let Some(event) = self.pass_parked(event, effects) else { return };
        match event {
            Event::Session(session, FromSession::Request { attachment }) if self.must_wait() => {
                self.withhold_answer(session, attachment);
            }
            Event::Session(session, event) => self.session(now, session, event, effects),
            Event::Forward(forward) => self.forwarded(now, forward, effects),
            Event::Confirm(confirm) => self.confirmed(now, confirm, effects),
            Event::Relay(stanza) => {
                self.received(now, stanza, false, effects);
            }
            Event::Rows(token, rows) => self.rows(now, token, rows, effects),
            Event::Timer(token) => self.timer(now, token, effects),
            Event::Derived(token, credentials) => self.derived(now, token, credentials, effects),
            Event::Command(ask, command) => self.command(now, ask, command, effects),
            Event::MemberGone { member, gave } => {
                self.doubt_stays(gave);
                self.member_gone(now, member, gave, effects);
            }
            Event::TakenOver(_) | Event::Gathered | Event::Peer(_) => {}
        }
    }
}
