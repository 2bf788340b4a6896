//! The commands (XEP-0050) with which a person lists the devices that have access to the account, and removes them. A
//! device is an installation of a client that has told the server its id. A connected client without such an id also
//! counts as one.

use super::xep_0484_clients::{is_of, remove_client, removed, with_all};
use crate::stanza::xep_0004_forms::{self as forms, Submitted};
use crate::stanza::xep_0203_delay::timestamp;
use crate::user::iq::{Answer, Reply, Request, in_turn};
use crate::user::services::{Command, asks, completed, note, refusal};
use crate::user::{Fact, User};
use stentor_auth::KnownClient;
use stentor_engine::{Effects, Record};

/// Lists the devices that have access.
pub(crate) const LIST: Command = Command {
    node: "urn:stentor:devices#list",
    name: "Devices with access to this account",
    run: |_, _, _| with_all(list),
};

/// Removes the access of a device.
pub(crate) const REMOVE: Command = Command {
    node: "urn:stentor:devices#remove",
    name: "Remove a device from this account",
    run: |_, _, _| in_turn(|_, _, _| with_all(remove)),
};

/// The form field with the device that is to be removed.
const DEVICE: &str = "device";
/// The prefix of a device's id if the device is only known by its resource.
const SESSION: char = '/';

/// A device that has access.
struct Device {
    /// The id of the installation. Without one, it is [`SESSION`] and the resource.
    id: String,
    name: String,
    /// The time of the last login, in milliseconds since 1970 UTC.
    seen: u64,
    is_connected: bool,
}

/// All devices of the account, beginning with the one that sent the request.
fn devices(user: &User, request: &Request<'_>, records: &[Record]) -> Vec<Device> {
    let known =
        records.iter().filter_map(|record| Some((&record.key, KnownClient::from_json(&record.value)?)));
    let known: Vec<_> = known.collect();
    let asking = request.from.resource().filter(|_| request.origin.client().is_some()).unwrap_or_default();
    let mut devices: Vec<(bool, Device)> = Vec::new();
    for (id, client) in &known {
        let name = match (&client.software, &client.device) {
            (Some(software), Some(device)) => format!("{software} on {device}"),
            (Some(name), None) | (None, Some(name)) => name.to_string(),
            (None, None) => "an unknown program".to_owned(),
        };
        let is_connected = user.resources.iter().any(|resource| is_of(resource.name(), client));
        let device = Device { id: id.to_string(), name, seen: client.seen, is_connected };
        devices.push((is_of(asking, client), device));
    }
    for resource in &user.resources {
        let name = resource.name();
        if !known.iter().any(|(_, client)| is_of(name, client)) {
            let id = format!("{SESSION}{name}");
            let device = Device { id, name: name.to_owned(), seen: resource.since, is_connected: true };
            devices.push((name == asking, device));
        }
    }
    devices.sort_by_key(|(is_asking, _)| !is_asking);
    let name = |(is_asking, device): (bool, Device)| match is_asking {
        true => Device { name: format!("{} (this one)", device.name), ..device },
        false => device,
    };
    devices.into_iter().map(name).collect()
}

fn list(user: &mut User, request: &Request<'_>, records: Vec<Record>, _: &mut Effects) -> Answer {
    let rows = devices(user, request, &records).into_iter().map(|device| {
        let connected = if device.is_connected { "yes" } else { "no" };
        vec![device.name, timestamp(device.seen), connected.to_owned()]
    });
    let columns = [(DEVICE, "Device"), ("seen", "Last login"), ("connected", "Connected")];
    let table = forms::table(LIST.name, &columns, rows);
    Ok(Reply::With(completed(user, request, &table)))
}

fn remove(user: &mut User, request: &Request<'_>, records: Vec<Record>, effects: &mut Effects) -> Answer {
    let devices = devices(user, request, &records);
    let Some(form) = Submitted::within(request.payload.root()) else {
        let choices = devices.iter().map(|device| (device.id.as_str(), device.name.as_str()));
        let form = forms::choice(REMOVE.name, (DEVICE, "Device"), choices);
        return Ok(Reply::With(asks(user, request, &form)));
    };
    let chosen = form.value(DEVICE).and_then(|id| devices.iter().find(|device| device.id == id));
    let id = chosen.map(|device| device.id.clone()).ok_or_else(|| refusal("bad-payload"))?;
    let text = "The device has no access any more. Whoever knows the password can log in again: change it if the device is lost.";
    let payload = completed(user, request, &note("info", text));
    // Answers first, because the device that asks may be the one that is removed.
    if let Some(index) = request.origin.client() {
        user.reply(index, &request.stanza.result_reply(Some(&payload)), effects);
    }
    if records.iter().any(|record| *record.key == *id) {
        remove_client(user, request.now, &id, &records, effects)?;
    } else if let Some(name) = id.strip_prefix(SESSION)
        && let Some(index) = user.resources.iter().position(|resource| resource.name() == name)
    {
        user.end_resource(request.now, index, Some(removed()), effects);
        user.tell(request.now, Fact::ClientsRemoved(&|resource| resource == name), effects);
    }
    Ok(Reply::Itself)
}
