//! `stentor setup --calls`: configures `[calls]` and coturn with one shared secret.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use stentor_admin::cli::CliError;
use stentor_config::Config;
use toml_edit::{Array, DocumentMut};
use zeroize::Zeroizing;

use super::{INSTALLED_COTURN_CONFIG, replace, set, to_failure};
use crate::cli::arguments::SetupArguments;
use crate::cli::own_address::{own_ipv4, own_ipv6};
use crate::cli::public_address::PublicAddress;
use crate::wiring;

/// The ports of [`SETTINGS`], for the operator.
pub(super) const PORTS: &str = "3478/udp, 3478/tcp and 49152-65535/udp";
const SECRET: &str = "turn.secret";
/// The first line of a configuration that this command wrote.
const HEADER: &str =
    "# Written by `stentor setup --calls`. Another run changes only the realm, the secret and the address.";
/// The part of coturn's configuration that is the same on every machine.
const SETTINGS: &str = include_str!("coturn.conf");
/// The options that Debian's package sets in its configuration.
const PACKAGE_DEFAULTS: [&str; 4] =
    ["syslog", "no-rfc5780", "no-stun-backward-compatibility", "response-origin-only-with-rfc5780"];

/// Adds the servers and the secret's file to `[calls]`, unless they are set. Servers that an earlier run wrote for
/// another domain are replaced.
pub(super) fn edit_config(
    document: &mut DocumentMut,
    config: &Config,
    arguments: &SetupArguments,
) -> Result<(), String> {
    let domain = &arguments.domain;
    // With `--agree`, the same run makes it the first domain.
    if !arguments.agree && !config.hosts.iter().any(|host| host.domain == *domain) {
        let domains: Vec<&str> = config.hosts.iter().map(|host| host.domain.as_str()).collect();
        return Err(format!(
            "{domain} is not a domain in this server's configuration, so nothing was changed. Pass one of these: {}. \
             To set up a new server with {domain}, add --agree",
            domains.join(", ")
        ));
    }
    let coturn_config = Zeroizing::new(fs::read_to_string(&arguments.coturn_config).unwrap_or_default());
    let earlier_domain = coturn_config.lines().find_map(|line| line.strip_prefix("realm="));
    let is_generated = earlier_domain.is_some_and(|earlier| has_servers(config, earlier));
    if config.calls.servers.is_empty() || is_generated {
        set(document, "calls", "servers", Array::from_iter(servers(config, domain)))?;
    }
    if config.calls.secret_file.is_none() {
        set(document, "calls", "secret_file", SECRET)?;
    }
    Ok(())
}

/// The value of `calls.servers` for coturn on the machine of this domain.
fn servers(config: &Config, domain: &str) -> [String; 3] {
    // The domain itself may point to a web server on another machine.
    let public_url = config.web.public_url.as_deref().and_then(|text| url::Url::parse(text).ok());
    let host = public_url.as_ref().and_then(url::Url::host_str).unwrap_or(domain);
    let host = idna::domain_to_ascii(host).unwrap_or_else(|_| host.to_owned());
    [
        format!("stun:{host}:3478"),
        format!("turn:{host}:3478?transport=udp"),
        format!("turn:{host}:3478?transport=tcp"),
    ]
}

/// True if `calls.servers` has the value that this command writes for this domain.
fn has_servers(config: &Config, domain: &str) -> bool {
    // A parsed server also names the default transport.
    let short_uri = |uri: String| uri.trim_end_matches("?transport=udp").to_owned();
    let configured = config.calls.servers.iter().map(ToString::to_string);
    configured.map(short_uri).eq(servers(config, domain).map(short_uri))
}

/// The sentences that tell the operator what is left to do or to check. `config` is the new configuration.
pub(super) fn notices(config: &Config, arguments: &SetupArguments) -> Vec<String> {
    let mut notices = Vec::new();
    if !has_servers(config, &arguments.domain) {
        let kept: Vec<String> = config.calls.servers.iter().map(ToString::to_string).collect();
        notices.push(format!(
            "calls.servers was kept: {}. If that is not this machine, remove the setting, and run the command again.",
            kept.join(", ")
        ));
    }
    if let Some(PublicAddress::Name(name)) = &arguments.public_ip {
        notices.push(format!(
            "coturn looks up {name} when it starts. Let your dynamic DNS client restart coturn after each change."
        ));
    }
    notices
}

/// Fails if coturn's configuration cannot be written, or has settings of the operator that would be lost.
pub(super) fn ensure_replaceable(path: &Path) -> Result<(), CliError> {
    match fs::read_to_string(path) {
        Ok(text) if is_replaceable(&text) => Ok(()),
        Ok(_) => Err(to_failure(format!(
            "{} has settings of your own, so nothing was changed. Either configure [calls] by hand, as \
             the manual's page on calls describes, or pass another file to --coturn-config",
            path.display()
        ))),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(CliError::for_file(path, &error)),
        // Only the package can give the file the group that lets its service read the secret.
        Err(_) if path == Path::new(INSTALLED_COTURN_CONFIG) => Err(to_failure(format!(
            "{INSTALLED_COTURN_CONFIG} does not exist, so nothing was changed. Install coturn with `apt install \
             coturn`, or pass the path of its configuration to --coturn-config"
        ))),
        Err(_) => Ok(()),
    }
}

