//! `[[webhook]]`: the receivers of events.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use stentor_entity_core::webhooks::WebhookEventKind;
use zeroize::Zeroizing;

use super::certificate::{FileChecker, FileSensitivity};
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::host::change;
use super::limits::{HOSTS_MAX, WEBHOOK_SECRETS_MAX};
use super::named_sections::{NamedSection, SectionNameRule};
use super::rule::{BoolRule, ChoiceRule, DomainRule, IntegerRule, ListSettingRule, OptionalRule, PathRule};
use super::setting::{
    ConfigDiff, ConfigReader, ConfigSection, FieldBinding, ReloadMode, SettingSpec, ValuePart, ValueRule,
    live,
};
use super::tree::{ConfigNode, ConfigTable};
use super::urls::is_http_origin;
use super::{Config, declared_release};

const SECRETS: &str = "a file with one secret per line: whsec_ followed by 24 to 64 random bytes in base64";

/// The settings of one receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookConfig {
    /// The webhook's name in metrics and commands. Events are queued under this name.
    pub name: String,
    /// The URL to which the server posts the events.
    pub url: WebhookUrl,
    /// The file with the secrets that sign the requests.
    pub secret_file: PathBuf,
    /// The event types that the webhook receives.
    pub events: Vec<WebhookEventKind>,
    /// The hosts whose events the webhook receives. An empty list means all hosts.
    pub domains: Vec<String>,
    /// True if events include the text that users wrote.
    pub text: bool,
    /// The release that the section names. It has no effect, but members of 0.5.0 compare it with their own.
    pub declared_release: Option<String>,
    /// The PEM file with the CAs to trust for the endpoint's certificate. `None` means the system's CAs.
    pub authority: Option<PathBuf>,
    /// The timeout for one request.
    pub answer_seconds_max: u64,
    /// The maximum number of events per request.
    pub batch_events_max: u64,
    /// The maximum total size of the queued events. Beyond this size, the oldest events are dropped.
    pub backlog_bytes_max: u64,
}

impl Default for WebhookConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            url: WebhookUrl(String::new()),
            secret_file: PathBuf::new(),
            events: WebhookEventKind::NAMED
                .iter()
                .map(|(_, kind)| *kind)
                .filter(|kind| kind.is_default())
                .collect(),
            domains: Vec::new(),
            text: false,
            declared_release: None,
            authority: None,
            answer_seconds_max: 15,
            batch_events_max: 100,
            backlog_bytes_max: 1 << 30,
        }
    }
}

const EVENTS: ListSettingRule<ChoiceRule<WebhookEventKind>> =
    ListSettingRule { item: ChoiceRule(WebhookEventKind::NAMED), min: 1, max: WebhookEventKind::NAMED.len() };
pub(super) const DOMAINS: ListSettingRule<DomainRule> =
    ListSettingRule { item: DomainRule, min: 0, max: HOSTS_MAX };
const RESPONSE_TIMEOUT_RULE: IntegerRule = IntegerRule { min: 1, max: 120, unit: "seconds" };
const BATCH: IntegerRule = IntegerRule { min: 1, max: 1_000, unit: "events" };
const BACKLOG: IntegerRule = IntegerRule { min: 64 << 10, max: 1 << 40, unit: "bytes" };

impl ConfigSection for WebhookConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("name", &FieldBinding(|config: &mut Self| &mut config.name, SectionNameRule)),
        live("url", &FieldBinding(|config: &mut Self| &mut config.url, WebhookUrlRule)),
        live("secret_file", &FieldBinding(|config: &mut Self| &mut config.secret_file, PathRule)),
        live("events", &FieldBinding(|config: &mut Self| &mut config.events, EVENTS)),
        live("domains", &FieldBinding(|config: &mut Self| &mut config.domains, DOMAINS)),
        live("text", &FieldBinding(|config: &mut Self| &mut config.text, BoolRule)),
        live("authority", &FieldBinding(|config: &mut Self| &mut config.authority, OptionalRule(PathRule))),
        live(
            "answer_seconds_max",
            &FieldBinding(|config: &mut Self| &mut config.answer_seconds_max, RESPONSE_TIMEOUT_RULE),
        ),
        live("batch_events_max", &FieldBinding(|config: &mut Self| &mut config.batch_events_max, BATCH)),
        live("backlog_bytes_max", &FieldBinding(|config: &mut Self| &mut config.backlog_bytes_max, BACKLOG)),
    ];
    const REQUIRED: &'static [&'static str] = &["name", "url", "secret_file"];
    const IGNORED: &'static [&'static str] = &[declared_release::KEY];

    fn apply_dependent_defaults(&mut self, table: &ConfigTable) {
        self.declared_release =
            table.get(declared_release::KEY).and_then(ConfigNode::text).map(str::to_owned);
    }
}

impl WebhookConfig {
    /// Makes its paths relative to the folder of the configuration's file.
    pub(super) fn resolve(&mut self, base: &Path) {
        // An empty path was reported already. It must not become the folder.
        if !self.secret_file.as_os_str().is_empty() {
            self.secret_file = base.join(&self.secret_file);
        }
        self.authority = self.authority.as_ref().map(|path| base.join(path));
    }

