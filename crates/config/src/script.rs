//! `[[script]]`: an operator's own rules.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value as Json;
use sha2::{Digest, Sha256};
use stentor_entity_core::scripts::Script;
use stentor_scripting::ScriptSource;

use super::Config;
use super::certificate::{FileChecker, FileSensitivity};
use super::cluster::is_label;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::limits::SCRIPT_BYTES_MAX;
use super::named_sections::{NamedSection, SectionNameRule};
use super::rule::{ChoiceRule, IntegerRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use super::webhook::{DOMAINS, WebhookUrl, WebhookUrlRule, check_secrets};

const LUAU: &str = "a Luau script; see docs/scripts.md";

/// The settings of one script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptConfig {
    /// The script's name in errors, metrics and commands. The script's stored values and actions are kept under this
    /// name.
    pub name: String,
    /// The file with the script's source code.
    pub file: PathBuf,
    /// The script's source code. Only [`Config::load`] reads the code from `file`.
    pub text: String,
    /// The hosts for which the script runs. An empty list means all hosts.
    pub domains: Vec<String>,
    /// True if an action is allowed when the script fails while checking the action (fail open).
    pub allows_on_failure: bool,
    /// The role with which the script calls admin operations. Without a role, the script cannot call operations.
    pub role: Option<&'static str>,
    /// The value of the script's variable `options`.
    pub options: Json,
    /// The URLs of the web services that the script may call, by service name.
    pub services: BTreeMap<String, WebhookUrl>,
    /// The file with the secrets that sign the script's requests to web services.
    pub secret_file: Option<PathBuf>,
    /// The PEM file with the CAs to trust for the services' certificates. `None` means the system's CAs.
    pub authority: Option<PathBuf>,
    /// The timeout for one request to a web service.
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

const VERDICTS: ChoiceRule<bool> = ChoiceRule(&[("refuse", false), ("allow", true)]);
const ROLES: ChoiceRule<Option<&str>> =
    ChoiceRule(&[("none", None), ("moderate", Some("moderate")), ("administer", Some("administer"))]);
const RESPONSE_TIMEOUT_RULE: IntegerRule = IntegerRule { min: 1, max: 30, unit: "seconds" };

impl ConfigSection for ScriptConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("name", &FieldBinding(|config: &mut Self| &mut config.name, SectionNameRule)),
        live("file", &FieldBinding(|config: &mut Self| &mut config.file, PathRule)),
        live("domains", &FieldBinding(|config: &mut Self| &mut config.domains, DOMAINS)),
        live("on_failure", &FieldBinding(|config: &mut Self| &mut config.allows_on_failure, VERDICTS)),
        live("role", &FieldBinding(|config: &mut Self| &mut config.role, ROLES)),
        live("options", &FieldBinding(|config: &mut Self| &mut config.options, ScriptOptionsRule)),
        live("services", &FieldBinding(|config: &mut Self| &mut config.services, ScriptServicesRule)),
        live(
            "secret_file",
            &FieldBinding(|config: &mut Self| &mut config.secret_file, OptionalRule(PathRule)),
        ),
        live("authority", &FieldBinding(|config: &mut Self| &mut config.authority, OptionalRule(PathRule))),
        live(
            "answer_seconds_max",
            &FieldBinding(|config: &mut Self| &mut config.answer_seconds_max, RESPONSE_TIMEOUT_RULE),
        ),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "file"];
}

impl NamedSection for ScriptConfig {
    const HEADER: &str = "script";

    fn name(&self) -> &str {
        &self.name
    }

    fn content_digest(&self) -> String {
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
        let services = Vec::from_iter(self.services.keys().cloned()).join(",");
        let role = self.role.unwrap_or_default();
        let text = self.text.replace("\r\n", "\n");
        let options = &self.options;
        let allows = self.allows_on_failure;
        digest(&format!("{} {allows} {role} {services} {options}\n{text}", domains.join(",")))
    }

