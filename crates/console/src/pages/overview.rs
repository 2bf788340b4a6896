//! The first page: the members, their last minutes, and what needs attention. Its script asks for it every second.

use askama::Template;
use stentor_admin::monitor::Subject;
use stentor_admin::operations::overview::{self, MemberOverview, MemberState, Moment, Overview};
use stentor_admin::operations::{announce, invitations, trace};
use stentor_admin::{Answer, Operation};

use super::{CERTIFICATES, GLANCE, HOME, LDAP, MENU, REPORTS, SERVERS, SPACE, WEBHOOKS};
use crate::chart::{Curve, bands, curve};
use crate::limits::UNREACHABLE_NAMED_MAX;
use crate::view::{Cell, Link, Notice, Page, Tone};
use crate::visit::Visit;
use crate::words::{ago, capital, count, duration, number, rounded, sentence};

const SLOTS: f64 = 4_096.0;
/// The style sheet has this many colours for members.
const COLOURS: usize = 8;
/// The charts show the whole history, but at least so many steps.
const STEPS_MIN: usize = 15;
/// A chart's figure is the mean of so many steps, so that it does not flicker.
const RECENT_STEPS: usize = 3;

#[derive(Template)]
#[template(path = "overview.html")]
struct Live {
    is_cluster: bool,
    concerns: Vec<Notice>,
    members: Vec<Member>,
    charts: [Chart; 4],
    /// The time that the charts show.
    span: String,
}

struct Member {
    name: String,
    colour: usize,
    state: Cell,
    is_gone: bool,
    sessions: String,
    slots: u64,
    percent: f64,
    /// Its area in the chart of slots.
    band: String,
    note: String,
}

struct Chart {
    title: &'static str,
    figure: String,
    unit: &'static str,
    curve: Curve,
}

pub(super) async fn page(visit: &Visit) -> Answer<Page> {
    let overview = visit.call(&overview::Show {}).await?;
    let Overview { answered_by, members, history, step_seconds, .. } = &overview;
    let steps = history.len().saturating_sub(1).max(STEPS_MIN);
    let seconds = steps as u64 * step_seconds;
    let share = |member: &MemberOverview, moment: &Moment| {
        *moment.slots.get(&member.name).unwrap_or(&0) as f64 / SLOTS
    };
    let shares = members.iter().map(|member| history.iter().map(|moment| share(member, moment)).collect());
    let bands = bands(&shares.collect::<Vec<_>>(), steps);
    let chart = |title, unit, recent: usize, value: fn(&Moment) -> Option<f64>| {
        let values: Vec<_> = history.iter().map(value).collect();
        let recent: Vec<f64> = values.iter().rev().take(recent).flatten().copied().collect();
        let mean = recent.iter().sum::<f64>() / recent.len() as f64;
        let figure = if recent.is_empty() { "–".to_owned() } else { rounded(mean) };
        Chart { title, figure, unit, curve: curve(&values, steps) }
    };
    let mut page = Page::new(HOME, if answered_by.is_some() { "Cluster" } else { "Server" });
    page.intro = answered_by.as_ref().map_or("Live".to_owned(), |name| format!("Live, as {name} sees it"));
    page.set_actions([
        visit.action("Trace messages", &trace::Trace::ABOUT, &[]),
        visit.action("Announce", &announce::Announce::ABOUT, &[]),
        visit.action("Invite somebody", &invitations::Invite::ABOUT, &[]).map(Link::main),
    ]);
    page.add(Live {
        is_cluster: answered_by.is_some(),
        concerns: concerns(visit, &overview),
        members: members.iter().zip(bands).enumerate().map(member).collect(),
        charts: [
            chart("Sessions", "online", 1, |moment| Some(moment.sessions as f64)),
            chart("Messages", "per second", RECENT_STEPS, |moment| Some(moment.messages_per_second)),
            chart("Logins", "per second", RECENT_STEPS, |moment| Some(moment.logins_per_second)),
            chart("Latency (p99)", "ms", RECENT_STEPS, |moment| moment.acknowledgement_ms),
        ],
        span: if seconds < 120 { count(seconds, "second") } else { duration(seconds) },
    });
    Ok(page)
}

