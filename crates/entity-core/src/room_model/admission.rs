//! The affiliation and the room settings that listeners choose when somebody enters.

use super::config::RoomConfig;
use super::defaults::apply_changes;
use super::privileges::RoomAffiliation;
use crate::scripts::HookResult;
use serde_json::Value;
use std::collections::BTreeMap;

/// The terms on which somebody enters.
#[derive(Debug, Default)]
pub struct JoinTerms {
    /// The person's affiliation from now on, unless the person owns the room.
    pub affiliation: Option<RoomAffiliation>,
    /// For a new room: its settings, by their short names. It is then open at once.
    pub settings: Option<BTreeMap<String, String>>,
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(is_on) => u8::from(*is_on).to_string(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

impl JoinTerms {
    /// The terms that a script has returned. The error describes a value that no room would accept.
    pub fn from_hook_result(hook_result: &HookResult) -> Result<Self, String> {
        let named = |name: &str| {
            let affiliation = RoomAffiliation::from_name(name)
                .filter(|affiliation| *affiliation != RoomAffiliation::Outcast);
            affiliation
                .ok_or_else(|| format!("the affiliation is {name}; allowed: none, member, admin, owner"))
        };
        let affiliation = hook_result.affiliation.as_deref().map(named).transpose()?;
        let settings: Option<BTreeMap<String, String>> = hook_result
            .settings
            .as_ref()
            .map(|all| all.iter().map(|(name, value)| (name.clone(), text(value))).collect());
        if let Some(settings) = &settings {
            apply_changes(RoomConfig::default(), settings, &[])?;
        }
        Ok(Self { affiliation, settings })
    }
}
