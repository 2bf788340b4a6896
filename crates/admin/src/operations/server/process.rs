//! `stentor settings` and `warnings`: the effective settings of this process, and its recent log warnings.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

/// Show the active settings, without secrets
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSettings {
    /// Include settings that have their default value
    #[arg(long)]
    #[serde(default)]
    pub all: bool,
}

/// An active setting.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SettingEntry {
    /// The setting's full name.
    pub name: String,
    /// The setting's value.
    pub value: String,
    /// True if the configuration file has a different value, which takes effect after a restart.
    pub is_waiting: bool,
}

impl Operation for ListSettings {
    const METADATA: OperationMetadata =
        OperationMetadata::new("settings", AdminRole::Administer, OperationEffect::Reads).global();
    type Output = ResultPage<SettingEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let waiting = context.process.settings_needing_restart();
        let entries = context.config().values().into_iter().filter_map(|setting| {
            let is_waiting = waiting.contains(&setting.name);
            (self.all || is_waiting || !setting.is_default).then_some(SettingEntry {
                name: setting.name,
                value: setting.value,
                is_waiting,
            })
        });
        Ok(ResultPage::new(entries.collect(), false))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let line = |SettingEntry { name, value, is_waiting }: &SettingEntry| {
            format!("{name} = {value}{}", if *is_waiting { "  (until a restart)" } else { "" })
        };
        page.entries.iter().map(line).collect()
    }
}

/// Show the last warnings and errors of this server's log, newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListWarnings {}

/// A line of the log.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Warning")]
pub struct LogWarning {
    /// When it was written (RFC 3339).
    pub time: String,
    /// True for an error.
    pub is_error: bool,
    /// The log message.
    pub message: String,
    /// The log line's fields, as `name=value`.
    pub details: String,
}

impl Operation for ListWarnings {
    const METADATA: OperationMetadata =
        OperationMetadata::new("warnings", AdminRole::Administer, OperationEffect::Reads).global();
    type Output = ResultPage<LogWarning>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        Ok(ResultPage::new(context.process.warnings(), false))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let line =
            |LogWarning { time, message, details, .. }: &LogWarning| format!("{time}  {message}  {details}");
        let lines: Vec<_> = page.entries.iter().map(line).collect();
        if lines.is_empty() {
            vec!["no warnings have been logged since the server started".to_owned()]
        } else {
            lines
        }
    }
}
