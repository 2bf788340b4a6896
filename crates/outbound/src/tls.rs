//! The authorities that a connection to another service trusts.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

use crate::limits::AUTHORITIES_BYTES_MAX;

/// TLS settings that trust the certificates in the file `authority`, or those of the system if there is none.
///
/// # Errors
/// The file cannot be read or has no certificate. The text names the file.
pub fn tls_client(authority: Option<&Path>) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match authority {
        Some(path) => {
            let unusable = |why: &dyn Display| format!("{}: {why}", path.display());
            let text = stentor_files::read(path, AUTHORITIES_BYTES_MAX).map_err(|why| unusable(&why))?;
            stentor_files::certificates(&text.bytes).map_err(|why| unusable(&why))?
        }
        None => rustls_native_certs::load_native_certs().certs,
    });
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(tls.map_err(|error| error.to_string())?.with_root_certificates(roots).with_no_client_auth())
}
