//! Commands that send requests to the running server.

use stentor_config::Change;
use stentor_xmpp::{BareJid, Jid};

use super::output::{Failure, Output, table};
use crate::control::{
    ControlClient, ControlErrorKind, ControlRequest, ControlResponse, ReloadReport, ServerStatus,
    SessionEntry, UserDetails, UserEntry,
};

/// Sends a request whose answer has no content.
pub(super) fn done(
    client: &mut ControlClient,
    request: &ControlRequest,
    text: &str,
    output: &Output,
) -> Result<(), Failure> {
    match client.ask(request)? {
        ControlResponse::Done => {
            output.print(&serde_json::json!({ "done": true }), |_| vec![text.to_owned()])
        }
        other => Err(unexpected(&other)),
    }
}

/// Warns if users of older servers cannot reach an account of this name. The operator may still want it.
pub(super) fn warn_of_spelling(jid: &BareJid, output: &Output) {
    if let Some(other) = jid.local().and_then(stentor_xmpp::spelling_elsewhere) {
        let text =
            format!("many other servers turn this name into {other}, so their users cannot reach {jid}");
        output.warning(&text, None);
    }
}

/// The failure for an unexpected answer, which a server of another build may send.
pub(super) fn unexpected(response: &ControlResponse) -> Failure {
    let message = format!("the server answered another request: {response:?}");
    Failure::new(ControlErrorKind::Fault, message)
}

pub(super) fn user_list(
    client: &mut ControlClient,
    host: Option<String>,
    output: &Output,
) -> Result<(), Failure> {
    let mut users: Vec<UserEntry> = Vec::new();
    loop {
        let after = users.last().map(|user| user.jid.clone());
        match client.ask(&ControlRequest::UserList { host: host.clone(), after })? {
            ControlResponse::Users(page) => {
                let is_last = !page.has_more || page.entries.is_empty();
                users.extend(page.entries);
                if is_last {
                    break;
                }
            }
            other => return Err(unexpected(&other)),
        }
    }
    output.print(&users, |users| {
        let rows: Vec<_> = users.iter().map(user_row).collect();
        table(&["ACCOUNT", "SESSIONS", "STATE", "LAST SEEN"], &rows)
    })
}

fn user_row(user: &UserEntry) -> Vec<String> {
    let state = if user.is_disabled { "disabled" } else { "enabled" };
    let seen = match user.seen_seconds {
        _ if user.sessions > 0 => "now".to_owned(),
        Some(seconds) => format!("{} ago", duration(seconds)),
        None => "-".to_owned(),
    };
    let sessions = if user.is_sessions_unknown { "?".to_owned() } else { user.sessions.to_string() };
    vec![user.jid.to_string(), sessions, state.to_owned(), seen]
}

pub(super) fn user_show(client: &mut ControlClient, jid: BareJid, output: &Output) -> Result<(), Failure> {
    match client.ask(&ControlRequest::UserShow { jid })? {
        ControlResponse::User(user) => output.print(&user, show_user),
        other => Err(unexpected(&other)),
    }
}

fn show_user(user: &UserDetails) -> Vec<String> {
    let mut lines = vec![
        format!("account:           {}", user.jid),
        format!("mechanisms:        {}", user.mechanisms.join(", ")),
        format!("contacts:          {}", user.contacts),
        format!("messages waiting:  {}", user.offline_messages),
        format!("sessions:          {}", user.sessions.len()),
    ];
    if let Some(disabled) = &user.disabled {
        let why = disabled.reason.iter().map(|reason| format!(": {reason}")).collect::<String>();
        lines.push(format!("disabled:          {} ago{why}", duration(disabled.age_seconds)));
    }
    if !user.sessions.is_empty() {
        lines.extend(show_sessions(&user.sessions).into_iter().map(|line| format!("  {line}")));
    }
    lines
}

pub(super) fn session_list(
    client: &mut ControlClient,
    user: Option<BareJid>,
    output: &Output,
) -> Result<(), Failure> {
    let mut sessions: Vec<SessionEntry> = Vec::new();
    loop {
        let after = sessions.last().map(|session| session.jid.clone());
        match client.ask(&ControlRequest::SessionList { user: user.clone(), after })? {
            ControlResponse::Sessions(page) => {
                let is_last = !page.has_more || page.entries.is_empty();
                sessions.extend(page.entries);
                if is_last {
                    break;
                }
            }
            other => return Err(unexpected(&other)),
        }
    }
    output.print(&sessions, |sessions| show_sessions(sessions))
}

