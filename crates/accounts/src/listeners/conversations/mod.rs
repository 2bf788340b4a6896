//! The list of an account's chats, each with its last message, its unread count and its read marker.
//!
//! The list sums up the archive, and stores ids but no text. A message never waits for it: [`refresh`] reads the log
//! after a cursor, with a delay and before each response. An account has no list before the first request.

mod count;
mod invitations;
mod mongooseim;
mod muting;
mod operator;
mod page;
mod records;
mod recount;
mod refresh;
mod refused_markers;
mod replay;
mod room_details;
mod rooms;
mod transfer;
mod xep_0430_inbox;

use crate::user::{
    AccountFact, AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget,
    ProtocolFeature, RequestOrigin, and_then, exclusive,
};
use invitations::{INVITATIONS_RECORD, OpenInvitations};
use muting::{MUTED_RECORD, MutedChats};
use records::{ChatListSummary, ReadMarker, SUMMARY};
use refused_markers::{REFUSED_MARKERS_RECORD, RefusedMarkers};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::{ChatListRequest, RefreshChats};
use stentor_entity_core::stanza::message_kind::read_marker_id;
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::Element;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// Milliseconds from a message to the refresh. One refresh then takes all messages of that time.
const REFRESH_DELAY: u64 = 30_000;
/// Read markers that wait for a refresh. It begins at once when there are [`MARKERS_REFRESH_THRESHOLD`].
const MARKERS_MAX: usize = 500;
const MARKERS_REFRESH_THRESHOLD: usize = 16;
/// With so many changed chats, a refresh begins at once. Their names are part of one record.
const CHANGED_REFRESH_THRESHOLD: usize = 64;
/// Bytes of the id in a read marker.
const ID_BYTES_MAX: usize = 256;

/// The part of the list that is in memory.
#[derive(Default)]
pub(crate) struct ConversationListener {
    /// `None` before the first request.
    summary: Option<ChatListSummary>,
    muted: MutedChats,
    refused_markers: RefusedMarkers,
    invitations: OpenInvitations,
}

/// An account with its list.
type ConversationView<'a> = AccountView<'a, ConversationListener>;

