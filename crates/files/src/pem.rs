//! Certificates, keys and revocation lists in textual encoding (PEM, RFC 7468), as lax as its section 3 allows, and also
//! without line ends, as they come out of environment variables and forms.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use zeroize::Zeroizing;

/// Why a file does not contain the expected PEM data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// The file has no block of the wanted kind.
    #[error("contains no {wanted}{}", .found.hint())]
    Missing {
        /// The kind of data that was looked for.
        wanted: &'static str,
        /// The data that is there instead.
        found: PemContent,
    },
    /// A block has no end line.
    #[error("is truncated: the {wanted} that begins in line {line} has no END line")]
    Truncated {
        /// The kind of data that has no end.
        wanted: &'static str,
        /// The line where the block begins, counted from 1.
        line: usize,
    },
    /// A block cannot be decoded.
    #[error("is damaged: the {wanted} that begins in line {line} is not valid base64")]
    Damaged {
        /// The kind of data that cannot be decoded.
        wanted: &'static str,
        /// The line where the block begins, counted from 1.
        line: usize,
    },
    /// The private key needs a passphrase.
    #[error(
        "has a private key that is encrypted, and the server cannot ask for a passphrase: decrypt \
         it with `openssl pkey -in FILE -out NEW`"
    )]
    Encrypted,
}

/// The content of a file that lacks the wanted data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PemContent {
    /// Nothing that is recognised.
    Nothing,
    /// Binary data that may be DER.
    Der,
    /// Something else, by its usual name.
    Other(&'static str),
}

impl PemContent {
    fn hint(self) -> String {
        match self {
            Self::Nothing => String::new(),
            Self::Der => ": it is binary (DER); convert it to PEM with `openssl` (x509, pkey or crl, with \
                 -inform der)"
                .to_owned(),
            Self::Other(name) => format!(", but a {name}"),
        }
    }
}

/// The labels of RFC 7468 and of OpenSSL, with their common names. Error messages use only these names, because an
/// unknown label may be part of a secret.
const LABELS: &[(&str, &str)] = &[
    ("CERTIFICATE", CERTIFICATE),
    ("PRIVATE KEY", PRIVATE_KEY),
    ("RSA PRIVATE KEY", PRIVATE_KEY),
    ("EC PRIVATE KEY", PRIVATE_KEY),
    ("ENCRYPTED PRIVATE KEY", PRIVATE_KEY),
    ("X509 CRL", REVOCATION_LIST),
    ("PUBLIC KEY", "public key"),
    ("CERTIFICATE REQUEST", "certificate request"),
    ("NEW CERTIFICATE REQUEST", "certificate request"),
    ("OPENSSH PRIVATE KEY", "key in SSH format"),
    ("DSA PRIVATE KEY", "DSA key"),
    ("PKCS7", "PKCS #7 bundle; extract its certificates with `openssl pkcs7 -print_certs`"),
];

const CERTIFICATE: &str = "certificate";
const PRIVATE_KEY: &str = "private key";
const REVOCATION_LIST: &str = "revocation list";

/// All certificates in `text`, at least one.
///
/// # Errors
/// There is none, or one is damaged.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    all(text, CERTIFICATE)
}

/// All revocation lists in `text`, at least one.
///
/// # Errors
/// There is none, or one is damaged.
pub fn revocation_lists(text: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, PemError> {
    all(text, REVOCATION_LIST)
}

/// The first private key in `text`.
///
/// # Errors
/// There is none, or it is damaged or encrypted.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    let mut keys = all(text, PRIVATE_KEY)?;
    Ok(keys.swap_remove(0))
}

/// Returns each complete block of `text` in strict PEM, for a library that reads only that form.
pub fn normalize_pem(text: &[u8]) -> Vec<Zeroizing<Vec<u8>>> {
    let mut blocks = Vec::new();
    let mut rest = text;
    while let Some((_, after)) = split(rest, b"-----BEGIN ")
        && let Some((label, after)) = split(after, b"-----")
        && let Some((body, after)) = split(after, b"-----END ")
    {
        blocks.push(clean(&String::from_utf8_lossy(label), body));
        rest = after;
    }
    blocks
}

