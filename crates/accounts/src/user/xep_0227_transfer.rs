//! XEP-0227 Portable Import/Export Format, version 1.1: the data of an account that moves, and the names that a host
//! reserves. The crate `import` reads and writes the format itself. Each feature stores its own records.

use super::account::NameHolder;
use super::contacts::{Blocklist, exported_contact};
use super::feature::ProtocolFeature;
use super::messages::{ArchivePreferences, DELIVERED_RECORD, Inbox, PREFERENCES};
use super::{AccountFact, AccountListener, Roster, User};
use crate::listeners::each_of_account as each;
use serde_json::{Map, Value, json};
use std::sync::LazyLock;
use stentor_auth::{Credential, HashAlgorithm};
use stentor_engine::{Collection, Effects, LogId, Now, StoredRecord};
use stentor_entity_core::account_model::collection::{ACCOUNT, ROSTER, STATE};
use stentor_entity_core::account_model::{
    CREDENTIALS, DISABLED, DisableCause, DisabledRecord, Disabling, FormerUserRecord, REMOVED, ROLE,
};
use stentor_entity_core::admin_tasks::reports::OMITTED_REPORTS;
use stentor_entity_core::archive::ArchiveIdCipher;
use stentor_entity_core::mutes::{MUTED, OMITTED_MUTES};
use stentor_entity_core::transfer::{
    ExportStage, IMPORT_RECORD, ImportNotes, ImportResult, ImportState, Importer, invalid_address,
    omitted_script_data, parse_credentials,
};
use stentor_transfer::{
    ReimportDelta, TransferCredentials, TransferMessage, TransferRecord, TransferRecordKind,
};
use stentor_xmpp::{BareJid, is_guest, prepare_password};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    records: &[
        (IMPORT_RECORD, |user, record| user.imported = ImportState::recover(record)),
        (FormerUserRecord::KEY, User::recover_dormant_rights),
    ],
    on_removed: |user, _, _| user.imported = None,
    ..ProtocolFeature::named("XEP-0227", "Portable Import/Export Format", "1.1")
};

/// The data that an account exports. A host has only removed names, and data that is omitted.
pub static EXPORTED: LazyLock<Vec<ExportStage>> = LazyLock::new(|| {
    let mut all = vec![
        ExportStage::Records(REMOVED, |record| {
            Some(vec![(0, TransferRecord::RemovedName(record.key.to_string()))])
        }),
        ExportStage::Records(ACCOUNT, |record| match &*record.key {
            CREDENTIALS => Some(vec![(0, TransferRecord::Credentials(parse_credentials(&record.value)?))]),
            _ => Some(Vec::new()),
        }),
        ExportStage::Records(STATE, exported_state),
        ExportStage::Records(ROSTER, exported_contact),
        ExportStage::Omitted(STATE, |record| match &*record.key {
            ROLE => Some("admin roles"),
            MUTED => Some(OMITTED_MUTES),
            _ => omitted_script_data(record),
        }),
        OMITTED_REPORTS,
    ];
    each!(L => all.extend(L::EXPORTED));
    all.push(ExportStage::Log(STATE, DELIVERED_RECORD));
    all
});

/// The collections that an account's listeners export, and so import. Its nodes are there.
pub fn personal_collections() -> Vec<Collection> {
    let mut stages = Vec::<ExportStage>::new();
    each!(L => stages.extend(L::EXPORTED));
    let collections = stages.into_iter().filter_map(|stage| match stage {
        ExportStage::Records(collection, _) | ExportStage::Log(collection, _) => Some(collection),
        ExportStage::Omitted(..) => None,
    });
    collections.collect()
}

