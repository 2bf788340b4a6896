//! `stentor s2s block`, `unblock` and `blocked`: the servers and the block lists that this server refuses.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::BlockListConfig;
use stentor_entities::Rules;
use stentor_xmpp::Jid;

use crate::cli::table;
use crate::inputs::{Address, Domain};
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Role, Target};

/// Block another server and its subdomains, at all members. Its connections end
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Block {
    /// The server's domain
    pub domain: Domain,
}

impl Operation for Block {
    const ABOUT: About = About::new("s2s.block", Role::Moderate, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        super::s2s::federation_for(context, &self.domain)?;
        let block = |rules: &mut Rules| {
            rules.blocked.insert(self.domain.to_string());
            Ok(())
        };
        context.keeper.change_rules(Rules::ALL, block).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec![format!("{} is blocked", self.domain)]
    }
}

/// End the block of another server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unblock {
    /// The server's domain
    pub domain: Domain,
}

impl Operation for Unblock {
    const ABOUT: About = About::new("s2s.unblock", Role::Moderate, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let domain = self.domain.to_string();
        if context.config().federation.blocked.contains(&domain) {
            return Err(ControlError::refused(format!(
                "the setting federation.blocked has {domain}; remove it there"
            )));
        }
        let unblock = |rules: &mut Rules| {
            rules.blocked.remove(&domain);
            Ok(())
        };
        match context.keeper.change_rules(Rules::ALL, unblock).await?.blocked.contains(&domain) {
            true => Done::OK,
            false => Err(ControlError::not_found(format!(
                "{domain} is not blocked; `stentor s2s blocked` lists the blocks"
            ))),
        }
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec![format!("{} is not blocked any more", self.domain)]
    }
}

/// List the blocked servers and the block lists
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Blocked {
    /// Also say whether a block list has this address
    pub address: Option<Address>,
}

/// Whom the server refuses.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Blocks {
    /// The servers that `s2s.block` has blocked.
    pub servers: Vec<String>,
    /// The servers that the settings block.
    pub servers_in_settings: Vec<String>,
    /// The block lists of the settings.
    pub lists: Vec<BlockList>,
    /// When one of them last changed (RFC 3339).
    pub changed: Option<String>,
    /// The name of a list that has the address of the request.
    pub listed_in: Option<String>,
}

/// A block list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BlockList {
    /// Its name.
    pub name: String,
    /// The service from which it comes.
    pub service: String,
    /// Its node there.
    pub node: String,
    /// The number of its entries. `None` if it was never fetched.
    pub entries: Option<u64>,
}

impl Operation for Blocked {
    const ABOUT: About = About::new("s2s.blocked", Role::Read, Effect::Reads).level(3);
    type Output = Blocks;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Blocks> {
        let (hosts, config) = (context.hosts(), context.config());
        let list = |BlockListConfig { name, service, node, .. }| {
            let entries =
                hosts.block_lists().and_then(|rules| rules.lists.get(&name)).map(|it| it.len() as u64);
            BlockList { name, service, node, entries }
        };
        Ok(Blocks {
            servers: hosts.domains.rules(Rules::ALL).iter().flat_map(|it| &it.blocked).cloned().collect(),
            servers_in_settings: config.federation.blocked.clone(),
            lists: config.block_lists.iter().cloned().map(list).collect(),
            changed: hosts.block_lists().map(|rules| stentor_jobs::Context::timestamp(rules.revision)),
            listed_in: self.address.as_deref().and_then(|it: &Jid| hosts.list_with(it)).map(str::to_owned),
        })
    }

    fn lines(&self, blocks: &Blocks) -> Vec<String> {
        let servers = |all: &[String], by: &str| {
            all.iter().map(|it| vec![it.clone(), by.to_owned()]).collect::<Vec<_>>()
        };
        let mut rows = [
            servers(&blocks.servers, "stentor s2s block"),
            servers(&blocks.servers_in_settings, "federation.blocked"),
        ]
        .concat();
        rows.extend(blocks.lists.iter().map(|it| {
            let entries = it.entries.map_or("not fetched yet".to_owned(), |count| format!("{count} entries"));
            vec![entries, format!("the list {}: {} at {}", it.name, it.node, it.service)]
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
