//! Users that share one in-memory store. A scenario has as few of them as possible, because there are many inputs.
//! Events are delivered at once and in order. No timer fires.

use bytes::Bytes;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use stentor_accounts::User;
use stentor_engine::{
    ClusterMemberId, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardedStanza, FromSession, Now,
    OutgoingEffect, QueryResult, RequestId, SessionKey, Shell, ShellOutput, StoreQuery, StoreWrite,
    StreamEnd, StreamId, ToSession, WriteBatch,
};
use stentor_entities::KINDS;
use stentor_entity_core::protocol::accounts::is_account_notice;
use stentor_entity_core::{HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_store::MemoryStore;
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza};

const NOW: Now = Now { monotonic: 1_000, unix: 1_700_000_000_000 };
/// Maximum number of events after one stanza. More would mean that entities respond to each other for ever.
const EVENTS_MAX: usize = 1_000;

/// A client's end of a stream.
pub(crate) struct FuzzClient {
    pub(crate) jid: FullJid,
    /// The number that the user gave to this attachment. `None` if the client has no resource.
    pub(crate) attachment: Option<u64>,
    /// Number of stanzas that the client has sent.
    received: u64,
    /// Stanzas that were written to the client.
    pub(crate) got: Vec<Bytes>,
    /// True if the stream has ended.
    pub(crate) is_closed: bool,
}

/// Users, their store and their clients.
pub(crate) struct FuzzScenario {
    hosts: Arc<Hosts>,
    store: Rc<MemoryStore>,
    shells: BTreeMap<EntityKey, Shell<User>>,
    events: VecDeque<(EntityKey, EntityEvent)>,
    /// The serial number of a client's session is its index here.
    pub(crate) clients: Vec<FuzzClient>,
    /// Maximum size of a value in the store, in bytes.
    value_bytes_max: usize,
    batches: u64,
    /// True if anything was stored.
    pub(crate) is_written: bool,
    /// True if anything happened beyond writing to clients.
    pub(crate) is_changed: bool,
}

