use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use clap::Command;
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use stentor_config::{Config, DiagnosticSeverity};

use super::*;

/// The complete help must equal the file beside this one. After a deliberate change, update that file with
/// `STENTOR_BLESS=1 cargo test -p stentor-server help`.
#[test]
fn help_matches_snapshot() {
    let text = whole_help();
    if std::env::var_os("STENTOR_BLESS").is_some() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cli/help.txt");
        std::fs::write(path, &text).expect("written");
        return;
    }
    let kept = include_str!("help.txt");
    let differs = text.lines().zip(kept.lines()).find(|(new, old)| new != old);
    assert_eq!(differs, None, "(new, kept)");
    assert_eq!(text.lines().count(), kept.lines().count());
}

fn whole_help() -> String {
    let mut text = String::new();
    let mut command = program().term_width(100);
    command.build();
    help(command, "", &mut text);
    text
}

fn help(command: Command, parents: &str, text: &mut String) {
    let name = format!("{parents}{} ", command.get_name());
    let rendered = command.clone().bin_name(name.trim()).render_long_help();
    let lines: Vec<_> = rendered.to_string().lines().map(|line| line.trim_end().to_owned()).collect();
    text.push_str(&format!("$ {name}--help\n{}\n\n", lines.join("\n").trim_end()));
    for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
        help(sub.clone().term_width(100), &name, text);
    }
}

#[test]
fn help_has_one_vocabulary() {
    let program = program();
    let mut shown: Vec<_> = program.get_subcommands().map(Command::get_name).collect();
    let mut listed: Vec<_> =
        arguments::HELP_SECTIONS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
    shown.sort_unstable();
    listed.sort_unstable();
    assert_eq!(shown, listed);
    let help = whole_help();
    let is_old = |word: &&str| ["--host", "he", "his", "him"].contains(&word.to_lowercase().as_str());
    assert_eq!(
        help.split(|character: char| !character.is_alphabetic() && character != '-').find(is_old),
        None
    );
    for example in stentor_admin::cli::EXAMPLES {
        assert!(help.contains(example), "{example}");
        // Every second part is in quotes.
        let words = example
            .split('\'')
            .enumerate()
            .flat_map(|(at, part)| part.split(move |character| character == ' ' && at % 2 == 0));
        let parsed = program
            .clone()
            .try_get_matches_from(["stentor"].into_iter().chain(words.filter(|word| !word.is_empty())));
        assert!(ParsedCommand::find(&parsed.expect(example)).is_some(), "{example}");
    }
}

#[test]
fn parsing_only_mentioned_commands_gives_the_same_result() {
    let others = [
        "",
        "--help",
        "help user",
        "usr list",
        "--config room user list --json",
        "device list juliet@example.org",
        "backup user",
        "cluster",
        "script help",
        "serve",
    ];
    for line in stentor_admin::cli::EXAMPLES.iter().chain(&others) {
        let words: Vec<_> =
            std::iter::once("stentor").chain(line.split_whitespace()).map(Into::into).collect();
        let [found, expected] =
            [arguments::parse(&words), program().try_get_matches_from(&words)].map(|parsed| {
                parsed.map(|mut matches| matches.remove_subcommand()).map_err(|error| error.to_string())
            });
        assert_eq!(found, expected, "{line}");
    }
}

