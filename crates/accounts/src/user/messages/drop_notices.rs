//! Notices that tell a user that offline messages were dropped.
//!
//! A notice is an offline message itself, and is written together with the removal. So it is as safe as the messages
//! that it replaces. At most one of each kind waits, or for notifications one of each subscription. It does not count
//! towards the quota.

use crate::user::User;
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::node_model::notification::NotificationSubject;
use stentor_entity_core::node_model::{event, gap};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_entity_core::stanza::xep_0452_mentions;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{MessageType, Stanza, ns};

/// The prefix of a notice's id. The name of its kind, a hyphen and the time follow.
const ID_PREFIX: &str = "offline-dropped-";
/// The notices of gaps that name a node of this server, and likewise those that name another. For further gaps, the account
/// gets one notice without a node.
const GAP_NOTICES_MAX: usize = 1_000;

/// The kind of offline messages that were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DroppedKind {
    /// Read markers and receipts.
    Markers,
    /// Messages that stay in the archive.
    Archived,
    /// PubSub notifications.
    Notifications,
    /// Messages that the server, one of its rooms or one of its nodes has written itself.
    Notices,
}

impl DroppedKind {
    /// The kind that a stanza reports, if it is a notice.
    pub(super) fn from_notice(stanza: &Stanza) -> Option<Self> {
        let (name, _) = stanza.id()?.strip_prefix(ID_PREFIX)?.split_once('-')?;
        if stanza.from()?.as_str() != stanza.to()?.domain() {
            return None;
        }
        let kinds = [Self::Markers, Self::Archived, Self::Notifications, Self::Notices];
        kinds.into_iter().find(|kind| kind.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Markers => "markers",
            Self::Archived => "archived",
            Self::Notifications => "notifications",
            Self::Notices => "notices",
        }
    }

    /// The text for the user. `since` is the time of the first message that was dropped.
    fn text(self, since: &str) -> String {
        match self {
            Self::Markers => format!(
                "Your offline storage was full, so read markers and receipts since {since} were dropped."
            ),
            Self::Archived => format!(
                "Your offline storage was full, so some messages since {since} were not delivered. Read them in your \
                 message archive."
            ),
            Self::Notifications => format!(
                "Too many PubSub notifications were waiting for you at {since}, so some were dropped. Fetch the items to \
                 catch up."
            ),
            Self::Notices => format!(
                "Your offline storage was full, so notices from the server, its rooms or its PubSub nodes since {since} \
                 were dropped. Check your rooms, your subscriptions, and the pending requests for your nodes."
            ),
        }
    }
}

/// True if a host, a room or a node of this server has written the message. An ordinary notification does not count.
pub(super) fn is_server_notice(stanza: &Stanza, hosts: &Hosts) -> bool {
    let Some(from) = stanza.from().filter(|from| from.is_bare()) else { return false };
    if hosts.is_pubsub_service(from.domain()) {
        let event = stanza.child("event", ns::PUBSUB_EVENT);
        return event.is_none_or(|event| event::changes_subscription(&event));
    }
    hosts.is_room_service(from.domain()) || hosts.get(from.as_str()).is_some()
}

/// True for a notice of a room or a node about a state that outlives the notice, such as a membership or a
/// subscription. A mention is a person's text, and so is an operator's announcement, which comes from a host.
pub(super) fn is_state_notice(stanza: &Stanza, hosts: &Hosts) -> bool {
    is_server_notice(stanza, hosts)
        && stanza.from().is_some_and(|from| hosts.get(from.as_str()).is_none())
        && !stanza.has_child("mentions", xep_0452_mentions::NS)
}

impl User {
    /// Drops these offline messages, which are in order. Tells the user and the operator.
    pub(super) fn drop_offline(&mut self, now: Now, kind: DroppedKind, ids: &[LogId], effects: &mut Effects) {
        let Some(first) = ids.first() else { return };
        for id in ids {
            self.mark_delivered(*id);
        }
        self.settle_acknowledged();
        // For an account that a backend serves, this happens at each message, and nobody misses anything.
        if kind != DroppedKind::Archived || !self.is_served_by_backend() {
            effects.limit_reached(format!(
                "The offline storage is full (offline_messages_max, offline_bytes_max). Dropped: {} ({}).",
                ids.len(),
                kind.name()
            ));
        }
        self.store_drop_notice(now, kind, id_timestamp(*first), effects);
    }

    /// A reliable message is refused for lack of room. If the server has written it, no person gets the error, so this
    /// tells the user and the operator.
    pub(crate) fn report_refused(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if !is_server_notice(stanza, &self.hosts) {
            return;
        }
        effects.limit_reached(format!("A notice for {} was dropped, because its inbox is full.", self.jid));
        self.store_drop_notice(now, DroppedKind::Notices, now.unix, effects);
    }

    /// Tells a subscriber and the backend that notifications of a node were dropped, unless a waiting notice says so.
    ///
    /// The notice is a headline, so it is no chat message, and wakes nobody. It waits all the same.
    pub(super) fn report_gap(&mut self, now: Now, subject: &NotificationSubject, effects: &mut Effects) {
        let kind = DroppedKind::Notifications;
        let is_remote = subject.is_remote(&self.hosts);
        let mut named = 0;
        let mut has_general_notice = false;
        for entry in self.inbox.unsent_notices(kind) {
            match entry.subject.as_deref() {
                Some(known) if known.has_same_subscription(subject) => return,
                Some(_) => named += usize::from(entry.is_of_remote_node == is_remote),
                None => has_general_notice = true,
            }
        }
        let mut notice = self.drop_notice(now, kind, now.unix, MessageType::Headline);
        if named < GAP_NOTICES_MAX {
            notice.set_to(Some(subject.subscriber.clone()));
            gap::add_headers(&mut notice, subject);
        } else if has_general_notice {
            return;
        }
        let is_for_device = notice.to().is_some_and(|to| !to.is_bare());
        let targets = if is_for_device { TargetResources::Device } else { TargetResources::Any };
        self.append_incoming(&LogEntry::new(now, EntryDirection::In(targets), notice), effects);
        self.deliver_waiting(effects);
        self.delivery.emit_gap(now, &self.hosts, subject, effects);
        effects.limit_reached(format!(
            "Too many notifications are queued for {}, so some were dropped (offline_messages_max, offline_bytes_max).",
            subject.subscriber
        ));
    }

    /// Stores a notice, unless one of this kind waits. `since` is the time of the first message that was dropped.
    fn store_drop_notice(&mut self, now: Now, kind: DroppedKind, since: u64, effects: &mut Effects) {
        if self.inbox.unsent_notices(kind).next().is_some() {
            return;
        }
        // Some apps hide headlines, so the notice is a chat message.
        let notice = self.drop_notice(now, kind, since, MessageType::Chat);
        self.append_incoming(&LogEntry::new(now, EntryDirection::In(TargetResources::Any), notice), effects);
        self.deliver_waiting(effects);
    }

    /// A notice to the account. `since` is the time of the first message that was dropped.
    fn drop_notice(&self, now: Now, kind: DroppedKind, since: u64, message_type: MessageType) -> Stanza {
        let mut notice = Stanza::message(message_type).with_from(self.jid.to_domain()).with_to(&self.jid);
        notice.set_id(Some(&format!("{ID_PREFIX}{}-{}", kind.name(), now.unix)));
        notice.push(&ElementBuilder::new("body", ns::CLIENT).text(&kind.text(&timestamp(since))).build());
        notice
    }
}