impl AccountListener for ConversationListener {
    const FEATURES: &[ProtocolFeature] = &[xep_0430_inbox::FEATURE];
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (SUMMARY, |listener, value| listener.summary = stored::decode(value)),
        (INVITATIONS_RECORD, |listener, value| {
            listener.invitations = stored::decode(value).unwrap_or_default()
        }),
        (MUTED_RECORD, |listener, value| listener.muted = stored::decode(value).unwrap_or_default()),
        (REFUSED_MARKERS_RECORD, |listener, value| {
            listener.refused_markers = stored::decode(value).unwrap_or_default()
        }),
    ];
    const EXPORTED: &[ExportStage] = transfer::EXPORTED;

    #[inline]
    fn on_fact(view: &mut ConversationView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Subscription(room) => view.follow_subscription(room),
            AccountFact::Stored(_, entry) if entry.is_archived => view.track_invitation(&entry.stanza),
            AccountFact::RoomDetailsChanged(room, details) => view.announce_details(room, details),
            AccountFact::PresenceReceived(presence) => view.take_up_on_join(presence),
            // A list that began later would not know the rooms that are not loaded with the account.
            AccountFact::SubscriptionsOverflow => view.start_list(),
            AccountFact::DeliveredByOldServer(entries) => view.mark_imported_as_read(entries.to_vec()),
            _ => {}
        }
        view.track_reading(fact);
        match fact {
            AccountFact::Sent { message, is_archived: false, .. } if view.summary.is_none() => {
                view.keep_unarchived_marker(message);
            }
            AccountFact::Sent { .. }
            | AccountFact::Stored(..)
            | AccountFact::Deleting
            | AccountFact::Deleted(..)
            | AccountFact::Pruned
            | AccountFact::ChatDeleted(_)
            | AccountFact::BlocklistChanged { .. }
            | AccountFact::RestrictionChanged
            | AccountFact::ItemPublished { .. }
            | AccountFact::Subscription(_)
                if view.summary.is_none() => {}
            AccountFact::Subscription(room) => view.record_change(rooms::room_chat_name(room)),
            AccountFact::BlocklistChanged { addresses, .. } => view.recount_rooms_at(addresses),
            AccountFact::RestrictionChanged => view.recount_all_rooms(),
            // A reply or a marker has to be counted before the entries that prove it are gone.
            AccountFact::Deleting => view.refresh_now(None),
            AccountFact::Deleted(entry) => {
                if let Some(chat) = view.chat_of(entry) {
                    view.record_change(chat);
                }
            }
            AccountFact::Pruned => view.record_pruning(),
            AccountFact::ChatDeleted(with) => view.unmute_deleted(with.as_str()),
            // The person has read the message, even if its sender cannot be told.
            AccountFact::SendRefused(message) => {
                if let Some((with, id)) = message.to().zip(read_marker_id(message)) {
                    view.record_read_marker(with, &id);
                }
            }
            AccountFact::UnreadRequested(ticket) => view.count_unread(ticket),
            AccountFact::Sent { message, is_archived, .. } => {
                match message.to().zip(read_marker_id(message)) {
                    Some((with, id)) => view.record_read_marker(with, &id),
                    None if is_archived => view.schedule_refresh(),
                    None => {}
                }
            }
            AccountFact::Stored(_, entry) if entry.is_archived => view.schedule_refresh(),
            AccountFact::ItemPublished { node: ns::DISPLAYED, id, xml } => {
                let item = Element::parse(xml, "").ok();
                if let Some((with, id)) =
                    Jid::parse(id).ok().zip(item.as_ref().and_then(count::synced_marker_id))
                {
                    view.record_read_marker(&with, &id);
                }
            }
            _ => {}
        }
    }

    fn handle_iq(
        view: &mut ConversationView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let handler: fn(&mut ConversationView<'_>, &IqRequest<'_>) -> HandlerResult =
            match (iq_target, request.payload.namespace()) {
                (IqTarget::OwnAccount, xep_0430_inbox::NS) => xep_0430_inbox::handle_inbox,
                (IqTarget::OwnAccount, mongooseim::NS) => mongooseim::handle_list,
                (IqTarget::OwnAccount, mongooseim::CONVERSATION) => mongooseim::handle_conversation,
                (IqTarget::Operator, RefreshChats::NAMESPACE) => |view, request| match request.decode()? {
                    ChatListRequest::ListChats(list) => page::handle_api_request(view, &list),
                    ChatListRequest::ReadChat(read) => operator::handle_read(view, read),
                    ChatListRequest::MuteChat(mute) => operator::handle_mute(view, mute),
                    ChatListRequest::RefreshChats(RefreshChats { ticket }) => {
                        let count = Some(view.summary()?.unread_messages);
                        if let Some(ticket) = &ticket {
                            view.emit(AccountFact::Unread { ticket, count });
                        }
                        Ok(HandlerResponse::Empty)
                    }
                },
                _ => return None,
            };
        Some(view.check_available().and_then(|()| {
            exclusive(move |view: &mut ConversationView<'_>, request| {
                let refreshed = refresh::begin(view);
                and_then(view, request, refreshed, move |view, request, error| {
                    error.map_or_else(|| handler(view, request), Err)
                })
            })
        }))
    }

    fn import(
        view: &mut ConversationView<'_>,
        record: &TransferRecord,
        _: &mut Vec<String>,
    ) -> Option<ImportResult> {
        let TransferRecord::Chat { with, folder, muted_until, at, is_flagged } = record else { return None };
        Some(view.import_chat(with, folder, *muted_until, *at, *is_flagged))
    }

    fn is_muted(&self, stanza: &Stanza, unix: u64) -> bool {
        self.muted.contains(stanza, unix)
    }

    fn on_timer(view: &mut ConversationView<'_>, _: u64) {
        if view.summary.is_some() {
            view.refresh_now(None);
        }
    }
}

