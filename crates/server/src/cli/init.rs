//! `stentor init`: a configuration, a data folder and self-signed certificates.

mod app;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose,
};
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliErrorKind, CliOutput};
use stentor_config::limits::SOCKET_PATH_BYTES_MAX;

use super::arguments::{InitArguments, ServerPurpose};
use super::files::{CLOCK_TOLERANCE, VALIDITY, create_private_folder, ensure_absent, write};

/// The configuration for people with standard chat apps. It enables PLAIN, which many programs need (decision 0006).
const PEOPLE_TEMPLATE: &str = include_str!("../../../../config/people.toml");

/// The configuration for one's own app.
const APP_TEMPLATE: &str = include_str!("../../../../config/app.toml");

/// The domain in the templates.
const TEMPLATE_DOMAIN: &str = "localhost";

/// Writes all files, and never overwrites an existing one.
pub(super) fn run(
    arguments: &InitArguments,
    config: Option<&Path>,
    output: &CliOutput,
) -> Result<(), CliError> {
    let (folder, config) = output_paths(arguments.folder.as_deref(), config)?;
    let folder = folder.as_path();
    let socket = folder.join("data/control.sock");
    if socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        let message = format!(
            "{} is too long: a socket path is limited to {SOCKET_PATH_BYTES_MAX} bytes. Choose a \
                 folder with a shorter path, or change to that folder first",
            socket.display()
        );
        return Err(CliError::new(ControlErrorKind::Refused, message));
    }
    let mut domains = arguments.domains.clone();
    let mut seen = BTreeSet::new();
    domains.retain(|domain| seen.insert(domain.clone()));
    let certificates: Vec<_> = domains
        .iter()
        .flat_map(|domain| ["crt", "key"].map(|ending| certificate_file(folder, domain, ending)))
        .collect();
    let (text, keys) = match arguments.purpose {
        ServerPurpose::People => (configuration(PEOPLE_TEMPLATE, &domains), Vec::new()),
        ServerPurpose::App => (configuration(APP_TEMPLATE, &domains), app::keys()?),
    };
    let keys: Vec<_> = keys.into_iter().map(|(name, key)| (folder.join(name), key)).collect();
    let files = std::iter::once(&config).chain(&certificates).chain(keys.iter().map(|(path, _)| path));
    ensure_absent(files, "choose another folder with --folder")?;
    stentor_files::create_folder(folder, 0o777).map_err(|error| CliError::for_file(folder, &error))?;
    write(&config, 0o644, text.as_bytes())?;
    for private in [folder.join("data"), folder.join("certificates")] {
        create_private_folder(&private)?;
    }
    let mut written = vec![config.clone(), folder.join("data")];
    for domain in &domains {
        let (certificate, key) = self_signed(domain)?;
        for (ending, mode, text) in [("crt", 0o644, certificate), ("key", 0o600, key)] {
            let path = certificate_file(folder, domain, ending);
            write(&path, mode, text.as_bytes())?;
            written.push(path);
        }
    }
    for (path, key) in keys {
        write(&path, 0o600, key.as_bytes())?;
        written.push(path);
    }
    let data = serde_json::json!({
        "config": config.display().to_string(),
        "domains": domains,
        "written": written.iter().map(|path| path.display().to_string()).collect::<Vec<_>>(),
    });
    output.print(&data, |_| {
        let mut lines: Vec<_> = written.iter().map(|path| format!("written: {}", path.display())).collect();
        lines.push(
            "The certificates are self-signed: use them only for tests. Clients and other servers \
                 do not trust them."
                .to_owned(),
        );
        lines.push(format!("Start the server: stentor --config {} serve", quoted(&config)));
        lines
    })
}

/// Quotes the path for a shell, if necessary.
fn quoted(path: &Path) -> String {
    let path = path.display().to_string();
    let is_plain =
        |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+:@%,".contains(&byte) || !byte.is_ascii();
    if path.bytes().all(is_plain) { path } else { format!("'{}'", path.replace('\'', "'\\''")) }
}

/// The folder to write to, and the path of the configuration in it. Paths in the configuration are relative to that
/// folder.
fn output_paths(folder: Option<&Path>, config: Option<&Path>) -> Result<(PathBuf, PathBuf), CliError> {
    let Some(config) = config else {
        let folder = folder.unwrap_or(Path::new("."));
        return Ok((folder.to_owned(), folder.join("stentor.toml")));
    };
    let beside = config.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if let Some(folder) = folder
        && std::path::absolute(folder)? != std::path::absolute(beside)?
    {
        let message = format!(
            "{} is not in {}, but the configuration must be in the output folder: omit --folder, or \
                 choose another file with --config or STENTOR_CONFIG",
            config.display(),
            folder.display()
        );
        return Err(CliError::with_kind(CliErrorKind::Usage, message));
    }
    Ok((beside.to_owned(), config.to_owned()))
}

fn certificate_file(folder: &Path, domain: &str, ending: &str) -> PathBuf {
    folder.join("certificates").join(format!("{domain}.{ending}"))
}

/// Returns the template with its `[[host]]` section once for each domain.
fn configuration(template: &str, domains: &[String]) -> String {
    let first = domains.first().map_or(TEMPLATE_DOMAIN, String::as_str);
    let mut sections = Vec::new();
    for section in template.trim_end().split("\n\n") {
        if section.starts_with("[[host]]") {
            sections.extend(domains.iter().map(|domain| section.replace(TEMPLATE_DOMAIN, domain)));
        } else {
            sections.push(section.replace(TEMPLATE_DOMAIN, first));
        }
    }
    format!("{}\n", sections.join("\n\n"))
}

/// A certificate for `domain` and its ECDSA P-384 key, both as PEM.
fn self_signed(domain: &str) -> Result<(String, String), CliError> {
    let refused = |error: &dyn std::fmt::Display| {
        CliError::new(
            ControlErrorKind::Refused,
            format!("could not create a certificate for {domain}: {error}"),
        )
    };
    // RFC 5280 7.3: names in certificates are ASCII. An IP address is not converted.
    let name = idna::domain_to_ascii(domain).unwrap_or_else(|_| domain.trim_matches(['[', ']']).to_owned());
    let mut params = CertificateParams::new(vec![name.clone()]).map_err(|error| refused(&error))?;
    let now = SystemTime::now();
    params.not_before = (now - CLOCK_TOLERANCE).into();
    params.not_after = (now + VALIDITY).into();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate().map_err(|error| refused(&error))?;
    let certificate = params.self_signed(&key).map_err(|error| refused(&error))?;
    Ok((certificate.pem(), key.serialize_pem()))
}