#[test]
fn command_line_is_parsed_and_validated() {
    program().debug_assert();
    let check = |line: &str, expected: Option<&str>| {
        let parsed =
            program().try_get_matches_from(std::iter::once("stentor").chain(line.split_whitespace()));
        let found = parsed.err().map(|error| error.to_string());
        match (&found, expected) {
            (None, None) => {}
            (Some(found), Some(expected)) => assert!(found.contains(expected), "{line}: {found}"),
            _ => panic!("{line}: {found:?}"),
        }
    };
    check("serve", None);
    check("user list --domain example.org", None);
    check("group list --domain example.org", None);
    check("device list juliet@example.org", None);
    check("invitation create --domain example.org", None);
    check("user delete juliet@example.org --yes", None);
    check("user create juliet@example.org --password-stdin", None);
    check("user list --json --config x.toml", None);
    check("session kick juliet@example.org/balcony --reason bye", None);
    check("init example.org bücher.example --folder x", None);
    check("user create example.org", Some("write an account as name@domain"));
    check("user create juliet@example.org/balcony", Some("without a resource"));
    check("user create juliet@", Some("the domainpart is empty"));
    check("user create a@b --password x --password-stdin", Some("cannot be used with"));
    check("cluster init x --member a --member b", None);
    check("cluster certificate a --authority x", None);
    check("cluster key --file x", None);
    check("cluster locate juliet@example.org --json", None);
    check("cluster members", None);
    check("manual x", None);
    check(
        "cluster init x --member a.b",
        Some("a cluster member's name must consist of 1 to 63 lower-case letters"),
    );
    check("cluster certificate authority --authority x", Some("must not be \"authority\""));
    check("init juliet@example.org", Some("a domain must not contain @"));
    let labels = ["a", "ü"].map(|character| character.repeat(64) + ".example");
    for label in labels.iter() {
        check(&format!("init {label}"), Some("must be at most 63 bytes"));
    }
    check(&format!("init {}.example", "a".repeat(63)), None);
    check("init ../../etc", Some("a domain must not contain /"));
    check("session kick @", Some("error"));
    check("session kick example.org", Some("name@domain/resource"));
    check("fly", Some("unrecognized subcommand"));
    check("completions tcsh-ish", Some("possible values"));
}

/// With `--json`, a usage error is an object with a message, like every other failure.
#[test]
fn usage_error_is_reported_like_other_failures() {
    let check = |line: &str, expected: &str| {
        let words = std::iter::once("stentor").chain(line.split_whitespace());
        let failure = usage_failure(&program().try_get_matches_from(words).expect_err("no command"));
        assert_eq!(failure.kind, CliErrorKind::Usage);
        assert_eq!(failure.message, expected, "{line}");
    };
    check("", "no command was given; --help lists the commands");
    check("user", "no command was given; --help lists the commands");
    check(
        "user onbord",
        "unrecognized subcommand 'onbord'\ntip: a similar subcommand exists: 'onboard'\n\
         Usage: stentor user [OPTIONS] <COMMAND>",
    );
    check(
        "user create example.org",
        "invalid value 'example.org' for '<JID>': write an account as name@domain",
    );
}

#[test]
fn former_command_leads_to_the_present_one() {
    let message = |line: &str| {
        let words: Vec<_> = std::iter::once("stentor").chain(line.split(' ')).map(Into::into).collect();
        usage_failure(&arguments::parse(&words).expect_err(line)).message
    };
    for entry in stentor_admin::OPERATIONS {
        let former = entry.metadata.name.replace('.', " ");
        let present = stentor_admin::cli::command_name(entry.metadata.name);
        if former != present {
            let message = message(&format!("--json {former} juliet@example.org"));
            assert!(message.contains(&format!("'stentor {present}'")), "{message}");
            assert!(!message.contains("similar"), "{message}");
        }
    }
    for (line, tip) in [
        ("user --json add juliet@example.org", "'stentor user create'"),
        ("user list --host example.org", "the option is '--domain'"),
        ("announce hello --host=example.org", "the option is '--domain'"),
        ("group list example.org", "'--domain example.org'"),
    ] {
        assert!(message(line).contains(tip), "{}", message(line));
    }
    assert!(!message("status --host example.org").contains("--domain"));
}

#[test]
fn command_of_another_server_leads_to_its_equivalent() {
    for (typed, expected) in
        [("adduser", "'stentor user create'"), ("restart", "'systemctl restart stentor'")]
    {
        let error = arguments::parse(&["stentor".into(), typed.into()]).expect_err("no command");
        let message = usage_failure(&error).message;
        assert!(message.contains(expected) && !message.contains("similar"), "{message}");
    }
}

