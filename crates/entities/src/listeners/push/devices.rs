//! A device belongs to the account that has registered it last. Otherwise the next owner of a phone would see the
//! messages of the one before. One host keeps the account of each device for all hosts, and tells the earlier one.

use super::Waking;
use super::xep_0357_push::Registration;
use crate::protocol::Internal;
use crate::protocol::push::{AboutDevice, Claim, Release, Taken};
use crate::stored;
use crate::user::Step;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Collection, Key, Outcome, Query, Rows};
use stentor_xmpp::{BareJid, Jid};

/// The account of each device, under the device's hash.
const DEVICES: Collection = Collection("devices");
/// Devices that the host looks up at once. Mail about others is repeated by its senders.
const LOOKUPS_MAX: usize = 100;

/// The hashes of the devices that an account has claimed.
pub(super) type Claims = BTreeSet<String>;

/// A device whose record the host needs.
#[derive(Debug, Default)]
pub(super) struct Lookup {
    /// The accounts whose mail waits for it.
    senders: Vec<BareJid>,
    is_read: bool,
    holder: Option<String>,
}

impl Lookup {
    pub(super) fn holds_up(&self, sender: &Jid) -> bool {
        !self.is_read && self.senders.iter().any(|it| it.as_str() == sender.bare())
    }
}

impl Registration {
    fn device_hash(&self) -> Option<String> {
        Some(data_encoding::BASE64URL_NOPAD.encode(&Sha256::digest(self.device.as_ref()?.id()?)))
    }
}

impl Waking<'_> {
    /// Tells the host of the devices that have come or gone since the last call.
    pub(super) fn claim_devices(&mut self) {
        let hashed = self.clients.iter().filter_map(|it| Some((it.device_hash()?, it)));
        let direct = hashed
            .filter(|(hash, it)| self.claims.contains(hash) || it.app(self.hosts(), self.jid()).is_some());
        let devices: BTreeMap<String, u64> = direct.map(|(hash, it)| (hash, it.since)).collect();
        let host = self
            .hosts()
            .domains
            .listed()
            .map(|it| &it.host.domain)
            .min()
            .and_then(|it| BareJid::parse(it).ok());
        let Some(host) = host.filter(|_| !devices.keys().eq(&self.claims)) else { return };
        let (own, before) =
            (self.jid().clone(), std::mem::replace(&mut self.claims, devices.keys().cloned().collect()));
        let ended = before.iter().filter(|device| !devices.contains_key(*device));
        let ended = ended.map(|device| Release { device: device.clone() }.to_message(&own, &host));
        let new = devices.iter().filter(|(device, _)| !before.contains(*device));
        let new = new
            .map(|(device, since)| Claim { device: device.clone(), since: *since }.to_message(&own, &host));
        self.post(ended.chain(new).map(|letter| (Key::User(host.clone()), letter)));
    }

    /// Decides mail about a device.
    pub(super) fn take_mail(&mut self, about: AboutDevice, sender: BareJid) -> Step {
        match about {
            AboutDevice::Claim(Claim { device, since }) => self.change_holder(device, sender, Some(since)),
            AboutDevice::Release(Release { device }) => self.change_holder(device, sender, None),
            // A registration that is newer stays, and claims the device again.
            AboutDevice::Taken(Taken { device, since }) => {
                if self.claims.remove(&device) {
                    self.clients.retain(|it| it.since > since || it.device_hash().as_ref() != Some(&device));
                    self.record_pushes();
                }
                Step::TAKEN
            }
        }
    }

    /// Gives a device to the sender, or takes it back if there is no time of a registration. The mail waits for the record.
    fn change_holder(&mut self, device: String, sender: BareJid, since: Option<u64>) -> Step {
        if !self.lookups.contains_key(&device) && !self.look_up(device.clone()) {
            return Step::Done(Outcome::Gap);
        }
        let lookup = self.lookups.entry(device.clone()).or_default();
        lookup.senders.retain(|it| *it != sender);
        if !lookup.is_read {
            lookup.senders.push(sender);
            return Step::Done(Outcome::Waiting);
        }
        let other = lookup.holder.take().filter(|holder| holder != sender.as_str());
        let holder = since.map(|_| sender.to_string()).or_else(|| other.clone());
        lookup.holder.clone_from(&holder);
        self.lookups.retain(|_, it| !it.senders.is_empty());
        match holder {
            Some(holder) => self.out.put(DEVICES, &*device, stored::write(&holder)),
            None => self.out.delete(DEVICES, &*device),
        }
        if let Some((since, Ok(earlier))) = since.zip(other.map(|it| BareJid::parse(&it))) {
            let letter = Taken { device, since }.to_message(self.jid(), &earlier);
            self.post([(Key::User(earlier), letter)]);
        }
        Step::TAKEN
    }

    /// Asks for a device's record. Returns false if too many questions wait.
    fn look_up(&mut self, device: String) -> bool {
        let query = Query::Record { collection: DEVICES, key: device.as_str().into() };
        self.lookups.len() < LOOKUPS_MAX
            && self.read(vec![query], move |host, rows| match (&rows[..], host.lookups.get_mut(&device)) {
                ([Rows::Record(record)], Some(lookup)) => {
                    (lookup.is_read, lookup.holder) =
                        (true, record.as_ref().and_then(|it| stored::read(&it.value)));
                }
                _ => drop(host.lookups.remove(&device)),
            })
    }
}
