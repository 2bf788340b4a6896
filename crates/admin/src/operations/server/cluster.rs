//! `stentor cluster status`, `members`, `locate`, `slots`, `drain` and `dismiss`: a running cluster, as this member
//! sees it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, RoutingTable, Slot};

use super::status::stop_and_wait;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::AccountJid;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ServerPhase,
};

/// Show the cluster's state as this server sees it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowClusterStatus {}

/// How one cluster member sees the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterReport {
    /// The cluster member's id, which changes at each start.
    pub member: Option<u64>,
    /// The cluster member's name.
    pub name: String,
    /// The version of the routing table that it uses.
    pub version: u64,
    /// The remaining time of the cluster member's lease in milliseconds. At 0, it stops sending.
    pub lease_ms: u64,
    /// The number of its slots that are waiting for reports from other cluster members.
    pub gathering: u64,
    /// The number of its slots that are about to move.
    pub quiescing: u64,
    /// All cluster members, including this one.
    pub members: Vec<ClusterMemberEntry>,
    /// Refused connections and gossip messages, counted by reason.
    pub refused: BTreeMap<String, u64>,
}

/// A cluster member, as seen by another cluster member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberEntry")]
pub struct ClusterMemberEntry {
    /// The cluster member's id.
    pub member: u64,
    /// The cluster member's name.
    pub name: String,
    /// The address for links.
    pub link: SocketAddr,
    /// The address for gossip.
    pub gossip: SocketAddr,
    /// The cluster member's share of the slots, relative to those of others.
    pub weight: u16,
    /// True if the cluster member is leaving.
    pub is_draining: bool,
    /// Slots that it owns.
    pub slots: u64,
    /// True if there is a link to this cluster member.
    pub is_linked: bool,
    /// The cluster member's state according to gossip.
    pub liveness: ClusterMemberLiveness,
    /// The number of frames that the cluster member has not acknowledged.
    pub waiting_frames: u64,
    /// The size of those frames in bytes.
    pub waiting_bytes: u64,
}

/// The state of a cluster member according to gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Liveness")]
pub enum ClusterMemberLiveness {
    /// The cluster member is responding.
    Alive,
    /// The cluster member has not responded recently.
    Suspected,
    /// Gossip has no information about the cluster member.
    Unknown,
}

