//! The configuration and its files, as editors, other programs and people save them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CustomExtension, DnType, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};
use stentor_config::{Config, ConfigError, MEMBER_DOMAIN, read_gossip_keys};
use stentor_runtime::cluster::ClusterCertificates;

use super::{cluster, settings};

const CONFIG: &str = "# Büro
[store]
engine = 'postgres'
url = 'postgresql://stentor@127.0.0.1/stentor'
password_file = 'password'
[[host]]
domain = 'münchen.example'
certificate = 'host.crt'
key = 'host.key'
client_authorities = 'authorities'
client_crls = ['crls']
[components.secrets]
'irc.example' = 'component'
[calls]
secret_file = 'calls'
[cluster]
id = 'example'
name = 'a'
link = '127.0.0.1:5280'
gossip = '127.0.0.1:5281'
authority = 'cluster.crt'
certificate = 'member.crt'
key = 'member.key'
gossip_keys = 'gossip'
";

/// A change to the content of a file.
type FileEdit = fn(&str) -> Vec<u8>;

/// The way in which a program saves a file.
type FileEncoding = fn(&[u8]) -> Vec<u8>;

/// The files of a folder, each with its bytes.
type ConfigFiles = Vec<(&'static str, Vec<u8>)>;

struct IssuingCa {
    params: CertificateParams,
    key: KeyPair,
}

impl IssuingCa {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Self { params, key: KeyPair::generate().expect("a key") }
    }

    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.params, &self.key)
    }

    fn certificate(&self, by: &Self) -> String {
        self.params.signed_by(&self.key, &by.issuer()).expect("signed").pem()
    }

    fn list(&self) -> String {
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(7),
            revocation_time: date_time_ymd(2024, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2024, 1, 1),
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer()).expect("signed").pem().expect("text")
    }
}

/// `id-pe-authorityInfoAccess` with the address of the issuer's certificate, as public CAs write it.
fn authority_info_access() -> CustomExtension {
    let mut content = vec![0x30, 0x1a, 0x30, 0x18, 0x06, 0x08, 0x2b, 0x06, 1, 5, 5, 7, 0x30, 2, 0x86, 12];
    content.extend(b"http://a.b/c");
    CustomExtension::from_oid_content(&[1, 3, 6, 1, 5, 5, 7, 1, 1], content)
}

/// The files of [`CONFIG`], all valid.
fn clean() -> ConfigFiles {
    let [root, middle] = ["root", "middle"].map(IssuingCa::new);
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(["xn--mnchen-3ya.example".to_owned()]).expect("a name");
    params.custom_extensions.push(authority_info_access());
    let own = params.signed_by(&key, &middle.issuer()).expect("signed").pem();
    let member_key = KeyPair::generate().expect("a key");
    let member = CertificateParams::new([format!("a.{MEMBER_DOMAIN}")]).expect("a name");
    let member = member.signed_by(&member_key, &root.issuer()).expect("signed").pem();
    let gossip = [[1; 32], [2; 32]].map(|key| STANDARD.encode(key)).join("\n");
    vec![
        ("stentor.toml", CONFIG.into()),
        ("password", "grün\n".into()),
        ("host.crt", format!("{own}{}{}", middle.certificate(&root), root.certificate(&root)).into()),
        ("host.key", key.serialize_pem().into()),
        ("authorities", [&root, &middle].map(|one| one.certificate(one)).concat().into()),
        ("crls", [&root, &middle].map(IssuingCa::list).concat().into()),
        ("component", "geheim ü\n".into()),
        ("calls", "drei\n".into()),
        ("cluster.crt", root.certificate(&root).into()),
        ("member.crt", member.into()),
        ("member.key", member_key.serialize_pem().into()),
        ("gossip", format!("# two keys\n{gossip}\n").into()),
    ]
}

