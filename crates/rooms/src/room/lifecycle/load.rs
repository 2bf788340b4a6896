//! Creating, loading and ending a room.

use super::records::{NonAnonymousSince, RoomRecord};
use super::stage::{RoomLifecycle, RoomTombstone};
use crate::room::messages::{LOAD_BATCH_SIZE, RoomHistory, RoomLogState};
use crate::room::occupants::{HATS_RECORD, OccupantIdKey};
use crate::room::readers::{CatchUpReads, RemoteReaders, UnreportedEntries};
use crate::room::rights::{MuteTable, VoiceTable};
use crate::room::{Room, RoomFact, RoomMemberTable, RoomTimer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use stentor_engine::{
    CommandReply, Effects, EntityCommand, FormatChange, LOG, LogId, LogRow, Now, QueryResult, StoreQuery,
    StoreWrite, StoredRecord,
};
use stentor_entity_core::archive::{ArchiveIdCipher, ID_KEY_RECORD};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::delivery::{OutgoingMessage, SEEN};
use stentor_entity_core::protocol::IqPayload;
use stentor_entity_core::protocol::operators::DirectRequest;
use stentor_entity_core::protocol::rooms::CreateRoom;
use stentor_entity_core::room_model::collection::{
    AFFILIATIONS, ENTERING, LEFT, OCCUPANTS, READERS, RELAYED_MESSAGES, ROOM, UNCONFIRMED, VOICES,
};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, RoomConfig};
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_entity_core::transfer::{self, IMPORT_RECORD, Importer};
use stentor_xmpp::{BareJid, Jid};

/// Milliseconds that the creator has to configure a new room. After that, the default configuration applies (10.1.1).
const LOCK_TIMEOUT: u64 = 120_000;

