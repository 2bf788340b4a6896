//! `[log]`: what is logged, and how. Logs go to the standard error output.

use super::rule::{ChoiceRule, LogFilterRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live, restart};

/// How a line of the log looks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Pretty on a terminal, JSON otherwise.
    #[default]
    Auto,
    /// For people.
    Pretty,
    /// One JSON object a line.
    Json,
}

/// The log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The format of the log lines.
    pub format: LogFormat,
    /// The filter for log events, in the syntax of tracing's `EnvFilter`.
    pub filter: String,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { format: LogFormat::Auto, filter: "warn,stentor=info".to_owned() }
    }
}

const FORMATS: &[(&str, LogFormat)] =
    &[("auto", LogFormat::Auto), ("pretty", LogFormat::Pretty), ("json", LogFormat::Json)];

impl ConfigSection for LogConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("format", &FieldBinding(|config: &mut Self| &mut config.format, ChoiceRule(FORMATS))),
        live("filter", &FieldBinding(|config: &mut Self| &mut config.filter, LogFilterRule)),
    ];
}

#[cfg(test)]
mod tests {
    use crate::Config;

    #[test]
    fn filter_that_is_no_level_gets_a_warning() {
        for (filter, count) in
            [("warning", 1), ("WARN", 0), ("off", 0), ("stentor", 0), ("stentor_net=debug", 0)]
        {
            let text = format!("log.filter = '{filter}'\n[[host]]\ndomain = 'a.org'");
            let warnings = Config::parse("s".as_ref(), &text, &[]).unwrap().warnings;
            assert_eq!(warnings.list().len(), count, "{filter}: {warnings}");
        }
    }
}