impl ConversationView<'_> {
    /// Checks that the account can have a list.
    fn check_available(&self) -> Result<(), StanzaError> {
        let hosts = self.hosts();
        let has_archive = hosts.get(self.jid().domain()).is_some_and(|host| host.has_archive());
        if !has_archive || !self.status().exists {
            let text = "The list of chats needs a message archive, which is not enabled for this account.";
            return Err(StanzaError::new(StanzaCondition::ServiceUnavailable).with_text(text));
        }
        Ok(())
    }

    /// Begins a list in memory, unless the account has one. A refresh fills it.
    fn ensure_summary(&mut self) {
        if self.summary.is_none() {
            let changed =
                self.all_listeners().subscriptions().keys().map(|room| rooms::room_chat_name(room)).collect();
            let marks = self.take_refused_markers();
            self.summary = Some(ChatListSummary { changed, marks, ..ChatListSummary::default() });
        }
    }

    /// Begins a list without a request, if the account can have one.
    fn start_list(&mut self) {
        if self.summary.is_none() && self.check_available().is_ok() {
            self.ensure_summary();
            self.put_summary();
            self.schedule_refresh();
        }
    }

    /// Records that the person has read a chat up to a message. If it is open whether the address is a subscribed room,
    /// both of its chats get the marker.
    fn record_read_marker(&mut self, with: &Jid, id: &str) {
        if with.is_bare() && self.may_subscribe_unloaded(with.as_str()) {
            self.record_chat_marker(rooms::room_chat_name(with.as_str()), id);
        }
        self.record_chat_marker(self.chat_with(with), id);
    }

    fn record_chat_marker(&mut self, with: Box<str>, id: &str) {
        if id.len() > ID_BYTES_MAX {
            return;
        }
        let Some(summary) = self.summary.as_mut() else {
            return self.keep_refused_marker(ReadMarker { with, id: id.into() });
        };
        if summary.marks.len() >= MARKERS_MAX {
            self.out
                .limit_reached("Read markers are arriving too fast, so a chat may stay unread in the list.");
            return;
        }
        summary.marks.push(ReadMarker { with, id: id.into() });
        match summary.marks.len() % MARKERS_REFRESH_THRESHOLD {
            0 => self.refresh_now(None),
            _ => self.schedule_refresh(),
        }
        self.put_summary();
    }

    /// Records the read marker in a sent message, which a list that is built later would not find in the archive.
    fn keep_unarchived_marker(&mut self, message: &Stanza) {
        if message.message_type() != MessageType::Groupchat
            && let Some(with) = message.to()
            && let Some(id) = read_marker_id(message)
            && self.archives(with)
        {
            self.record_read_marker(with, &id);
        }
    }

    /// Ends the mute of a deleted chat. The chat is counted at once: its record also has the mute, and a new message
    /// would keep that record.
    fn unmute_deleted(&mut self, chat: &str) {
        if self.muted.has_chat(chat, self.now.unix) {
            self.record_mute(chat, None);
            self.refresh_now(None);
        }
    }

    /// Records that a chat has to be counted, although the account's log has no new entry for it. For a subscribed room,
    /// this is stored before the room learns that its notice has arrived.
    fn record_change(&mut self, chat: Box<str>) {
        let Some(summary) = self.summary.as_mut() else { return };
        if !summary.changed.insert(chat) {
            return;
        }
        let is_due = summary.changed.len() % CHANGED_REFRESH_THRESHOLD == 0;
        self.put_summary();
        self.schedule_refresh();
        if is_due {
            self.refresh_now(None);
        }
    }

    /// Records that the next refresh has to count all unread chats, since any of them may have lost messages.
    fn record_pruning(&mut self) {
        let Some(summary) = self.summary.as_mut() else { return };
        summary.prunings += 1;
        self.put_summary();
    }

    fn schedule_refresh(&mut self) {
        self.out.ensure_timer(REFRESH_DELAY, 0);
    }

    /// Reports the number of unread messages to the listeners, once the list is up to date.
    fn count_unread(&mut self, ticket: &str) {
        match self.check_available() {
            Ok(()) => self.refresh_now(Some(ticket.to_owned())),
            Err(_) => self.emit(AccountFact::Unread { ticket, count: None }),
        }
    }

    /// Starts a refresh as a request, so that it waits for its turn. Nobody receives the response.
    fn refresh_now(&mut self, ticket: Option<String>) {
        let request = RefreshChats { ticket }.to_command(self.jid());
        self.handle_iq(RequestOrigin::Operator, IqTarget::Operator, &request);
    }
}