impl Operation for ShowClusterStatus {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.status", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ClusterReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ClusterReport> {
        let status = context.cluster()?.status().await.ok_or_else(|| {
            ControlError::unavailable(
                "this server is no longer a member of the cluster; check its log, and restart it to \
                     rejoin",
            )
        })?;
        let members = status.members.into_iter().map(|member| ClusterMemberEntry {
            member: member.member,
            name: member.name.into(),
            link: member.link,
            gossip: member.gossip,
            weight: member.weight,
            is_draining: member.is_draining,
            slots: member.slots as u64,
            is_linked: member.is_linked,
            liveness: match member.liveness {
                stentor_runtime::cluster::ClusterMemberLiveness::Alive => ClusterMemberLiveness::Alive,
                stentor_runtime::cluster::ClusterMemberLiveness::Suspected => {
                    ClusterMemberLiveness::Suspected
                }
                stentor_runtime::cluster::ClusterMemberLiveness::Unknown => ClusterMemberLiveness::Unknown,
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

    fn format_output(&self, report: &ClusterReport) -> Vec<String> {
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

/// List the cluster members
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListClusterMembers {}

impl Operation for ListClusterMembers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.members", AdminRole::Read, OperationEffect::Reads).global();
    type Output = Vec<ClusterMemberEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        Ok(ShowClusterStatus {}.run(context, caller).await?.members)
    }

    fn format_output(&self, members: &Self::Output) -> Vec<String> {
        members_table(members, None)
    }

    /// Calls `Status` instead, which also says which member has responded.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let report = cli_session.call(&ShowClusterStatus {})?;
        cli_session.output.print(&report.members, |members| members_table(members, report.member))
    }
}

fn members_table(members: &[ClusterMemberEntry], own: Option<u64>) -> Vec<String> {
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by(|one, other| one.name.cmp(&other.name));
    let rows: Vec<_> = members.into_iter().map(|member| row(own, member)).collect();
    table(&["MEMBER", "STATE", "SLOTS", "WEIGHT", "LINK", "WAITING"], &rows)
}

fn row(own: Option<u64>, member: &ClusterMemberEntry) -> Vec<String> {
    let state = match (member.liveness, member.is_linked) {
        _ if Some(member.member) == own => "this one",
        (ClusterMemberLiveness::Alive, true) => "linked",
        (ClusterMemberLiveness::Alive, false) => "not linked",
        (ClusterMemberLiveness::Suspected, _) => "suspected",
        (ClusterMemberLiveness::Unknown, true) => "linked, not heard of",
        (ClusterMemberLiveness::Unknown, false) => "not heard of",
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

/// Show which cluster member serves an account or a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LocateAddress {
    /// The address, such as juliet@example.org
    pub jid: AccountJid,
}

/// The cluster member that serves an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Location")]
pub struct SlotLocation {
    /// The account, which need not exist.
    pub jid: String,
    /// The account's slot.
    pub slot: u16,
    /// The name of the slot's owner.
    pub member: Option<String>,
    /// How many times the slot has changed owner.
    pub epoch: u64,
}

impl Operation for LocateAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.locate", AdminRole::Read, OperationEffect::Reads).global();
    type Output = SlotLocation;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<SlotLocation> {
        let cluster = context.cluster()?;
        let jid = self.jid.0;
        let key = match context.hosts().is_room_service(jid.domain()) {
            true => EntityKey::Room(jid),
            false => context.require_served(jid.domain()).map(|()| EntityKey::User(jid))?,
        };
        let SlotEntry { slot, member, epoch } = SlotEntry::new(&cluster.table(), key.slot());
        Ok(SlotLocation { jid: key.jid().to_string(), slot, member, epoch })
    }

    fn format_output(&self, SlotLocation { jid, slot, member, epoch }: &SlotLocation) -> Vec<String> {
        let member = member.as_deref().unwrap_or("nobody");
        vec![format!("{jid} is served by {member} (slot {slot}, epoch {epoch})")]
    }
}

/// Show how many slots each cluster member has (with --json, which ones)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSlots {}

/// The owner of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SlotEntry {
    /// The slot's number.
    pub slot: u16,
    /// The name of the slot's owner.
    pub member: Option<String>,
    /// How many times the slot has changed owner.
    pub epoch: u64,
}

impl SlotEntry {
    fn new(table: &RoutingTable, slot: Slot) -> Self {
        let owner = table.owner(slot);
        let member = owner.member.and_then(|id| table.member(id)).map(|member| member.info.name.to_string());
        Self { slot: slot.number(), member, epoch: owner.epoch.0 }
    }
}

impl Operation for ListSlots {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.slots", AdminRole::Read, OperationEffect::Reads).global();
    type Output = Vec<SlotEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let table = context.cluster()?.table();
        Ok(Slot::all().map(|slot| SlotEntry::new(&table, slot)).collect())
    }

    fn format_output(&self, slots: &Self::Output) -> Vec<String> {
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

/// Move this server's accounts to the other cluster members, stop the server, and wait until it has stopped
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainClusterMember {}

impl Operation for DrainClusterMember {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.drain", AdminRole::Administer, OperationEffect::Stops).global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.cluster()?;
        context.phase.send_replace(ServerPhase::Draining);
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the server is stopping".to_owned()]
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        stop_and_wait(cli_session, &self)
    }
}

/// Dismiss a crashed cluster member
///
/// The warning about it ends. Do this if the member will not return. It can still join again at any time.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DismissClusterMember {
    /// The cluster member's name
    pub name: String,
}

impl Operation for DismissClusterMember {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.dismiss", AdminRole::Administer, OperationEffect::Changes).global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.name.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.dismiss_crash(&self.name).await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![format!("the cluster member {} is dismissed", self.name)]
    }
}