fn member((index, (member, band)): (usize, (&MemberOverview, String))) -> Member {
    let tone = match member.state {
        MemberState::Serving => Tone::Good,
        MemberState::Joining | MemberState::Draining => Tone::Warn,
        MemberState::Unreachable | MemberState::Gone => Tone::Bad,
    };
    let note = match (member.gone_seconds, member.uptime_seconds.zip(member.version.as_ref())) {
        (Some(seconds), _) => format!("Left {}", ago(seconds)),
        (None, Some((seconds, version))) => format!("Version {version}, up {}", duration(seconds)),
        (None, None) => "Does not answer".to_owned(),
    };
    Member {
        name: member.name.clone(),
        colour: index % COLOURS,
        state: Cell::badge(capital(member.state.name()), tone),
        is_gone: member.state == MemberState::Gone,
        sessions: member.sessions.map_or("–".to_owned(), number),
        slots: member.slots,
        percent: (member.slots as f64 / SLOTS * 100.0).round(),
        band,
        note,
    }
}

/// What needs attention, the urgent first. A concern of several members is there once.
fn concerns(visit: &Visit, overview: &Overview) -> Vec<Notice> {
    let notice = |tone, lead: String, text: &str| Notice { lead, ..Notice::new(tone, text) };
    let mut notices: Vec<Notice> = Vec::new();
    for MemberOverview { name, state, concerns, .. } in &overview.members {
        notices.extend(match state {
            MemberState::Unreachable => Some(notice(
                Tone::Bad,
                format!("{name} does not answer."),
                "If its lease runs out, the other members take over its slots.",
            )),
            MemberState::Gone => Some(notice(
                Tone::Warn,
                format!("{name} has left."),
                "The other members have taken over its slots.",
            )),
            _ => None,
        });
        for concern in concerns {
            if notices.iter().any(|notice| notice.text == sentence(&concern.text)) {
                continue;
            }
            let (subject, path) = match concern.subject {
                Subject::Certificate => ("Certificate", CERTIFICATES),
                Subject::Disk => ("Disk", SPACE),
                Subject::Database => ("Database", GLANCE),
                Subject::Load => ("Overload", GLANCE),
                Subject::Webhook => ("Webhook", WEBHOOKS),
                Subject::Directory => ("Directory", LDAP),
                Subject::Provider => ("Logins", GLANCE),
                Subject::Job => ("Job", GLANCE),
                Subject::Report => ("Reports", REPORTS),
                Subject::Settings => ("Settings", GLANCE),
                Subject::Other => ("Problem", GLANCE),
            };
            let page = MENU.iter().find(|entry| entry.path == path && entry.is_offered(visit));
            let link = page.map(|entry| Link::new(format!("See “{}”", entry.label), path));
            let is_shared =
                matches!(concern.subject, Subject::Webhook | Subject::Directory | Subject::Report);
            let members = overview.members.iter().filter(|member| member.concerns.contains(concern));
            let names = members.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ");
            let lead = if overview.answered_by.is_some() && !is_shared {
                format!("{subject} at {names}:")
            } else {
                format!("{subject}:")
            };
            let tone = if concern.is_urgent { Tone::Bad } else { Tone::Warn };
            notices.push(Notice { link, ..notice(tone, lead, &sentence(&concern.text)) });
        }
    }
    if !overview.unreachable.is_empty() {
        let named =
            overview.unreachable.iter().take(UNREACHABLE_NAMED_MAX).map(|server| server.domain.as_str());
        let more = if overview.unreachable.len() > UNREACHABLE_NAMED_MAX { " and more" } else { "" };
        let text = format!("{}{more}.", named.collect::<Vec<_>>().join(", "));
        let link = Some(Link::new("See why", SERVERS));
        notices.push(Notice { link, ..notice(Tone::Warn, "Unreachable servers:".to_owned(), &text) });
    }
    notices.sort_by_key(|notice| notice.tone != Tone::Bad);
    if notices.is_empty() {
        notices.push(Notice::new(Tone::Good, "Nothing needs attention."));
    }
    notices
}
