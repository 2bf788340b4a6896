//! `stentor component list`: the components, and whether they are connected.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::protocol::remote;

use super::s2s::links;
use crate::cli::table;
use crate::{About, Answer, Caller, Context, Effect, Operation, Page, Role, Target};

/// List the components, such as bridges, and whether they are connected
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {}

/// A component of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ComponentEntry {
    /// Its domain.
    pub domain: String,
    /// Its further domains.
    pub names: Vec<String>,
    /// True if it is connected to any member.
    pub is_connected: bool,
    /// The stanzas that wait for it.
    pub waiting: u64,
}

impl Operation for List {
    const ABOUT: About = About::new("component.list", Role::Read, Effect::Reads).level(1);
    type Output = Page<ComponentEntry>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let (config, mut entries) = (context.config(), Vec::new());
        for domain in config.components.secrets.keys() {
            let links = links(context, domain, remote::Show {}).await?;
            entries.push(ComponentEntry {
                domain: domain.clone(),
                names: config.components.names.get(domain).cloned().unwrap_or_default(),
                is_connected: links.iter().any(|link| link.state == "open"),
                waiting: links.iter().map(|link| link.waiting).sum(),
            });
        }
        Ok(Page::new(entries, false))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |it: &ComponentEntry| {
            let state = if it.is_connected { "connected" } else { "away" };
            vec![it.domain.clone(), state.to_owned(), it.waiting.to_string()]
        };
        table(&["COMPONENT", "STATE", "WAITING"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }
}
