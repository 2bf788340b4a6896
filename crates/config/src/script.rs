//! `[[script]]`: an operator's own rules.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value as Json;
use sha2::{Digest, Sha256};
use stentor_entities::scripts::Script;
use stentor_scripting::Source;

use super::Config;
use super::certificate::{Check, Content};
use super::cluster::is_label;
use super::limits::SCRIPT_BYTES_MAX;
use super::mistake::{Mistake, Severity};
use super::named::{Name, Named};
use super::rule::{File, Integer, OneOf, Optional};
use super::setting::{At, Component, Reader, Rule, Setting, live};
use super::tree::{Node, Table, Value};
use super::webhook::{DOMAINS, Url, WebhookUrl, check_secrets};

const LUAU: &str = "a script in Luau; see docs/scripts.md";

/// The settings of one script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptConfig {
    /// The name in errors, metrics and commands. Its values and actions belong to the name.
    pub name: String,
    /// The file with its code.
    pub file: PathBuf,
    /// The content of that file. Only [`Config::load`] reads it.
    pub text: String,
    /// The hosts for which it runs. If it is empty, all.
    pub domains: Vec<String>,
    /// True if a failed call allows what it was about.
    pub allows_on_failure: bool,
    /// The name of the role with which it calls operations. Without one, it calls none.
    pub role: Option<&'static str>,
    /// Its variable `options`.
    pub options: Json,
    /// The web services that it may ask, by their names.
    pub services: BTreeMap<String, WebhookUrl>,
    /// The file with the secrets that sign its questions.
    pub secret_file: Option<PathBuf>,
    /// PEM file of the authorities for the services' certificates. `None`: those of the system.
    pub authority: Option<PathBuf>,
    /// The time for one question.
    pub answer_seconds_max: u64,
}

impl Default for ScriptConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            file: PathBuf::new(),
            text: String::new(),
            domains: Vec::new(),
            allows_on_failure: false,
            role: None,
            options: Json::Object(serde_json::Map::new()),
            services: BTreeMap::new(),
            secret_file: None,
            authority: None,
            answer_seconds_max: 5,
        }
    }
}

const VERDICTS: OneOf<bool> = OneOf(&[("refuse", false), ("allow", true)]);
const ROLES: OneOf<Option<&str>> =
    OneOf(&[("none", None), ("moderate", Some("moderate")), ("administer", Some("administer"))]);
const ANSWER: Integer = Integer { min: 1, max: 30, unit: "seconds" };

impl Component for ScriptConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("name", &At(|it: &mut Self| &mut it.name, Name)),
        live("file", &At(|it: &mut Self| &mut it.file, File)),
        live("domains", &At(|it: &mut Self| &mut it.domains, DOMAINS)),
        live("on_failure", &At(|it: &mut Self| &mut it.allows_on_failure, VERDICTS)),
        live("role", &At(|it: &mut Self| &mut it.role, ROLES)),
        live("options", &At(|it: &mut Self| &mut it.options, Options)),
        live("services", &At(|it: &mut Self| &mut it.services, Services)),
        live("secret_file", &At(|it: &mut Self| &mut it.secret_file, Optional(File))),
        live("authority", &At(|it: &mut Self| &mut it.authority, Optional(File))),
        live("answer_seconds_max", &At(|it: &mut Self| &mut it.answer_seconds_max, ANSWER)),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "file"];
}

impl Named for ScriptConfig {
    const HEADER: &str = "script";

    fn name(&self) -> &str {
        &self.name
    }

    fn content(&self) -> String {
        self.digest()
    }
}

