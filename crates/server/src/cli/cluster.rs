//! `stentor cluster init`, `certificate` and `key`: the certificates and keys of a cluster.

use std::collections::HashSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, NameConstraints, SigningKey,
};
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliOutput};
use stentor_config::limits::PEM_BYTES_MAX;
use stentor_config::{MEMBER_DOMAIN, is_signed_by_ca};
use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::{FromDer, X509Certificate};
use zeroize::Zeroizing;

use super::files::{self, CLOCK_TOLERANCE, VALIDITY, write};

/// The subject of a new CA certificate.
const CA_SUBJECT: &str = "stentor-cluster authority";

/// Creates a CA, a gossip key, and a certificate for each member.
pub(super) fn init(folder: &Path, members: &[String], output: &CliOutput) -> Result<(), CliError> {
    let mut names = HashSet::new();
    if let Some(name) = members.iter().find(|name| !names.insert(*name)) {
        let message = format!("{name} is listed twice; each cluster member needs a unique name");
        return Err(CliError::new(ControlErrorKind::Refused, message));
    }
    let authority = ["crt", "key"].map(|ending| ca_file(folder, ending));
    let gossip = folder.join("gossip.keys");
    let of_members = members.iter().flat_map(|name| member_files(folder, name));
    let written: Vec<_> = authority.iter().cloned().chain([gossip.clone()]).chain(of_members).collect();
    files::ensure_absent(written.iter(), "choose another folder")?;
    files::create_private_folder(folder)?;
    let key = new_key()?;
    let params = ca_params()?;
    let ca_certificate = params.self_signed(&key).map_err(|error| to_failure(&error))?;
    let [certificate_file, key_file] = authority;
    write(&certificate_file, 0o644, ca_certificate.pem().as_bytes())?;
    write(&key_file, 0o600, key.serialize_pem().as_bytes())?;
    write(&gossip, 0o600, gossip_line()?.as_bytes())?;
    let issuer = Issuer::new(params, key);
    for name in members {
        issue(folder, name, &issuer)?;
    }
    print_written(
        &written,
        output,
        &[
            "Copy authority.crt, gossip.keys, and the server's own .crt and .key to each cluster \
                 member."
                .to_owned(),
            format!(
                "Keep {} secret, and do not copy it to any cluster member: it can issue \
                     certificates for new cluster members.",
                ca_file(folder, "key").display()
            ),
            "For an example of a cluster member's configuration, see \
                 /usr/share/doc/stentor/cluster.toml (or config/cluster.toml in the sources)."
                .to_owned(),
        ],
    )
}

/// Creates a member's certificate in `folder`, signed by the existing CA in the folder `authority`.
pub(super) fn certificate(
    name: &str,
    authority: &Path,
    folder: &Path,
    may_replace: bool,
    output: &CliOutput,
) -> Result<(), CliError> {
    let written = member_files(folder, name);
    if !may_replace {
        files::ensure_absent(written.iter(), "choose another name, or add --replace")?;
    }
    let (member_certificate, own_key) = sign_with_ca_in(authority, name)?;
    files::create_private_folder(folder)?;
    for file in written.iter().filter(|file| may_replace && file.symlink_metadata().is_ok()) {
        std::fs::remove_file(file).map_err(|error| CliError::for_file(file, &error))?;
    }
    write_member(folder, name, &member_certificate, &own_key)?;
    print_written(&written, output, &[])
}

/// Returns a member's certificate and its key. During a CA rotation, `authority.crt` has several certificates, and
/// the key determines which one signs.
fn sign_with_ca_in(folder: &Path, name: &str) -> Result<(String, Zeroizing<String>), CliError> {
    let certificate_file = ca_file(folder, "crt");
    let key_file = ca_file(folder, "key");
    let missing = |path: &Path, error: &std::io::Error| {
        let hint = "`stentor cluster init` creates a CA";
        CliError::new(ControlErrorKind::from_io_error(error), format!("{}: {error}; {hint}", path.display()))
    };
    let text = |path: &Path| stentor_files::read(path, PEM_BYTES_MAX).map_err(|error| missing(path, &error));
    let unusable = |path: &Path, error: &dyn Display| {
        CliError::new(ControlErrorKind::Refused, format!("{} {error}", path.display()))
    };
    let pem = text(&certificate_file)?.bytes;
    let authorities =
        stentor_files::certificates(&pem).map_err(|error| unusable(&certificate_file, &error))?;
    let key =
        stentor_files::private_key(&text(&key_file)?.bytes).map_err(|error| unusable(&key_file, &error))?;
    let key = KeyPair::try_from(&key)
        .map_err(|error| unusable(&key_file, &format!("has no PKCS #8 key to sign with: {error}")))?;
    for params in authorities.iter().filter_map(|authority| issuer_params(authority)) {
        let (certificate, own_key) = sign_member_certificate(name, &Issuer::new(params, &key))?;
        if is_signed_by_ca(certificate.as_bytes(), &pem, &member_name(name), SystemTime::now()) {
            return Ok((certificate, own_key));
        }
    }
    let why = format!(
        "and {} do not belong to the same CA, or that CA cannot issue certificates for cluster members",
        key_file.display()
    );
    Err(unusable(&certificate_file, &why))
}

