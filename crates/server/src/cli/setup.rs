//! `stentor setup`: from the installed package to a domain with a trusted certificate, and working calls.

mod calls;

use std::fs::{self, File, Permissions};
use std::io;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::json;
use stentor_admin::cli::{CliError, CliOutput, CliSession};
use stentor_admin::operations::domains::certificates::{CertificateEntry, RenewCertificate, ShowCertificate};
use stentor_admin::{AdminContext, ControlErrorKind};
use stentor_config::Config;
use stentor_files::text_reader;
use toml_edit::{Array, DocumentMut, Item, TomlError, Value};

use super::arguments::SetupArguments;
use super::files::write;
use super::{ConfigSource, cluster};
use crate::limits::{SETUP_POLL_INTERVAL, SETUP_TIMEOUT};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// The configuration of the package's service.
const INSTALLED_CONFIG: &str = "/etc/stentor/stentor.toml";
const SECRET: &str = "certificates.secret";
/// The configuration of Debian's coturn service.
pub(super) const INSTALLED_COTURN_CONFIG: &str = "/etc/turnserver.conf";

pub(super) fn run(
    arguments: &SetupArguments,
    source: &ConfigSource,
    output: &CliOutput,
) -> Result<(), CliError> {
    let path = source.path()?;
    let domain = &arguments.domain;
    let config = write_files(arguments, &path, &source.read()?.config)?;
    let mut lines = vec![format!("written: {}", path.display())];
    if arguments.calls {
        lines.push(format!("written: {}", arguments.coturn_config.display()));
    }
    let has_systemd = Path::new("/run/systemd/system").exists();
    let mut calls_steps = Vec::new();
    if arguments.calls {
        if has_systemd && arguments.coturn_config == Path::new(INSTALLED_COTURN_CONFIG) {
            enable_service("coturn")?;
            restart_service("coturn", "")?;
        } else {
            calls_steps.push("Start coturn with its new configuration, or restart it.".to_owned());
        }
        calls_steps.extend(calls::notices(&config, arguments));
        calls_steps
            .push(format!("For calls, open the ports {}. Then run `stentor check calls`.", calls::PORTS));
    }
    let is_installed = has_systemd && path == Path::new(INSTALLED_CONFIG);
    if is_installed {
        restart_service("stentor", if arguments.agree { ". Port 80 must be free" } else { "" })?;
    } else if arguments.agree {
        lines.push(
            "Start the server, or restart it. `stentor certificate list` then shows the order.".to_owned(),
        );
    } else {
        lines.push("Start the server, or restart it.".to_owned());
    }
    if !is_installed || !arguments.agree {
        return output.print(&json!({ "domain": domain }), |_| [lines, calls_steps].concat());
    }
    output.print_progress(&format!("ordering a certificate for {domain}"));
    let directory = directory_url(&config, arguments);
    let certificate = wait_for_certificate(
        &mut CliSession::new(config.control.socket.clone(), *output),
        domain,
        directory,
    )?;
    output.print(&certificate, |entry| {
        let lines = vec![
            format!(
                "{domain} has a trusted certificate until {}. It renews automatically.",
                entry.expires.as_deref().unwrap_or_default()
            ),
            super::check::describe_backups(&config),
            format!("Create an account: sudo stentor user create NAME@{domain}"),
            "Open the console:  sudo stentor console".to_owned(),
        ];
        [lines, calls_steps].concat()
    })
}

/// Writes the secrets and the configuration files, after all checks. Returns the new configuration.
fn write_files(arguments: &SetupArguments, path: &Path, before: &Config) -> Result<Config, CliError> {
    let old = File::open(path)
        .map(text_reader)
        .and_then(io::read_to_string)
        .map(|text| text.replace("\r\n", "\n"))
        .map_err(|error| CliError::for_file(path, &error))?;
    let text = edit_config(&old, before, arguments).map_err(to_failure)?;
    let config = Config::parse(path, &text, &[])?.config;
    if arguments.agree {
        ensure_challenge_ports_permitted(&config)?;
    }
    if arguments.calls {
        calls::ensure_replaceable(&arguments.coturn_config)?;
    }
    let secrets = [
        (&before.tls.secret_file, &config.tls.secret_file),
        (&before.calls.secret_file, &config.calls.secret_file),
    ];
    for secret in secrets {
        if let (None, Some(file)) = secret
            && !file.exists()
        {
            // The server's group owns its data.
            let group = fs::metadata(&config.data).ok().map(|data| data.gid());
            replace(file, cluster::gossip_line()?.as_bytes(), 0o640, (None, group))?;
        }
    }
    if arguments.calls {
        calls::write_coturn_config(&config, arguments)?;
    }
    let file = fs::metadata(path)?;
    let owner = (Some(file.uid()), Some(file.gid()));
    replace(&fs::canonicalize(path)?, text.as_bytes(), file.mode() & 0o777, owner)?;
    Ok(config)
}