    /// The name of its file in errors. It has no folder, since Luau truncates longer names.
    pub(super) fn file_name(&self) -> Cow<'_, str> {
        self.file.file_name().unwrap_or_default().to_string_lossy()
    }

    fn source<'a>(&'a self, file: &'a str) -> ScriptSource<'a> {
        ScriptSource { name: &self.name, file, text: &self.text, options: &self.options }
    }

    /// Compiles the script.
    ///
    /// # Errors
    /// A sentence that begins with the file and the line.
    pub fn compile(&self) -> Result<Arc<Script>, String> {
        let (program, manifest) = stentor_scripting::compile(self.source(&self.file_name()))?;
        Ok(Arc::new(Script {
            name: self.name.clone(),
            digest: self.digest(),
            domains: self.domains.iter().cloned().collect(),
            allows_on_failure: self.allows_on_failure,
            has_role: self.role.is_some(),
            services: self.services.keys().cloned().collect(),
            answer_milliseconds_max: self.answer_seconds_max * 1_000,
            manifest,
            program,
            metrics: Arc::default(),
        }))
    }
}

struct ScriptOptionsRule;

/// The recursion is as deep as the nesting, which toml limits to 80.
fn json(node: &ConfigNode, reader: &mut ConfigReader) -> Json {
    match &node.value {
        ConfigValue::Flag(flag) => (*flag).into(),
        ConfigValue::Integer(number) => (*number).into(),
        ConfigValue::Text(text) => text.as_str().into(),
        ConfigValue::List(items) => items.iter().map(|item| json(item, reader)).collect(),
        ConfigValue::Table(table) => {
            table.entries.iter().map(|entry| (entry.key.clone(), json(&entry.node, reader))).collect()
        }
        ConfigValue::Other(_) => {
            reader.report_wrong_type(node, ScriptOptionsRule.allowed());
            Json::Null
        }
    }
}

impl ValueRule<Json> for ScriptOptionsRule {
    fn allowed(&self) -> String {
        "a table of strings, integers, booleans, lists and tables".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Json> {
        let options = Some(json(node, reader)).filter(Json::is_object);
        if options.is_none() {
            reader.report_wrong_type(node, self.allowed());
        }
        options
    }

    /// Shows only a digest, since the options may contain secrets.
    fn format_value(&self, value: &Json) -> String {
        format!("options {}", digest(&value.to_string()))
    }
}

struct ScriptServicesRule;

impl ValueRule<BTreeMap<String, WebhookUrl>> for ScriptServicesRule {
    fn allowed(&self) -> String {
        "a table of names and URLs, such as { backend = \"https://example.org/check\" }".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<BTreeMap<String, WebhookUrl>> {
        let ConfigValue::Table(table) = &node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        let urls = table.entries.iter().map(|entry| {
            if !is_label(&entry.key) {
                reader.report(
                    &entry.key_location,
                    format!("has the name {:?}", entry.key),
                    SectionNameRule.allowed(),
                );
            }
            Some((
                entry.key.clone(),
                reader.within(&entry.key, |reader| WebhookUrlRule.read(&entry.node, reader))?,
            ))
        });
        urls.collect::<Vec<_>>().into_iter().collect()
    }

    fn format_value(&self, value: &BTreeMap<String, WebhookUrl>) -> String {
        let shown = value.iter().map(|(name, url)| {
            format!("{name} = {} ({})", WebhookUrlRule.format_value(url), digest(url.full_url()))
        });
        format!("{{{}}}", shown.collect::<Vec<_>>().join(", "))
    }
}

/// Reads and compiles the scripts, and checks the other files that they name.
pub(super) fn load(config: &mut Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    for (index, script) in config.scripts.iter_mut().enumerate() {
        let name = format!("script.{index}");
        let mut file_checker =
            FileChecker::new(&name, root.get("script").and_then(|scripts| scripts.item(index)));
        if !script.file.as_os_str().is_empty()
            && let Some(text) = file_checker.read("file", &script.file, FileSensitivity::Public, LUAU)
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
            match compiled {
                Ok(_) => {
                    for warning in stentor_scripting::warnings(script.source(&script.file_name())) {
                        file_checker.report(DiagnosticSeverity::Warning, "file", warning, "");
                    }
                }
                Err(why) => file_checker.report(DiagnosticSeverity::Error, "file", why, ""),
            }
        }
        if let Some(path) = &script.secret_file {
            check_secrets(&mut file_checker, path);
        }
        if script.authority.is_some() {
            file_checker.check_ca_files("authority", script.authority.as_slice());
        }
        diagnostics.extend(file_checker.diagnostics);
    }
    diagnostics
}
