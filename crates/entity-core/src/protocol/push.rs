//! Elements between an account and the rest of the server, about the configured push apps.

use super::ChildElements;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_xml::Element;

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

/// Checks the form of a new registration by the rules of its app's service. The error is a sentence for its developer.
pub type PushDeviceCheck = fn(&PushDevice) -> Result<(), &'static str>;

/// The fields of the form with which an app has registered.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PushDevice(pub BTreeMap<String, String>);

impl PushDevice {
    /// The value of a field, unless it is empty.
    pub fn get(&self, field: &str) -> Option<&str> {
        self.0.get(field).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// True if a field is `true` or `1`.
    pub fn is_set(&self, field: &str) -> bool {
        matches!(self.get(field), Some("true" | "1"))
    }

    /// True if the token is one of Apple's PushKit, which is only for calls.
    pub fn is_voip(&self) -> bool {
        self.get("push_type") == Some("voip")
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
    /// `message`, `call`, `contact`, `test`, `badge` if only the count has changed, or `connect` if there is nothing to show.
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
    /// The sender's name, or the nickname and the room's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The id of a call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call_id: Option<String>,
    /// The media of a call: `audio`, `video`, or both with a space between them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call_media: Option<String>,
}

impl PushNotification {
    /// The kind of a notification that only changes the badge.
    pub const BADGE: &str = "badge";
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
    /// Lets the account match the response.
    #[serde(default)]
    pub number: u64,
}

/// The meaning of a service's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PushVerdict {
    /// The service has the notification.
    Accepted,
    /// The device does not exist any more.
    Gone,
    /// The service takes nothing for the device now, and has asked for a pause of so many milliseconds.
    Later(u64),
    /// The service refuses the app. A wrong setting may be the cause, so the notification is retried.
    Misconfigured,
    /// The service refuses this notification, and may take others.
    MessageRejected,
    /// The service may take this notification after so many milliseconds, and others at once.
    MessageLater(u64),
    /// The service refuses the device, and wants no retry. A wrong setting may be the cause, so the registration stays.
    DeviceRejected,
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
    /// An operator registers a device, as the client with this resource would by `enable`.
    RegisterPushDevice = "register" -> () { resource: String, enable: Option<Element> = ChildElements }
    /// A reliable message from an account to the host that stores the devices: it claims the device with this hash.
    ClaimPushDevice = "claim" { device: String, since: u64 }
    /// A reliable message from an account to the host that stores the devices: this device is no longer the account's.
    ReleasePushDevice = "release" { device: String }
    /// From the host that stores the devices to a device's previous account: another one registered it at this time.
    PushDeviceReassignment = "taken" { device: String, since: u64 }
}

one_of! {
    /// A reliable message about a device.
    pub PushDeviceMessage: ClaimPushDevice, ReleasePushDevice, PushDeviceReassignment
}
