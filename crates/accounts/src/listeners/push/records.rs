//! The stored push registrations. One record has all of them with the state of their notifications, so it is written
//! several times for each notification. Tigase's filters are too large for that. So a registration that has these extensions
//! keeps them in a record of its own, which is written only when they change.

use super::devices::DeviceClaims;
use super::direct::parse_device;
use super::xep_0357_push::PushRegistration;
use super::{PushListener, PushView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::StoredRecord;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;
use stentor_transfer::TransferRecord;

/// The name of the record of all registrations, in the collection `state`.
pub(super) const PUSH_RECORD: &str = "push";
/// This and a registration's number is the name of its own record. It sorts after [`PUSH_RECORD`], so it is read later.
pub(super) const REGISTRATION_PREFIX: &str = "push-registration ";

#[derive(Serialize, Deserialize)]
struct PushRecord {
    v: u8,
    clients: Vec<PushRegistration>,
    #[serde(default, skip_serializing_if = "DeviceClaims::is_empty")]
    claims: DeviceClaims,
}

/// The own record of a registration. It has the whole registration, because an export reads each record by itself.
#[derive(Serialize, Deserialize)]
struct RegistrationRecord {
    v: u8,
    registration: PushRegistration,
    /// True for a [dormant](super::dormant) registration, which the record of all does not have.
    is_dormant: bool,
}

/// The registrations in a record, if it is this feature's.
pub(super) fn exported(record: &StoredRecord) -> Vec<TransferRecord> {
    let mut clients = Vec::new();
    if &*record.key == PUSH_RECORD
        && let Some(all) = stored::decode::<PushRecord>(&record.value)
    {
        clients.extend(all.clients.into_iter().filter(|client| !client.has_own_record));
    } else if record.key.starts_with(REGISTRATION_PREFIX)
        && let Some(RegistrationRecord { registration, is_dormant: false, .. }) =
            stored::decode(&record.value)
    {
        clients.push(registration);
    }
    let to_transfer_record =
        |PushRegistration { service, node, resource, tag_link, options, tigase, .. }| TransferRecord::Push {
            service: service.into(),
            node: node.into(),
            // The suffix of a resource depends on the server's secret.
            resource: Some(tag_link.map_or(resource, |link| link.tag).into()),
            options: options.map(Into::into),
            tigase: tigase.map(|tigase| stored::encode_sorted(&tigase)),
        };
    clients.into_iter().map(to_transfer_record).collect()
}

/// A copy of a registration for the record of all, without the extensions that its own record has.
fn shared_part(client: &mut PushRegistration) -> PushRegistration {
    if !client.has_own_record {
        return client.clone();
    }
    let tigase = client.tigase.take();
    let copy = client.clone();
    client.tigase = tigase;
    copy
}

impl PushListener {
    /// Restores the registrations from the record of all.
    pub(super) fn recover(&mut self, value: &[u8]) {
        let Some(PushRecord { mut clients, claims, .. }) = stored::decode(value) else { return };
        for client in clients.iter_mut() {
            client.device = client.options.as_deref().and_then(parse_device);
        }
        self.has_stored_pending = clients.iter().any(|client| client.pending.is_some());
        self.undecided.is_recovering = true;
        self.clients = clients;
        self.claims = claims;
    }

    /// Completes a registration from its own record, or restores a dormant one.
    pub(super) fn recover_registration(&mut self, value: &[u8]) {
        let Some(RegistrationRecord { registration, is_dormant, .. }) = stored::decode(value) else { return };
        self.own_records.insert(registration.number);
        if is_dormant {
            let device = registration.options.as_deref().and_then(parse_device);
            self.dormant.push(PushRegistration { device, has_own_record: true, ..registration });
        } else if let Some(client) = self.client(registration.number) {
            client.tigase = registration.tigase;
        }
    }
}

impl PushView<'_> {
    /// Stores all registrations.
    pub(super) fn store_registrations(&mut self) {
        self.store_undecided();
        if !self.claims.is_empty() || !self.hosts().push_apps.is_empty() {
            self.claim_devices();
        }
        // The next process or member loads an account with this record, and so retries the notification.
        let has_stored_pending = self.clients.iter().any(|client| client.pending.is_some());
        if std::mem::replace(&mut self.has_stored_pending, has_stored_pending) != has_stored_pending {
            match has_stored_pending {
                true => self.out.put(SUSPENDED, PUSH_RECORD, "{}"),
                false => self.out.delete(SUSPENDED, PUSH_RECORD),
            }
        }
        self.store_own_records();
        if self.clients.is_empty() {
            self.out.delete(STATE, PUSH_RECORD);
            return;
        }
        let clients = self.clients.iter_mut().map(shared_part).collect();
        let push_record = PushRecord { v: 1, clients, claims: self.claims.clone() };
        self.out.put(STATE, PUSH_RECORD, stored::encode(&push_record));
    }

    /// Writes the own records that are missing or outdated, and deletes those whose registrations are gone.
    fn store_own_records(&mut self) {
        let (push, _, out) = self.split();
        let mut numbers = BTreeSet::new();
        let active = push.clients.iter_mut().map(|client| (client, false));
        let dormant = push.dormant.iter_mut().map(|client| (client, true));
        for (client, is_dormant) in active.chain(dormant) {
            if client.tigase.is_some() && !client.has_own_record {
                let record = RegistrationRecord { v: 1, registration: client.without_state(), is_dormant };
                out.put(STATE, format!("{REGISTRATION_PREFIX}{}", client.number), stored::encode(&record));
                client.has_own_record = true;
            }
            if client.has_own_record {
                numbers.insert(client.number);
            }
        }
        for number in push.own_records.difference(&numbers) {
            out.delete(STATE, format!("{REGISTRATION_PREFIX}{number}"));
        }
        push.own_records = numbers;
    }
}