/// The table in the manual has ejabberd's commands, then ours, and then the operation.
#[test]
fn each_command_of_ejabberd_in_the_manual_leads_to_its_equivalent() {
    let page = include_str!("../../../../docs/migrate.md");
    let (_, table) = page.split_once("| `ejabberdctl`").expect("the table");
    let rows: Vec<_> = table.lines().skip(2).take_while(|line| line.starts_with('|')).collect();
    assert!(rows.len() > 20);
    for row in rows {
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim().replace('`', "")).collect();
        let [_, theirs, ours, operation, _] = &cells[..] else { panic!("{row}") };
        let command: Vec<_> =
            ours.split(' ').take_while(|word| word.starts_with(char::is_lowercase)).collect();
        for typed in theirs.split(", ") {
            let error = arguments::parse(&["stentor", typed, "bob", "example.org"].map(Into::into));
            let message = usage_failure(&error.expect_err("no command")).message;
            assert!(message.contains(&format!("'{}'", command.join(" "))), "{message}");
            let unknown = stentor_admin::OperationEntry::find(typed).expect_err("no operation").message;
            assert!(operation.is_empty() || unknown.ends_with(&format!(" {operation}")), "{unknown}");
        }
    }
}

#[test]
fn address_in_two_words_leads_to_one_word() {
    for (line, expected) in [
        ("user create bob example.org secret", Some("'bob@example.org'")),
        ("room create hall conference.example.org example.org", Some("'hall@conference.example.org'")),
        ("user passwd bob@example.org pass.word", None),
        ("user create bob secret", None),
        ("user list example.org", None),
    ] {
        let words: Vec<_> = std::iter::once("stentor").chain(line.split(' ')).map(Into::into).collect();
        let message = usage_failure(&arguments::parse(&words).expect_err("too many words")).message;
        let tip = message.lines().find_map(|line| line.split_once("as one word: ")).map(|(_, tip)| tip);
        assert_eq!(tip, expected, "{message}");
    }
}

/// A folder made by `stentor init` for these domains.
fn initialised(domains: &[&str]) -> tempfile::TempDir {
    initialised_for(arguments::ServerPurpose::People, domains)
}

fn initialised_for(purpose: arguments::ServerPurpose, domains: &[&str]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let domains = domains.iter().map(|domain| (*domain).to_owned()).collect();
    let arguments = arguments::InitArguments { domains, folder: Some(folder.path().to_owned()), purpose };
    init::run(&arguments, None, &CliOutput { is_json: true }).expect("initialised");
    folder
}

