//! `[[push_app]]`: the operator's own apps, to which the server sends push notifications itself.

use std::path::Path;

use stentor_push::{PushApp, PushAppSettings, PushServiceKind};

use super::Config;
use super::certificate::FileChecker;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::named_sections::{NamedSection, SectionNameRule};
use super::rule::{BoolRule, ChoiceRule, ContactUriRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live};
use super::tree::{ConfigNode, ConfigTable};
use super::webhook::{DOMAINS, WebhookUrlRule};

/// The settings of one app.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushAppConfig {
    /// The name that the app uses when it registers for push notifications.
    pub name: String,
    /// True if each message triggers a notification with the sender, the text and the unread count.
    pub content: bool,
    /// The hosts whose accounts may use the app. An empty list means all hosts.
    pub domains: Vec<String>,
    /// The push service that delivers the app's notifications, and the credentials for the service.
    pub calls: PushAppSettings,
}

impl ConfigSection for PushAppConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("name", &FieldBinding(|config: &mut Self| &mut config.name, SectionNameRule)),
        live(
            "service",
            &FieldBinding(|config: &mut Self| &mut config.calls.service, ChoiceRule(PushServiceKind::NAMED)),
        ),
        live("key_file", &FieldBinding(|config: &mut Self| &mut config.calls.key_file, PathRule)),
        live("content", &FieldBinding(|config: &mut Self| &mut config.content, BoolRule)),
        live("domains", &FieldBinding(|config: &mut Self| &mut config.domains, DOMAINS)),
        live(
            "key_id",
            &FieldBinding(|config: &mut Self| &mut config.calls.key_id, OptionalRule(AppleIdRule)),
        ),
        live(
            "team_id",
            &FieldBinding(|config: &mut Self| &mut config.calls.team_id, OptionalRule(AppleIdRule)),
        ),
        live("topic", &FieldBinding(|config: &mut Self| &mut config.calls.topic, OptionalRule(AppleIdRule))),
        live(
            "contact",
            &FieldBinding(|config: &mut Self| &mut config.calls.contact, OptionalRule(ContactUriRule)),
        ),
        live(
            "private_addresses",
            &FieldBinding(|config: &mut Self| &mut config.calls.private_addresses, BoolRule),
        ),
        live("url", &FieldBinding(|config: &mut Self| &mut config.calls.url, OptionalRule(OriginUrlRule))),
        live(
            "authority",
            &FieldBinding(|config: &mut Self| &mut config.calls.authority, OptionalRule(PathRule)),
        ),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "service", "key_file"];
}

impl NamedSection for PushAppConfig {
    const HEADER: &str = "push_app";

    fn name(&self) -> &str {
        &self.name
    }
}

impl PushAppConfig {
    /// Makes its paths relative to the folder of the configuration's file.
    pub(super) fn resolve(&mut self, base: &Path) {
        let PushAppSettings { key_file, authority, .. } = &mut self.calls;
        // An empty path was reported already. It must not become the folder.
        let named = [key_file].into_iter().chain(authority).filter(|path| !path.as_os_str().is_empty());
        for path in named {
            *path = base.join(&path);
        }
    }
}

/// Returns the errors in the apps' keys, and the missing settings that their services need.
pub(super) fn check_files(config: &Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    for (index, app) in config.push_apps.iter().enumerate() {
        if !app.calls.key_file.as_os_str().is_empty()
            && let Err((key, what)) = PushApp::new(&app.calls)
        {
            let name = format!("push_app.{index}");
            let mut file_checker =
                FileChecker::new(&name, root.get("push_app").and_then(|apps| apps.item(index)));
            file_checker.report(DiagnosticSeverity::Error, key, what, "");
            diagnostics.extend(file_checker.diagnostics);
        }
    }
    diagnostics
}

/// An id that Apple has given.
struct AppleIdRule;

impl ValueRule<String> for AppleIdRule {
    fn allowed(&self) -> String {
        "1 to 255 letters, digits, dots and -".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_valid = (1..=255).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
        if !is_valid {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The beginning of a service's URL. It holds no secret.
struct OriginUrlRule;

impl ValueRule<String> for OriginUrlRule {
    fn allowed(&self) -> String {
        WebhookUrlRule.allowed()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        WebhookUrlRule.read(node, reader).map(|url| url.full_url().to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}
