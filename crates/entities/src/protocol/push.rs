//! Elements between an account and the rest of the server, about the configured push apps.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const NS: &str = "urn:stentor:push:1";

/// A configured push app, as far as accounts have to know it.
#[derive(Clone, Debug)]
pub struct PushApp {
    /// Its name.
    pub name: String,
    /// The name of its service, by which the apps of MongooseIM ask for it.
    pub service: &'static str,
    /// True if each message has a notification, with sender, text and the unread count.
    pub has_content: bool,
    /// The hosts whose accounts may use it. If it is empty, all.
    pub domains: Vec<String>,
}

/// The fields of the form with which an app has registered.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PushDevice(pub BTreeMap<String, String>);

impl PushDevice {
    /// The value of a field, unless it is empty.
    pub fn get(&self, field: &str) -> Option<&str> {
        self.0.get(field).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The token or the URL by which the service knows the device.
    pub fn id(&self) -> Option<&str> {
        ["device_id", "fid", "endpoint"].into_iter().find_map(|field| self.get(field))
    }
}

/// The content of a notification. Its keys are those that the app gets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PushNotification {
    /// `message`, `call`, `contact`, `test`, or `connect` if there is nothing to show.
    #[serde(rename = "type")]
    pub kind: String,
    /// The address of the account.
    pub account: String,
    /// The id of the message in its archive. A notification can arrive twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The sender's address. That of an occupant has the nickname.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_message_sender: Option<String>,
    /// The text, unless it is encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_message_body: Option<String>,
    /// The unread messages of all chats.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_count: Option<u64>,
}

/// A client's registration with an app.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppRegistration {
    /// The client's resource.
    pub resource: String,
    /// The app's name.
    pub app: String,
    /// When it was made, in milliseconds since 1970 UTC.
    pub since: u64,
    /// The client's form.
    pub device: PushDevice,
}

/// From an account to the server.
#[derive(Debug, Serialize, Deserialize)]
pub struct PushRequest {
    /// The recipient.
    pub to: AppRegistration,
    /// The content.
    pub notification: PushNotification,
}

/// The meaning of a service's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PushVerdict {
    /// The service has the notification.
    Accepted,
    /// The device does not exist any more.
    Gone,
    /// The service cannot take it now, and has asked for a pause of so many milliseconds.
    Later(u64),
    /// The service refuses it. A wrong setting may be the cause, so the registration stays.
    Misconfigured,
}

/// From the server to the account.
#[derive(Debug, Serialize, Deserialize)]
pub struct PushResponse {
    /// The request, without the text.
    pub request: PushRequest,
    /// The result.
    pub verdict: PushVerdict,
    /// The service's response, in words for an operator.
    pub answer: String,
}

/// An operator asks for an account's registrations with apps.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListAppRegistrations {}

/// An account's registrations with apps.
#[derive(Debug, Serialize, Deserialize)]
pub struct AppRegistrationList(pub Vec<AppRegistration>);

as_json! { NS;
    PushRequest = "notify", PushResponse = "notified", ListAppRegistrations = "list" -> AppRegistrationList, AppRegistrationList = "registered",
}

elements! { NS;
    /// A reliable message from an account to the host that stores the devices: it claims the device with this hash.
    ClaimPushDevice = "claim" { device: String, since: u64 }
    /// A reliable message from an account to the host that stores the devices: this device is no longer the account's.
    ReleasePushDevice = "release" { device: String }
    /// From the host that stores the devices to a device's previous account: another one registered it at this time.
    PushDeviceTakeover = "taken" { device: String, since: u64 }
}

one_of! {
    /// A reliable message about a device.
    pub(crate) PushDeviceMessage: ClaimPushDevice, ReleasePushDevice, PushDeviceTakeover
}