fn exported_state(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    let exported = match &*record.key {
        DISABLED => {
            let disabled = DisabledRecord::recover(&record.value);
            let mut disablings = vec![disabled.gravest()];
            disablings.extend(disabled.disablings().iter().skip(1).cloned());
            disablings.sort_by_key(|disabling| disabling.cause);
            disablings.dedup_by_key(|disabling| disabling.cause);
            let to_record = |disabling: Disabling| TransferRecord::Disabled {
                reason: disabling.reason.map(Into::into),
                cause: Some(disabling.cause.name().to_owned()),
            };
            disablings.into_iter().map(to_record).collect()
        }
        _ => {
            let mut exported: Vec<TransferRecord> =
                Blocklist::exported(record).into_iter().chain(ArchivePreferences::exported(record)).collect();
            each!(L => exported.extend(L::export(record)));
            exported
        }
    };
    Some(exported.into_iter().map(|transfer_record| (0, transfer_record)).collect())
}

/// The stored form of those keys that can be used here.
fn usable_keys(credentials: Option<&TransferCredentials>, notes: &mut ImportNotes) -> Credential {
    let mut usable = Map::from_iter([("v".to_owned(), json!(1))]);
    for (hash, keys) in credentials.into_iter().flat_map(|credentials| &credentials.keys) {
        match Credential::from_json(&json!({ "v": 1, hash: keys }).to_string()) {
            Ok(_) => {
                usable.insert(hash.clone(), json!(keys));
            }
            Err(_) => {
                notes.push(format!("its {hash} keys are malformed, or have fewer than 4,096 iterations"))
            }
        }
    }
    let credential = Credential::from_json(&Value::from(usable).to_string()).unwrap_or_default();
    // The server derives the keys of a clear password before the batch arrives. A dry run does not.
    let is_clear = credentials
        .and_then(|credentials| credentials.password.as_deref())
        .is_some_and(|password| prepare_password(password).is_ok());
    if !is_clear
        && ![HashAlgorithm::Sha1, HashAlgorithm::Sha256, HashAlgorithm::Sha512]
            .into_iter()
            .any(|hash| credential.has_keys(hash))
    {
        notes.push(
            "it has no usable password, and cannot log in until `stentor user passwd` sets one".to_owned(),
        );
    }
    credential
}

impl Importer for User {
    const COLLECTION: Collection = STATE;

    fn import_state(&mut self) -> &mut Option<Box<ImportState>> {
        &mut self.imported
    }

    fn already_exists(&self) -> bool {
        self.account.is_some() || is_guest(&self.jid)
    }

    fn previous_removed(&self) -> Option<u64> {
        let removed_at = self.last_removal();
        (removed_at > 0).then_some(removed_at)
    }

    fn discard_import(&mut self, _: Now, effects: &mut Effects) {
        // A host only adds names, which does no harm twice.
        if self.jid.local().is_none() || self.imported.as_ref().is_none_or(|imported| imported.is_finished) {
            return;
        }
        self.erase_stored(effects);
        self.put_dormant_rights(effects);
        self.disabled = None;
        self.roster = Roster::default();
        self.inbox = Inbox::default();
        self.ids = ArchiveIdCipher::default();
        self.delivery.preserve_tail(effects);
        self.imported = None;
        self.blocklist = Blocklist::default();
        self.preferences = None;
        self.last_activity = None;
        self.reset_listeners();
    }

    fn import_piece(
        &mut self,
        now: Now,
        piece: &TransferRecord,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) -> ImportResult {
        match (piece, self.jid.local()) {
            (TransferRecord::RemovedName(name), None) => {
                let account = BareJid::new(Some(name), self.jid.domain()).map_err(invalid_address)?;
                let record = json!({ "v": 1, "at": now.unix, "imported": true }).to_string();
                effects.put(REMOVED, account.local().unwrap_or(name), record);
                Ok(())
            }
            (_, None) => Err("this kind of data is not supported for a host".to_owned()),
            (TransferRecord::Credentials(_), _) => Ok(()),
            (TransferRecord::Disabled { reason, cause }, _) => {
                let reason = reason.as_deref();
                let cause = cause.as_deref().and_then(DisableCause::from_name);
                let mut disabled = self.disabled_or_new(now);
                let cause = cause.unwrap_or(DisableCause::of_unnamed(reason));
                disabled.add(Disabling { is_imported: true, ..Disabling::new(cause, reason) });
                self.set_disabled(now, Some(disabled), effects);
                Ok(())
            }
            (TransferRecord::LastLogout { at, status }, _) => {
                self.put_last_activity(now.unix.min(*at), status, effects);
                Ok(())
            }
            (TransferRecord::Contact(contact), _) => self.import_contact(now, contact, effects),
            (TransferRecord::Request { jid, xml }, _) => self.import_request(now, jid, xml, effects),
            (TransferRecord::Blocked(jids), _) => {
                self.import_blocked(jids, notes, effects);
                Ok(())
            }
            (TransferRecord::Preferences { default, always, never }, _) => {
                self.import_preferences(default, [always, never], notes, effects)
            }
            (TransferRecord::Message(message), _) => self.import_message(now, message, notes, effects),
            _ => self.import_by_listener(now, piece, notes, effects),
        }
    }

