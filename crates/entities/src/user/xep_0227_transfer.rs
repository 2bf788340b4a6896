//! XEP-0227 Portable Import/Export Format, version 1.1: the data of an account that moves, and the names that a host
//! reserves. The crate `import` reads and writes the format itself. Each feature stores its own pieces.

use super::account::{CREDENTIALS, DISABLED, Disabled, REMOVED};
use super::collection::{ACCOUNT, ROSTER, STATE};
use super::contacts::{Blocked, exported_contact};
use super::feature::Feature;
use super::messages::{Inbox, PREFERENCES, Preferences, TAKEN};
use super::{Fact, Listener, Roster, User};
use crate::archive::Ids;
use crate::listeners::each_of_account as each;
use crate::stored;
use crate::transfer::{IMPORTED, Imported, Importer, Notes, Stage, Taken, invalid_address};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;
use stentor_auth::{Credential, Hash};
use stentor_engine::{Collection, Effects, LogId, Now, Record, Write};
use stentor_transfer::{Credentials, Kind, Message, Piece, Renewal};
use stentor_xmpp::{BareJid, is_guest, prepare_password};

pub(crate) const FEATURE: Feature = Feature {
    records: &[(IMPORTED, |user, record| user.imported = Imported::recover(record))],
    on_removed: |user, _, _| user.imported = None,
    ..Feature::named("XEP-0227", "Portable Import/Export Format", "1.1")
};

/// The data that an account exports. A host has only the first kind.
pub(crate) static EXPORTED: LazyLock<Vec<Stage>> = LazyLock::new(|| {
    let mut all = vec![
        Stage::Records(REMOVED, |record| Some(vec![(0, Piece::RemovedName(record.key.to_string()))])),
        Stage::Records(ACCOUNT, |record| match &*record.key {
            CREDENTIALS => Some(vec![(0, Piece::Credentials(credentials_in(&record.value)?))]),
            _ => Some(Vec::new()),
        }),
        Stage::Records(STATE, exported_state),
        Stage::Records(ROSTER, exported_contact),
    ];
    each!(L => all.extend(L::EXPORTED));
    all.push(Stage::Log(STATE, TAKEN));
    all
});

/// The keys in the stored form of a password.
pub fn credentials_in(value: &[u8]) -> Option<Credentials> {
    let mut hashes: Map<String, Value> = stored::read(value)?;
    hashes.remove("v");
    Some(Credentials { keys: serde_json::from_value(hashes.into()).ok()?, password: None })
}

fn exported_state(record: &Record) -> Option<Vec<(u64, Piece)>> {
    let pieces = match &*record.key {
        DISABLED => {
            let reason =
                stored::read::<Value>(&record.value).and_then(|it| Some(it.get("reason")?.as_str()?.into()));
            vec![Piece::Disabled { reason }]
        }
        _ => {
            let mut pieces: Vec<Piece> =
                Blocked::exported(record).into_iter().chain(Preferences::exported(record)).collect();
            each!(L => pieces.extend(L::export(record)));
            pieces
        }
    };
    Some(pieces.into_iter().map(|piece| (0, piece)).collect())
}

/// The stored form of those keys that can be used here.
fn usable_keys(credentials: Option<&Credentials>, notes: &mut Notes) -> Credential {
    let mut usable = Map::from_iter([("v".to_owned(), json!(1))]);
    for (hash, keys) in credentials.into_iter().flat_map(|it| &it.keys) {
        match Credential::from_json(&json!({ "v": 1, hash: keys }).to_string()) {
            Ok(_) => drop(usable.insert(hash.clone(), json!(keys))),
            Err(_) => notes.push(format!("its {hash} keys are malformed, or have fewer than 4,096 rounds")),
        }
    }
    let credential = Credential::from_json(&Value::from(usable).to_string()).unwrap_or_default();
    // The server derives the keys of a clear password before the portion arrives. A rehearsal does not.
    let is_clear =
        credentials.and_then(|it| it.password.as_deref()).is_some_and(|it| prepare_password(it).is_ok());
    if !is_clear && ![Hash::Sha1, Hash::Sha256, Hash::Sha512].into_iter().any(|hash| credential.has(hash)) {
        notes.push(
            "it has no usable password, and cannot log in until `stentor user passwd` sets one".to_owned(),
        );
    }
    credential
}

impl Importer for User {
    const COLLECTION: Collection = STATE;

    fn imported(&mut self) -> &mut Option<Box<Imported>> {
        &mut self.imported
    }

    fn is_taken(&self) -> bool {
        self.account.is_some() || is_guest(&self.jid)
    }