    /// The settings that decide which events are made, in a form that does not depend on the order of lists.
    pub(super) fn event_filter_key(&self) -> String {
        let mut events: Vec<_> = self.events.iter().map(|kind| kind.name()).collect();
        let mut domains = self.domains.clone();
        events.sort_unstable();
        domains.sort_unstable();
        format!("{} events {} domains {} text {}", self.name, events.join(","), domains.join(","), self.text)
    }
}

/// The address of a receiver. Its path and query may hold a token, so only [`WebhookUrl::full_url`] has them.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookUrl(String);

impl WebhookUrl {
    /// The address, for the request.
    pub fn full_url(&self) -> &str {
        &self.0
    }

    /// The scheme, the host and the port.
    pub fn origin(&self) -> &str {
        let start = self.0.find("://").map_or(0, |at| at + 3);
        let end = self.0.get(start..).and_then(|rest| rest.find(['/', '?'])).map(|end| start + end);
        end.and_then(|end| self.0.get(..end)).unwrap_or(&self.0)
    }

    /// The error says what is wrong, and quotes nothing.
    fn parse(text: &str) -> Result<Self, &'static str> {
        let url = Self(text.to_owned());
        let origin = url.origin();
        if !origin.starts_with("https://") && !origin.starts_with("http://") {
            return Err("does not begin with https:// or http://");
        }
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/?[]@!$&'()*+,;=%".contains(&byte);
        let is_name =
            |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        if origin.contains('@') {
            Err("has a user name or a password")
        } else if text.len() > 2_000 {
            Err("is too long")
        } else if !text.bytes().all(is_allowed) {
            Err("has a character that must be percent-encoded")
        } else if !is_http_origin(origin, is_name) {
            Err("has no valid host and port")
        } else {
            Ok(url)
        }
    }
}

impl std::fmt::Debug for WebhookUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.origin())
    }
}

pub(super) struct WebhookUrlRule;

impl ValueRule<WebhookUrl> for WebhookUrlRule {
    fn allowed(&self) -> String {
        "a URL that begins with https:// or http://, of at most 2000 bytes".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<WebhookUrl> {
        match WebhookUrl::parse(reader.expect_text(node, || self.allowed())?) {
            Ok(url) => Some(url),
            Err(what) => {
                reader.report(&node.location, what.to_owned(), self.allowed());
                None
            }
        }
    }

    fn format_value(&self, value: &WebhookUrl) -> String {
        format!("{}/…", value.origin())
    }

    fn parts(&self, value: &WebhookUrl) -> Vec<ValuePart> {
        vec![ValuePart { text: value.full_url().to_owned(), file: None }]
    }

    fn compare(
        &self,
        path: &str,
        _: ReloadMode,
        old: &mut WebhookUrl,
        new: &mut WebhookUrl,
        diff: &mut ConfigDiff,
    ) {
        if old != new {
            diff.applied.push(change(path.to_owned(), &self.format_value(old), &self.format_value(new)));
        }
    }
}

impl NamedSection for WebhookConfig {
    const HEADER: &str = "webhook";

    fn name(&self) -> &str {
        &self.name
    }
}

/// The keys in the text of a `secret_file`, in the format of Standard Webhooks. The prefix may be missing, as its
/// libraries allow.
///
/// # Errors
/// The reason, as the rest of a sentence about the file. It quotes nothing.
pub fn read_webhook_secrets(text: &[u8]) -> Result<Vec<Zeroizing<Vec<u8>>>, String> {
    let mut keys = Vec::new();
    for (index, line) in text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).enumerate() {
        if line.is_empty() || line.starts_with(b"#") {
            continue;
        }
        let number = index + 1;
        let line = stentor_files::unquoted(line);
        let key = STANDARD.decode(line.trim_prefix(b"whsec_")).map(Zeroizing::new);
        let key = key.map_err(|_| format!("has invalid base64 in line {number}"))?;
        if !(24..=64).contains(&key.len()) {
            return Err(format!("has a secret of {} bytes in line {number}", key.len()));
        }
        keys.push(key);
    }
    match keys.len() {
        0 => Err("has no secret".to_owned()),
        1..=WEBHOOK_SECRETS_MAX => Ok(keys),
        _ => Err(format!("has more than {WEBHOOK_SECRETS_MAX} secrets")),
    }
}

/// Checks the file of a setting `secret_file`.
pub(super) fn check_secrets(file_checker: &mut FileChecker<'_>, path: &Path) {
    if !path.as_os_str().is_empty()
        && let Some(text) = file_checker.read("secret_file", path, FileSensitivity::Secret, SECRETS)
        && let Err(why) = read_webhook_secrets(&text)
    {
        file_checker.report(
            DiagnosticSeverity::Error,
            "secret_file",
            format!("{} {why}", path.display()),
            SECRETS,
        );
    }
}

