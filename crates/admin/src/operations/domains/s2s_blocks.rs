//! `stentor s2s block`, `unblock` and `blocked`: the servers and the block lists that this server refuses.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::BlockListConfig;
use stentor_entity_core::HostRules;
use stentor_xmpp::Jid;

use crate::cli::{plural, table};
use crate::inputs::{AnyJid, DomainInput};
use crate::revocations::Revocation;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

impl AdminContext {
    /// Blocks another server, or lifts its block. Returns whether it was blocked before.
    pub(crate) async fn set_blocked(&self, domain: &str, is_blocked: bool) -> OperationResult<bool> {
        let change = |rules: &mut HostRules| {
            if is_blocked {
                rules.blocked.insert(domain.to_owned());
            } else {
                rules.blocked.remove(domain);
            }
            Ok(())
        };
        let earlier = self.catalog_sync.change_rules(HostRules::ALL, change).await?;
        self.revocations.record(Revocation::Block { domain: domain.to_owned(), is_blocked });
        Ok(earlier.blocked.contains(domain))
    }
}

/// Block another server and its subdomains, on all cluster members. Its connections are closed
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BlockRemoteDomain {
    /// The server's domain
    pub domain: DomainInput,
}

impl Operation for BlockRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.block", AdminRole::Moderate, OperationEffect::Changes).global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        super::s2s::federation_for(context, &self.domain)?;
        let domain = self.domain.to_string();
        if context.hosts().components.contains_key(domain.as_str()) {
            return Err(ControlError::bad_request(format!(
                "{domain} is a component of this server, so a block would have no effect; remove it from the \
                 settings under [components], and restart the server"
            )));
        }
        context.set_blocked(&domain, true).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![format!("{} is blocked", self.domain)]
    }
}

/// Unblock another server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnblockRemoteDomain {
    /// The server's domain
    pub domain: DomainInput,
}

impl Operation for UnblockRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.unblock", AdminRole::Moderate, OperationEffect::Changes).global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let domain = self.domain.to_string();
        if context.config().federation.blocked.contains(&domain) {
            return Err(ControlError::refused(format!(
                "{domain} is listed in the setting federation.blocked; remove it from the configuration"
            )));
        }
        // A domain's own block can go while its parent is blocked, so that both can be removed in any order.
        if context.set_blocked(&domain, false).await? {
            return Done::OK;
        }
        Err(match blocked_parent(context, &domain) {
            Some(parent) => ControlError::not_found(format!(
                "{domain} has no block of its own, but the block of {parent} includes it; remove that block"
            )),
            None => ControlError::not_found(format!("{domain} is not blocked"))
                .with_hint("`stentor s2s blocked` lists the blocks"),
        })
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![format!("{} is not blocked any more, unless a parent domain is", self.domain)]
    }
}

/// A parent of this domain that a command or the settings have blocked.
fn blocked_parent(context: &AdminContext, domain: &str) -> Option<String> {
    let hosts = context.hosts();
    let config = context.config();
    let stored = hosts.domains.rules(HostRules::ALL).into_iter().flat_map(|rules| &rules.blocked);
    let mut blocked = stored.chain(&config.federation.blocked);
    blocked
        .find(|parent| domain.strip_suffix(parent.as_str()).is_some_and(|rest| rest.ends_with('.')))
        .cloned()
}

/// List the blocked servers and the block lists
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListBlockedDomains {
    /// Also check whether this address is on a block list
    pub address: Option<AnyJid>,
}

/// The blocked servers and the block lists.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Blocks")]
pub struct FederationBlocks {
    /// The servers that `s2s.block` has blocked.
    pub servers: Vec<String>,
    /// The servers that the settings block.
    pub servers_in_settings: Vec<String>,
    /// The block lists of the settings.
    pub lists: Vec<BlockListEntry>,
    /// When a block or a list last changed (RFC 3339).
    pub changed: Option<String>,
    /// The name of a block list that contains the requested address.
    pub listed_in: Option<String>,
}

/// A block list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockList")]
pub struct BlockListEntry {
    /// The list's name.
    pub name: String,
    /// The PubSub service that publishes the list.
    pub service: String,
    /// The list's PubSub node.
    pub node: String,
    /// The number of the list's entries. `null` if it was never fetched.
    pub entries: Option<u64>,
}

impl Operation for ListBlockedDomains {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.blocked", AdminRole::Read, OperationEffect::Reads).global();
    type Output = FederationBlocks;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<FederationBlocks> {
        let hosts = context.hosts();
        let config = context.config();
        let list = |BlockListConfig { name, service, node, .. }| {
            let entries = hosts
                .block_lists()
                .and_then(|rules| rules.lists.get(&name))
                .map(|hashes| hashes.len() as u64);
            BlockListEntry { name, service, node, entries }
        };
        Ok(FederationBlocks {
            servers: hosts
                .domains
                .rules(HostRules::ALL)
                .iter()
                .flat_map(|rules| &rules.blocked)
                .cloned()
                .collect(),
            servers_in_settings: config.federation.blocked.clone(),
            lists: config.block_lists.iter().cloned().map(list).collect(),
            changed: hosts.block_lists().map(|rules| stentor_jobs::JobContext::timestamp(rules.revision)),
            listed_in: self
                .address
                .as_deref()
                .and_then(|address: &Jid| hosts.find_block_list(address))
                .map(str::to_owned),
        })
    }

    fn format_output(&self, blocks: &FederationBlocks) -> Vec<String> {
        let servers = |all: &[String], by: &str| {
            all.iter().map(|domain| vec![domain.clone(), by.to_owned()]).collect::<Vec<_>>()
        };
        let mut rows = [
            servers(&blocks.servers, "stentor s2s block"),
            servers(&blocks.servers_in_settings, "federation.blocked"),
        ]
        .concat();
        rows.extend(blocks.lists.iter().map(|list| {
            let entries = list.entries.map_or("not fetched yet".to_owned(), |count| plural(count, "entry"));
            vec![entries, format!("the list {}: {} at {}", list.name, list.node, list.service)]
        }));
        let mut lines = if rows.is_empty() {
            vec!["nothing is blocked".to_owned()]
        } else {
            table(&["BLOCKED", "BY"], &rows)
        };
        lines.extend(self.address.iter().map(|address| match &blocks.listed_in {
            Some(list) => format!("{address} is on the list {list}"),
            None => format!("{address} is on no list"),
        }));
        lines
    }
}
