//! Requests about the devices of an account, and their answers.

use serde::{Deserialize, Serialize};

/// A request about the devices of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DeviceAction {
    /// List the devices that have access.
    List,
    /// Revoke a device's access.
    Remove {
        /// Its id, or the beginning of it.
        id: String,
    },
    /// List the clients that can be woken, with the results so far.
    Pushes,
}

/// A device: an installation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceEntry {
    /// The id that it chose. `None` for a connected client that does not identify its installation.
    pub id: Option<String>,
    /// The name of the program.
    pub software: Option<String>,
    /// The name of the machine.
    pub device: Option<String>,
    /// True if the device can log in without the password.
    pub has_token: bool,
    /// Its resources that are connected, or can resume their streams.
    pub sessions: Vec<String>,
    /// Seconds since it first logged in.
    pub age_seconds: u64,
    /// Seconds since its last login.
    pub seen_seconds: u64,
}

/// A client that can be woken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushEntry {
    /// Its resource.
    pub resource: String,
    /// The service that wakes it.
    pub service: String,
    /// The client's state: `connected`, `resumable` or `away`.
    pub state: String,
    /// Seconds since it registered.
    pub age_seconds: u64,
    /// Seconds since it was woken. `None` if it has come back.
    pub woken_seconds: Option<u64>,
    /// Seconds since the service last answered.
    pub answered_seconds: Option<u64>,
    /// The error condition of that answer, if it was an error.
    pub error: Option<String>,
    /// True if the service has refused for hours, and is only tried once a day.
    pub is_off: bool,
}

/// When and why an account was disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisabledEntry {
    /// The seconds since it was disabled.
    pub age_seconds: u64,
    /// The reason, if one was given.
    pub reason: Option<String>,
}