    fn discard_import(&mut self, _: Now, effects: &mut Effects) {
        // A host only adds names, which does no harm twice.
        if self.jid.local().is_none() || self.imported.as_ref().is_none_or(|imported| imported.is_finished) {
            return;
        }
        effects.write(Write::Erase);
        (self.disabled, self.roster, self.inbox, self.ids) =
            (None, Roster::default(), Inbox::default(), Ids::default());
        self.mail.outlive_erasure(effects);
        self.mail.keep_tail(effects);
        (self.imported, self.blocked, self.preferences, self.last_activity) = Default::default();
        self.reset_listeners();
    }

    fn take_piece(&mut self, now: Now, piece: &Piece, notes: &mut Notes, effects: &mut Effects) -> Taken {
        match (piece, self.jid.local()) {
            (Piece::RemovedName(name), None) => {
                let account = BareJid::new(Some(name), self.jid.domain()).map_err(invalid_address)?;
                let record = json!({ "v": 1, "at": now.unix }).to_string();
                effects.put(REMOVED, account.local().unwrap_or(name), record);
                Ok(())
            }
            (_, None) => Err("a host has no such data".to_owned()),
            (Piece::Credentials(_), _) => Ok(()),
            (Piece::Disabled { reason }, _) => {
                let record = json!({ "v": 1, "since": now.unix, "reason": reason }).to_string();
                self.disabled = Some(Box::new(Disabled::recover(record.as_bytes())));
                effects.put(STATE, DISABLED, record);
                Ok(())
            }
            (Piece::LastLogout { at, status }, _) => {
                self.put_last_activity(now.unix.min(*at), status, effects);
                Ok(())
            }
            (Piece::Contact(contact), _) => self.import_contact(now, contact, effects),
            (Piece::Request { jid, xml }, _) => self.import_request(now, jid, xml, effects),
            (Piece::Blocked(jids), _) => {
                self.import_blocked(jids, notes, effects);
                Ok(())
            }
            (Piece::Preferences { default, always, never }, _) => {
                self.import_preferences(default, [always, never], notes, effects)
            }
            (Piece::Message(message), _) => self.import_message(now, message, notes, effects),
            _ => self.import_by_listener(now, piece, notes, effects),
        }
    }

    fn end_portion(&mut self, now: Now, effects: &mut Effects) {
        self.tell(now, Fact::PortionEnds, effects);
        self.mail.record_open(effects);
        if self.mail.is_quiet() {
            self.mail.note_quiet(true, effects);
        }
    }

    fn finish(&mut self, now: Now, last: Option<&Piece>, notes: &mut Notes, effects: &mut Effects) {
        if self.jid.local().is_none() {
            return;
        }
        let credentials =
            if let Some(Piece::Credentials(credentials)) = last { Some(credentials) } else { None };
        // With a provider, a missing password is no news.
        let has_provider = self.host.as_ref().is_some_and(|host| host.has_provider);
        let mut unsaid = Vec::new();
        let keys = usable_keys(credentials, if has_provider { &mut unsaid } else { notes });
        if self.account.is_none() {
            self.create(now, keys.to_json().into(), effects);
        } else if credentials.is_some() {
            effects.put(ACCOUNT, CREDENTIALS, keys.to_json());
        }
        let limits = &self.hosts.limits;
        if self.roster.visible() > limits.roster_items_max {
            notes.push("it has more contacts than limits.roster_contacts_max, and can add none".to_owned());
        }
        if self.inbox.len() > 0 && !self.has_room(0) {
            notes.push(
                "its waiting messages fill the limit, so new ones are refused until a client fetches them"
                    .to_owned(),
            );
        }
    }

    fn clear(&mut self, now: Now, kind: Kind, renewal: &Renewal, effects: &mut Effects) {
        match kind {
            Kind::Contacts => self.clear_contacts(now, effects),
            Kind::Blocked => {
                self.blocked = Blocked::default();
                self.import_blocked(&[], &mut Vec::new(), effects);
            }
            Kind::Preferences => {
                self.preferences = None;
                effects.delete(STATE, PREFERENCES);
            }
            Kind::Push => self.tell(now, Fact::ClientsRemoved(&|_| true), effects),
            Kind::Nodes => self.tell(now, Fact::NodesReplaced(&renewal.records), effects),
            Kind::Messages => self.settle_delivered(now, &renewal.delivered, effects),
            Kind::Disabled => {
                self.disabled = None;
                effects.delete(STATE, DISABLED);
            }
            Kind::Logout | Kind::Subject | Kind::Affiliations | Kind::Last => {}
        }
    }

    fn reopen(&mut self, now: Now, message: &Message, id: LogId) {
        self.wait_again(now, message, id);
    }
}
