//! The first page: the members, their recent metrics, and health alerts. Its script reloads that part every
//! second, with the parameter `live`.

use actix_web::rt::time::timeout;
use askama::Template;
use stentor_admin::cli::command_name;
use stentor_admin::monitor::{AlertSubject, is_crash_alert};
use stentor_admin::operations::messages::announce;
use stentor_admin::operations::moderation::trace;
use stentor_admin::operations::people::invitations;
use stentor_admin::operations::server::cluster;
use stentor_admin::operations::server::overview::{
    self, ClusterMemberOverview, ClusterMemberState, HistoryPoint, ServerOverview,
};
use stentor_admin::{OPERATIONS, Operation, OperationResult};

use super::{
    BACKUPS, CERTIFICATES, COMPONENTS, HOME, LDAP, REPORTS, SERVERS, SETTINGS, SPACE, WEBHOOKS, activity,
    backups, menu_entries,
};
use crate::chart::{ChartCurve, bands, curve};
use crate::humanize::{ago, capital, count, duration, number, rounded, sentence, time};
use crate::limits::{ACTIVITY_TIMEOUT, UNREACHABLE_NAMED_MAX};
use crate::request::{ConsoleRequest, FormValues};
use crate::titles::title;
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone, TableCard, TableCell};

const SLOTS: f64 = 4_096.0;
/// The style sheet has this many colours for members.
const COLOURS: usize = 8;
/// The charts show the whole history, but at least this many steps.
const STEPS_MIN: usize = 15;
/// A chart's current value is the mean of this many steps, so that it does not flicker.
const RECENT_STEPS: usize = 3;

#[derive(Template)]
#[template(path = "overview.html")]
struct LiveOverview {
    is_cluster: bool,
    concerns: Vec<NoticeBox>,
    members: Vec<ClusterMemberCard>,
    charts: [OverviewChart; 4],
    /// The time that the charts show.
    span: String,
    /// The age of the last good backup. `None` if the server makes none.
    last_backup: Option<String>,
    warnings: Option<TableCard>,
}

struct ClusterMemberCard {
    name: String,
    colour: usize,
    state: TableCell,
    is_gone: bool,
    sessions: String,
    slots: u64,
    percent: f64,
    /// Its area in the chart of slots.
    band: String,
    note: String,
    /// The button that dismisses a member that has crashed.
    dismiss: Option<PageLink>,
}

struct OverviewChart {
    title: &'static str,
    current_value: String,
    unit: &'static str,
    curve: ChartCurve,
}