fn show_sessions(sessions: &[SessionEntry]) -> Vec<String> {
    let row = |session: &SessionEntry| {
        vec![
            session.jid.to_string(),
            session.priority.map_or("none".to_owned(), |priority| priority.to_string()),
            session.peer.clone().unwrap_or_else(|| "away".to_owned()),
            duration(session.age_seconds),
        ]
    };
    let rows: Vec<_> = sessions.iter().map(row).collect();
    table(&["SESSION", "PRIORITY", "FROM", "AGE"], &rows)
}

pub(super) fn session_kick(
    client: &mut ControlClient,
    jid: Jid,
    reason: Option<String>,
    output: &Output,
) -> Result<(), Failure> {
    match client.ask(&ControlRequest::SessionKick { jid, reason })? {
        ControlResponse::Kicked(sessions) => {
            let data = serde_json::json!({ "ended": sessions });
            output.print(&data, |_| vec![format!("sessions ended: {sessions}")])
        }
        other => Err(unexpected(&other)),
    }
}

pub(super) fn status(client: &mut ControlClient, output: &Output) -> Result<(), Failure> {
    match client.ask(&ControlRequest::Status)? {
        ControlResponse::Status(status) => output.print(&status, show_status),
        other => Err(unexpected(&other)),
    }
}

fn show_status(status: &ServerStatus) -> Vec<String> {
    let state = if status.is_draining { "stopping" } else { "running" };
    // Scripts read these labels, so they stay.
    let mut lines = vec![
        format!("stentor {} is {state}, process {}", status.version, status.process),
        format!("since:     {}", duration(status.uptime_seconds)),
        format!("hosts:     {}", status.hosts.join(", ")),
    ];
    let stored = status.stored_domains;
    lines.extend((stored > 0).then(|| format!("domains:   {stored} more, see `stentor domain list`")));
    lines.extend(status.sessions.map(|sessions| format!("sessions:  {sessions}")));
    lines.extend(status.uploads.map(|uploads| {
        let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
        let free = uploads.free_bytes.map_or("no limit".to_owned(), |bytes| megabytes(bytes) + " free");
        format!("uploads:   {} used, {free}", megabytes(uploads.used_bytes))
    }));
    lines
}

pub(super) fn reload(client: &mut ControlClient, output: &Output) -> Result<(), Failure> {
    match client.ask(&ControlRequest::Reload)? {
        ControlResponse::Reloaded(report) => output.print(&report, show_reload),
        other => Err(unexpected(&other)),
    }
}

fn show_reload(report: &ReloadReport) -> Vec<String> {
    let line = |change: &Change| format!("  {}: {} -> {}", change.setting, change.old, change.new);
    let mut lines = report.warnings.clone();
    let (applied, waiting) = (&report.changes.applied, &report.changes.needs_restart);
    if applied.is_empty() && waiting.is_empty() {
        let read = "no setting has changed; the certificates and gossip keys were read again";
        lines.push(read.to_owned());
    }
    if !applied.is_empty() {
        lines.push("changed:".to_owned());
        lines.extend(applied.iter().map(line));
    }
    if !waiting.is_empty() {
        lines.push("needs a restart:".to_owned());
        lines.extend(waiting.iter().map(line));
    }
    lines
}

/// Seconds as text, in the two largest units that matter: `3d 4h`, `12m 5s`.
pub(super) fn duration(seconds: u64) -> String {
    let parts =
        [(seconds / 86_400, "d"), (seconds / 3_600 % 24, "h"), (seconds / 60 % 60, "m"), (seconds % 60, "s")];
    let first = parts.iter().position(|(count, _)| *count > 0).unwrap_or(parts.len() - 1);
    let shown = parts.iter().skip(first).take(2).map(|(count, unit)| format!("{count}{unit}"));
    shown.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_two_units() {
        let check = |seconds, expected: &str| assert_eq!(duration(seconds), expected);
        check(0, "0s");
        check(59, "59s");
        check(60, "1m 0s");
        check(3_725, "1h 2m");
        check(90_000, "1d 1h");
    }
}
