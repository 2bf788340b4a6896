//! `stentor settings` and `warnings`: what this process runs with, and what it has logged lately.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{About, Answer, Caller, Context, Effect, Operation, Page, Role, Target};

/// Show the settings in force, without secrets
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Also those that have their default
    #[arg(long)]
    #[serde(default)]
    pub all: bool,
}

/// A setting in force.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SettingEntry {
    /// Its full name.
    pub name: String,
    /// Its value.
    pub value: String,
    /// True if the file has another value, which needs a restart.
    pub is_waiting: bool,
}

impl Operation for Settings {
    const ABOUT: About = About::new("settings", Role::Administer, Effect::Reads).level(1);
    type Output = Page<SettingEntry>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let waiting = context.process.waiting();
        let entries = context.config().values().into_iter().filter_map(|it| {
            let is_waiting = waiting.contains(&it.name);
            (self.all || is_waiting || !it.is_default).then_some(SettingEntry {
                name: it.name,
                value: it.value,
                is_waiting,
            })
        });
        Ok(Page::new(entries.collect(), false))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let line = |SettingEntry { name, value, is_waiting }: &SettingEntry| {
            format!("{name} = {value}{}", if *is_waiting { "  (until a restart)" } else { "" })
        };
        page.entries.iter().map(line).collect()
    }
}

/// Show the last warnings and errors of this server's log, the newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Warnings {}

/// A line of the log.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// When it was written, in the format of RFC 3339.
    pub time: String,
    /// True for an error.
    pub is_error: bool,
    /// What has happened.
    pub message: String,
    /// Its fields, as `name=value`.
    pub details: String,
}

impl Operation for Warnings {
    const ABOUT: About = About::new("warnings", Role::Administer, Effect::Reads).level(1);
    type Output = Page<Warning>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        Ok(Page::new(context.process.warnings(), false))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let line = |Warning { time, message, details, .. }: &Warning| format!("{time}  {message}  {details}");
        let lines: Vec<_> = page.entries.iter().map(line).collect();
        if lines.is_empty() { vec!["there was no warning since the start".to_owned()] } else { lines }
    }
}
