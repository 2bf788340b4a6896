//! `stentor init --for app`: the configuration of a server for one's own app, and the keys that it names.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use rcgen::KeyPair;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::CliError;

use super::EXAMPLE_DOMAIN;
use crate::cli::files::random_key;

const TEMPLATE: &str = include_str!("../../../../../config/app.toml");

/// Returns the template with its `[[host]]` section once for each domain.
pub(super) fn configuration(domains: &[String]) -> String {
    let first = domains.first().map_or(EXAMPLE_DOMAIN, String::as_str);
    let mut sections = Vec::new();
    for section in TEMPLATE.split("\n\n") {
        if section.starts_with("[[host]]") {
            sections.extend(domains.iter().map(|domain| section.replace(EXAMPLE_DOMAIN, domain)));
        } else {
            sections.push(section.replace(EXAMPLE_DOMAIN, first));
        }
    }
    sections.join("\n\n")
}

/// New keys for the configuration: the name of each file, and its text.
pub(super) fn keys() -> Result<Vec<(&'static str, String)>, CliError> {
    let web_push = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(|error| {
        CliError::new(ControlErrorKind::Fault, format!("could not create the key for Web Push: {error}"))
    })?;
    Ok(vec![
        ("jwt.secret", format!("{}\n", HEXLOWER.encode(&*random_key()?))),
        ("webhook.secret", format!("whsec_{}\n", STANDARD.encode(*random_key()?))),
        ("web-push.key", web_push.serialize_pem()),
    ])
}