/// The subject and key identifier of a CA, which the certificates it issues must match byte for byte. `None` if the
/// subject uses an unusual string type.
fn issuer_params(authority: &[u8]) -> Option<CertificateParams> {
    let (_, authority) = X509Certificate::from_der(authority).ok()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    for attribute in authority.subject().iter_attributes() {
        let text = attribute.as_str().ok()?;
        let value = match attribute.attr_value().tag() {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(text.try_into().ok()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into().ok()?),
            _ => return None,
        };
        let oid: Vec<u64> = attribute.attr_type().iter()?.collect();
        params.distinguished_name.push(DnType::from_oid(&oid), value);
    }
    for extension in authority.extensions() {
        if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
            params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
        }
    }
    Some(params)
}

/// Creates a gossip key.
pub(super) fn key(file: Option<&Path>, output: &CliOutput) -> Result<(), CliError> {
    let line = gossip_line()?;
    let Some(file) = file else {
        let key = line.trim_end().to_owned();
        return output.print(&serde_json::json!({ "key": key }), |_| vec![key]);
    };
    let written = [file.to_owned()];
    files::ensure_absent(
        written.iter(),
        "choose another file; to add a key to this file, append the output of the command without \
             --file",
    )?;
    write(file, 0o600, line.as_bytes())?;
    print_written(&written, output, &[])
}

fn print_written(written: &[PathBuf], output: &CliOutput, more: &[String]) -> Result<(), CliError> {
    let files: Vec<_> = written.iter().map(|path| path.display().to_string()).collect();
    output.print(&serde_json::json!({ "written": files }), |_| {
        let lines = files.iter().map(|file| format!("written: {file}"));
        lines.chain(more.iter().cloned()).collect()
    })
}

fn ca_file(folder: &Path, ending: &str) -> PathBuf {
    folder.join(format!("authority.{ending}"))
}

fn member_files(folder: &Path, name: &str) -> [PathBuf; 2] {
    ["crt", "key"].map(|ending| folder.join(format!("{name}.{ending}")))
}

fn member_name(name: &str) -> String {
    format!("{name}.{MEMBER_DOMAIN}")
}

fn to_failure(error: &dyn Display) -> CliError {
    CliError::new(
        ControlErrorKind::Refused,
        format!("could not create the certificate: {error}. Check the name and the cluster's CA files"),
    )
}

fn new_key() -> Result<KeyPair, CliError> {
    KeyPair::generate().map_err(|error| to_failure(&error))
}

fn params(names: Vec<String>, subject: &str) -> Result<CertificateParams, CliError> {
    let mut params = CertificateParams::new(names).map_err(|error| to_failure(&error))?;
    let now = SystemTime::now();
    params.not_before = (now - CLOCK_TOLERANCE).into();
    params.not_after = (now + VALIDITY).into();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    Ok(params)
}

/// The parameters of a new CA. It can only sign certificates of members, even if its key is stolen.
fn ca_params() -> Result<CertificateParams, CliError> {
    let mut params = params(Vec::new(), CA_SUBJECT)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(MEMBER_DOMAIN.to_owned())],
        excluded_subtrees: Vec::new(),
    });
    Ok(params)
}

fn issue(folder: &Path, name: &str, issuer: &Issuer<'_, KeyPair>) -> Result<(), CliError> {
    let (certificate, key) = sign_member_certificate(name, issuer)?;
    write_member(folder, name, &certificate, &key)
}

fn write_member(folder: &Path, name: &str, certificate: &str, key: &str) -> Result<(), CliError> {
    let [certificate_file, key_file] = member_files(folder, name);
    write(&certificate_file, 0o644, certificate.as_bytes())?;
    write(&key_file, 0o600, key.as_bytes())
}

/// A member's certificate and its key, both as PEM. The certificate is valid for both ends of a link.
fn sign_member_certificate(
    name: &str,
    issuer: &Issuer<'_, impl SigningKey>,
) -> Result<(String, Zeroizing<String>), CliError> {
    let name = member_name(name);
    let mut params = params(vec![name.clone()], &name)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let key = new_key()?;
    let certificate = params.signed_by(&key, issuer).map_err(|error| to_failure(&error))?;
    Ok((certificate.pem(), Zeroizing::new(key.serialize_pem())))
}

