//! Creating, loading and ending a room.

use super::config::Config;
use super::records::{Founded, Revealed};
use super::stage::{Stage, Tombstone};
use crate::archive::{IDS, Ids};
use crate::mail::entry::{Entry, Way};
use crate::mail::{Letter, SEEN};
use crate::protocol::{Payload, operators::Special, rooms::Found};
use crate::room::collection::{AFFILIATIONS, ENTERING, ERRANDS, LEFT, OCCUPANTS};
use crate::room::collection::{READERS, ROOM, UNCONFIRMED, VOICES};
use crate::room::messages::{LOG_READ, Log, Recent};
use crate::room::occupants::{HATS, Secret};
use crate::room::readers::{Domains, Reads, Untold};
use crate::room::rights::{Affiliated, Affiliation, Affiliations, Voices};
use crate::room::{Fact, Room, Timer};
use crate::seldom::Seldom;
use crate::stored::{self, ROWS_MAX};
use crate::transfer::{self, IMPORTED, Importer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use stentor_engine::{Command, Effects, LOG, LogId, LogRow, Now, Query, Record, Reply, Rows, Write};
use stentor_xmpp::{BareJid, Jid};

/// Milliseconds that the creator has to configure a new room. After that, the default configuration applies (10.1.1).
const LOCKED_MAX: u64 = 120_000;

/// The questions to the store before the first event.
pub(crate) fn queries() -> Vec<Query> {
    let all = |collection| Query::Records { collection, after: None, limit: ROWS_MAX };
    vec![
        all(ROOM),
        all(AFFILIATIONS),
        all(OCCUPANTS),
        all(SEEN),
        all(ERRANDS),
        all(ENTERING),
        all(LEFT),
        all(VOICES),
        all(READERS),
        all(UNCONFIRMED),
        Query::Tail,
        all(LOG),
        Query::LogOpen { limit: ROWS_MAX },
        Query::LogBefore { before: None, limit: LOG_READ },
    ]
}

impl Room {
    /// Restores the state from the store's answers, in the order of [`queries`].
    pub(crate) fn load(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let Ok(rows) = <[Rows; 14]>::try_from(rows) else { return self.is_unreadable = true };
        let [
            Rows::Records(room),
            Rows::Records(affiliations),
            Rows::Records(occupants),
            Rows::Records(seen),
            Rows::Records(errands),
            Rows::Records(entering),
            Rows::Records(left),
            Rows::Records(voices),
            Rows::Records(readers),
            Rows::Records(unconfirmed),
            Rows::Tail(tail),
            Rows::Records(about_log),
            Rows::Log(open),
            Rows::Log(log),
        ] = rows
        else {
            return self.is_unreadable = true;
        };
        self.mail.recover_tail(tail);
        self.mail.recover_open(&about_log, !log.is_empty());
        self.load_room(&room, effects);
        self.errands.recover(&errands);
        self.affiliations = Affiliations::recover(&affiliations);
        self.voices = Voices::recover(&voices);
        self.mail.recover_all_seen(&seen, &self.hosts);
        open.iter().for_each(|row| self.load_open(row));
        self.load_log(&log, effects);
        self.recover_domains(&readers, effects);
        self.expire(now, effects);
        self.mail.repeat(now, None, effects);
        let restored = occupants.iter().filter_map(|record| {
            let person = Jid::parse(&record.key).ok()?.to_bare();
            self.occupants.recover(&self.jid, record, self.secret.id_of(&person))
        });
        let restored: Vec<_> = restored.collect();
        self.recover_changes(now, &restored, &left);
        self.recover_unconfirmed(&unconfirmed, effects);
        let restored = restored.into_iter().map(|(client, _)| client).collect();
        self.tell(now, Fact::Loaded, effects);
        // The room may have been lost while it showed or hid occupants.
        self.unsettle_crowd();
        self.ask(restored, effects);
        self.enter_again(now, &entering, effects);
        if self.mail.first_refused().is_some() {
            self.clear_mail(now, effects);
        }
    }

    fn load_room(&mut self, records: &[Record], effects: &mut Effects) {
        if let Some(founded) = read::<Founded>(records, "founded") {
            self.stage = if founded.is_locked { Stage::Locked } else { Stage::Open };
            self.secret = Secret::stored(&founded.secret);
            self.founded = founded.at;
            self.mail.begin_at(founded.at);
            if founded.is_locked {
                Timer::Unlock.set(LOCKED_MAX, effects);
            }
        } else if let Some(tombstone) = read::<Tombstone>(records, "destroyed") {
            self.mail.begin_at(tombstone.at);
            self.stage = Stage::Destroyed(tombstone);
        }
        self.config = read(records, "config").unwrap_or_default();
        let ids = records.iter().find(|record| &*record.key == IDS);
        self.ids = ids.map(|record| Ids::recover(&record.value)).unwrap_or_default();
        self.imported = read(records, IMPORTED);
        records.iter().for_each(|record| self.recover_listeners(record));
        self.subject = read(records, "subject");
        self.revealed_after = LogId(read::<Revealed>(records, "revealed").map_or(0, |it| it.after));
        self.hats = read(records, HATS).map(Seldom::new).unwrap_or_default();
    }

    /// Restores an entry that is not settled, according to the store.
    fn load_open(&mut self, row: &LogRow) {
        let Ok(Entry { at, way, stanza, .. }) = Entry::parse(&row.value) else { return };
        match way {
            Way::Said(_) => self.untold.push(row.id),
            Way::Out(_) => {
                let letter = Letter::own(stanza);
                self.mail.recover_sent(row.id, at, letter, &self.hosts);
            }
            Way::In(_) | Way::Own(..) => {}
        }
    }

    /// Creates the room with this owner. Nobody else may enter before it is configured (10.1).
    pub(crate) fn found(&mut self, now: Now, owner: Option<&BareJid>, effects: &mut Effects) {
        self.discard_import(now, effects);
        self.config = self.first_config(effects);
        self.subject = None;
        self.recent = Recent::default();
        self.affiliations = Affiliations::default();
        self.mail.begin_at(now.unix);
        self.secret = Secret::new(&self.hosts.seed, &self.jid, now.unix);
        self.stage = Stage::Locked;
        self.founded = now.unix;
        self.ids = Ids::default();
        if let Some(record) = self.ids.make(&self.hosts.seed, &self.jid, now.unix) {
            effects.put(ROOM, IDS, record);
        }
        self.expire(now, effects);
        if let Some(owner) = owner {
            self.set_affiliation(now, owner, Affiliated::new(Affiliation::Owner), effects);
        }
        effects.delete(ROOM, "destroyed");
        self.put_founded(effects);
        self.put_config(effects);
        Timer::Unlock.set(LOCKED_MAX, effects);
    }

    fn put_founded(&self, effects: &mut Effects) {
        let is_locked = matches!(self.stage, Stage::Locked);
        let founded = Founded { v: 1, at: self.founded, secret: self.secret.as_str().to_owned(), is_locked };
        put(ROOM_RECORD, &founded, effects);
    }

    /// Stores the configuration.
    pub(crate) fn put_config(&self, effects: &mut Effects) {
        put("config", &self.config, effects);
    }

    /// The room begins to show addresses to everybody. The authors of earlier messages stay hidden in the archive.
    pub(crate) fn reveal_addresses(&mut self, effects: &mut Effects) {
        self.revealed_after = self.mail.tail();
        put("revealed", &Revealed { v: 1, after: self.revealed_after.0 }, effects);
    }

    /// Stores the subject.
    pub(crate) fn put_subject(&self, effects: &mut Effects) {
        put("subject", &self.subject, effects);
    }

    /// Accepts the configuration, so that others may enter.
    pub(crate) fn unlock(&mut self, now: Now, effects: &mut Effects) {
        if matches!(self.stage, Stage::Locked) {
            self.stage = Stage::Open;
            self.put_founded(effects);
            self.tell(now, Fact::Changed, effects);
            self.tell(now, Fact::Opened, effects);
        }
    }

    /// Ends the room, and deletes everything but the mail that it still has to deliver. There must be no occupants left.
    pub(crate) fn end(&mut self, now: Now, effects: &mut Effects) {
        self.erase(now, effects);
        self.leave_behind(now, Stage::Vacant, effects);
    }

    /// Moves an erased room to its last stage, and tells the listeners.
    fn leave_behind(&mut self, now: Now, last: Stage, effects: &mut Effects) {
        if matches!(std::mem::replace(&mut self.stage, last), Stage::Open) {
            self.tell(now, Fact::Ended, effects);
        }
        self.tell(now, Fact::Changed, effects);
    }

    /// The same. In addition, only the former owners may create the room again for a while.
    pub(crate) fn bury(&mut self, now: Now, venue: Option<Jid>, why: Option<String>, effects: &mut Effects) {
        let venue = venue.map(|venue| venue.as_str().to_owned());
        let owners = self.affiliations.list(Affiliation::Owner).map(|(owner, _)| owner.to_string()).collect();
        self.erase(now, effects);
        let tombstone = Tombstone { v: 1, at: now.unix, venue, reason: why, owners };
        put("destroyed", &tombstone, effects);
        self.leave_behind(now, Stage::Destroyed(tombstone), effects);
    }

    pub(crate) fn erase(&mut self, now: Now, effects: &mut Effects) {
        effects.write(Write::Erase);
        self.imported = None;
        self.affiliations = Affiliations::default();
        self.recent = Recent::default();
        self.config = Config::default();
        self.subject = None;
        (self.log, self.reads, self.domains) = (Log::default(), Reads::default(), Domains::default());
        (self.last_said, self.revealed_after) = Default::default();
        self.mail.outlive_erasure(effects);
        self.mail.begin_at(now.unix);
        self.errands.record_all(effects);
        self.untold = Untold::default();
        self.unconfirmed = Seldom::default();
        self.reset_listeners();
        self.hats = Seldom::default();
        self.voices = Voices::default();
    }

    /// Handles a command of an operator.
    pub(crate) fn command(&mut self, now: Now, command: Command, effects: &mut Effects) -> Reply {
        match command {
            Command::Settle => Reply::Done,
            Command::Request(it) => match Special::decode(it.payload().as_ref()) {
                Some(Special::Erase(_)) => self.erase_with_host(now, &it, effects),
                Some(Special::Submission(submission)) => self.submitted(now, &it, submission, effects),
                Some(Special::Portion(portion)) => transfer::answer(self, now, &it, &portion, effects),
                Some(Special::Found(_)) if self.stage.exists() => Reply::Exists,
                Some(Special::Found(Found { owner })) => {
                    self.found(now, Some(&owner), effects);
                    self.unlock(now, effects);
                    Reply::Done
                }
                _ if !self.stage.exists() => Reply::NotFound,
                _ => self.reply_to(now, &it, effects).map_or(Reply::Done, Reply::Answer),
            },
            _ => Reply::NotFound,
        }
    }
}

/// The name of the room's own record.
const ROOM_RECORD: &str = "founded";

fn read<T: DeserializeOwned>(records: &[Record], name: &str) -> Option<T> {
    let record = records.iter().find(|record| &*record.key == name)?;
    stored::read(&record.value)
}

fn put(name: &str, value: &impl Serialize, effects: &mut Effects) {
    effects.put(ROOM, name, stored::write_sorted(value));
}
