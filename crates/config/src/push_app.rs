//! `[[push_app]]`: the operator's own apps, to which the server sends push notifications itself.

use std::path::Path;

use stentor_push::{App, AppSettings, Service};

use super::Config;
use super::certificate::Check;
use super::mistake::{Mistake, Severity};
use super::named::{Name, Named};
use super::rule::{ContactUri, File, Flag, OneOf, Optional};
use super::setting::{At, Component, Reader, Rule, Setting, live};
use super::tree::{Node, Table};
use super::webhook::{DOMAINS, Url};

/// The settings of one app.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushAppConfig {
    /// The name by which its clients register.
    pub name: String,
    /// True if each message has a notification, with sender, text and the unread count.
    pub content: bool,
    /// The hosts whose accounts may use it. If it is empty, all.
    pub domains: Vec<String>,
    /// Its service and its key.
    pub calls: AppSettings,
}

impl Component for PushAppConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("name", &At(|it: &mut Self| &mut it.name, Name)),
        live("service", &At(|it: &mut Self| &mut it.calls.service, OneOf(Service::NAMED))),
        live("key_file", &At(|it: &mut Self| &mut it.calls.key_file, File)),
        live("content", &At(|it: &mut Self| &mut it.content, Flag)),
        live("domains", &At(|it: &mut Self| &mut it.domains, DOMAINS)),
        live("key_id", &At(|it: &mut Self| &mut it.calls.key_id, Optional(Identifier))),
        live("team_id", &At(|it: &mut Self| &mut it.calls.team_id, Optional(Identifier))),
        live("topic", &At(|it: &mut Self| &mut it.calls.topic, Optional(Identifier))),
        live("contact", &At(|it: &mut Self| &mut it.calls.contact, Optional(ContactUri))),
        live("private_addresses", &At(|it: &mut Self| &mut it.calls.private_addresses, Flag)),
        live("url", &At(|it: &mut Self| &mut it.calls.url, Optional(Origin))),
        live("authority", &At(|it: &mut Self| &mut it.calls.authority, Optional(File))),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "service", "key_file"];
}

impl Named for PushAppConfig {
    const HEADER: &str = "push_app";

    fn name(&self) -> &str {
        &self.name
    }
}

impl PushAppConfig {
    /// Makes its paths relative to the folder of the configuration's file.
    pub(super) fn resolve(&mut self, base: &Path) {
        let AppSettings { key_file, authority, .. } = &mut self.calls;
        // An empty path was reported already. It must not become the folder.
        let named = [key_file].into_iter().chain(authority).filter(|path| !path.as_os_str().is_empty());
        named.for_each(|path| *path = base.join(&path));
    }
}

/// The mistakes in the apps' keys, and the settings that their services miss.
pub(super) fn check_files(config: &Config, root: &Table) -> Vec<Mistake> {
    let mut mistakes = Vec::new();
    for (index, app) in config.push_apps.iter().enumerate() {
        if let Some(Err((key, what))) =
            (!app.calls.key_file.as_os_str().is_empty()).then(|| App::new(&app.calls))
        {
            let name = format!("push_app.{index}");
            let mut check = Check::new(&name, root.get("push_app").and_then(|apps| apps.item(index)));
            check.note(Severity::Error, key, what, "");
            mistakes.extend(check.mistakes);
        }
    }
    mistakes
}

/// An id that Apple has given.
struct Identifier;

impl Rule<String> for Identifier {
    fn allowed(&self) -> String {
        "1 to 255 letters, digits, dots and -".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let is_valid = (1..=255).contains(&text.len())
            && text.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
        if !is_valid {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// The beginning of a service's URL. It holds no secret.
struct Origin;

impl Rule<String> for Origin {
    fn allowed(&self) -> String {
        Url.allowed()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        Url.read(node, reader).map(|url| url.whole().to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}