/// Fails if this user may not listen on the ports for ACME challenges. A server that the user starts would fail too.
fn ensure_challenge_ports_permitted(config: &Config) -> Result<(), CliError> {
    for &address in config.acme.addresses() {
        if TcpListener::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            return Err(to_failure(format!(
                "this user may not listen on port {}, where the CA validates the domain, so nothing was changed. Run \
                 the command as root, or forward that port to a higher one and set acme.listen",
                address.port()
            )));
        }
    }
    Ok(())
}

/// Lets a systemd service start at boot. The removal of our package may have disabled coturn's.
fn enable_service(name: &str) -> Result<(), CliError> {
    let output = Command::new("systemctl").args(["enable", name]).output()?;
    if output.status.success() {
        return Ok(());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(to_failure(format!("the service {name} could not be enabled: {}", reason.trim())))
}

/// Restarts a systemd service. `hint` is appended to the error.
fn restart_service(name: &str, hint: &str) -> Result<(), CliError> {
    if Command::new("systemctl").args(["restart", name]).status()?.success() {
        return Ok(());
    }
    Err(to_failure(format!(
        "the service {name} failed to start; run `journalctl -u {name}` to see why{hint}"
    )))
}

fn to_failure(message: impl Into<String>) -> CliError {
    CliError::new(ControlErrorKind::Refused, message)
}

/// Returns the configuration text with the settings that the arguments ask for.
fn edit_config(text: &str, config: &Config, arguments: &SetupArguments) -> Result<String, String> {
    let mut document = parse_document(text)?;
    if arguments.agree {
        add_acme(&mut document, config, arguments)?;
    }
    if arguments.calls {
        calls::edit_config(&mut document, config, arguments)?;
    }
    Ok(document.to_string())
}

/// Sets the domain, and all settings that an ACME order needs.
fn add_acme(document: &mut DocumentMut, config: &Config, arguments: &SetupArguments) -> Result<(), String> {
    let first = config.hosts.first().map_or("", |host| &host.domain);
    if config.cluster.is_some() {
        return Err(
            "this command supports only a single server. For a cluster, see docs/certificates.md".to_owned()
        );
    }
    // The accounts of that domain would become unreachable, and only the operator knows whether they matter.
    if first != "localhost" && first != arguments.domain {
        return Err(format!(
            "this server's domain is {first}, so nothing was changed. If that was a mistake, correct the line \
             `domain = \"{first}\"` under [[host]] in the configuration file, and run the command again. Accounts \
             of {first} do not move. To serve both domains, see docs/domains.md"
        ));
    }
    set(document, "host", "domain", arguments.domain.as_str())?;
    set(document, "host", "acme", true)?;
    if config.tls.secret_file.is_none() {
        set(document, "tls", "secret_file", SECRET)?;
    }
    set(document, "acme", "directory", directory_url(config, arguments))?;
    set(document, "acme", "terms_agreed", arguments.agree)?;
    if let Some(email) = &arguments.email {
        set(document, "acme", "contact", Array::from_iter([format!("mailto:{email}")]))?;
    }
    Ok(())
}

/// The URL of the ACME directory: that of the command line, else that of the configuration, else the default.
fn directory_url<'a>(config: &'a Config, arguments: &'a SetupArguments) -> &'a str {
    arguments.directory.as_deref().or(config.acme.directory.as_deref()).unwrap_or(LETS_ENCRYPT)
}

fn parse_document(text: &str) -> Result<DocumentMut, String> {
    text.parse().map_err(|error: TomlError| {
        format!(
            "the configuration is not valid TOML: {}. Correct the file, and run the command again",
            error.message()
        )
    })
}

/// Sets a key in a section. The section `host` means the first host. Comments stay.
fn set(document: &mut DocumentMut, section: &str, key: &str, value: impl Into<Value>) -> Result<(), String> {
    let is_list = section == "host";
    if !document.contains_key(section) {
        // `toml_edit` would put a new table before the last comments of the file, which belong to another section.
        let header = if is_list { format!("[[{section}]]") } else { format!("[{section}]") };
        *document = parse_document(&format!("{}\n\n{header}\n", document.to_string().trim_end()))?;
    }
    let mut item = document.get_mut(section);
    if is_list {
        item = item.and_then(|list| list.get_mut(0));
    }
    let table = item.and_then(Item::as_table_like_mut).ok_or_else(|| {
        format!(
            "{section} is not a table; \
        write it as a section of the configuration, and run the command again"
        )
    })?;
    let mut value = value.into();
    if let Some(old) = table.get_mut(key).and_then(Item::as_value_mut) {
        *value.decor_mut() = old.decor().clone();
        *old = value;
    } else {
        table.insert(key, Item::Value(value));
    }
    Ok(())
}

/// Replaces a file atomically, with this mode, user and group.
fn replace(
    path: &Path,
    bytes: &[u8],
    mode: u32,
    (user, group): (Option<u32>, Option<u32>),
) -> Result<(), CliError> {
    let new = path.with_extension(format!("new-{}", std::process::id()));
    write(&new, 0o600, bytes)?;
    let placed = chown(&new, user, group)
        .and_then(|()| fs::set_permissions(&new, Permissions::from_mode(mode)))
        .and_then(|()| fs::rename(&new, path));
    if placed.is_err() {
        let _ = fs::remove_file(&new);
    }
    placed.map_err(|error| CliError::for_file(path, &error))
}

/// Waits until the ACME order has finished. If an earlier order failed, requests a new one at once.
fn wait_for_certificate(
    cli_session: &mut CliSession,
    domain: &str,
    directory: &str,
) -> Result<CertificateEntry, CliError> {
    let show = ShowCertificate { domain: domain.to_owned() };
    let started = Instant::now();
    let soon = || AdminContext::timestamp(AdminContext::now() + 2_000);
    if matches!(order_status(&cli_session.call(&show)?, &soon()), OrderStatus::Failed(_)) {
        cli_session.call(&RenewCertificate { domain: domain.to_owned() })?;
    }
    while started.elapsed() < SETUP_TIMEOUT {
        let entry = cli_session.call(&show)?;
        match order_status(&entry, &soon()) {
            OrderStatus::Finished => return Ok(entry),
            OrderStatus::Failed(why) => {
                let why = stentor_jobs::without_final_period(why);
                let missing = if entry.source == "acme" { "no new certificate" } else { "no certificate" };
                return Err(to_failure(format!(
                    "{missing} for {domain}: {why}. This machine must be able to reach \
                     {directory}, and the CA must be able to reach port 80 of this machine through the \
                     domain's DNS records. Check both, and try again"
                )));
            }
            OrderStatus::Pending => {}
        }
        #[expect(clippy::disallowed_methods, reason = "a command has no other work")]
        std::thread::sleep(SETUP_POLL_INTERVAL);
    }
    Err(to_failure("the order is still in progress; `stentor certificate list` shows its result"))
}

#[derive(Debug, PartialEq, Eq)]
enum OrderStatus {
    Pending,
    Finished,
    Failed(String),
}

/// The status of a domain's ACME order. An order that begins by the timestamp `soon` is pending even if a certificate
/// is stored, because that may be from a staging CA, or lack a name.
fn order_status(entry: &CertificateEntry, soon: &str) -> OrderStatus {
    let is_running = entry.order.as_deref() == Some("running");
    let is_due = entry.next_order.as_deref().is_some_and(|next| next <= soon);
    if is_running || is_due {
        return OrderStatus::Pending;
    }
    match &entry.error {
        Some(why) if entry.next_order.is_some() => OrderStatus::Failed(why.clone()),
        _ if entry.source == "acme" => OrderStatus::Finished,
        _ => OrderStatus::Pending,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGED: &str = include_str!("../../../../packaging/stentor.toml");

    fn parse(text: &str) -> Result<Config, String> {
        let loaded = Config::parse(Path::new(INSTALLED_CONFIG), text, &[]);
        loaded.map(|loaded| loaded.config).map_err(|error| error.to_string())
    }

    fn set_up(text: &str, domain: &str) -> Result<String, String> {
        let email = Some("admin@example.org".to_owned());
        edit_config(
            text,
            &parse(text)?,
            &SetupArguments {
                domain: domain.to_owned(),
                agree: true,
                email,
                directory: None,
                calls: false,
                public_ip: None,
                private_ip: None,
                coturn_config: INSTALLED_COTURN_CONFIG.into(),
            },
        )
    }

    #[test]
    fn setup_adds_domain_and_ca_once_to_both_example_files() {
        for text in [PACKAGED, include_str!("../../../../config/stentor.toml")] {
            let done = set_up(text, "example.org").unwrap();
            let config = parse(&done).unwrap();
            assert!(
                config.hosts[0].domain == "example.org"
                    && config.hosts[0].acme
                    && config.tls.secret_file.is_some()
            );
            assert_eq!(
                (config.acme.directory.as_deref(), &*config.acme.contact[0]),
                (Some(LETS_ENCRYPT), "mailto:admin@example.org")
            );
            assert_eq!(set_up(&done, "example.org").as_ref(), Ok(&done));
            let refusal = set_up(&done, "example.net").unwrap_err();
            let line = refusal.split('`').nth(1).unwrap();
            let corrected = set_up(&done.replace(line, "domain = 'example.net'"), "example.net").unwrap();
            assert_eq!(parse(&corrected).unwrap().hosts[0].domain, "example.net");
        }
    }

    #[test]
    fn any_toml_syntax_gets_the_domain_in_place_of_localhost() {
        for text in [
            "[[host]]\ndomain = 'localhost'\n[acme]\ncontact = [\n  'mailto:a@example.org',\n]\n",
            "\u{feff}[[host]]\ndomain = 'localhost'\n",
            "host = [{ domain = 'localhost' }]\nacme.terms_agreed = false\n",
        ] {
            let config = parse(&set_up(text, "example.org").unwrap()).unwrap();
            assert_eq!(config.hosts.len(), 1, "{text}");
            assert_eq!(config.hosts[0].domain, "example.org", "{text}");
            assert_eq!(config.acme.contact, ["mailto:admin@example.org"], "{text}");
        }
    }

    #[test]
    fn stored_certificate_does_not_end_the_wait_for_its_replacement() {
        let now = "2030-01-01T00:00:00Z";
        let later = "2030-03-01T00:00:00Z";
        for (order, next_order, error, expected) in [
            ("planned", Some(now), None, OrderStatus::Pending),
            ("running", None, None, OrderStatus::Pending),
            ("failed", Some(later), Some("refused"), OrderStatus::Failed("refused".to_owned())),
            ("planned", Some(later), None, OrderStatus::Finished),
        ] {
            let entry = CertificateEntry {
                domain: "example.org".to_owned(),
                source: "acme".to_owned(),
                names: Vec::new(),
                expires: None,
                encrypted_by: None,
                order: Some(order.to_owned()),
                next_order: next_order.map(str::to_owned),
                error: error.map(str::to_owned),
                missing_names: Default::default(),
            };
            assert_eq!(order_status(&entry, now), expected, "{order} {next_order:?}");
        }
    }

    #[test]
    fn comments_stay_in_their_section() {
        let text = "[[host]]\n# Above.\ndomain = 'localhost' # Beside.\n#keep = true\n";
        let expected =
            "[[host]]\n# Above.\ndomain = \"example.org\" # Beside.\nacme = true\n#keep = true\n\n[tls]\n";
        let done = set_up(text, "example.org").unwrap();
        assert!(done.starts_with(expected), "{done}");
    }

    #[test]
    fn each_block_of_the_manual_can_be_pasted_into_the_installed_file() {
        assert!(parse(PACKAGED).unwrap().admin.listen[0].ip().is_loopback());
        let installed = set_up(PACKAGED, "example.org").unwrap();
        let mut blocks = 0;
        for page in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs")).unwrap() {
            let path = page.unwrap().path();
            let page = fs::read_to_string(&path).unwrap_or_default();
            for block in page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()) {
                // Such a block does the work of `stentor setup`.
                let before = if block.contains("[acme]") || block.contains("[[host]]") {
                    PACKAGED
                } else {
                    &installed
                };
                assert_eq!(parse(&format!("{before}\n{block}")).err(), None, "{}:\n{block}", path.display());
                blocks += 1;
            }
        }
        assert!(blocks > 10);
    }
}
