//! `stentor room defaults` and `set-defaults`: the initial settings of a domain's new rooms.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::HostRules;
use stentor_entity_core::room_model::{RoomConfig, default_config, room_defaults};

use crate::cli::table;
use crate::inputs::{DomainInput, RoomValues};
use crate::operations::shared::room_settings::{SettingAssignment, changes};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Show the default settings of new rooms
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRoomDefaults {
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// The settings of a domain's new rooms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomDefaults {
    /// The domain.
    pub host: String,
    /// All settings, by the names that `room change` takes.
    pub settings: BTreeMap<String, String>,
    /// The settings as typed JSON values.
    #[serde(default)]
    pub values: RoomValues<true>,
    /// The names of the settings that an operator has changed.
    pub changed: Vec<String>,
}

/// Resolves the host that an operation applies to. The domain of its room service is accepted too.
fn host(context: &AdminContext, caller: &Caller, named: Option<&DomainInput>) -> OperationResult<String> {
    let named = named.map(|named| DomainInput(context.host_of(named).unwrap_or_else(|| named.0.clone())));
    Ok(context.scope(named.as_ref(), caller)?.unwrap_or_else(|| context.first_host()))
}

impl RoomDefaults {
    fn for_host(context: &AdminContext, host: String) -> OperationResult<Self> {
        let changes =
            context.hosts().domains.rules(&host).map(|rules| rules.room_defaults.clone()).unwrap_or_default();
        let settings = room_defaults(&changes).map_err(ControlError::unexpected)?;
        Ok(Self {
            host,
            values: RoomValues::from_texts(&settings),
            settings,
            changed: changes.into_keys().collect(),
        })
    }

    fn format_output(&self) -> Vec<String> {
        let mark = |name| if self.changed.contains(name) { "set" } else { "" }.to_owned();
        let rows: Vec<_> =
            self.settings.iter().map(|(name, value)| vec![name.clone(), value.clone(), mark(name)]).collect();
        table(&["SETTING", &format!("NEW ROOMS OF {}", self.host), ""], &rows)
    }
}

impl Operation for ShowRoomDefaults {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.defaults", AdminRole::Read, OperationEffect::Reads);
    type Output = RoomDefaults;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<RoomDefaults> {
        RoomDefaults::for_host(context, host(context, caller, self.host.as_ref())?)
    }

    fn format_output(&self, defaults: &RoomDefaults) -> Vec<String> {
        defaults.format_output()
    }
}

/// Change the default settings of new rooms. Existing rooms are not affected
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct SetRoomDefaults {
    /// Settings as NAME=VALUE, such as membersonly=1. `stentor room defaults` shows the names
    #[arg(required_unless_present = "reset")]
    #[serde(default)]
    pub settings: Vec<SettingAssignment>,
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Reset all earlier changes first
    #[arg(long)]
    #[serde(default)]
    pub reset: bool,
    /// The settings as typed JSON values.
    #[arg(skip)]
    #[serde(flatten)]
    #[schemars(description = "")]
    pub values: RoomValues<true>,
}

impl Operation for SetRoomDefaults {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.set-defaults", AdminRole::Administer, OperationEffect::Changes);
    type Output = RoomDefaults;

    fn target(&self) -> OperationTarget {
        let names = changes(&self.settings, &self.values)
            .into_iter()
            .map(|change| format!("{:.40}", change.name))
            .take(30);
        let names: Vec<String> = self.reset.then(|| "reset".to_owned()).into_iter().chain(names).collect();
        OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str)).detail(names.join(", "))
    }

    fn validate(&self) -> OperationResult<()> {
        let given = changes(&self.settings, &self.values).into_iter();
        let given: BTreeMap<String, String> = given.map(|change| (change.name, change.value)).collect();
        room_defaults(&given).map(drop).map_err(ControlError::refused)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<RoomDefaults> {
        let host = host(context, caller, self.host.as_ref())?;
        context.require_open(&host)?;
        let given = changes(&self.settings, &self.values);
        let texts = given.iter().map(|change| (change.name.clone(), change.value.clone())).collect();
        default_config(RoomConfig::default(), &texts).map_err(ControlError::refused)?;
        let change = |rules: &mut HostRules| {
            let mut changes = if self.reset { BTreeMap::new() } else { rules.room_defaults.clone() };
            changes.extend(given.iter().map(|change| (change.name.clone(), change.value.clone())));
            // The values are stored as a room writes them.
            rules.room_defaults = room_defaults(&changes).map_err(ControlError::refused)?;
            rules.room_defaults.retain(|name, _| changes.contains_key(name));
            Ok(())
        };
        context.catalog_sync.change_rules(&host, change).await?;
        RoomDefaults::for_host(context, host)
    }

    fn format_output(&self, defaults: &RoomDefaults) -> Vec<String> {
        defaults.format_output()
    }
}
