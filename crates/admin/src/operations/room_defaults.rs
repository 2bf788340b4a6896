//! `stentor room defaults` and `set-defaults`: the settings with which the new rooms of a domain begin.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::Rules;
use stentor_entities::chores::room_defaults;

use super::room_settings::{Change, changes};
use crate::cli::table;
use crate::inputs::{Domain, RoomValues};
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// Show the settings with which new rooms begin
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Show {
    /// The domain whose rooms are meant [default: the first]
    #[arg(long)]
    pub host: Option<Domain>,
}

/// The settings of a domain's new rooms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomDefaults {
    /// The domain.
    pub host: String,
    /// All settings, by the names that `room change` takes.
    pub settings: BTreeMap<String, String>,
    /// The same, with types.
    #[serde(default)]
    pub values: RoomValues<true>,
    /// The names of those that an operator has set.
    pub changed: Vec<String>,
}

/// The host that an operation means. The domain of its rooms names it too.
fn host(context: &Context, caller: &Caller, named: Option<&Domain>) -> Answer<String> {
    let named = named.map(|named| Domain(context.host_of(named).unwrap_or_else(|| named.0.clone())));
    Ok(context.scope(named.as_ref(), caller)?.unwrap_or_else(|| context.first_host()))
}

impl RoomDefaults {
    fn of(context: &Context, host: String) -> Answer<Self> {
        let changes =
            context.hosts().domains.rules(&host).map(|rules| rules.room_defaults.clone()).unwrap_or_default();
        let settings = room_defaults(&changes).map_err(ControlError::fault)?;
        Ok(Self { host, values: RoomValues::of(&settings), settings, changed: changes.into_keys().collect() })
    }

    fn lines(&self) -> Vec<String> {
        let mark = |name| if self.changed.contains(name) { "set" } else { "" }.to_owned();
        let rows: Vec<_> =
            self.settings.iter().map(|(name, value)| vec![name.clone(), value.clone(), mark(name)]).collect();
        table(&["SETTING", &format!("NEW ROOMS OF {}", self.host), ""], &rows)
    }
}

impl Operation for Show {
    const ABOUT: About = About::new("room.defaults", Role::Read, Effect::Reads).level(1);
    type Output = RoomDefaults;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<RoomDefaults> {
        RoomDefaults::of(context, host(context, caller, self.host.as_ref())?)
    }

    fn lines(&self, defaults: &RoomDefaults) -> Vec<String> {
        defaults.lines()
    }
}

/// Change the settings with which new rooms begin. Existing rooms stay as they are
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct Set {
    /// Settings as NAME=VALUE, such as membersonly=1. `stentor room defaults` shows the names
    #[arg(required_unless_present = "reset")]
    #[serde(default)]
    pub settings: Vec<Change>,
    /// The domain whose rooms are meant [default: the first]
    #[arg(long)]
    pub host: Option<Domain>,
    /// Forget all earlier changes first
    #[arg(long)]
    #[serde(default)]
    pub reset: bool,
    /// The settings, with types.
    #[arg(skip)]
    #[serde(flatten)]
    #[schemars(description = "")]
    pub values: RoomValues<true>,
}

impl Operation for Set {
    const ABOUT: About = About::new("room.set-defaults", Role::Administer, Effect::Changes);
    type Output = RoomDefaults;

    fn target(&self) -> Target {
        let names = changes(&self.settings, &self.values)
            .into_iter()
            .map(|change| format!("{:.40}", change.name))
            .take(30);
        let names: Vec<String> = self.reset.then(|| "reset".to_owned()).into_iter().chain(names).collect();
        Target::filtered(self.host.as_deref().map(String::as_str)).detail(names.join(", "))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<RoomDefaults> {
        let host = host(context, caller, self.host.as_ref())?;
        context.expect_open(&host)?;
        let given = changes(&self.settings, &self.values);
        let change = |rules: &mut Rules| {
            let mut changes = if self.reset { BTreeMap::new() } else { rules.room_defaults.clone() };
            changes.extend(given.iter().map(|change| (change.name.clone(), change.value.clone())));
            // The values are stored as a room writes them.
            rules.room_defaults = room_defaults(&changes).map_err(ControlError::refused)?;
            rules.room_defaults.retain(|name, _| changes.contains_key(name));
            Ok(())
        };
        context.keeper.change_rules(&host, change).await?;
        RoomDefaults::of(context, host)
    }

    fn lines(&self, defaults: &RoomDefaults) -> Vec<String> {
        defaults.lines()
    }
}
