//! `[control]`: the socket by which `stentor user` and the other commands reach the running server.

use std::path::PathBuf;

use super::rule::{IntegerRule, PathRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, restart};

/// The control socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlConfig {
    /// The path of the control socket. In the configuration file, the path is relative to `data`.
    pub socket: PathBuf,
    /// How long the server waits for sessions to end during a graceful shutdown.
    pub drain_seconds: u64,
}

impl Default for ControlConfig {
    fn default() -> Self {
        Self { socket: PathBuf::from("control.sock"), drain_seconds: 10 }
    }
}

impl ConfigSection for ControlConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("socket", &FieldBinding(|config: &mut Self| &mut config.socket, PathRule)),
        restart(
            "drain_seconds",
            &FieldBinding(
                |config: &mut Self| &mut config.drain_seconds,
                IntegerRule { min: 0, max: 3_600, unit: "seconds" },
            ),
        ),
    ];
}