fn all<T: PemObject>(text: &[u8], wanted: &'static str) -> Result<Vec<T>, PemError> {
    let mut items = Vec::new();
    let mut found_instead = if text.starts_with(&[0x30]) { PemContent::Der } else { PemContent::Nothing };
    let mut rest = text;
    while let Some((_, after)) = split(rest, b"-----BEGIN ") {
        let begin = text.len() - after.len();
        let line = || 1 + text.iter().take(begin).filter(|byte| **byte == b'\n').count();
        let Some((label, after)) = split(after, b"-----") else { break };
        rest = after;
        let Some((label, name)) = LABELS.iter().find(|(known, _)| known.as_bytes() == label) else {
            continue;
        };
        if *name != wanted {
            found_instead = PemContent::Other(name);
            continue;
        }
        let Some((body, after)) = split(after, format!("-----END {label}-----").as_bytes()) else {
            return Err(PemError::Truncated { wanted, line: line() });
        };
        rest = after;
        // RFC 1421 4.6.1.1, which OpenSSL's older keys still follow.
        if label.starts_with("ENCRYPTED") || split(body, b"ENCRYPTED").is_some() {
            return Err(PemError::Encrypted);
        }
        let item = T::from_pem_slice(&clean(label, body));
        items.push(item.map_err(|_| PemError::Damaged { wanted, line: line() })?);
    }
    if items.is_empty() { Err(PemError::Missing { wanted, found: found_instead }) } else { Ok(items) }
}

/// Rebuilds a PEM block with the BEGIN and END markers on their own lines, and only base64 between them.
fn clean(label: &str, body: &[u8]) -> Zeroizing<Vec<u8>> {
    let markers_len = 2 * ("-----BEGIN -----\n".len() + label.len());
    let mut pem = Zeroizing::new(Vec::with_capacity(body.len() + markers_len));
    pem.extend_from_slice(format!("-----BEGIN {label}-----\n").as_bytes());
    let mut rest = body;
    while let Some((byte, after)) = rest.split_first() {
        rest = match (byte, after) {
            // An escaped line end, as in JSON, YAML and systemd's files.
            (b'\\', [b'n' | b'r' | b't', after @ ..]) => after,
            _ => after,
        };
        if !byte.is_ascii_whitespace() && *byte != b'\\' {
            pem.push(*byte);
        }
    }
    pem.extend_from_slice(format!("\n-----END {label}-----\n").as_bytes());
    pem
}

/// The parts of `text` before and after the first `separator`.
fn split<'a>(text: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = text.windows(separator.len()).position(|window| window == separator)?;
    Some((text.get(..at)?, text.get(at + separator.len()..)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertifiedKey, generate_simple_self_signed};

    fn generate_certificate() -> (String, String, CertificateDer<'static>, Vec<u8>) {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed(["example.org".to_owned()]).expect("made");
        (cert.pem(), signing_key.serialize_pem(), cert.der().clone(), signing_key.serialize_der())
    }

    #[test]
    fn line_ends_do_not_matter() {
        let (certificate, key, certificate_der, key_der) = generate_certificate();
        let changes: [fn(&str) -> String; 8] = [
            |text| text.replace('\n', "\r\n"),
            |text| text.replace('\n', "\r"),
            |text| text.replace('\n', " "),
            |text| text.replace('\n', "\\n"),
            |text| text.replace('\n', ""),
            |text| text.replace('\n', "\n    "),
            |text| format!("Bag Attributes: <No Attributes>\nsubject=CN = B\u{fc}ro\n{text}"),
            |text| text.trim_end().to_owned(),
        ];
        for (number, change) in changes.iter().enumerate() {
            let certificate = change(&certificate);
            let key = change(&key);
            let both = format!("{key}{certificate}{certificate}");
            let read = certificates(both.as_bytes());
            assert_eq!(read, Ok(vec![certificate_der.clone(); 2]), "change {number}");
            let read = private_key(both.as_bytes()).map(|key| key.secret_der().to_vec());
            assert_eq!(read.as_ref(), Ok(&key_der), "change {number}");
        }
    }

    #[test]
    fn error_names_the_cause_without_quoting() {
        let (certificate, key, certificate_der, _) = generate_certificate();
        let secret = key.lines().nth(1).expect("base64").to_owned();
        let of_key = |text: &str, expected: &str| {
            let message = private_key(text.as_bytes()).expect_err("no key").to_string();
            assert!(message.starts_with(expected), "{message}");
            assert!(!message.contains(&secret[..8]), "{message}");
        };
        of_key("", "contains no private key");
        of_key(&certificate, "contains no private key, but a certificate");
        of_key(&key[..key.len() - 20], "is truncated: the private key that begins in line 1 has no END line");
        of_key(
            &format!("\n\n{}", key.replace(&secret[..1], "?")),
            "is damaged: the private key that begins in line 3",
        );
        of_key(&key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY"), "has a private key that is encrypted");
        let headers = "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n";
        of_key(
            &key.replacen("KEY-----\n", headers, 1).replace("PRIVATE", "RSA PRIVATE"),
            "has a private key that is encrypted",
        );
        of_key(&key.replace("PRIVATE KEY-----", &secret), "contains no private key");
        let message = certificates(&certificate_der).expect_err("it is DER").to_string();
        assert!(message.starts_with("contains no certificate: it is binary (DER)"), "{message}");
    }
}