/// A line with a gossip key, for the file of keys.
pub(super) fn gossip_line() -> Result<Zeroizing<String>, CliError> {
    Ok(Zeroizing::new(STANDARD.encode(*files::random_key()?) + "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use stentor_config::read_gossip_keys;

    const QUIET: CliOutput = CliOutput { is_json: true };

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn created_certificates_are_trusted_by_all_members() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path().join("cluster");
        init(&folder, &names(&["a", "b"]), &QUIET).expect("made");
        certificate("c", &folder, &folder, false, &QUIET).expect("made");
        let read = |name: &str| fs::read(folder.join(name)).expect("it is there");
        let authority = read("authority.crt");
        for name in ["a", "b", "c"] {
            let certificate = read(&format!("{name}.crt"));
            let is_of = |name: &str| is_signed_by_ca(&certificate, &authority, name, SystemTime::now());
            assert!(is_of(&member_name(name)), "{name}");
            assert!(!is_of("other.stentor-cluster"), "{name}");
            let mode =
                fs::metadata(folder.join(format!("{name}.key"))).expect("it is there").permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
        }
        assert_eq!(read_gossip_keys(&folder.join("gossip.keys")).expect("a key").len(), 1);

        let other = folder.with_extension("other");
        let failure = init(&other, &names(&["a", "b", "a"]), &QUIET).expect_err("one name twice");
        assert!(failure.message.starts_with("a is listed twice") && !other.exists(), "{}", failure.message);

        let failure = init(&folder, &names(&["d"]), &QUIET).expect_err("exists");
        assert!(failure.message.contains("authority.crt: exists"), "{}", failure.message);
        assert!(!folder.join("d.crt").exists());
        let failure = certificate("a", &folder, &folder, false, &QUIET).expect_err("exists");
        assert!(failure.message.contains("a.key: exists"), "{}", failure.message);
    }

    #[test]
    fn certificate_requires_matching_ca() {
        let folders = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        let [one, other] = folders.each_ref().map(|folder| folder.path().join("cluster"));
        init(&one, &[], &QUIET).expect("made");
        let failure = certificate("a", &other, &other, false, &QUIET).expect_err("no authority");
        assert!(failure.message.contains("`stentor cluster init` creates a CA"), "{}", failure.message);
        init(&other, &[], &QUIET).expect("made");
        fs::copy(other.join("authority.key"), one.join("authority.key")).expect("copied");
        let failure = certificate("a", &one, &one, false, &QUIET).expect_err("another's key");
        assert!(failure.message.contains("do not belong to the same CA"));
        assert!(!one.join("a.crt").exists());
    }

    /// Helm's CA has an Ed25519 key, and a subject of type PrintableString.
    #[test]
    fn externally_created_ca_can_sign() {
        let folder = tempfile::tempdir().expect("a folder");
        let authority = folder.path().join("authority");
        let member = folder.path().join("member");
        init(&authority, &[], &QUIET).expect("made");
        let old = fs::read_to_string(authority.join("authority.crt")).expect("it is there");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let subject = DnValue::PrintableString(CA_SUBJECT.try_into().expect("printable"));
        params.distinguished_name.push(DnType::CommonName, subject);
        params.distinguished_name.push(DnType::OrganizationName, "Küche");
        let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        let new = params.self_signed(&key).expect("signed").pem();
        fs::write(authority.join("authority.crt"), old + &new).expect("written");
        fs::write(authority.join("authority.key"), key.serialize_pem()).expect("written");

        certificate("a", &authority, &member, false, &QUIET).expect("made");
        let made = fs::read(member.join("a.crt")).expect("it is there");
        assert!(is_signed_by_ca(&made, new.as_bytes(), "a.stentor-cluster", SystemTime::now()));
        assert!(!authority.join("a.crt").exists());
    }

    #[test]
    fn failed_replacement_keeps_old_certificate() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        init(folder, &[], &QUIET).expect("made");
        let files = || member_files(folder, "a").map(|file| fs::read(file).expect("it is there"));
        certificate("a", folder, folder, true, &QUIET).expect("nothing to replace");
        let first = files();
        certificate("a", &folder.join("missing"), folder, true, &QUIET).expect_err("no authority");
        assert_eq!(files(), first);
        certificate("a", folder, folder, true, &QUIET).expect("replaced");
        assert!(files().iter().zip(&first).all(|(new, old)| new != old));
    }

    #[test]
    fn gossip_keys_can_be_appended_to_the_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("gossip.keys");
        key(Some(&file), &QUIET).expect("made");
        assert!(key(Some(&file), &QUIET).expect_err("exists").message.contains("append"));
        let text = fs::read_to_string(&file).expect("it is there");
        fs::write(&file, format!("# old\n{text}\n# new\n{}", gossip_line().expect("a key").as_str()))
            .expect("written");
        let keys = read_gossip_keys(&file).expect("two keys");
        assert_eq!(keys.len(), 2);
        assert_ne!(keys.first(), keys.last());
        for (text, expected) in [
            ("", "must have 1 to 8 keys, but has 0"),
            ("# no\nc2hvcnQ=\n", "has an invalid key in line 2"),
            ("nonsense", "has an invalid key in line 1"),
            (&text.repeat(9), "must have 1 to 8 keys, but has 9"),
        ] {
            fs::write(&file, text).expect("written");
            let error = read_gossip_keys(&file).expect_err("no keys").to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
