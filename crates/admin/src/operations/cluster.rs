//! `stentor cluster status`, `members`, `locate`, `slots` and `drain`: a running cluster, as this member sees it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Key, Slot, Table};

use super::server::stop_and_wait;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::Account;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Phase, Role, Target};

/// Show the cluster's state as this member sees it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Status {}

/// How one member sees the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterReport {
    /// Its id in this incarnation.
    pub member: Option<u64>,
    /// Its name.
    pub name: String,
    /// The version of the routing table that it uses.
    pub version: u64,
    /// The rest of its lease in milliseconds. At 0, it sends nothing.
    pub lease_ms: u64,
    /// Its slots that wait for reports from other members.
    pub gathering: u64,
    /// Its slots that are about to move.
    pub quiescing: u64,
    /// All members, itself among them.
    pub members: Vec<MemberEntry>,
    /// Refused connections and gossip messages, counted by reason.
    pub refused: BTreeMap<String, u64>,
}

/// A member, as another one sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberEntry {
    /// Its id.
    pub member: u64,
    /// Its name.
    pub name: String,
    /// The address for links.
    pub link: SocketAddr,
    /// The address for gossip.
    pub gossip: SocketAddr,
    /// Its share of the slots, relative to those of others.
    pub weight: u16,
    /// True if the member is leaving.
    pub is_draining: bool,
    /// Slots that it owns.
    pub slots: u64,
    /// True if there is a link to this member.
    pub is_linked: bool,
    /// Its state according to gossip.
    pub liveness: Liveness,
    /// Frames that it has not acknowledged.
    pub waiting_frames: u64,
    /// Bytes of these.
    pub waiting_bytes: u64,
}

/// The state of a member according to gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Liveness {
    /// It answers.
    Alive,
    /// It has not answered lately.
    Suspected,
    /// Gossip knows nothing about it.
    Unknown,
}

impl Operation for Status {
    const ABOUT: About = About::new("cluster.status", Role::Read, Effect::Reads).level(1);
    type Output = ClusterReport;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<ClusterReport> {
        let status =
            context.cluster()?.status().await.ok_or_else(|| {
                ControlError::unavailable("this server is no longer a member of the cluster")
            })?;
        let members = status.members.into_iter().map(|member| MemberEntry {
            member: member.member,
            name: member.name.into(),
            link: member.link,
            gossip: member.gossip,
            weight: member.weight,
            is_draining: member.is_draining,
            slots: member.slots as u64,
            is_linked: member.is_linked,
            liveness: match member.liveness {
                stentor_runtime::cluster::Liveness::Alive => Liveness::Alive,
                stentor_runtime::cluster::Liveness::Suspected => Liveness::Suspected,
                stentor_runtime::cluster::Liveness::Unknown => Liveness::Unknown,
            },
            waiting_frames: member.waiting_frames as u64,
            waiting_bytes: member.waiting_bytes as u64,
        });
        let refusals = status.refused_connections.into_iter().chain(status.refused_gossip);
        Ok(ClusterReport {
            member: status.member,
            name: status.name.into(),
            version: status.version,
            lease_ms: status.lease_ms,
            gathering: status.gathering as u64,
            quiescing: status.quiescing as u64,
            members: members.collect(),
            refused: refusals.map(|(why, count)| (why.to_owned(), count)).collect(),
        })
    }

    fn lines(&self, report: &ClusterReport) -> Vec<String> {
        let own = report.members.iter().find(|member| Some(member.member) == report.member);
        let others = report.members.iter().filter(|member| Some(member.member) != report.member);
        let linked = others.filter(|member| member.is_linked).count();
        let mut lines = vec![
            format!("member:   {}, of {} members, linked with {linked}", report.name, report.members.len()),
            format!("lease:    {} ms", report.lease_ms),
            format!("table:    version {}", report.version),
            format!("slots:    {}", own.map_or(0, |own| own.slots)),
        ];
        if report.gathering > 0 {
            lines.push(format!("arriving: {} slots", report.gathering));
        }
        if report.quiescing > 0 {
            lines.push(format!("leaving:  {} slots", report.quiescing));
        }
        lines.extend(report.refused.iter().map(|(why, count)| format!("refused:  {count}, {why}")));
        lines
    }
}

/// List the members
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Members {}

