//! Enables an injected bug in a real process, to prove that the chaos tool finds it (`scripts/test.d/planted`), or the
//! test of the previous release's programs (`cluster-tests/releases/`).
//!
//! The variable `STENTOR_PLANTED` names the bug. Only a program that was compiled for the tests reads it: that needs
//! the feature `planted` and debug assertions, and a release has neither.

use std::cell::Cell;
use std::sync::LazyLock;
use stentor_cluster::link::LinkLimits;
use stentor_engine::{
    EntityCommand, EntityEvent, FromSession, InjectedBugs, PeerCommand, StoreWrite, ToSession, WriteSet,
};
use stentor_xmpp::{Jid, Stanza, StanzaKind, ns};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_runtime::planted";

/// The bugs by name. `scripts/test.d/planted` says why two of the simulator's bugs are missing.
const BUGS: [(&str, InjectedBugs); 9] = [
    ("ACKNOWLEDGE_BEFORE_COMMIT", InjectedBugs::ACKNOWLEDGE_BEFORE_COMMIT),
    ("SKIP_THE_DEDUPE", InjectedBugs::SKIP_THE_DEDUPE),
    ("FORGET_ON_DISCONNECT", InjectedBugs::FORGET_ON_DISCONNECT),
    ("DROP_WHEN_FULL", InjectedBugs::DROP_WHEN_FULL),
    ("RESUME_WITHOUT_RESENDING", InjectedBugs::RESUME_WITHOUT_RESENDING),
    ("FORWARD_WITHOUT_PREDECESSOR", InjectedBugs::FORWARD_WITHOUT_PREDECESSOR),
    ("FORGET_RELAYED_SUBSCRIBERS", InjectedBugs::FORGET_RELAYED_SUBSCRIBERS),
    ("FORGET_SCRIPT_MESSAGES", InjectedBugs::FORGET_SCRIPT_MESSAGES),
    ("APPLY_WAITING_HOOKS", InjectedBugs::APPLY_WAITING_HOOKS),
];

/// A word in the variable that is not a bug. It makes links as small as the simulator's, so little traffic fills them.
const SMALL_LINKS: &str = "SMALL_LINKS";
const SMALL_LINK_EVENTS_MAX: usize = 24;

/// The comma-separated words in `STENTOR_PLANTED`.
static WORDS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let has_bugs = BUGS.iter().all(|(_, bug)| bug.is_enabled(*bug));
    if !has_bugs {
        return Vec::new();
    }
    let Ok(words) = std::env::var("STENTOR_PLANTED") else { return Vec::new() };
    tracing::warn!(
        target: LOG_TARGET, words,
        "STENTOR_PLANTED is set; this server may lose messages on purpose. Unset it outside tests"
    );
    words.split(',').map(str::to_owned).collect()
});

/// True if the bug with this name is switched on in this process.
pub fn is_planted(name: &str) -> bool {
    cfg!(debug_assertions) && WORDS.iter().any(|word| word == name)
}

/// The bug that is switched on in this process, if any.
pub fn injected_bug() -> InjectedBugs {
    BUGS.iter().find(|(name, _)| is_planted(name)).map(|(_, bug)| *bug).unwrap_or_default()
}

/// The limits of this process's links.
pub(crate) fn link_limits() -> LinkLimits {
    let usual = LinkLimits { injected_bugs: injected_bug(), ..LinkLimits::default() };
    if is_planted(SMALL_LINKS) { LinkLimits { events_max: SMALL_LINK_EVENTS_MAX, ..usual } } else { usual }
}

/// Applies the bugs that change an event on its way to an entity. Returns `None` if it is lost.
pub(crate) fn corrupt_event(mut event: EntityEvent) -> Option<EntityEvent> {
    match &mut event {
        EntityEvent::Session(_, FromSession::Acknowledged { .. })
            if is_planted("IGNORE_ACKNOWLEDGEMENTS") =>
        {
            return None;
        }
        EntityEvent::Relay(stanza) if is_planted("DROP_PUSHES") && stanza.has_child("pubsub", ns::PUBSUB) => {
            return None;
        }
        EntityEvent::Session(_, FromSession::Inbound { stanzas, .. }) if is_planted("REFUSE_SOME_CHATS") => {
            let is_chosen = |id: &str| id.ends_with('0');
            for chat in stanzas
                .iter_mut()
                .filter(|stanza| stanza.kind() == StanzaKind::Message && stanza.id().is_some_and(is_chosen))
            {
                chat.set_to(chat.to().and_then(|to| Jid::parse(&format!("nobody@{}", to.domain())).ok()));
            }
        }
        EntityEvent::Relay(stanza) if is_planted("CHANGE_A_STANZA_ERROR") => {
            replace(stanza, "registration-required", "forbidden")
        }
        EntityEvent::Forward(forward) if is_planted("CHANGE_AN_EVENT") => {
            replace(&mut forward.stanza, r#""message_id":null"#, r#""message_id":"""#)
        }
        EntityEvent::Command(_, EntityCommand::Request(request)) if is_planted("CHANGE_A_HOOK_FIELD") => {
            replace(request, "'127.0.0.1'", "'192.0.2.1'")
        }
        _ => {}
    }
    Some(event)
}

fn replace(stanza: &mut Stanza, from: &str, to: &str) {
    if let Ok(changed) = Stanza::parse(&String::from_utf8_lossy(&stanza.to_bytes()).replace(from, to)) {
        *stanza = changed;
    }
}

/// Applies the bugs that lose writes.
pub(crate) fn corrupt_writes(set: &mut WriteSet) {
    injected_bug().corrupt_writes(set);
    if is_planted("FORGET_ITEMS") {
        set.writes
            .retain(|write| !matches!(write, StoreWrite::Put { collection, .. } if collection.0 == "items"));
    }
}

/// The extra command that the bug of duplicated messages adds to this one.
pub(crate) fn extra_command(command: &PeerCommand) -> Option<PeerCommand> {
    let PeerCommand::Send(link, stanza) = command else { return None };
    let is_chosen = is_planted("SEND_TWICE_TO_SERVERS") && stanza.id().is_some_and(|id| id.ends_with('0'));
    is_chosen.then(|| PeerCommand::Send(*link, stanza.clone()))
}

/// Passes a message for a session to `send`. With the bug `SWAP_WAITING_NOTIFICATIONS`, a delayed notification is
/// swapped with the next stanza.
pub(crate) fn send_to_session(serial: u64, message: ToSession, send: impl Fn(u64, ToSession)) {
    thread_local!(static HELD: Cell<Option<(u64, ToSession)>> = const { Cell::new(None) });
    let (true, ToSession::Outbound { stanza, .. }) = (is_planted("SWAP_WAITING_NOTIFICATIONS"), &message)
    else {
        send(serial, message);
        return;
    };
    let text = String::from_utf8_lossy(stanza);
    let has_waited = text.contains("#event") && text.contains("<delay");
    match HELD.take() {
        None if has_waited => HELD.set(Some((serial, message))),
        held => {
            send(serial, message);
            if let Some((serial, message)) = held {
                send(serial, message);
            }
        }
    }
}