fn load(folder: &Path, now: SystemTime) -> Result<Vec<String>, Vec<String>> {
    let file = folder.join("stentor.toml");
    let prefix = format!("{}/", folder.display());
    let lines = |errors: &stentor_config::ConfigDiagnostics| {
        errors.lines().iter().map(|line| line.replace(&prefix, "")).collect::<Vec<_>>()
    };
    match Config::load(&file, &[], now) {
        Ok(loaded) => Ok(lines(&loaded.warnings)),
        Err(stentor_config::ConfigError::Invalid(errors)) => Err(lines(&errors)),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn created_configuration_is_valid() {
    let folder = initialised(&["example.org", "bücher.example", "10.0.0.1"]);
    assert_eq!(load(folder.path(), SystemTime::now()), Ok(vec![]));
    let mode = |name: &str| {
        let metadata = std::fs::metadata(folder.path().join(name)).expect("it is there");
        metadata.permissions().mode() & 0o777
    };
    assert_eq!(mode("certificates/example.org.key"), 0o600);
    assert_eq!(mode("data"), 0o700);
    let loaded =
        Config::load(&folder.path().join("stentor.toml"), &[], SystemTime::now()).expect("no mistake");
    let domains: Vec<_> = loaded.config.hosts.iter().map(|host| host.domain.as_str()).collect();
    assert_eq!(domains, ["example.org", "bücher.example", "10.0.0.1"]);

    let again = arguments::InitArguments {
        domains: vec!["other".to_owned()],
        folder: Some(folder.path().to_owned()),
        purpose: arguments::ServerPurpose::People,
    };
    let failure = init::run(&again, None, &CliOutput { is_json: true }).expect_err("nothing is written over");
    assert!(failure.message.contains("stentor.toml"), "{}", failure.message);
}

/// The two files differ only in what the package's service needs.
#[test]
fn created_configuration_has_the_sections_of_the_package() {
    let packaged = include_str!("../../../../packaging/stentor.toml");
    let folder = initialised(&["localhost"]);
    let created = std::fs::read_to_string(folder.path().join("stentor.toml")).expect("it is there");
    for section in created.split("\n\n").skip(1) {
        assert!(packaged.contains(section), "{section}");
    }
}

#[test]
fn configuration_for_an_app_is_valid_and_closes_each_domain_alike() {
    let folder = initialised_for(arguments::ServerPurpose::App, &["example.org", "bücher.example"]);
    assert_eq!(load(folder.path(), SystemTime::now()), Ok(vec![]));
    let config = Config::load(&folder.path().join("stentor.toml"), &[], SystemTime::now()).unwrap().config;
    let profiles = config.profiles.iter().map(|profile| &profile.settings);
    let domains: Vec<_> = config.hosts.iter().chain(profiles).collect();
    assert_eq!(domains.len(), 3);
    for domain in domains {
        assert!(domain.sealed && domain.login.has_provider());
        assert!(!domain.direct_chats && !domain.users_delete_account && !domain.pubsub);
        assert_eq!(domain.room_creators, stentor_entity_core::RoomCreators::Operator);
    }
    assert!(!config.federation.enabled);
    let ports = [&config.listen.c2s, &config.listen.c2s_tls, &config.web.listen, &config.admin.listen];
    assert!(ports.into_iter().flatten().all(|address| address.ip().is_loopback()));

    let other = initialised_for(arguments::ServerPurpose::App, &["localhost"]);
    for name in ["jwt.secret", "webhook.secret", "web-push.key"] {
        let [one, other] = [&folder, &other].map(|folder| folder.path().join(name));
        assert_eq!(std::fs::metadata(&one).unwrap().permissions().mode() & 0o777, 0o600);
        assert_ne!(std::fs::read(one).unwrap(), std::fs::read(other).unwrap());
    }
}

#[test]
fn certificates_are_checked() {
    let check = |change: &dyn Fn(&Path), years: u64, expected: Result<&[&str], &[&str]>| {
        let folder = initialised(&["example.org"]);
        change(&folder.path().join("certificates"));
        let now = SystemTime::now() + Duration::from_secs(years * 365 * 86_400);
        let found = load(folder.path(), now);
        let (found, expected) = match (&found, expected) {
            (Ok(found), Ok(expected)) | (Err(found), Err(expected)) => (found, expected),
            _ => panic!("{found:?} instead of {expected:?}"),
        };
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (line, expected) in found.iter().zip(expected) {
            assert!(line.contains(expected), "{line} has no {expected}");
        }
    };
    let other = initialised(&["example.net"]);
    let other = |name: &str| other.path().join("certificates").join(name);
    let copy = |from: &Path, to: &Path| {
        std::fs::copy(from, to).expect("copied");
    };
    let write = |path: &Path, text: &str| std::fs::write(path, text).expect("written");

    check(&|_| {}, 0, Ok(&[]));
    check(&|_| {}, 11, Ok(&["host.0.certificate: certificates/example.org.crt expired on"]));
    check(
        &|at| std::fs::remove_file(at.join("example.org.crt")).expect("removed"),
        0,
        Err(&[
            "stentor.toml:12:1: host.0.certificate: certificates/example.org.crt cannot be read: No such file",
        ]),
    );
    check(&|at| write(&at.join("example.org.crt"), "nothing"), 0, Err(&["contains no certificate"]));
    check(&|at| write(&at.join("example.org.key"), "nothing"), 0, Err(&["contains no private key"]));
    check(
        &|at| copy(&other("example.net.key"), &at.join("example.org.key")),
        0,
        Err(&["host.0.key: certificates/example.org.crt and certificates/example.org.key do not match"]),
    );
    check(
        &|at| {
            copy(&other("example.net.key"), &at.join("example.org.key"));
            copy(&other("example.net.crt"), &at.join("example.org.crt"));
        },
        0,
        Err(&["certificates/example.org.crt is not for example.org, but for: example.net"]),
    );
    check(
        &|at| {
            let mode = std::fs::Permissions::from_mode(0o644);
            std::fs::set_permissions(at.join("example.org.key"), mode).expect("set");
        },
        0,
        Err(&["everybody can read certificates/example.org.key (mode 0644); allowed: mode 0600 or 0640"]),
    );
    check(
        &|at| {
            std::fs::remove_file(at.join("example.org.crt")).expect("removed");
            std::fs::create_dir(at.join("example.org.crt")).expect("created");
        },
        0,
        Err(&["cannot be read: is not a regular file"]),
    );
    let armour = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    check(
        &|at| write(&at.join("example.org.crt"), armour),
        0,
        Err(&["do not match", "is not an X.509 certificate", "is not for example.org, but for: "]),
    );
}

/// If one of the two files is not named, the errors of the other are still reported.
#[test]
fn certificate_and_key_are_checked_separately() {
    let folder = tempfile::tempdir().expect("a folder");
    let unreadable = |setting: &str| format!("host.0.{setting}: no.pem cannot be read: ");
    for (text, expected) in [
        (
            "certificate = 'no.pem'\n",
            ["host.0.key: certificates/example.org.key cannot be read".to_owned(), unreadable("certificate")],
        ),
        (
            "certificate = 'no.pem'\nkey = 3\n",
            [unreadable("certificate"), "host.0.key: is a number".to_owned()],
        ),
        (
            "certificate = 3\nkey = 'no.pem'\n",
            // The name may be the key itself, so it is not shown.
            [
                "host.0.certificate: is a number".to_owned(),
                "host.0.key: refers to a file that cannot be read: ".to_owned(),
            ],
        ),
    ] {
        let file = format!("[[host]]\ndomain = 'example.org'\n{text}");
        std::fs::write(folder.path().join("stentor.toml"), file).expect("written");
        let found = load(folder.path(), SystemTime::now()).expect_err("mistakes");
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found.iter().zip(&expected).all(|(line, expected)| line.contains(expected)), "{found:?}");
    }
}

#[test]
fn server_starts_despite_warnings() {
    let folder = initialised(&["example.org"]);
    let later = SystemTime::now() + Duration::from_secs(3_645 * 86_400);
    let loaded = Config::load(&folder.path().join("stentor.toml"), &[], later).expect("it starts");
    let severities: Vec<_> = loaded.warnings.list().iter().map(|error| error.severity).collect();
    assert_eq!(severities, [DiagnosticSeverity::Warning]);
}

/// RFC 6120 13.7.1.2: a host may also be named as a service (RFC 4985) or as an XMPP address.
#[test]
fn certificate_may_use_xmpp_names() {
    use rcgen::{CertificateParams, KeyPair, OtherNameValue, SanType};
    let check = |oid: &[u64], text: &str, is_right: bool| {
        let folder = initialised(&["example.org"]);
        let mut params = CertificateParams::default();
        let value = OtherNameValue::Utf8String(text.to_owned());
        params.subject_alt_names = vec![SanType::OtherName((oid.to_vec(), value))];
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("a certificate");
        let stem = folder.path().join("certificates/example.org");
        std::fs::write(stem.with_extension("org.crt"), certificate.pem()).expect("written");
        std::fs::write(stem.with_extension("org.key"), key.serialize_pem()).expect("written");
        assert_eq!(load(folder.path(), SystemTime::now()).is_ok(), is_right, "{oid:?} {text}");
    };
    let srv = [1, 3, 6, 1, 5, 5, 7, 8, 7];
    let xmpp = [1, 3, 6, 1, 5, 5, 7, 8, 5];
    let other = [1, 2, 3, 4];
    check(&srv, "_xmpp-client.example.org", true);
    check(&srv, "_xmpp-server.example.org", false);
    check(&xmpp, "example.org", true);
    check(&xmpp, "example.net", false);
    check(&other, "example.org", false);
}

const MEMBER: &str = "[store]
engine = 'postgres'
url = 'postgresql://stentor@localhost/stentor'
tls = 'off'
password_file = 'password'
[cluster]
id = 'example'
name = 'a'
link = '127.0.0.1:0'
gossip = '127.0.0.1:0'
authority = 'cluster/authority.crt'
certificate = 'cluster/a.crt'
key = 'cluster/a.key'
gossip_keys = 'cluster/gossip.keys'
";

#[test]
fn cluster_files_are_checked() {
    let check = |change: &dyn Fn(&Path), expected: &[&str]| {
        let folder = initialised(&["example.org"]);
        let file = folder.path().join("stentor.toml");
        let text = std::fs::read_to_string(&file).expect("it is there");
        std::fs::write(&file, text + MEMBER).expect("written");
        let members = ["a", "b"].map(str::to_owned).to_vec();
        cluster::init(&folder.path().join("cluster"), &members, &CliOutput { is_json: true }).expect("made");
        private(&folder.path().join("password"), "secret");
        change(&folder.path().join("cluster"));
        let found = load(folder.path(), SystemTime::now());
        let found = found.err().unwrap_or_default();
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (line, expected) in found.iter().zip(expected) {
            assert!(line.contains(expected), "{line} has no {expected}");
        }
    };
    let rename = |from: &Path, to: &Path| std::fs::rename(from, to).expect("renamed");
    check(&|_| {}, &[]);
    check(
        &|at| {
            for extension in ["crt", "key"] {
                rename(&at.join(format!("b.{extension}")), &at.join(format!("a.{extension}")));
            }
        },
        &[
            "cluster.certificate: cluster/a.crt is not for a.stentor-cluster, but for: b.stentor-cluster; allowed:",
        ],
    );
    check(
        &|at| rename(&at.join("b.key"), &at.join("a.key")),
        &["cluster/a.crt and cluster/a.key do not match"],
    );
    check(
        &|at| {
            cluster::init(&at.join("x"), &[], &CliOutput { is_json: true }).expect("made");
            rename(&at.join("x/authority.crt"), &at.join("authority.crt"));
        },
        &["cluster.certificate: cluster/a.crt was not issued by the CA in cluster/authority.crt: "],
    );
    for usage in [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth] {
        check(
            &|at| issue(at, usage.clone()),
            &["cluster/a.crt cannot be used as both a client and a server certificate: its extended key"],
        );
    }
    check(
        &|at| private(&at.join("gossip.keys"), "nonsense"),
        &[
            "cluster.gossip_keys: cluster/gossip.keys has an invalid key in line 1; create a key with `stentor cluster key`",
        ],
    );
    check(
        &|at| {
            let mode = std::fs::Permissions::from_mode(0o644);
            std::fs::set_permissions(at.join("gossip.keys"), mode.clone()).expect("set");
            std::fs::set_permissions(at.join("../password"), mode).expect("set");
        },
        &["password (mode 0644)", "gossip.keys (mode 0644)"],
    );
    check(
        &|at| {
            for name in ["gossip.keys", "authority.crt"] {
                rename(&at.join(name), &at.join("gone"));
            }
        },
        &[
            "authority.crt cannot be read: No such file",
            "cluster.gossip_keys: refers to a file that cannot be read: No such file",
        ],
    );
}

fn private(path: &Path, text: &str) {
    std::fs::write(path, text).expect("written");
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).expect("set");
}

/// Writes a certificate for member `a` that allows only this usage, and its CA certificate.
fn issue(folder: &Path, usage: ExtendedKeyUsagePurpose) {
    let key = || KeyPair::generate().expect("a key");
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority_key = key();
    let member_key = key();
    let root = authority.self_signed(&authority_key).expect("signed");
    let mut params = CertificateParams::new(vec!["a.stentor-cluster".to_owned()]).expect("a name");
    params.extended_key_usages = vec![usage];
    let issuer = Issuer::new(authority, authority_key);
    let certificate = params.signed_by(&member_key, &issuer).expect("signed");
    std::fs::write(folder.join("authority.crt"), root.pem()).expect("written");
    std::fs::write(folder.join("a.crt"), certificate.pem()).expect("written");
    private(&folder.join("a.key"), &member_key.serialize_pem());
}
