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

/// Adds the servers and the secret's file to `[calls]`, unless they are set.
pub(super) fn edit_config(document: &mut DocumentMut, config: &Config, domain: &str) -> Result<(), String> {
    if config.calls.servers.is_empty() {
        // The domain itself may point to a web server on another machine.
        let public_url = config.web.public_url.as_deref().and_then(|text| url::Url::parse(text).ok());
        let host = public_url.as_ref().and_then(url::Url::host_str).unwrap_or(domain);
        let host = idna::domain_to_ascii(host).unwrap_or_else(|_| host.to_owned());
        let servers = [
            format!("stun:{host}:3478"),
            format!("turn:{host}:3478?transport=udp"),
            format!("turn:{host}:3478?transport=tcp"),
        ];
        set(document, "calls", "servers", Array::from_iter(servers))?;
    }
    if config.calls.secret_file.is_none() {
        set(document, "calls", "secret_file", SECRET)?;
    }
    Ok(())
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
    if let Some(public) = arguments.public_ip {
        let own_address = if public.is_ipv4() { own_ipv4 } else { own_ipv6 };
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
fn nat_options(public: IpAddr, private: Option<IpAddr>) -> Vec<(&'static str, String)> {
    let mut options = vec![("external-ip", public.to_string())];
    if let Some(private) = private
        && private != public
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
            |public: &str, private: &str| nat_options(public.parse().unwrap(), private.parse().ok());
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