fn digest(text: &str) -> String {
    Sha256::digest(text).iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

impl ScriptConfig {
    /// Makes its paths relative to the folder of the configuration's file.
    pub(super) fn resolve(&mut self, base: &Path) {
        let file = Some(&mut self.file).filter(|path| !path.as_os_str().is_empty());
        for path in [file, self.secret_file.as_mut(), self.authority.as_mut()].into_iter().flatten() {
            *path = base.join(&path);
        }
    }

    /// A digest of everything that its decisions depend on. All members of a cluster need the same.
    pub fn digest(&self) -> String {
        let mut domains = self.domains.clone();
        domains.sort_unstable();
        let (services, role) =
            (Vec::from_iter(self.services.keys().cloned()).join(","), self.role.unwrap_or_default());
        let (text, options, allows) =
            (self.text.replace("\r\n", "\n"), &self.options, self.allows_on_failure);
        digest(&format!("{} {allows} {role} {services} {options}\n{text}", domains.join(",")))
    }

    /// Compiles it.
    ///
    /// # Errors
    /// A sentence that begins with the file and the line.
    pub fn compile(&self) -> Result<Arc<Script>, String> {
        // Luau cuts a longer name than a file's.
        let file = &self.file.file_name().unwrap_or_default().to_string_lossy();
        let (program, declared) = stentor_scripting::compile(Source {
            name: &self.name,
            file,
            text: &self.text,
            options: &self.options,
        })?;
        Ok(Arc::new(Script {
            name: self.name.clone(),
            digest: self.digest(),
            domains: self.domains.iter().cloned().collect(),
            allows_on_failure: self.allows_on_failure,
            has_role: self.role.is_some(),
            services: self.services.keys().cloned().collect(),
            answer_milliseconds_max: self.answer_seconds_max * 1_000,
            declared,
            program,
            figures: Arc::default(),
        }))
    }
}

struct Options;

/// The recursion is as deep as the nesting, which toml limits to 80.
fn json(node: &Node, reader: &mut Reader) -> Json {
    match &node.value {
        Value::Flag(flag) => (*flag).into(),
        Value::Integer(number) => (*number).into(),
        Value::Text(text) => text.as_str().into(),
        Value::List(items) => items.iter().map(|item| json(item, reader)).collect(),
        Value::Table(table) => {
            table.entries.iter().map(|it| (it.key.clone(), json(&it.node, reader))).collect()
        }
        Value::Other(_) => {
            reader.wrong_type(node, Options.allowed());
            Json::Null
        }
    }
}

impl Rule<Json> for Options {
    fn allowed(&self) -> String {
        "a table with texts, whole numbers, true or false, lists and tables".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<Json> {
        let options = Some(json(node, reader)).filter(Json::is_object);
        if options.is_none() {
            reader.wrong_type(node, self.allowed());
        }
        options
    }

    /// They may have secrets.
    fn show(&self, value: &Json) -> String {
        format!("options {}", digest(&value.to_string()))
    }
}

struct Services;

impl Rule<BTreeMap<String, WebhookUrl>> for Services {
    fn allowed(&self) -> String {
        "a table of names and URLs, such as { backend = \"https://example.org/check\" }".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<BTreeMap<String, WebhookUrl>> {
        let Value::Table(table) = &node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        let urls = table.entries.iter().map(|entry| {
            if !is_label(&entry.key) {
                reader.mistake(&entry.key_place, format!("has the name {:?}", entry.key), Name.allowed());
            }
            Some((entry.key.clone(), reader.within(&entry.key, |reader| Url.read(&entry.node, reader))?))
        });
        urls.collect::<Vec<_>>().into_iter().collect()
    }

    fn show(&self, value: &BTreeMap<String, WebhookUrl>) -> String {
        let shown =
            value.iter().map(|(name, url)| format!("{name} = {} ({})", Url.show(url), digest(url.whole())));
        format!("{{{}}}", shown.collect::<Vec<_>>().join(", "))
    }
}

/// Reads and compiles the scripts, and checks the other files that they name.
pub(super) fn load(config: &mut Config, root: &Table) -> Vec<Mistake> {
    let mut mistakes = Vec::new();
    for (index, script) in config.scripts.iter_mut().enumerate() {
        let name = format!("script.{index}");
        let mut check = Check::new(&name, root.get("script").and_then(|scripts| scripts.item(index)));
        if !script.file.as_os_str().is_empty()
            && let Some(text) = check.read("file", &script.file, Content::Public, LUAU)
        {
            let compiled = match String::from_utf8(text.to_vec()) {
                Ok(text) if text.len() > SCRIPT_BYTES_MAX => {
                    Err(format!("has more than {SCRIPT_BYTES_MAX} bytes"))
                }
                Ok(text) => {
                    script.text = text;
                    script.compile()
                }
                Err(_) => Err("is not UTF-8".to_owned()),
            };
            compiled.err().into_iter().for_each(|why| check.note(Severity::Error, "file", why, ""));
        }
        script.secret_file.iter().for_each(|path| check_secrets(&mut check, path));
        if script.authority.is_some() {
            check.authorities("authority", script.authority.as_slice());
        }
        mistakes.extend(check.mistakes);
    }
    mistakes
}