thread_local! {
    /// Prepared stores, by the arguments that they were made with.
    static STORES: RefCell<BTreeMap<(&'static str, bool), Rc<MemoryStore>>> = RefCell::default();
    /// Settings of a single server, and of a member of a cluster.
    static HOSTS: [Arc<Hosts>; 2] = [false, true].map(hosts);
}

fn hosts(is_clustered: bool) -> Arc<Hosts> {
    let host = |domain: &str, keep| {
        VirtualHost::new(
            domain,
            HostProfile {
                keep,

                contacts: vec![("abuse-addresses".to_owned(), vec!["mailto:abuse@a.example".to_owned()])],
                ..HostProfile::default()
            },
        )
    };
    let served = vec![host("a.example", true), host("b.example", true), host("memory.example", false)];
    // The limits are so low that a few stanzas reach them.
    let limits = UserLimits {
        roster_items_max: 3,
        offline_messages_max: 2,
        errors_max: 1,
        outbox_max: 2,
        ..UserLimits::default()
    };
    let mut hosts = Hosts::new(&KINDS, served, limits, "1.2.3", NOW.unix - 3_600_000);
    hosts.is_clustered = is_clustered;
    Arc::new(hosts)
}

impl FuzzScenario {
    /// Alice is on this domain; Bob, Carol and Dave are on another. If Alice `has_history`:
    ///
    /// - Bob is her contact, and she has an offline message from him,
    /// - she has sent Carol a subscription request, which is still pending,
    /// - Dave has sent her one.
    pub(crate) fn new(domain: &'static str, has_history: bool, is_clustered: bool) -> Self {
        let known = STORES.with_borrow(|stores| stores.get(&(domain, has_history)).cloned());
        let store = known.unwrap_or_else(|| {
            let made = Rc::new(initial_store(domain, has_history));
            STORES.with_borrow_mut(|stores| stores.insert((domain, has_history), made.clone()));
            made
        });
        Self::with_store(store, HOSTS.with(|hosts| hosts[usize::from(is_clustered)].clone()))
    }

    fn with_store(store: Rc<MemoryStore>, hosts: Arc<Hosts>) -> Self {
        let shells = BTreeMap::new();
        let events = VecDeque::new();
        let clients = Vec::new();
        Self {
            hosts,
            store,
            shells,
            events,
            clients,
            value_bytes_max: 4_096,
            batches: 0,
            is_written: false,
            is_changed: false,
        }
    }

    /// A stored value may be twice as long as the input, because of escaped characters. Some bytes are added for the
    /// fixed parts.
    pub(crate) fn limit_values(&mut self, input: usize) {
        self.value_bytes_max = 4_096 + 2 * input;
    }

    /// Binds the resource of a new client. Returns the client's index.
    pub(crate) fn connects(&mut self, jid: &str) -> usize {
        let jid = FullJid::parse(jid).unwrap();
        let index = self.clients.len();
        let bind = FromSession::Bind { resource: jid.resource().into(), peer: None };
        self.clients.push(FuzzClient {
            jid,
            attachment: None,
            received: 0,
            got: Vec::new(),
            is_closed: false,
        });
        self.sends_event(index, bind);
        index
    }

    /// Enables stream management.
    pub(crate) fn enables(&mut self, index: usize) {
        let attachment = self.clients[index].attachment.unwrap();
        let stream = StreamId(index as u128 + 1);
        self.sends_event(
            index,
            FromSession::EnableManagement { attachment, stream, resume: true, max: None },
        );
    }

    pub(crate) fn sends(&mut self, index: usize, stanza: Stanza) {
        let client = &mut self.clients[index];
        client.received += 1;
        let attachment = client.attachment.unwrap();
        let first = client.received;
        self.sends_event(index, FromSession::Inbound { attachment, first, stanzas: vec![stanza] });
    }

    fn sends_xml(&mut self, index: usize, xml: &str) {
        self.sends(index, Stanza::parse(xml).unwrap());
    }

    fn sends_event(&mut self, index: usize, event: FromSession) {
        let key = EntityKey::User(self.clients[index].jid.to_bare());
        self.dispatch(key, EntityEvent::Session(session(index), event));
    }

    /// The process crashes and starts again. Only the store is left.
    pub(crate) fn restarts(&mut self) {
        self.shells.clear();
        self.clients.clear();
    }

    /// Reads the records of an account from the store.
    pub(crate) fn query_store(&self, owner: &BareJid, query: &StoreQuery) -> QueryResult {
        self.store.query(&EntityKey::User(owner.clone()), query)
    }

    /// Delivers an event, and all events that follow from it.
    fn dispatch(&mut self, key: EntityKey, event: EntityEvent) {
        self.events.push_back((key, event));
        let mut count = 0;
        while let Some((key, event)) = self.events.pop_front() {
            count += 1;
            assert!(count < EVENTS_MAX, "it never comes to rest");
            let mut out = Vec::new();
            let shell = self
                .shells
                .entry(key.clone())
                .or_insert_with(|| Shell::new(key.clone(), Epoch(1), &self.hosts, &mut out));
            shell.handle(NOW, event, &mut out);
            self.apply_outputs(&key, out);
        }
    }

    fn apply_outputs(&mut self, key: &EntityKey, out: Vec<ShellOutput>) {
        let mut out = VecDeque::from(out);
        while let Some(output) = out.pop_front() {
            let mut more = Vec::new();
            self.is_changed |= !matches!(output, ShellOutput::Send(OutgoingEffect::Session(..)));
            match output {
                ShellOutput::Write(set) => {
                    let ticket = set.ticket;
                    let number = self.batches + 1;
                    self.check_values(&set.writes);
                    self.batches = number;
                    self.is_written = true;
                    let refused =
                        Rc::make_mut(&mut self.store).commit(&WriteBatch { number, sets: vec![set] });
                    assert!(refused.is_empty(), "{refused:?}");
                    self.shells.get_mut(key).unwrap().on_committed(ticket, &mut more);
                }
                ShellOutput::Load(queries) => {
                    let rows = queries.iter().map(|query| self.store.query(key, query)).collect();
                    self.shells.get_mut(key).unwrap().on_loaded(NOW, rows, &mut more);
                }
                ShellOutput::Timer(..) => {}
                ShellOutput::Send(effect) => self.deliver(key, effect),
            }
            out.extend(more);
        }
    }

    fn check_values(&self, writes: &[StoreWrite]) {
        for write in writes {
            let bytes = match write {
                StoreWrite::Put { key, value, .. } => key.len() + value.len(),
                StoreWrite::Append(append) => append.value.len(),
                StoreWrite::Anonymize { value, .. } => value.len(),
                StoreWrite::Amend { value, .. } => value.as_ref().map_or(0, |value| value.len()),
                StoreWrite::Delete { .. } | StoreWrite::Trim { .. } | StoreWrite::Erase => 0,
            };
            assert!(bytes <= self.value_bytes_max, "{bytes} bytes are stored: {write:?}");
        }
    }

    fn deliver(&mut self, key: &EntityKey, effect: OutgoingEffect) {
        match effect {
            OutgoingEffect::Event(to, event) => {
                if let EntityEvent::Relay(stanza) | EntityEvent::Forward(ForwardedStanza { stanza, .. }) =
                    &event
                {
                    check_header(key, &to, stanza);
                }
                self.events.push_back((to, event));
            }
            OutgoingEffect::Session(session, message) => self.on_session_message(key, session, message),
            OutgoingEffect::Query(token, queries) => {
                let rows = queries.iter().map(|query| self.store.query(key, query)).collect();
                self.events.push_back((key.clone(), EntityEvent::Rows(token, rows)));
            }
            OutgoingEffect::DeriveKeys(token, password) => {
                // For some passwords the server can derive no keys.
                let keys = (!password.0.starts_with('!')).then(|| "{}".into());
                self.events
                    .push_back((key.clone(), EntityEvent::KeysDerived(token, keys.ok_or("unfit".into()))));
            }
            OutgoingEffect::Broadcast(_) => panic!("no room here is large"),
            OutgoingEffect::Unreadable(value) => panic!("the user cannot read what it stored: {value:?}"),
            OutgoingEffect::Call(notice) if is_account_notice(&notice) => {}
            OutgoingEffect::Call(request) => panic!("no account here has a role: {request:?}"),
            OutgoingEffect::Reply(..)
            | OutgoingEffect::Peer(_)
            | OutgoingEffect::AbuseReport(_)
            | OutgoingEffect::LimitReached(_) => {}
        }
    }

    fn on_session_message(&mut self, key: &EntityKey, session: SessionKey, message: ToSession) {
        let client = &mut self.clients[usize::try_from(session.serial).unwrap()];
        assert_eq!(client.jid.to_bare(), *key.jid(), "a user tells only its own clients anything");
        self.is_changed |= !matches!(message, ToSession::Outbound { .. } | ToSession::Confirmed { .. });
        match message {
            ToSession::Bound { attachment, .. } => client.attachment = Some(attachment),
            ToSession::Outbound { stanza, .. } => {
                assert!(!client.is_closed, "nothing is written behind the end of a stream");
                client.got.push(stanza);
            }
            ToSession::End(_) => client.is_closed = true,
            _ => {}
        }
    }
}

/// Checks that a user sends in its own name, and to the account in the stanza's `to`.
fn check_header(from: &EntityKey, to: &EntityKey, stanza: &Stanza) {
    let names = |jid: Option<&Jid>| jid.map(|jid| jid.to_bare());
    assert_eq!(names(stanza.from()).as_ref(), Some(from.jid()), "{stanza:?}");
    assert_eq!(names(stanza.to()).as_ref(), Some(to.jid()), "{stanza:?}");
}

fn session(index: usize) -> SessionKey {
    SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: index as u64 }
}

