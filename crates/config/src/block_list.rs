//! `[[block_list]]`: lists of spammers that third parties maintain.

use super::named_sections::{NamedSection, SectionNameRule};
use super::rule::{DomainRule, IntegerRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live};
use super::tree::ConfigNode;

/// A node of a publish-subscribe service whose items are the addresses to refuse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockListConfig {
    /// The block list's name in errors and commands.
    pub name: String,
    /// The domain of the PubSub service that publishes the block list.
    pub service: String,
    /// The PubSub node that holds the block list.
    pub node: String,
    /// The interval between fetches. A notification from the node also triggers a fetch immediately.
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

const REFRESH: IntegerRule = IntegerRule { min: 10, max: 7 * 86_400, unit: "seconds" };

impl ConfigSection for BlockListConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("name", &FieldBinding(|config: &mut Self| &mut config.name, SectionNameRule)),
        live("service", &FieldBinding(|config: &mut Self| &mut config.service, DomainRule)),
        live("node", &FieldBinding(|config: &mut Self| &mut config.node, NodeNameRule)),
        live("refresh_seconds", &FieldBinding(|config: &mut Self| &mut config.refresh_seconds, REFRESH)),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "service"];
}

impl NamedSection for BlockListConfig {
    const HEADER: &str = "block_list";

    fn name(&self) -> &str {
        &self.name
    }
}

struct NodeNameRule;

impl ValueRule<String> for NodeNameRule {
    fn allowed(&self) -> String {
        "a string of 1 to 1023 bytes".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_valid = (1..=1_023).contains(&text.len()) && !text.contains(char::is_control);
        if !is_valid {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}