    fn end_batch(&mut self, now: Now, effects: &mut Effects) {
        self.emit(now, AccountFact::ImportBatchEnd, effects);
        self.delivery.record_unsettled(effects);
        // A removed account of this name can have left confirmed entries, which a crash has to retransmit at once.
        if self.delivery.is_idle() && self.delivery.settled_count() == 0 {
            self.delivery.record_idle(true, effects);
        }
    }

    fn finish(
        &mut self,
        now: Now,
        last: Option<&TransferRecord>,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) {
        if self.jid.local().is_none() {
            return;
        }
        let credentials =
            if let Some(TransferRecord::Credentials(credentials)) = last { Some(credentials) } else { None };
        // With a provider, a missing password needs no note.
        let has_provider = self.host.as_ref().is_some_and(|host| host.has_provider);
        let mut suppressed = Vec::new();
        let keys = usable_keys(credentials, if has_provider { &mut suppressed } else { notes });
        if self.account.is_none() {
            self.create(now, keys.to_json().into(), NameHolder::Same, effects);
        } else if credentials.is_some() {
            effects.put(ACCOUNT, CREDENTIALS, keys.to_json());
        }
        let limits = &self.hosts.limits;
        if self.roster.visible_count() > limits.roster_items_max {
            notes.push(
                "it has more contacts than limits.roster_contacts_max, so no more can be added until you \
                 raise the limit"
                    .to_owned(),
            );
        }
        if self.inbox.len() > 0 && !self.has_offline_capacity(0) {
            notes.push(
                "its offline storage is full, so until a client fetches it, messages of strangers are refused, and \
                 those of contacts displace the oldest"
                    .to_owned(),
            );
        }
    }

    fn clear(
        &mut self,
        now: Now,
        kind: TransferRecordKind,
        reimport_delta: &ReimportDelta,
        effects: &mut Effects,
    ) {
        match kind {
            TransferRecordKind::Contacts => self.clear_contacts(now, effects),
            TransferRecordKind::Blocked => {
                self.blocklist = Blocklist::default();
                self.import_blocked(&[], &mut Vec::new(), effects);
            }
            TransferRecordKind::Preferences => {
                self.preferences = None;
                effects.delete(STATE, PREFERENCES);
            }
            TransferRecordKind::Push => self.emit(now, AccountFact::ClientsRemoved(&|_| true), effects),
            TransferRecordKind::Nodes => {
                self.emit(now, AccountFact::NodesReplaced(&reimport_delta.records), effects)
            }
            TransferRecordKind::Messages => self.settle_delivered(now, &reimport_delta.delivered, effects),
            TransferRecordKind::Disabled => {
                let mut disabled = self.disabled_or_new(now);
                disabled.lift(|disabling| disabling.is_imported);
                self.set_disabled(now, (!disabled.is_empty()).then_some(disabled), effects);
            }
            TransferRecordKind::Logout
            | TransferRecordKind::Subject
            | TransferRecordKind::Affiliations
            | TransferRecordKind::Last => {}
        }
    }

    fn can_append_messages(&self) -> bool {
        self.resources.is_empty() && self.reattach.is_none()
    }

    fn reopen(&mut self, now: Now, message: &TransferMessage, id: LogId) {
        self.requeue_imported(now, message, id);
    }
}
