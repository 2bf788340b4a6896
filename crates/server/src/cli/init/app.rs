//! `stentor init --for app`: the keys that the configuration for one's own app names.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use rcgen::KeyPair;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::CliError;

use crate::cli::files::random_key;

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
