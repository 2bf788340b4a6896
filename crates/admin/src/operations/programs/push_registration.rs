//! `stentor push register`: a backend registers a device for push notifications, in place of its client.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityCommand;
use stentor_entity_core::protocol::push::RegisterPushDevice;
use stentor_entity_core::xep_0004_forms::{self as forms, FormField};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns;

use super::sending::validate_text;
use crate::inputs::AccountJid;
use crate::operations::people::devices::{self, DeviceEntry};
use crate::tokens::digest;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// The type of the form in a registration (XEP-0357 5).
const FORM_TYPE: &str = "http://jabber.org/protocol/pubsub#publish-options";

/// Register a device for the push notifications of one of your apps
///
/// Registering a device again replaces its registration. The device is then listed among the account's
/// devices, and removing it there ends its notifications.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RegisterForPush {
    /// The account's address
    pub jid: AccountJid,
    /// The name of a push app in the settings
    pub app: String,
    /// The device token for FCM or APNs, or the endpoint of a Web Push subscription
    #[arg(allow_hyphen_values = true)]
    pub device: String,
    /// The resource or Bind 2 tag with which the app connects, so that it gets no notifications while it is open
    #[arg(long)]
    pub resource: Option<String>,
    /// For Web Push: the subscription's public key
    #[arg(long, allow_hyphen_values = true)]
    pub p256dh: Option<String>,
    /// For Web Push: the subscription's secret
    #[arg(long, allow_hyphen_values = true)]
    pub auth: Option<String>,
    /// Further fields of an app's registration, each as name=value, such as sound=ping or push_type=voip
    #[arg(long = "option", value_name = "NAME=VALUE")]
    #[serde(default)]
    pub options: Vec<String>,
}

/// The fields that `options` may set.
const OPTIONS: [&str; 9] = [
    "mode",
    "silent",
    "priority",
    "sound",
    "click_action",
    "mutable_content",
    "time_to_live",
    "push_type",
    "badge",
];

impl RegisterForPush {
    /// The fields of the form that the app itself would send.
    fn fields(&self, is_web_push: bool) -> OperationResult<Vec<(&str, &str)>> {
        let device_field = if is_web_push { "endpoint" } else { "device_id" };
        let mut fields = vec![("app", self.app.as_str()), (device_field, self.device.as_str())];
        fields.extend(self.p256dh.as_deref().map(|key| ("p256dh", key)));
        fields.extend(self.auth.as_deref().map(|secret| ("auth", secret)));
        for option in &self.options {
            match option.split_once('=') {
                Some(field @ (name, _)) if OPTIONS.contains(&name) => fields.push(field),
                _ => {
                    return Err(ControlError::bad_request(format!(
                        "{option:.64} is not an option; write name=value, with one of these names: {}",
                        OPTIONS.join(", ")
                    )));
                }
            }
        }
        for (_, value) in &fields {
            validate_text(value)?;
        }
        Ok(fields)
    }

    /// The request that the client with this resource would send. The account tells by the node that it is a backend's.
    fn enable(&self, resource: &str, is_web_push: bool) -> OperationResult<Element> {
        let fields = self.fields(is_web_push)?.into_iter();
        let fields =
            fields.map(|(name, value)| FormField { name, values: vec![value], ..FormField::default() });
        let enable =
            ElementBuilder::new("enable", ns::PUSH).attr("jid", self.jid.domain()).attr("node", resource);
        Ok(enable.child(forms::write("submit", FORM_TYPE, fields).root()).build())
    }
}

impl Operation for RegisterForPush {
    const METADATA: OperationMetadata =
        OperationMetadata::new("push.register", AdminRole::Administer, OperationEffect::Changes);
    type Output = DeviceEntry;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.app.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DeviceEntry> {
        let name = self
            .resource
            .clone()
            .unwrap_or_else(|| crate::operations::server::push::default_name(&digest(&self.device)));
        let client = self.jid.with_resource(&name);
        let client = client.map_err(|why| ControlError::bad_request(format!("invalid resource: {why}")))?;
        let resource = client.resource().to_owned();
        let is_web_push =
            context.hosts().push_apps.iter().any(|app| app.name == self.app && app.service == "webpush");
        let enable = Some(self.enable(&resource, is_web_push)?);
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        context.send_request(&self.jid, RegisterPushDevice { resource: resource.clone(), enable }).await?;
        let registered = devices::registered_as(context, &self.jid, &resource).await?;
        registered
            .ok_or_else(|| ControlError::conflict("the device was removed meanwhile; register it again"))
    }

    fn format_output(&self, device: &DeviceEntry) -> Vec<String> {
        vec![format!("the device is registered as {}", device.id.as_deref().unwrap_or_default())]
    }
}