/// The store in which a scenario starts.
fn initial_store(domain: &str, has_history: bool) -> MemoryStore {
    let mut scenario = FuzzScenario::with_store(Rc::default(), hosts(false));
    let alice = format!("alice@{domain}");
    for account in [&alice, "bob@b.example", "carol@b.example", "dave@b.example"] {
        let key = EntityKey::User(BareJid::parse(account).unwrap());
        scenario.dispatch(key, EntityEvent::Command(RequestId(1), EntityCommand::CreateAccount("{}".into())));
    }
    if has_history {
        for (one, other) in [(&*alice, "bob@b.example"), ("bob@b.example", &*alice)] {
            let contact =
                EntityCommand::AddContact { jid: BareJid::parse(other).unwrap(), name: String::new() };
            scenario.dispatch(
                EntityKey::User(BareJid::parse(one).unwrap()),
                EntityEvent::Command(RequestId(1), contact),
            );
        }
        let a = scenario.connects(&format!("{alice}/x"));
        let b = scenario.connects("bob@b.example/x");
        let d = scenario.connects("dave@b.example/x");
        let item =
            "<item jid='carol@b.example' name='Carol &amp; &apos;co'><group>a</group><group>b</group></item>";
        scenario.sends_xml(
            a,
            &format!("<iq type='set' id='1'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
        );
        scenario.sends_xml(a, "<presence type='subscribe' to='carol@b.example'/>");
        scenario.sends_xml(
            d,
            &format!("<presence type='subscribe' to='{alice}'><status>&lt;</status></presence>"),
        );
        scenario.sends_event(a, FromSession::Detached { attachment: 1, end: StreamEnd::Closed });
        scenario
            .sends_xml(b, &format!("<message type='chat' to='{alice}' id='waits'><body>x</body></message>"));
    }
    Rc::unwrap_or_clone(scenario.store)
}
