//! `stentor client`: the devices that have access to an account.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::is_online;
use stentor_entity_core::protocol::accounts::{DeviceInfo, ListDevices, RESOURCE_ID_PREFIX, RemoveDevice};
use stentor_xmpp::BareJid;

use super::sessions;
use crate::cli::{duration, table};
use crate::inputs::AccountJid;
use crate::operations::server::push;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Characters of an id that are shown. They are enough to distinguish the devices of an account.
const ID_CHARS: usize = 8;

/// List the devices that have access to an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUserDevices {
    /// The account's address, such as juliet@example.org
    pub jid: AccountJid,
}

/// A device: an installation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeviceEntry {
    /// The id that the device chose. A client that does not identify its installation has an id that begins with `/` and
    /// its resource if it gets push notifications, and otherwise `null`.
    pub id: Option<String>,
    /// The name of the program.
    pub software: Option<String>,
    /// The name of the machine.
    pub device: Option<String>,
    /// True if the device can log in without the password.
    pub has_token: bool,
    /// The device's resources that are connected, or can resume their streams.
    pub sessions: Vec<String>,
    /// True if one of them is connected.
    #[serde(default)]
    pub is_online: bool,
    /// The device's resources that get push notifications.
    #[serde(default)]
    pub push_resources: Vec<String>,
    /// Seconds since the device first logged in.
    pub age_seconds: u64,
    /// Seconds since the device last logged in.
    pub seen_seconds: u64,
}

impl Operation for ListUserDevices {
    const METADATA: OperationMetadata =
        OperationMetadata::new("client.list", AdminRole::Read, OperationEffect::Reads);
    type Output = Vec<DeviceEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        Ok(all(context, &self.jid).await?.into_iter().map(|(device, _)| device).collect())
    }

    fn format_output(&self, devices: &Self::Output) -> Vec<String> {
        let rows: Vec<_> = devices.iter().map(row).collect();
        table(&["ID", "PROGRAM", "DEVICE", "TOKEN", "LAST LOGIN", "CONNECTED AS", "PUSH"], &rows)
    }
}

fn row(device: &DeviceEntry) -> Vec<String> {
    let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let shown = |id: &String| {
        if id.starts_with(RESOURCE_ID_PREFIX) { id.clone() } else { id.chars().take(ID_CHARS).collect() }
    };
    let id = device.id.as_ref().map(shown);
    let resources = match device.sessions.join(", ") {
        resources if resources.is_empty() => "-".to_owned(),
        resources if device.is_online => resources,
        resources => format!("{resources}, {}", sessions::WAITING_TO_RESUME),
    };
    vec![
        text(&id),
        text(&device.software),
        text(&device.device),
        if device.has_token { "yes" } else { "no" }.to_owned(),
        format!("{} ago", duration(device.seen_seconds)),
        resources,
        if device.push_resources.is_empty() { "no" } else { "yes" }.to_owned(),
    ]
}

/// Revoke a device's access: close its sessions, end its push notifications, and require the password for its next login
///
/// Whoever has the device may also know the password. Change the password with `stentor user passwd`.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveUserDevice {
    /// The account's address
    pub jid: AccountJid,
    /// The device's id, its first characters, or the id that the device had when it was registered for push
    pub id: String,
}

impl Operation for RemoveUserDevice {
    const METADATA: OperationMetadata =
        OperationMetadata::new("client.remove", AdminRole::Moderate, OperationEffect::Destroys);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.id.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let Self { jid, id } = self;
        let known = known(context, &jid).await?;
        // The account knows a registration by its name.
        let mut registrations = known.iter().flat_map(|(_, resources)| &resources.registrations);
        let id = registrations.find(|(own, _)| *own == id).map_or(id, |(_, name)| name.clone());
        let ids = known.iter().filter_map(|(device, _)| device.id.as_deref());
        let aliases = known.iter().flat_map(|(_, resources)| &resources.push_ids).map(String::as_str);
        let meant = matching_ids(ids.chain(aliases), &id);
        let whole = match meant[..] {
            [whole] => whole,
            [] => {
                return Err(ControlError::not_found(format!("{jid} has no device with the id {id}"))
                    .with_hint("`stentor device list` shows the ids"));
            }
            _ => {
                return Err(ControlError::refused(format!(
                    "the ids of several devices begin with {id}; specify more characters of the id"
                )));
            }
        };
        context.send_request(&jid, RemoveDevice { id: whole.into() }).await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the device can no longer log in, unless it has the password".to_owned()]
    }
}

/// The ids that a typed text can mean. Devices choose their ids, so a whole id may also be the beginning of another. An
/// id with a resource is shown whole, and is not abbreviated: a retry for `/phone` must not remove `/phone2`.
fn matching_ids<'a>(ids: impl Iterator<Item = &'a str>, typed: &str) -> Vec<&'a str> {
    if typed.is_empty() {
        return Vec::new();
    }
    let is_meant = |id: &&str| *id == typed || id.starts_with(typed) && !id.starts_with(RESOURCE_ID_PREFIX);
    let matches: Vec<&str> = ids.filter(is_meant).collect();
    match matches.iter().copied().find(|id| *id == typed) {
        Some(whole) => vec![whole],
        None => matches,
    }
}