/// Returns the settings that the server reads from the files, with the warnings, or else the errors.
fn load(files: &ConfigFiles) -> Result<(String, Vec<String>), Vec<String>> {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, bytes) in files {
        let path = folder.path().join(name);
        fs::write(&path, bytes).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("set");
    }
    let without_folder = |lines: Vec<String>| -> Vec<String> {
        lines.iter().map(|line| line.replace(&format!("{}/", folder.path().display()), "")).collect()
    };
    let loaded = Config::load(&folder.path().join("stentor.toml"), &[], SystemTime::now());
    let loaded = loaded.map_err(|error| match error {
        ConfigError::Invalid(errors) => without_folder(errors.lines()),
        unreadable @ ConfigError::Unreadable { .. } => vec![unreadable.to_string()],
    })?;
    let hosts = settings::certificates(&loaded.config).expect("the configuration was found to be right");
    let database = super::postgres::database(&loaded.config).expect("the same");
    let component =
        settings::secret_line(&loaded.config.components.secrets["irc.example"]).expect("the same").plain;
    let calls = settings::call_servers(&loaded.config).expect("the same").secret;
    let cluster = loaded.config.cluster.as_ref().expect("it is a member");
    let ClusterCertificates { ca, chain, key } = cluster::tls(cluster).expect("the same");
    let gossip = read_gossip_keys(&cluster.gossip_keys).expect("the same");
    let member = format!("{component:?} {calls:?} {ca:?} {chain:?} {:?} {gossip:?}", key.secret_der());
    let given = hosts.iter().map(|host| {
        let key = host.key.secret_der();
        let roots = host.client_cas.len();
        format!("{} {:?} {key:?} {roots} {:?}", host.domain, host.chain, host.client_crls)
    });
    let given = given.chain(database.password).chain([member]).collect::<Vec<_>>().concat();
    Ok((given, without_folder(loaded.warnings.lines())))
}