pub(super) async fn page(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let is_refresh = !request.parameter("live").is_empty();
    // The forms behind its buttons must lead back to the whole page.
    let mut request = request.clone();
    request.query = FormValues::default();
    let request = &request;
    let overview = request.call(&overview::ShowOverview {}).await?;
    let ServerOverview { answered_by, members, history, step_seconds, .. } = &overview;
    let steps = history.len().saturating_sub(1).max(STEPS_MIN);
    let seconds = steps as u64 * step_seconds;
    let share = |member: &ClusterMemberOverview, history_point: &HistoryPoint| {
        *history_point.slots.get(&member.name).unwrap_or(&0) as f64 / SLOTS
    };
    let shares = members
        .iter()
        .map(|member| history.iter().map(|history_point| share(member, history_point)).collect());
    let bands = bands(&shares.collect::<Vec<_>>(), steps);
    let chart = |title, unit, recent: usize, value: fn(&HistoryPoint) -> Option<f64>| {
        let values: Vec<_> = history.iter().map(value).collect();
        let recent: Vec<f64> = values.iter().rev().take(recent).flatten().copied().collect();
        let mean = recent.iter().sum::<f64>() / recent.len() as f64;
        let current_value = if recent.is_empty() { "–".to_owned() } else { rounded(mean) };
        OverviewChart { title, current_value, unit, curve: curve(&values, steps) }
    };
    let mut page = ConsolePage::new(HOME, if answered_by.is_some() { "Cluster" } else { "Server" });
    page.intro = answered_by.as_ref().map_or("Live".to_owned(), |name| format!("Live view from {name}"));
    page.set_actions([
        request.action("Trace messages", &trace::TraceMessages::METADATA, &[]),
        request.action("Announce", &announce::SendAnnouncement::METADATA, &[]),
        request.action("Invite somebody", &invitations::InvitePerson::METADATA, &[]).map(PageLink::main),
    ]);
    if let Some(finishes_at) = overview.upgrade.as_ref().and_then(|upgrade| upgrade.finishes_at.as_ref()) {
        let text = format!(
            "The upgrade finishes by itself on {}. Until then, you can go back to the previous version.",
            time(finishes_at)
        );
        page.add(NoticeBox::new(StatusTone::Plain, text));
    }
    page.add(LiveOverview {
        is_cluster: answered_by.is_some(),
        concerns: concerns(request, &overview),
        members: members
            .iter()
            .zip(bands)
            .enumerate()
            .map(|(index, (member, band))| member_card(request, index, member, band))
            .collect(),
        charts: [
            chart("Sessions", "online", 1, |history_point| Some(history_point.sessions as f64)),
            chart("Messages", "per second", RECENT_STEPS, |history_point| {
                Some(history_point.messages_per_second)
            }),
            chart("Logins", "per second", RECENT_STEPS, |history_point| {
                Some(history_point.logins_per_second)
            }),
            chart("Latency (p99)", "ms", RECENT_STEPS, |history_point| history_point.acknowledgement_ms),
        ],
        span: if seconds < 120 { count(seconds, "second") } else { duration(seconds) },
        last_backup: overview.backups.as_ref().map(backups::last_backup),
        warnings: activity::warnings(request).await?,
    });
    // The page must show the state of the cluster even while a part of it does not respond.
    if !is_refresh {
        let added = timeout(ACTIVITY_TIMEOUT, activity::add_people(&mut page, request)).await;
        if !matches!(added, Ok(Ok(()))) {
            page.add(NoticeBox::new(StatusTone::Plain, "The active accounts could not be read."));
        }
    }
    Ok(page)
}

fn member_card(
    request: &ConsoleRequest,
    index: usize,
    member: &ClusterMemberOverview,
    band: String,
) -> ClusterMemberCard {
    let tone = match member.state {
        ClusterMemberState::Serving => StatusTone::Good,
        ClusterMemberState::Joining | ClusterMemberState::Draining => StatusTone::Warn,
        ClusterMemberState::Stalled | ClusterMemberState::Unreachable | ClusterMemberState::Gone => {
            StatusTone::Bad
        }
    };
    let note = match (member.gone_seconds, member.uptime_seconds.zip(member.version.as_ref())) {
        (Some(seconds), _) if member.has_crashed => format!("Crashed {}", ago(seconds)),
        (Some(seconds), _) => format!("Left {}", ago(seconds)),
        (None, Some((seconds, version))) => format!("Version {version}, up {}", duration(seconds)),
        (None, None) => "Not responding".to_owned(),
    };
    let (state, dismiss) = if member.has_crashed {
        (
            "crashed",
            request.action("Dismiss", &cluster::DismissClusterMember::METADATA, &[("name", &member.name)]),
        )
    } else {
        (member.state.name(), None)
    };
    ClusterMemberCard {
        name: member.name.clone(),
        colour: index % COLOURS,
        state: TableCell::badge(capital(state), tone),
        is_gone: member.state == ClusterMemberState::Gone,
        sessions: member.sessions.map_or("–".to_owned(), number),
        slots: member.slots,
        percent: (member.slots as f64 / SLOTS * 100.0).round(),
        band,
        note,
        dismiss,
    }
}