/// Returns the diagnostics for the files that webhooks name.
pub(super) fn check_files(config: &Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    for (index, webhook) in config.webhooks.iter().enumerate() {
        let name = format!("webhook.{index}");
        let path = &webhook.secret_file;
        let mut file_checker =
            FileChecker::new(&name, root.get("webhook").and_then(|webhooks| webhooks.item(index)));
        check_secrets(&mut file_checker, path);
        if webhook.authority.is_some() {
            file_checker.check_ca_files("authority", webhook.authority.as_slice());
        }
        diagnostics.extend(file_checker.diagnostics);
    }
    diagnostics
}

/// Reports a service domain in the `domains` filter of a webhook or a script. It would match nothing, since events
/// name the host, and not its services.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let webhooks =
        config.webhooks.iter().enumerate().map(|(index, webhook)| ("webhook", index, &webhook.domains));
    let scripts = config.scripts.iter().enumerate().map(|(index, script)| ("script", index, &script.domains));
    for (list, index, domains) in webhooks.chain(scripts) {
        let node = root.get(list).and_then(|tables| tables.item(index));
        let Some(node) = node else { continue };
        for host in &config.hosts {
            for service in host.service_domains().into_iter().filter(|service| domains.contains(service)) {
                let what = format!("has {service}, which is a service of {}", host.domain);
                let allowed = "domains of hosts; each includes its rooms and PubSub nodes".to_owned();
                reader.within(&format!("{list}.{index}.domains"), |reader| {
                    reader.report(&node.location, what, allowed)
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings_digest;

    const WEBHOOK: &str =
        "[[webhook]]\nname = 'a'\nurl = 'https://b.example/in?token=hidden'\nsecret_file = 's'\n";

    fn parse(text: &str) -> Result<Config, String> {
        let text = format!("[[host]]\ndomain = 'example.org'\n{text}");
        Config::parse(Path::new("/etc/s.toml"), &text, &[])
            .map(|loaded| loaded.config)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn webhook_errors_are_reported() {
        let url = |url: &str| WEBHOOK.replace("https://b.example", url);
        for (text, expected) in [
            ("[[webhook]]\nname = 'a'".to_owned(), "3:1: webhook.0: lacks url"),
            (WEBHOOK.replace("'a'", "'A.b'"), "4:8: webhook.0.name: is \"A.b\""),
            (WEBHOOK.repeat(2), "webhook.1: has the name a, which is used twice"),
            (format!("{WEBHOOK}events = ['message.ofline']"), "did you mean \"message.offline\""),
            (format!("{WEBHOOK}events = []"), "webhook.0.events: has 0 entries"),
            (format!("{WEBHOOK}domains = ['rooms.example.org']"), "which is a service of example.org"),
            (url("ftp://b.example"), "does not begin with https://"),
            (url("https://me:hidden@b.example"), "has a user name or a password"),
            (url("https://b.example:99999"), "has no valid host and port"),
            (url("https://"), "has no valid host and port"),
            (url("https://b.example/a b"), "must be percent-encoded"),
        ] {
            let message = parse(&text).expect_err(&text);
            assert!(message.contains(expected) && !message.contains("hidden"), "{message}");
        }
        assert!(parse(&url("http://[::1]:8000")).is_ok());
    }

    #[test]
    fn changed_url_is_reported_without_its_path() {
        let [old, new] = [WEBHOOK, &WEBHOOK.replace("/in", "/other")].map(|text| parse(text).unwrap());
        let diff = Config::diff(&old, &new);
        assert_eq!(diff.applied.iter().map(|change| &change.setting).collect::<Vec<_>>(), ["webhook.a.url"]);
        assert!(!format!("{diff:?} {new:?}").contains("hidden"));
        assert_eq!(old.reloaded(&new), new);
    }

    #[test]
    fn digest_covers_the_event_filter() {
        let digest = |more: &str| settings_digest(&parse(&format!("{WEBHOOK}{more}")).unwrap());
        assert_ne!(digest(""), settings_digest(&parse("").unwrap()));
        for different in ["text = true", "events = ['room.created']", "domains = ['example.org']"] {
            assert_ne!(digest(""), digest(different), "{different}");
        }
        assert_eq!(digest(""), digest("answer_seconds_max = 3"));
        assert_eq!(
            digest("domains = ['a.example', 'b.example']"),
            digest("domains = ['b.example', 'a.example']")
        );
    }

    #[test]
    fn file_has_one_secret_in_each_line() {
        let secret = |bytes: usize| STANDARD.encode(vec![7; bytes]);
        for (text, expected) in [
            (format!("# new\r\nwhsec_{}\r\n\r\n\"{}\"", secret(24), secret(64)), Ok(vec![24, 64])),
            (format!("whsec_{}", secret(23)), Err("has a secret of 23 bytes in line 1")),
            ("\nmy secret".to_owned(), Err("has invalid base64 in line 2")),
            ("# none".to_owned(), Err("has no secret")),
            (format!("{}\n", secret(32)).repeat(5), Err("has more than 4 secrets")),
        ] {
            let read = read_webhook_secrets(text.as_bytes());
            let lengths = read.map(|keys| keys.iter().map(|key| key.len()).collect::<Vec<_>>());
            assert_eq!(lengths, expected.map_err(str::to_owned));
        }
    }
}
