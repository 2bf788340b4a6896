//! `stentor client`, and `stentor check push`.

use clap::Subcommand;
use stentor_xmpp::{BareJid, Jid};

use super::accounts::{done, duration, unexpected};
use super::arguments::account;
use super::output::{Failure, Output, table};
use crate::control::{
    ControlClient, ControlErrorKind, ControlRequest, ControlResponse, DeviceAction, DeviceEntry, PushEntry,
    ReachReport,
};

/// `stentor client`
#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// List the devices that have access to an account
    List {
        /// The account's address, such as juliet@example.org
        #[arg(value_parser = account)]
        jid: BareJid,
    },
    /// Revoke a device's access: end its sessions, and refuse its logins without the password
    ///
    /// Somebody who has the device may know the password too. Change it with `stentor user passwd`.
    Remove {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
        /// The device's id, or its first characters
        id: String,
    },
}

/// Characters of an id that are shown. They are enough to distinguish the devices of an account.
const ID_CHARS: usize = 8;

pub(super) fn run(
    command: ClientCommand,
    client: &mut ControlClient,
    output: &Output,
) -> Result<(), Failure> {
    match command {
        ClientCommand::List { jid } => {
            match client.ask(&ControlRequest::Device { jid, action: DeviceAction::List })? {
                ControlResponse::Devices(devices) => output.print(&devices, |devices| {
                    let rows: Vec<_> = devices.iter().map(row).collect();
                    table(&["ID", "PROGRAM", "DEVICE", "TOKEN", "LAST LOGIN", "CONNECTED AS"], &rows)
                }),
                other => Err(unexpected(&other)),
            }
        }
        ClientCommand::Remove { jid, id } => {
            let request = ControlRequest::Device { jid, action: DeviceAction::Remove { id } };
            done(client, &request, "the device can no longer log in, unless it has the password", output)
        }
    }
}

fn row(device: &DeviceEntry) -> Vec<String> {
    let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let id = device.id.as_ref().map(|id| id.chars().take(ID_CHARS).collect());
    vec![
        text(&id),
        text(&device.software),
        text(&device.device),
        if device.has_token { "yes" } else { "no" }.to_owned(),
        format!("{} ago", duration(device.seen_seconds)),
        if device.sessions.is_empty() { "-".to_owned() } else { device.sessions.join(", ") },
    ]
}

/// Prints why no notifications reach the devices of an account, or that there is no problem.
pub(super) fn check_push(client: &mut ControlClient, jid: BareJid, output: &Output) -> Result<(), Failure> {
    let request = ControlRequest::Device { jid: jid.clone(), action: DeviceAction::Pushes };
    let clients = match client.ask(&request)? {
        ControlResponse::Pushes(clients) => clients,
        other => return Err(unexpected(&other)),
    };
    let hosts = match client.ask(&ControlRequest::Status)? {
        ControlResponse::Status(status) => [status.hosts, status.services].concat(),
        other => return Err(unexpected(&other)),
    };
    let mut fault = None;
    let mut checked = Vec::new();
    for push in &clients {
        let why = match why_silent(push) {
            None => unreachable(client, &push.service, &hosts)?,
            why => why,
        };
        checked.push(why.clone());
        fault = fault.or(why.map(|why| format!("{}: {why}", push.resource)));
    }
    output.print(&clients, |clients| {
        let lines = clients.iter().zip(&checked).map(|(push, why)| {
            let state = why.clone().unwrap_or_else(|| state(push));
            format!("{} by {}: {state}", push.resource, push.service)
        });
        lines.collect()
    })?;
    if clients.is_empty() {
        let message = format!(
            "no client of {jid} has registered for push: an app does so when it logs in, if it may show notifications"
        );
        return Err(Failure::new(ControlErrorKind::NotFound, message));
    }
    fault.map_or(Ok(()), |why| Err(Failure::new(ControlErrorKind::Refused, why)))
}

/// The problem with a client's registration, if there is one.
fn why_silent(push: &PushEntry) -> Option<String> {
    let ago = |seconds: Option<u64>| duration(seconds.unwrap_or(0));
    match &push.error {
        Some(error) if push.is_off => Some(format!(
            "its push service refused it permanently ({error}, {} ago); the server tries once a day, until the app registers again",
            ago(push.answered_seconds)
        )),
        Some(error) => Some(format!(
            "its push service could not wake it ({error}, {} ago); the server tries again for an hour, and at the next message",
            ago(push.answered_seconds)
        )),
        None => None,
    }
}

/// Why the server of a push service cannot be reached. `None` if it can, or if it is this server.
fn unreachable(
    client: &mut ControlClient,
    service: &str,
    hosts: &[String],
) -> Result<Option<String>, Failure> {
    let domain = Jid::parse(service).map(|jid| jid.domain().to_owned()).unwrap_or_default();
    if hosts.contains(&domain) {
        return Ok(None);
    }
    match client.ask(&ControlRequest::PeerCheck { domain: domain.clone() }) {
        Ok(ControlResponse::Reached(ReachReport { failure, .. })) => {
            Ok(failure
                .map(|why| format!("the server of its push service, {domain}, cannot be reached: {why}")))
        }
        Ok(other) => Err(unexpected(&other)),
        Err(error) => Ok(Some(format!("its push service, {domain}, is on another server: {error}"))),
    }
}

fn state(push: &PushEntry) -> String {
    match (push.woken_seconds, push.state.as_str()) {
        (Some(woken), _) => format!(
            "woken {} ago, but has not connected since; until it does, only calls wake it, and one message a day",
            duration(woken)
        ),
        (None, "connected") => "connected; it is woken if it does not acknowledge a message".to_owned(),
        (None, _) => "asleep; the next message wakes it".to_owned(),
    }
}
