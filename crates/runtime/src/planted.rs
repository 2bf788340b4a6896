//! Switches a planted bug on in a real process, to prove that the chaos tool finds it (`scripts/test.d/planted`).
//!
//! The variable `STENTOR_PLANTED` names the bug. Only a program that was compiled for the tests reads it: that needs
//! the feature `planted` and debug assertions, and a release has neither.

use std::cell::Cell;
use std::sync::LazyLock;
use stentor_cluster::link::LinkLimits;
use stentor_engine::{Event, FromSession, PeerOrder, Planted, ToSession, Write, WriteSet};
use stentor_xmpp::{Jid, Kind, ns};

/// The script says why two of the simulator's bugs are missing.
const BUGS: [(&str, Planted); 6] = [
    ("ACKNOWLEDGE_BEFORE_COMMIT", Planted::ACKNOWLEDGE_BEFORE_COMMIT),
    ("SKIP_THE_DEDUPE", Planted::SKIP_THE_DEDUPE),
    ("FORGET_ON_DISCONNECT", Planted::FORGET_ON_DISCONNECT),
    ("DROP_WHEN_FULL", Planted::DROP_WHEN_FULL),
    ("RESUME_WITHOUT_RESENDING", Planted::RESUME_WITHOUT_RESENDING),
    ("FORWARD_WITHOUT_PREDECESSOR", Planted::FORWARD_WITHOUT_PREDECESSOR),
];

/// A word of the variable that is no bug. It makes links as small as the simulator's, so that little traffic fills them.
const SMALL_LINKS: &str = "SMALL_LINKS";
const SMALL_LINK_EVENTS_MAX: usize = 24;

/// The words of the variable, which commas separate.
static WORDS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let has_bugs = BUGS.iter().all(|(_, bug)| bug.is_on(*bug));
    let Some(words) = has_bugs.then(|| std::env::var("STENTOR_PLANTED").ok()).flatten() else {
        return Vec::new();
    };
    tracing::warn!(words, "STENTOR_PLANTED is set; this server may lose messages on purpose");
    words.split(',').map(str::to_owned).collect()
});

fn is_named(name: &str) -> bool {
    cfg!(debug_assertions) && WORDS.iter().any(|word| word == name)
}

/// The bug that is switched on in this process, if any.
pub fn planted_bug() -> Planted {
    BUGS.iter().find(|(name, _)| is_named(name)).map(|(_, bug)| *bug).unwrap_or_default()
}

/// The limits of this process's links.
pub(crate) fn link_limits() -> LinkLimits {
    let usual = LinkLimits { planted: planted_bug(), ..LinkLimits::default() };
    if is_named(SMALL_LINKS) { LinkLimits { events_max: SMALL_LINK_EVENTS_MAX, ..usual } } else { usual }
}

/// Applies the bugs that change an event on its way to an entity. Returns `None` if it is lost.
pub(crate) fn spoil_event(mut event: Event) -> Option<Event> {
    match &mut event {
        Event::Session(_, FromSession::Acknowledged { .. }) if is_named("IGNORE_ACKNOWLEDGEMENTS") => {
            return None;
        }
        Event::Relay(stanza) if is_named("DROP_PUSHES") && stanza.has_child("pubsub", ns::PUBSUB) => {
            return None;
        }
        Event::Session(_, FromSession::Inbound { stanzas, .. }) if is_named("REFUSE_SOME_CHATS") => {
            let is_chosen = |id: &str| id.ends_with('0');
            for chat in
                stanzas.iter_mut().filter(|it| it.kind() == Kind::Message && it.id().is_some_and(is_chosen))
            {
                chat.set_to(chat.to().and_then(|to| Jid::parse(&format!("nobody@{}", to.domain())).ok()));
            }
        }
        _ => {}
    }
    Some(event)
}

/// Applies the bug that loses the items of nodes.
pub(crate) fn spoil_writes(set: &mut WriteSet) {
    if is_named("FORGET_ITEMS") {
        set.writes.retain(|write| !matches!(write, Write::Put { collection, .. } if collection.0 == "items"));
    }
}

/// The order that the bug of repeated messages adds to this one.
pub(crate) fn extra_order(order: &PeerOrder) -> Option<PeerOrder> {
    let PeerOrder::Send(link, stanza) = order else { return None };
    let is_chosen = is_named("SEND_TWICE_TO_SERVERS") && stanza.id().is_some_and(|id| id.ends_with('0'));
    is_chosen.then(|| PeerOrder::Send(*link, stanza.clone()))
}

/// Passes a message for a session to `tell`. With its bug, a notification that has waited changes places with the next
/// stanza.
pub(crate) fn tell_session(serial: u64, message: ToSession, tell: impl Fn(u64, ToSession)) {
    thread_local!(static HELD: Cell<Option<(u64, ToSession)>> = const { Cell::new(None) });
    let (true, ToSession::Outbound { stanza, .. }) = (is_named("SWAP_WAITING_NOTIFICATIONS"), &message)
    else {
        return tell(serial, message);
    };
    let text = String::from_utf8_lossy(stanza);
    let has_waited = text.contains("#event") && text.contains("<delay");
    match HELD.take() {
        None if has_waited => HELD.set(Some((serial, message))),
        held => {
            [(serial, message)].into_iter().chain(held).for_each(|(serial, message)| tell(serial, message))
        }
    }
}
