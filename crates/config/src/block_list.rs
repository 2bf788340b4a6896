//! `[[block_list]]`: lists of spammers that others keep.

use super::named::{Name, Named};
use super::rule::{DomainName, Integer};
use super::setting::{At, Component, Reader, Rule, Setting, live};
use super::tree::Node;

/// A node of a publish-subscribe service whose items are the addresses to refuse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockListConfig {
    /// The name in errors and commands.
    pub name: String,
    /// The domain of the service.
    pub service: String,
    /// The name of the node.
    pub node: String,
    /// The time between two fetches. A notification causes one at once.
    pub refresh_seconds: u64,
}

impl Default for BlockListConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            service: String::new(),
            node: "muc_bans_sha256".to_owned(),
            refresh_seconds: 3_600,
        }
    }
}

const REFRESH: Integer = Integer { min: 10, max: 7 * 86_400, unit: "seconds" };

impl Component for BlockListConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("name", &At(|it: &mut Self| &mut it.name, Name)),
        live("service", &At(|it: &mut Self| &mut it.service, DomainName)),
        live("node", &At(|it: &mut Self| &mut it.node, NodeName)),
        live("refresh_seconds", &At(|it: &mut Self| &mut it.refresh_seconds, REFRESH)),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "service"];
}

impl Named for BlockListConfig {
    const HEADER: &str = "block_list";

    fn name(&self) -> &str {
        &self.name
    }
}

struct NodeName;

impl Rule<String> for NodeName {
    fn allowed(&self) -> String {
        "a text of 1 to 1023 bytes".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let is_valid = (1..=1_023).contains(&text.len()) && !text.contains(char::is_control);
        if !is_valid {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}