/// Seconds since a time in milliseconds since 1970 UTC.
pub(crate) fn age(at: u64) -> u64 {
    AdminContext::now().saturating_sub(at) / 1_000
}

/// A client that has not identified its installation.
fn unidentified_device(age_seconds: u64) -> DeviceEntry {
    DeviceEntry {
        id: None,
        software: None,
        device: None,
        has_token: false,
        sessions: Vec::new(),
        is_online: false,
        push_resources: Vec::new(),
        age_seconds,
        seen_seconds: age_seconds,
    }
}

/// The names of a device's resources.
#[derive(Default)]
struct DeviceResources {
    /// The suffix of the resources that the server assigns.
    suffix: String,
    /// The resources that the device has chosen.
    chosen: Vec<String>,
    /// The names of its push registrations, as ids. A name means whichever device has it now.
    push_ids: Vec<String>,
    /// The [id](push::PushEntry::id) of each registration that has one, with its entry in `push_ids`.
    registrations: Vec<(String, String)>,
}

impl DeviceResources {
    fn contains(&self, name: &str) -> bool {
        (!self.suffix.is_empty() && name.ends_with(&self.suffix))
            || self.chosen.iter().any(|chosen| chosen == name)
    }
}

/// The device that has the push registration which was made under this name.
pub(crate) async fn registered_as(
    context: &AdminContext,
    jid: &BareJid,
    name: &str,
) -> OperationResult<Option<DeviceEntry>> {
    let id = format!("{RESOURCE_ID_PREFIX}{name}");
    let found = all(context, jid).await?.into_iter().find(|(_, resources)| resources.push_ids.contains(&id));
    Ok(found.map(|(device, _)| device))
}

/// All devices, each with its resources and sessions.
async fn all(context: &AdminContext, jid: &BareJid) -> OperationResult<Vec<(DeviceEntry, DeviceResources)>> {
    let sessions = sessions::account_sessions(context, jid).await?;
    let mut devices = known(context, jid).await?;
    for session in sessions {
        let name = session.jid.resource().to_owned();
        let is_online = is_online([&session]);
        match devices.iter_mut().find(|(_, resources)| resources.contains(&name)) {
            Some((device, _)) => {
                device.sessions.push(name);
                device.is_online |= is_online;
            }
            None => {
                let device = DeviceEntry {
                    sessions: vec![name],
                    is_online,
                    ..unidentified_device(age(session.since))
                };
                devices.push((device, DeviceResources::default()));
            }
        }
    }
    Ok(devices)
}

/// The devices that have an id, each with its resources: those that identify themselves, and those that get push
/// notifications.
async fn known(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Vec<(DeviceEntry, DeviceResources)>> {
    let mut devices = installations(context, jid).await?;
    for push::PushEntry { id, resource, tag, age_seconds, .. } in push::registrations(context, jid).await? {
        let name = format!("{RESOURCE_ID_PREFIX}{}", tag.as_ref().unwrap_or(&resource));
        if !devices.iter().any(|(_, resources)| resources.contains(&resource)) {
            let id = id.clone().or_else(|| Some(name.clone()));
            let resources = DeviceResources { chosen: vec![resource.clone()], ..DeviceResources::default() };
            devices.push((DeviceEntry { id, ..unidentified_device(age_seconds) }, resources));
        }
        let holder = devices.iter_mut().find(|(_, resources)| resources.contains(&resource));
        let Some((device, resources)) = holder else { continue };
        // A client has a second registration for calls.
        if !device.push_resources.contains(&resource) {
            device.push_resources.push(resource);
        }
        resources.registrations.extend(id.map(|id| (id, name.clone())));
        resources.push_ids.push(name);
    }
    Ok(devices)
}

/// Devices that identify themselves, each with its resources.
async fn installations(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Vec<(DeviceEntry, DeviceResources)>> {
    let read = |DeviceInfo { id, software, device, resource, since, seen, token_ends, chosen }| {
        let device = DeviceEntry {
            id: Some(id),
            software: software.map(Into::into),
            device: device.map(Into::into),
            has_token: token_ends.is_some(),
            sessions: Vec::new(),
            is_online: false,
            push_resources: Vec::new(),
            age_seconds: age(since),
            seen_seconds: age(seen),
        };
        (
            device,
            DeviceResources {
                suffix: resource,
                push_ids: Vec::new(),
                registrations: Vec::new(),
                chosen: chosen.into_iter().map(|choice| choice.resource).collect(),
            },
        )
    };
    Ok(context.send_request(jid, ListDevices {}).await?.all.into_iter().map(read).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_id_names_one_device() {
        let matching =
            |typed: &str| matching_ids(["phone", "phone2", "laptop", "/tablet"].into_iter(), typed);
        assert_eq!(matching("phone"), ["phone"]);
        assert_eq!(matching("ph"), ["phone", "phone2"]);
        assert_eq!(matching("l"), ["laptop"]);
        assert_eq!(matching("/tablet"), ["/tablet"]);
        assert!(matching("").is_empty() && matching("/tab").is_empty());
    }
}