/// Who creates a room.
#[derive(Clone, Copy)]
pub(crate) enum RoomCreator<'a> {
    /// A person who joins or subscribes, and becomes its owner.
    User(&'a BareJid),
    /// An operator, a backend or a group.
    Operator { owner: Option<&'a BareJid> },
}

/// The store queries that run before the first event.
pub(crate) fn queries() -> Vec<StoreQuery> {
    let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
    vec![
        all(ROOM),
        all(AFFILIATIONS),
        all(OCCUPANTS),
        all(SEEN),
        all(RELAYED_MESSAGES),
        all(ENTERING),
        all(LEFT),
        all(VOICES),
        all(READERS),
        all(UNCONFIRMED),
        StoreQuery::Tail,
        all(LOG),
        StoreQuery::LogOpen { limit: ROWS_MAX },
        StoreQuery::LogBefore { before: None, limit: LOAD_BATCH_SIZE },
    ]
}

impl Room {
    /// Restores the state from the query results, in the order of [`queries`].
    pub(crate) fn load(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let Ok(query_result) = <[QueryResult; 14]>::try_from(query_result) else {
            self.is_unreadable = true;
            return;
        };
        let [
            QueryResult::Records(room),
            QueryResult::Records(table),
            QueryResult::Records(occupants),
            QueryResult::Records(seen),
            QueryResult::Records(relayed_messages),
            QueryResult::Records(entering),
            QueryResult::Records(left),
            QueryResult::Records(voice_table),
            QueryResult::Records(readers),
            QueryResult::Records(unconfirmed),
            QueryResult::Tail(tail),
            QueryResult::Records(about_log),
            QueryResult::Log(open),
            QueryResult::Log(log),
        ] = query_result
        else {
            self.is_unreadable = true;
            return;
        };
        self.delivery.recover_tail(tail);
        self.delivery.recover_unsettled(&about_log, !log.is_empty());
        self.load_room(&room, effects);
        self.relayed_messages.recover(&relayed_messages);
        self.members = RoomMemberTable::recover(&table, &room);
        self.voices = VoiceTable::recover(&voice_table);
        self.mutes = MuteTable::recover(&room);
        self.delivery.recover_history(&seen);
        for row in open.iter() {
            self.load_unsettled(row);
        }
        self.load_log(&log, effects);
        self.recover_domains(&readers, effects);
        self.expire(now, effects);
        self.delivery.retry(now, None, effects);
        let restored = occupants.iter().filter_map(|record| {
            let user = Jid::parse(&record.key).ok()?.to_bare();
            self.occupants.recover(&self.jid, record, self.occupant_id_key.occupant_id(&user))
        });
        let restored: Vec<_> = restored.collect();
        self.presence_changes.recover(&room);
        self.recover_changes(now, &restored, &left);
        self.recover_unconfirmed(&unconfirmed, effects);
        let restored = restored.into_iter().map(|(client, _)| client).collect();
        self.emit_fact(now, RoomFact::Loaded, effects);
        // The room may have been lost while it showed or hid occupants.
        self.invalidate_visibility();
        self.probe_occupants(restored, effects);
        self.retry_joins(now, &entering, effects);
        if self.delivery.first_rejected().is_some() {
            self.clear_settled_relays(now, effects);
        }
    }

    fn load_room(&mut self, records: &[StoredRecord], effects: &mut Effects) {
        if let Some(room_record) = read::<RoomRecord>(records, "founded") {
            self.lifecycle = if room_record.is_locked { RoomLifecycle::Locked } else { RoomLifecycle::Open };
            self.occupant_id_key = OccupantIdKey::from_stored(&room_record.secret);
            self.created_at = room_record.at;
            self.is_user_created = room_record.is_user_created;
            self.creator = room_record.creator;
            self.delivery.begin_at(room_record.at);
            if room_record.is_locked {
                RoomTimer::Unlock.set(LOCK_TIMEOUT, effects);
            }
        } else if let Some(tombstone) = read::<RoomTombstone>(records, "destroyed") {
            self.delivery.begin_at(tombstone.at);
            self.lifecycle = RoomLifecycle::Destroyed(tombstone);
        }
        self.config = read(records, "config").unwrap_or_default();
        let cipher = records.iter().find(|record| &*record.key == ID_KEY_RECORD);
        self.ids = cipher.map(|record| ArchiveIdCipher::recover(&record.value)).unwrap_or_default();
        self.imported = read(records, IMPORT_RECORD);
        for record in records.iter() {
            self.recover_listeners(record);
        }
        self.subject = read(records, "subject");
        self.non_anonymous_since =
            LogId(read::<NonAnonymousSince>(records, "revealed").map_or(0, |since| since.after));
        self.hats = read(records, HATS_RECORD).map(LazyBox::new).unwrap_or_default();
    }

    /// Restores an entry that is not settled, according to the store.
    fn load_unsettled(&mut self, row: &LogRow) {
        let Ok(LogEntry { at, direction, stanza, .. }) = LogEntry::from_row(row) else { return };
        match direction {
            EntryDirection::Groupchat(_) => self.unreported.push(row.id),
            EntryDirection::Out(_) => {
                let message = OutgoingMessage::internal(stanza);
                self.delivery.recover_sent(row.id, at, message, &self.hosts);
            }
            EntryDirection::In(_) | EntryDirection::ToSelf(..) => {}
        }
    }

    /// Creates the room. Nobody but its owner may enter before it is configured (10.1).
    pub(crate) fn create(&mut self, now: Now, creator: RoomCreator<'_>, effects: &mut Effects) {
        self.discard_import(now, effects);
        let (owner, is_user_created) = match creator {
            RoomCreator::User(user) => (Some(user), true),
            RoomCreator::Operator { owner } => (owner, false),
        };
        self.is_user_created = is_user_created;
        self.config = self.initial_config(RoomConfig::default(), effects);
        self.subject = None;
        self.history = RoomHistory::default();
        self.members.forget_affiliations();
        self.delivery.begin_at(now.unix);
        self.occupant_id_key = OccupantIdKey::new(&self.hosts.seed, &self.jid, now.unix);
        self.creator = match owner {
            Some(user) if is_user_created && self.hosts.level.allows(FormatChange::RoomCreators) => {
                Some(self.occupant_id_key.occupant_id(user).to_string().into())
            }
            _ => None,
        };
        self.lifecycle = RoomLifecycle::Locked;
        self.created_at = now.unix;
        self.ids = ArchiveIdCipher::default();
        if let Some(record) = self.ids.generate_key(&self.hosts.seed, &self.jid, now.unix) {
            effects.put(ROOM, ID_KEY_RECORD, record);
        }
        self.expire(now, effects);
        if let Some(owner) = owner {
            self.set_affiliation(now, owner, AffiliationRecord::new(RoomAffiliation::Owner), effects);
        }
        effects.delete(ROOM, "destroyed");
        self.put_room_record(effects);
        self.put_config(effects);
        RoomTimer::Unlock.set(LOCK_TIMEOUT, effects);
    }

    pub(super) fn put_room_record(&self, effects: &mut Effects) {
        let is_locked = matches!(self.lifecycle, RoomLifecycle::Locked);
        let room_record = RoomRecord {
            v: 1,
            at: self.created_at,
            secret: self.occupant_id_key.as_str().to_owned(),
            is_locked,
            is_user_created: self.is_user_created,
            creator: self.creator.clone(),
        };
        put(ROOM_RECORD, &room_record, effects);
    }

    /// Stores the configuration.
    pub(crate) fn put_config(&self, effects: &mut Effects) {
        put("config", &self.config, effects);
    }

    /// The room begins to show addresses to everybody. The authors of earlier messages stay hidden in the archive.
    pub(crate) fn mark_non_anonymous(&mut self, effects: &mut Effects) {
        self.non_anonymous_since = self.delivery.tail();
        put("revealed", &NonAnonymousSince { v: 1, after: self.non_anonymous_since.0 }, effects);
    }

    /// Stores the subject.
    pub(crate) fn put_subject(&self, effects: &mut Effects) {
        put("subject", &self.subject, effects);
    }

    /// Accepts the configuration, so that others may enter.
    pub(crate) fn unlock(&mut self, now: Now, effects: &mut Effects) {
        if matches!(self.lifecycle, RoomLifecycle::Locked) {
            self.lifecycle = RoomLifecycle::Open;
            self.put_room_record(effects);
            self.emit_fact(now, RoomFact::Changed, effects);
            self.emit_fact(now, RoomFact::Opened, effects);
        }
    }

    /// Ends the room, and deletes everything but its undelivered reliable messages. There must be no occupants left.
    pub(crate) fn shut_down(&mut self, now: Now, effects: &mut Effects) {
        self.emit_fact(now, RoomFact::Ending, effects);
        self.erase(now, effects);
        self.enter_final_state(now, RoomLifecycle::Vacant, effects);
    }

    /// Moves an erased room to its last stage, and notifies the listeners.
    fn enter_final_state(&mut self, now: Now, last: RoomLifecycle, effects: &mut Effects) {
        let previous = std::mem::replace(&mut self.lifecycle, last);
        if matches!(previous, RoomLifecycle::Open) {
            self.emit_fact(now, RoomFact::Ended, effects);
        }
        self.emit_fact(now, RoomFact::Changed, effects);
    }

    /// Ends the room and leaves a tombstone, so that only the former owners may create it again for a while.
    pub(crate) fn shut_down_with_tombstone(
        &mut self,
        now: Now,
        alternate: Option<Jid>,
        reason: Option<String>,
        actor: Option<Jid>,
        effects: &mut Effects,
    ) {
        let alternate = alternate.map(|alternate| alternate.as_str().to_owned());
        let owners = self.members.list(RoomAffiliation::Owner).map(|(owner, _)| owner.to_string()).collect();
        self.emit_fact(now, RoomFact::Ending, effects);
        self.erase(now, effects);
        let tombstone = RoomTombstone { v: 1, at: now.unix, alternate, reason, owners, actor };
        put("destroyed", &tombstone, effects);
        self.enter_final_state(now, RoomLifecycle::Destroyed(tombstone), effects);
    }

    pub(crate) fn erase(&mut self, now: Now, effects: &mut Effects) {
        let people = self.people_with_data();
        // The notices of the end are built when the configuration is gone.
        self.notice_style = Some(Box::new(self.notice_style()));
        effects.write(StoreWrite::Erase);
        self.receipts = None;
        self.imported = None;
        self.is_user_created = false;
        self.creator = None;
        self.members.forget_affiliations();
        self.history = RoomHistory::default();
        self.config = RoomConfig::default();
        self.subject = None;
        self.log = RoomLogState::default();
        self.page_reads = CatchUpReads::default();
        self.remote_readers = RemoteReaders::default();
        self.last_message = LogId::default();
        self.non_anonymous_since = LogId::default();
        self.delivery.rewrite_after_erase(effects);
        self.delivery.begin_at(now.unix);
        self.relayed_messages.store_all(effects);
        self.unreported = UnreportedEntries::default();
        self.unconfirmed = LazyBox::default();
        self.reset_listeners();
        self.hats = LazyBox::default();
        self.voices = VoiceTable::default();
        self.mutes = LazyBox::default();
        self.notify_erased(now, &people, effects);
    }

    /// Handles a command of an operator.
    pub(crate) fn handle_command(
        &mut self,
        now: Now,
        command: EntityCommand,
        effects: &mut Effects,
    ) -> CommandReply {
        match command {
            EntityCommand::Flush => CommandReply::Done,
            EntityCommand::Request(request) => match DirectRequest::decode(request.payload().as_ref()) {
                Some(DirectRequest::EraseEntity(_)) => self.erase_with_host(now, &request, effects),
                Some(DirectRequest::StanzaSubmission(submission)) => {
                    self.handle_submission(now, &request, submission, effects)
                }
                Some(DirectRequest::ImportBatch(batch)) => {
                    transfer::handle_request(self, now, &request, &batch, effects)
                }
                Some(DirectRequest::CreateRoom(_)) if self.lifecycle.exists() => CommandReply::Exists,
                Some(DirectRequest::CreateRoom(CreateRoom { owner })) => {
                    self.create(now, RoomCreator::Operator { owner: Some(&owner) }, effects);
                    self.unlock(now, effects);
                    CommandReply::Done
                }
                Some(DirectRequest::RoomDeclaration(declaration)) => {
                    self.handle_declaration(now, &request, &declaration, effects)
                }
                _ if !self.lifecycle.exists() => CommandReply::NotFound,
                _ => self.reply_to(now, &request, effects).map_or(CommandReply::Done, CommandReply::Response),
            },
            _ => CommandReply::NotFound,
        }
    }
}

/// The name of the room's own record.
const ROOM_RECORD: &str = "founded";

fn read<T: DeserializeOwned>(records: &[StoredRecord], name: &str) -> Option<T> {
    let record = records.iter().find(|record| &*record.key == name)?;
    stored::decode(&record.value)
}

fn put(name: &str, value: &impl Serialize, effects: &mut Effects) {
    effects.put(ROOM, name, stored::encode_sorted(value));
}
