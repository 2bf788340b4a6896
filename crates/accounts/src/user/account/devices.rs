//! The commands (XEP-0050) with which a person lists the devices that have access to the account, and removes them. A
//! device is an installation of a client that has sent the server its id. A client without such an id also
//! counts as one, while it is connected or gets push notifications.

use super::xep_0484_clients::{belongs_to, remove_client, with_clients};
use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, exclusive};
use crate::user::services::{AdHocCommand, command_error, completed, form_response, note};
use stentor_auth::KnownClient;
use stentor_engine::{Effects, StoredRecord};
use stentor_entity_core::protocol::accounts::{RESOURCE_ID_PREFIX, RemoveDevice};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, SubmittedForm};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;

/// Lists the devices that have access.
pub(crate) const LIST_DEVICES: AdHocCommand = AdHocCommand {
    node: "urn:stentor:devices#list",
    name: "Devices with access to this account",
    run: |_, _, _| with_clients(list),
};

/// Removes the access of a device.
pub(crate) const REMOVE_DEVICE: AdHocCommand = AdHocCommand {
    node: "urn:stentor:devices#remove",
    name: "Remove a device from this account",
    run: |_, _, _| exclusive(|_, _, _| with_clients(remove)),
};

/// The form field with the device that is to be removed.
const DEVICE: &str = "device";

/// A device that has access.
struct DeviceSummary {
    /// The id of the installation. Without one, it is [`RESOURCE_ID_PREFIX`] and the resource.
    id: String,
    name: String,
    /// The time of the last login, in milliseconds since 1970 UTC.
    last_login: u64,
    is_connected: bool,
}

/// All devices of the account, beginning with the one that sent the request.
fn devices(user: &User, request: &IqRequest<'_>, records: &[StoredRecord]) -> Vec<DeviceSummary> {
    let known =
        records.iter().filter_map(|record| Some((&record.key, KnownClient::from_json(&record.value)?)));
    let known: Vec<_> = known.collect();
    let requesting_resource =
        if request.origin.client().is_some() { request.from.resource().unwrap_or_default() } else { "" };
    let mut devices: Vec<(bool, DeviceSummary)> = Vec::new();
    for (id, client) in &known {
        let name = match (&client.software, &client.device) {
            (Some(software), Some(device)) => format!("{software} on {device}"),
            (Some(name), None) | (None, Some(name)) => name.to_string(),
            (None, None) => "an unknown client".to_owned(),
        };
        let is_connected = user.resources.iter().any(|resource| belongs_to(resource.name(), client));
        let device = DeviceSummary { id: id.to_string(), name, last_login: client.seen, is_connected };
        devices.push((belongs_to(requesting_resource, client), device));
    }
    let registrations = user.all_listeners().wakeable();
    let connected = user.resources.iter().map(|resource| (resource.name(), resource.since, true));
    let registered = registrations.iter().map(|wakeable| (wakeable.client, wakeable.since, false));
    for (name, last_login, is_connected) in connected.chain(registered) {
        let id = format!("{RESOURCE_ID_PREFIX}{name}");
        let is_listed = known.iter().any(|(_, client)| belongs_to(name, client))
            || !is_connected && devices.iter().any(|(_, device)| device.id == id);
        if !is_listed {
            let device = DeviceSummary { id, name: name.to_owned(), last_login, is_connected };
            devices.push((name == requesting_resource, device));
        }
    }
    devices.sort_by_key(|(is_requester, _)| !is_requester);
    let name = |(is_requester, device): (bool, DeviceSummary)| match is_requester {
        true => DeviceSummary { name: format!("{} (this one)", device.name), ..device },
        false => device,
    };
    devices.into_iter().map(name).collect()
}

fn list(
    user: &mut User,
    request: &IqRequest<'_>,
    records: Vec<StoredRecord>,
    _: &mut Effects,
) -> HandlerResult {
    let rows = devices(user, request, &records).into_iter().map(|device| {
        let connected = if device.is_connected { "yes" } else { "no" };
        vec![device.name, timestamp(device.last_login), connected.to_owned()]
    });
    let columns = [(DEVICE, "Device"), ("seen", "Last login"), ("connected", "Connected")];
    let table = forms::table(LIST_DEVICES.name, &columns, rows);
    Ok(HandlerResponse::Payload(completed(user, request, &table)))
}

fn remove(
    user: &mut User,
    request: &IqRequest<'_>,
    records: Vec<StoredRecord>,
    effects: &mut Effects,
) -> HandlerResult {
    let devices = devices(user, request, &records);
    let Some(form) = SubmittedForm::find_in(request.payload.root()) else {
        let choices = devices.iter().map(|device| (device.id.as_str(), device.name.as_str()));
        let form = forms::choice(REMOVE_DEVICE.name, (DEVICE, "Device"), choices);
        return Ok(HandlerResponse::Payload(form_response(user, request, &form)));
    };
    let chosen = form.value(DEVICE).and_then(|id| devices.iter().find(|device| device.id == id));
    let id = chosen.map(|device| device.id.clone()).ok_or_else(|| command_error("bad-payload"))?;
    let text = "The device no longer has access. Anyone who knows the password can log in again, so change the \
         password if the device is lost.";
    let payload = completed(user, request, &note("info", text));
    // Responds first, because the requesting device may be the one that is removed.
    if let Some(index) = request.origin.client() {
        user.reply(index, &request.stanza.result_reply(Some(&payload)), effects);
    }
    remove_client(user, request.now, &RemoveDevice { id }, &records, effects)?;
    Ok(HandlerResponse::Deferred)
}