impl Operation for Members {
    const ABOUT: About = About::new("cluster.members", Role::Read, Effect::Reads).level(1);
    type Output = Vec<MemberEntry>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        Ok(Status {}.run(context, caller).await?.members)
    }

    fn lines(&self, members: &Self::Output) -> Vec<String> {
        members_table(members, None)
    }

    /// The status also says which member has answered.
    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        let report = terminal.call(&Status {})?;
        terminal.output.print(&report.members, |members| members_table(members, report.member))
    }
}

fn members_table(members: &[MemberEntry], own: Option<u64>) -> Vec<String> {
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by(|one, other| one.name.cmp(&other.name));
    let rows: Vec<_> = members.into_iter().map(|member| row(own, member)).collect();
    table(&["MEMBER", "STATE", "SLOTS", "WEIGHT", "LINK", "WAITING"], &rows)
}

fn row(own: Option<u64>, member: &MemberEntry) -> Vec<String> {
    let state = match (member.liveness, member.is_linked) {
        _ if Some(member.member) == own => "this one",
        (Liveness::Alive, true) => "linked",
        (Liveness::Alive, false) => "not linked",
        (Liveness::Suspected, _) => "suspected",
        (Liveness::Unknown, true) => "linked, not heard of",
        (Liveness::Unknown, false) => "not heard of",
    };
    let leaving = if member.is_draining { ", leaving" } else { "" };
    vec![
        member.name.clone(),
        format!("{state}{leaving}"),
        member.slots.to_string(),
        member.weight.to_string(),
        member.link.to_string(),
        format!("{} bytes", member.waiting_bytes),
    ]
}

/// Show which member serves an account or a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Locate {
    /// The address, such as juliet@example.org
    pub jid: Account,
}

/// The member that serves an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Location {
    /// The account, which need not exist.
    pub jid: String,
    /// Its slot.
    pub slot: u16,
    /// The name of the slot's owner.
    pub member: Option<String>,
    /// How often the owner of the slot has changed.
    pub epoch: u64,
}

impl Operation for Locate {
    const ABOUT: About = About::new("cluster.locate", Role::Read, Effect::Reads).level(1);
    type Output = Location;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Location> {
        let (cluster, jid) = (context.cluster()?, self.jid.0);
        let key = match context.hosts().has_rooms(jid.domain()) {
            true => Key::Room(jid),
            false => context.expect_served(jid.domain()).map(|()| Key::User(jid))?,
        };
        let SlotEntry { slot, member, epoch } = SlotEntry::of(&cluster.table(), key.slot());
        Ok(Location { jid: key.jid().to_string(), slot, member, epoch })
    }

    fn lines(&self, Location { jid, slot, member, epoch }: &Location) -> Vec<String> {
        let member = member.as_deref().unwrap_or("nobody");
        vec![format!("{jid} is served by {member} (slot {slot}, epoch {epoch})")]
    }
}

/// Show how many slots each member has (with --json, which ones)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Slots {}

/// The owner of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SlotEntry {
    /// Its number.
    pub slot: u16,
    /// The name of its owner.
    pub member: Option<String>,
    /// How often its owner has changed.
    pub epoch: u64,
}

impl SlotEntry {
    fn of(table: &Table, slot: Slot) -> Self {
        let owner = table.owner(slot);
        let member = owner.member.and_then(|id| table.member(id)).map(|member| member.info.name.to_string());
        Self { slot: slot.number(), member, epoch: owner.epoch.0 }
    }
}

impl Operation for Slots {
    const ABOUT: About = About::new("cluster.slots", Role::Read, Effect::Reads).level(1);
    type Output = Vec<SlotEntry>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let table = context.cluster()?.table();
        Ok(Slot::all().map(|slot| SlotEntry::of(&table, slot)).collect())
    }

    fn lines(&self, slots: &Self::Output) -> Vec<String> {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for slot in slots {
            *counts.entry(slot.member.as_deref().unwrap_or("nobody")).or_default() += 1;
        }
        let total = slots.len().max(1) as u64;
        let rows: Vec<_> = counts
            .iter()
            .map(|(member, count)| {
                vec![
                    (*member).to_owned(),
                    count.to_string(),
                    format!("{} %", (count * 100 + total / 2) / total),
                ]
            })
            .collect();
        table(&["MEMBER", "SLOTS", "SHARE"], &rows)
    }
}

/// Move this member's accounts to the others, stop it, and wait until it has stopped
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Drain {}

impl Operation for Drain {
    const ABOUT: About = About::new("cluster.drain", Role::Administer, Effect::Stops).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        context.cluster()?;
        context.phase.send_replace(Phase::Draining);
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the server is stopping".to_owned()]
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        stop_and_wait(terminal, &self)
    }
}
