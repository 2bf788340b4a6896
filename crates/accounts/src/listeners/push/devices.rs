//! A device belongs to the account that has registered it last. Otherwise the next owner of a phone would see the
//! previous owner's messages. One host stores the account of each device for all hosts, and notifies the previous one.

use super::PushView;
use super::xep_0357_push::PushRegistration;
use crate::user::FilterStep;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Collection, EntityKey, ForwardOutcome, QueryResult, StoreQuery};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{
    ClaimPushDevice, PushDeviceMessage, PushDeviceReassignment, ReleasePushDevice,
};
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Jid};

/// The account of each device, under the device's hash.
const DEVICES: Collection = Collection("devices");
/// Devices that the host looks up at once. Senders retransmit their messages about further devices.
const LOOKUPS_MAX: usize = 100;

/// The hashes of the devices that an account has claimed.
pub(super) type DeviceClaims = BTreeSet<String>;

/// A device whose record the host needs.
#[derive(Debug, Default)]
pub(super) struct DeviceLookup {
    /// The accounts whose messages wait for the record.
    senders: Vec<BareJid>,
    is_read: bool,
    owner: Option<String>,
}

impl DeviceLookup {
    pub(super) fn blocks(&self, sender: &Jid) -> bool {
        !self.is_read && self.senders.iter().any(|waiting| waiting.as_str() == sender.bare())
    }
}

impl PushRegistration {
    /// A digest of the device's token.
    pub(super) fn device_hash(&self) -> Option<String> {
        Some(data_encoding::BASE64URL_NOPAD.encode(&Sha256::digest(self.device.as_ref()?.id()?)))
    }
}

impl PushView<'_> {
    /// Notifies the host of the devices that were added or removed since the last call.
    pub(super) fn claim_devices(&mut self) {
        let hashed = self.clients.iter().filter_map(|client| Some((client.device_hash()?, client)));
        let direct = hashed.filter(|(hash, client)| {
            self.claims.contains(hash) || client.app(self.hosts(), self.jid()).is_some()
        });
        let devices: BTreeMap<String, u64> = direct.map(|(hash, client)| (hash, client.since)).collect();
        let host = self
            .hosts()
            .domains
            .configured()
            .map(|entry| &entry.host.domain)
            .min()
            .and_then(|domain| BareJid::parse(domain).ok());
        let Some(host) = host else { return };
        if devices.keys().eq(&self.claims) {
            return;
        }
        let own = self.jid().clone();
        let before = std::mem::replace(&mut self.claims, devices.keys().cloned().collect());
        let ended = before.iter().filter(|device| !devices.contains_key(*device));
        let ended = ended.map(|device| ReleasePushDevice { device: device.clone() }.to_message(&own, &host));
        let new = devices.iter().filter(|(device, _)| !before.contains(*device));
        let new = new.map(|(device, since)| {
            ClaimPushDevice { device: device.clone(), since: *since }.to_message(&own, &host)
        });
        self.post(ended.chain(new).map(|message| (EntityKey::User(host.clone()), message)));
    }

    /// Handles a reliable message about a device.
    pub(super) fn handle_device_message(
        &mut self,
        device_message: PushDeviceMessage,
        sender: BareJid,
    ) -> FilterStep {
        match device_message {
            PushDeviceMessage::ClaimPushDevice(ClaimPushDevice { device, since }) => {
                self.change_owner(device, sender, Some(since))
            }
            PushDeviceMessage::ReleasePushDevice(ReleasePushDevice { device }) => {
                self.change_owner(device, sender, None)
            }
            // A registration that is newer stays, and claims the device again.
            PushDeviceMessage::PushDeviceReassignment(PushDeviceReassignment { device, since }) => {
                if self.claims.remove(&device) {
                    self.clients.retain(|client| {
                        client.since > since || client.device_hash().as_ref() != Some(&device)
                    });
                    self.store_registrations();
                }
                FilterStep::CONSUMED
            }
        }
    }

    /// Assigns a device to the sender, or releases it if `since` is `None`. The message waits until the record is read.
    fn change_owner(&mut self, device: String, sender: BareJid, since: Option<u64>) -> FilterStep {
        if !self.lookups.contains_key(&device) && !self.look_up(device.clone()) {
            return FilterStep::Done(ForwardOutcome::Gap);
        }
        let lookup = self.lookups.entry(device.clone()).or_default();
        lookup.senders.retain(|waiting| *waiting != sender);
        if !lookup.is_read {
            lookup.senders.push(sender);
            return FilterStep::Done(ForwardOutcome::Deferred);
        }
        let other = lookup.owner.take().filter(|owner| owner != sender.as_str());
        let owner = since.map(|_| sender.to_string()).or_else(|| other.clone());
        lookup.owner.clone_from(&owner);
        self.lookups.retain(|_, lookup| !lookup.senders.is_empty());
        match owner {
            Some(owner) => self.out.put(DEVICES, &*device, stored::encode(&owner)),
            None => self.out.delete(DEVICES, &*device),
        }
        if let Some((since, Ok(earlier))) = since.zip(other.map(|owner| BareJid::parse(&owner))) {
            let message = PushDeviceReassignment { device, since }.to_message(self.jid(), &earlier);
            self.post([(EntityKey::User(earlier), message)]);
        }
        FilterStep::CONSUMED
    }

    /// Queries a device's record. Returns false if too many queries are pending.
    fn look_up(&mut self, device: String) -> bool {
        let query = StoreQuery::Record { collection: DEVICES, key: device.as_str().into() };
        self.lookups.len() < LOOKUPS_MAX
            && self.query(vec![query], move |host, query_result| {
                match (&query_result[..], host.lookups.get_mut(&device)) {
                    ([QueryResult::Record(record)], Some(lookup)) => {
                        lookup.is_read = true;
                        lookup.owner = record.as_ref().and_then(|record| stored::decode(&record.value));
                    }
                    _ => drop(host.lookups.remove(&device)),
                }
            })
    }
}