fn utf_16(bytes: &[u8]) -> Vec<u8> {
    let text = format!("\u{feff}{}", String::from_utf8_lossy(bytes));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn file_encoding_does_not_change_the_settings() {
    let files = clean();
    let expected = load(&files).expect("no mistakes");
    assert_eq!(expected.1, [""; 0]);
    let encodings: [(&str, FileEncoding); 4] = [
        ("a byte-order mark", |bytes| [b"\xef\xbb\xbf", bytes].concat()),
        ("UTF-16", utf_16),
        ("the line ends of Windows", |bytes| String::from_utf8_lossy(bytes).replace('\n', "\r\n").into()),
        ("no last line end", |bytes| bytes.trim_ascii_end().to_vec()),
    ];
    for (how, save) in encodings {
        for (number, (name, bytes)) in files.iter().enumerate() {
            let mut files = files.clone();
            files[number].1 = save(bytes);
            assert!(load(&files).as_ref() == Ok(&expected), "{name} with {how}");
        }
    }
}

#[test]
fn whitespace_comments_and_quotes_around_secrets_are_ignored() {
    let files = clean();
    let expected = load(&files);
    let decorations: [(&str, FileEdit); 5] = [
        ("blanks", |text| text.lines().map(|line| format!(" {line} \t\n")).collect::<String>().into()),
        ("empty lines", |text| format!("\n{}\n", text.replace('\n', "\n\n")).into()),
        ("comments", |text| format!("# since Monday\n{text}# the end\n").into()),
        ("quotes", |text| text.replace(last(text), &format!("\"{}\"", last(text))).into()),
        ("single quotes", |text| text.replace(last(text), &format!("'{}'", last(text))).into()),
    ];
    fn last(text: &str) -> &str {
        if text.starts_with("-----") { text.trim() } else { text.lines().last().expect("a line") }
    }
    for (how, decorate) in decorations {
        for (number, (name, bytes)) in files.iter().enumerate().skip(1) {
            let mut files = files.clone();
            files[number].1 = decorate(str::from_utf8(bytes).expect("text"));
            assert!(load(&files) == expected, "{name} with {how}: {:?}", load(&files).err());
        }
    }
}

#[test]
fn order_of_certificates_does_not_matter() {
    let files = clean();
    let mut reversed = files.clone();
    let text = String::from_utf8_lossy(&files[2].1).into_owned();
    let mut certificates: Vec<_> = text.split_inclusive("-----END CERTIFICATE-----\n").collect();
    assert_eq!(certificates.len(), 3);
    certificates.reverse();
    reversed[2].1 = certificates.concat().into();
    assert!(load(&reversed) == load(&files));
}

fn latin_1(text: &str) -> Vec<u8> {
    text.chars().map(|character| character as u8).collect()
}

#[test]
fn unreadable_file_is_reported_with_its_cause() {
    let check = |name: &str, file_edit: FileEdit, expected: &str| {
        let mut files = clean();
        let file = files.iter_mut().find(|(other, _)| *other == name).expect("it is one of them");
        file.1 = file_edit(std::str::from_utf8(&file.1).expect("text"));
        let diagnostics = match load(&files) {
            Ok((_, warnings)) => warnings,
            Err(errors) => errors,
        };
        assert!(diagnostics.len() == 1 && diagnostics[0].contains(expected), "{name}: {diagnostics:#?}");
    };
    let domain =
        "stentor.toml:7:10: host.0.domain: has a character that is not valid UTF-8; allowed: UTF-8 text";
    check("stentor.toml", latin_1, domain);
    check("password", latin_1, "password has a first line that is not UTF-8");
    check("password", |_| Vec::new(), "password has no password in its first line");
    let alone: FileEdit =
        |text| text.split_inclusive("-----END CERTIFICATE-----\n").take(1).collect::<String>().into();
    let expected =
        "8:15: warning: host.0.certificate: host.crt lacks the certificate of its issuer, CN=middle";
    check("host.crt", alone, expected);
    let encrypted: FileEdit = |text| text.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY").into();
    check("host.key", encrypted, "9:7: host.0.key: host.key has a private key that is encrypted");
    check(
        "host.key",
        |text| text[..100].into(),
        "host.key is truncated: the private key that begins in line 1",
    );
    let other: FileEdit = |text| text.replace("X509 CRL", "CERTIFICATE").into();
    check("crls", other, "contains no revocation list, but a certificate");
}

#[test]
fn comment_in_another_encoding_is_ignored() {
    let mut files = clean();
    let expected = load(&files);
    let (comment, rest) = CONFIG.split_once('\n').expect("several lines");
    files[0].1 = [&latin_1(comment), &b"\n"[..], rest.as_bytes()].concat();
    assert!(load(&files) == expected);
}

/// Somebody writes the secret itself where its file should be named.
#[test]
fn secret_instead_of_a_path_is_not_quoted() {
    for name in ["password", "host.key", "component", "calls", "member.key", "gossip"] {
        for secret in ["hunter2", "/9j4/hunter2==", "hunter2\\u0000", &"hunter2".repeat(1_000)] {
            let mut files = clean();
            let text = CONFIG.replace(&format!("= '{name}'"), &format!("= \"{secret}\""));
            assert_ne!(text, CONFIG);
            files[0].1 = text.into();
            let diagnostics = load(&files).expect_err("there is no such file");
            assert!(
                diagnostics.len() == 1 && !diagnostics[0].contains("hunter2"),
                "{name}: {diagnostics:#?}"
            );
        }
    }
    // Without quotes, it is not TOML.
    let text = CONFIG.replace("'password'", "hunter2 and more");
    let diagnostics = Config::parse(Path::new("s"), &text, &[]).expect_err("it is not TOML").to_string();
    assert!(
        diagnostics.contains("s:5:17: invalid TOML") && !diagnostics.contains("hunter2"),
        "{diagnostics}"
    );
}

#[test]
fn key_instead_of_a_path_is_not_quoted() {
    let key = KeyPair::generate().expect("a key").serialize_pem();
    let text = CONFIG.replace("'host.key'", &format!("'''{key}'''"));
    let error = Config::parse(Path::new("s"), &text, &[]).expect_err("no file").to_string();
    assert_eq!(error, "s:9:7: host.0.key: has the content of the file instead of its path; allowed: a path");
}