fn is_replaceable(text: &str) -> bool {
    let is_default =
        |line: &str| line.is_empty() || line.starts_with('#') || PACKAGE_DEFAULTS.contains(&line);
    text.starts_with(HEADER) || text.lines().map(str::trim).all(is_default)
}

/// Writes coturn's configuration, with the secret of `[calls]`.
pub(super) fn write_coturn_config(config: &Config, arguments: &SetupArguments) -> Result<(), CliError> {
    let calls = wiring::call_servers(config).map_err(|error| to_failure(error.to_string()))?;
    let secret = String::from_utf8_lossy(calls.secret.as_deref().unwrap_or_default());
    let mut options = vec![("realm", arguments.domain.clone()), ("static-auth-secret", secret.into_owned())];
    if let Some(public) = &arguments.public_ip {
        let own_address =
            if matches!(public, PublicAddress::Fixed(IpAddr::V6(_))) { own_ipv6 } else { own_ipv4 };
        options.extend(nat_options(public, arguments.private_ip.or_else(own_address)));
    }
    let path = &arguments.coturn_config;
    let text = Zeroizing::new(merge_options(&fs::read_to_string(path).unwrap_or_default(), &options));
    let old = fs::metadata(path).ok();
    let owner = (old.as_ref().map(|file| file.uid()), old.as_ref().map(|file| file.gid()));
    replace(path, text.as_bytes(), 0o640, owner)
}

/// coturn's options for a machine behind NAT.
///
/// coturn translates a peer with the public address back to a private one, which [`SETTINGS`] denies. The pair of
/// addresses says which one that is, and allows it, so that two relays reach each other. The public address alone
/// makes coturn announce it for every relay, even after the machine's address has changed.
fn nat_options(public: &PublicAddress, private: Option<IpAddr>) -> Vec<(&'static str, String)> {
    let mut options = vec![("external-ip", public.to_string())];
    if let Some(private) = private
        && PublicAddress::Fixed(private) != *public
    {
        options.push(("external-ip", format!("{public}/{private}")));
    }
    options
}

/// Returns a configuration with these options. If an earlier run wrote `old`, its other lines stay, because the operator may
/// have changed them.
fn merge_options(old: &str, options: &[(&str, String)]) -> String {
    let rest = old.strip_prefix(HEADER).unwrap_or(SETTINGS).trim_start();
    let is_replaced = |line: &str| {
        line.split_once('=').is_some_and(|(key, _)| options.iter().any(|(name, _)| *name == key.trim()))
    };
    let mut lines = vec![HEADER.to_owned()];
    lines.extend(options.iter().map(|(name, value)| format!("{name}={value}")));
    lines.extend(rest.lines().filter(|line| !is_replaced(line)).map(str::to_owned));
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_run_keeps_added_lines_and_the_public_address() {
        let secret = |text: &str| ("static-auth-secret", text.to_owned());
        let first = merge_options("syslog\n", &[secret("old"), ("external-ip", "192.0.2.10".to_owned())]);
        let edited = first + "allowed-peer-ip=192.168.1.0-192.168.1.255\n";
        assert_eq!(merge_options(&edited, &[secret("new")]), edited.replace("secret=old", "secret=new"));
    }

    #[test]
    fn new_public_address_replaces_both_lines_of_the_old_one() {
        let options =
            |public: &str, private: &str| nat_options(&public.parse().unwrap(), private.parse().ok());
        let first = merge_options("", &options("192.0.2.10", "10.0.0.5"));
        assert!(first.contains("\nexternal-ip=192.0.2.10\nexternal-ip=192.0.2.10/10.0.0.5\n"), "{first}");
        let second = merge_options(&first, &options("192.0.2.11", "192.0.2.11"));
        let lines: Vec<_> = second.lines().filter(|line| line.starts_with("external-ip")).collect();
        assert_eq!(lines, ["external-ip=192.0.2.11"]);
    }

    #[test]
    fn only_a_default_or_generated_configuration_is_replaced() {
        let generated = format!("{HEADER}\nrealm=example.org\n");
        for (text, expected) in [
            ("", true),
            ("# Coturn\n#use-auth-secret\n\nsyslog\r\nno-rfc5780\n", true),
            (&generated, true),
            ("syslog\nuse-auth-secret\n", false),
            ("listening-port=443\n", false),
        ] {
            assert_eq!(is_replaceable(text), expected, "{text}");
        }
    }
}