/// The link to the form that does the same as a command. `None` if the person may not use it.
fn form_link(request: &ConsoleRequest, command: &str) -> Option<PageLink> {
    let words = command.strip_prefix("stentor ")?;
    let entry = OPERATIONS.iter().find(|entry| command_name(entry.metadata.name) == words)?;
    let href = format!("/console/do/{}", entry.metadata.name);
    request.may_call(&entry.metadata).then(|| PageLink::new(title(entry), href))
}

/// Builds the notices for health alerts, the urgent ones first. An alert that several members share appears once.
fn concerns(request: &ConsoleRequest, overview: &ServerOverview) -> Vec<NoticeBox> {
    let notice = |tone, lead: String, text: &str| NoticeBox { lead, ..NoticeBox::new(tone, text) };
    let mut notices: Vec<NoticeBox> = Vec::new();
    for ClusterMemberOverview { name, state, has_crashed, concerns, .. } in &overview.members {
        notices.extend(match state {
            ClusterMemberState::Unreachable => Some(notice(
                StatusTone::Bad,
                format!("{name} is not responding."),
                "If its lease expires, the other cluster members take over its slots.",
            )),
            ClusterMemberState::Gone if *has_crashed => Some(notice(
                StatusTone::Bad,
                format!("{name} has crashed."),
                "It ended without being stopped, or was cut off from the database. The other cluster members have \
                 taken over its slots. Start it again, or dismiss it if it will not return.",
            )),
            ClusterMemberState::Gone => Some(notice(
                StatusTone::Warn,
                format!("{name} has left."),
                "The other cluster members have taken over its slots.",
            )),
            _ => None,
        });
        for concern in concerns {
            // A member that has crashed has its own notice.
            if is_crash_alert(concern) {
                continue;
            }
            if notices.iter().any(|notice| notice.text == sentence(&concern.text)) {
                continue;
            }
            let subject = concern.subject.label();
            let path = match concern.subject {
                AlertSubject::Certificate => CERTIFICATES,
                AlertSubject::Disk => SPACE,
                AlertSubject::Backup => BACKUPS,
                AlertSubject::Component => COMPONENTS,
                AlertSubject::Webhook => WEBHOOKS,
                AlertSubject::Directory => LDAP,
                AlertSubject::Group => super::GROUPS,
                AlertSubject::Report => REPORTS,
                AlertSubject::Settings => SETTINGS,
                AlertSubject::Script => super::SCRIPTS,
                _ => HOME,
            };
            let page =
                menu_entries().find(|entry| entry.path == path && path != HOME && entry.is_visible(request));
            let link = match page {
                Some(entry) => Some(PageLink::new(format!("See “{}”", entry.label), path)),
                None => concern.command.as_deref().and_then(|command| form_link(request, command)),
            };
            let members = overview.members.iter().filter(|member| member.concerns.contains(concern));
            let names = members.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ");
            let lead = if overview.answered_by.is_some() && !concern.subject.is_cluster_wide() {
                format!("{subject} at {names}:")
            } else {
                format!("{subject}:")
            };
            let tone = if concern.is_urgent { StatusTone::Bad } else { StatusTone::Warn };
            notices.push(NoticeBox { link, ..notice(tone, lead, &sentence(&concern.text)) });
        }
    }
    if !overview.unreachable.is_empty() {
        let named =
            overview.unreachable.iter().take(UNREACHABLE_NAMED_MAX).map(|server| server.domain.as_str());
        let more = if overview.unreachable.len() > UNREACHABLE_NAMED_MAX { " and more" } else { "" };
        let text = format!("{}{more}.", named.collect::<Vec<_>>().join(", "));
        let link = Some(PageLink::new("See why", SERVERS));
        notices
            .push(NoticeBox { link, ..notice(StatusTone::Warn, "Unreachable servers:".to_owned(), &text) });
    }
    notices.sort_by_key(|notice| notice.tone != StatusTone::Bad);
    if notices.is_empty() {
        notices.push(NoticeBox::new(StatusTone::Good, "Nothing needs attention."));
    }
    notices
}
