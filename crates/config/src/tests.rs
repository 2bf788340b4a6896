use std::assert_matches;
use std::path::Path;
use std::sync::LazyLock;
use std::time::SystemTime;

use proptest::prelude::*;

use super::*;

const EXAMPLE: &str = include_str!("../../../config/stentor.toml");
const MEMBER: &str = include_str!("../../../config/cluster.toml");

const HOST: &str = "[[host]]\ndomain = 'example.org'\ncertificate = 'a.crt'\nkey = 'a.key'\n";

fn parse(text: &str, environment: &[(&str, &str)]) -> Result<Config, String> {
    let environment: Vec<_> = environment.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
    let loaded = Config::parse(Path::new("/etc/s.toml"), text, &environment);
    loaded.map(|loaded| loaded.config).map_err(|error| error.to_string())
}

/// The default configuration with the hosts of `config`, as read from the same folder.
fn default_with_hosts_of(config: &Config) -> Config {
    let mut expected = Config { hosts: config.hosts.clone(), ..Config::default() };
    expected.add_default_profile();
    expected.resolve(Path::new("/etc"));
    // These have no defaults, but the example shows some values.
    expected.web.public_url.clone_from(&config.web.public_url);
    expected.admin.public_url.clone_from(&config.admin.public_url);
    expected.web.disk_reserve_bytes = config.web.disk_reserve_bytes;
    expected.backups.folder.clone_from(&config.backups.folder);
    expected.backups.reserve_bytes = config.backups.reserve_bytes;
    expected.auth.password_length_min = config.auth.password_length_min;
    expected.calls.secret_file.clone_from(&config.calls.secret_file);
    expected.tls.secret_file.clone_from(&config.tls.secret_file);
    expected.acme.directory.clone_from(&config.acme.directory);
    expected.acme.terms_agreed = config.acme.terms_agreed;
    expected.acme.authority.clone_from(&config.acme.authority);
    expected.s3.clone_from(&config.s3);
    expected.web.name.clone_from(&config.web.name);
    expected.web.logo.clone_from(&config.web.logo);
    expected.web.terms_url.clone_from(&config.web.terms_url);
    expected.bytestreams.public_address.clone_from(&config.bytestreams.public_address);
    let given = config.push_apps.iter().cloned();
    let named = given.map(|PushAppConfig { name, mut calls, .. }| {
        calls.private_addresses = false;
        PushAppConfig { name, calls, ..Default::default() }
    });
    expected.push_apps = named.collect();
    let given = config.webhooks.iter().cloned();
    let named = given.map(|WebhookConfig { name, url, secret_file, authority, .. }| WebhookConfig {
        name,
        url,
        secret_file,
        authority,
        ..Default::default()
    });
    expected.webhooks = named.collect();
    let given = config.scripts.iter().cloned();
    let named = given.map(|ScriptConfig { name, file, secret_file, authority, .. }| ScriptConfig {
        name,
        file,
        secret_file,
        authority,
        ..Default::default()
    });
    expected.scripts = named.collect();
    let given = config.block_lists.iter().cloned();
    expected.block_lists = given
        .map(|BlockListConfig { name, service, .. }| BlockListConfig { name, service, ..Default::default() })
        .collect();
    for host in &mut expected.hosts {
        let given = host.clone();
        *host = HostConfig {
            domain: given.domain,
            certificate: given.certificate,
            key: given.key,
            client_authorities: given.client_authorities,
            see_other_host: given.see_other_host,
            rooms_domain: given.rooms_domain,
            pubsub_domain: given.pubsub_domain,
            login: with_examples_of(given.login),
            ..HostConfig::default()
        };
    }
    expected
}

/// The default settings of a provider, with those of `given` that have no default.
fn with_examples_of(given: LoginSettings) -> LoginSettings {
    let mut login = LoginSettings { authority: given.authority, ..LoginSettings::default() };
    let user_claim = login.jwt.user_claim;
    let session_seconds = login.jwt.session_seconds;
    login.jwt = stentor_logins::JwtSettings { user_claim, session_seconds, ..given.jwt };
    login.http = stentor_logins::HttpLoginSettings { protocol: login.http.protocol, ..given.http };
    login.ldap.bind_dn = given.ldap.bind_dn;
    login.ldap.bind_password_file = given.ldap.bind_password_file;
    login.ldap.schema.base = given.ldap.schema.base;
    login
}

#[test]
fn the_example_is_the_default() {
    let config = parse(EXAMPLE, &[]).expect("the example has no mistake");
    assert_eq!(config, default_with_hosts_of(&config));

    let lines: Vec<_> = EXAMPLE.lines().map(|line| uncommented(line).unwrap_or(line)).collect();
    let config = parse(&lines.join("\n"), &[]).expect("the commented defaults have no mistake");
    assert_eq!(config, default_with_hosts_of(&config));
}

/// The shortest default is that of 0.5.0, so an upgrade deletes no file earlier.
#[test]
fn files_last_as_long_as_the_archive_and_at_least_30_days() {
    for (settings, expected) in [
        ("", 36_500),
        ("archive_days = 365", 365),
        ("archive_days = 7", 30),
        ("archive = false", 30),
        ("keep = false", 30),
        ("archive_days = 365\nupload.file_bytes_max = 1", 365),
        ("archive_days = 365\nupload.keep_days = 3", 3),
        ("upload.keep_days = 30", 30),
    ] {
        let text = format!("[[host]]\ndomain = 'a.example'\n{settings}\n[[profile]]\n{settings}");
        let config = parse(&text, &[]).expect(settings);
        let days = [&config.hosts[0], &config.profiles[0].settings].map(|host| host.upload.keep_days);
        assert_eq!(days, [expected; 2], "{settings}");
    }
}

#[test]
fn mechanisms_without_keys_are_left_out_unless_the_host_names_them() {
    for (settings, keyless, expected) in [
        ("", "SCRAM-SHA-512 SCRAM-SHA-256", "EXTERNAL SCRAM-SHA-1"),
        ("mechanisms = ['SCRAM-SHA-256']", "SCRAM-SHA-256", "SCRAM-SHA-256"),
        ("[auth]\nmechanisms = ['SCRAM-SHA-256', 'PLAIN']", "SCRAM-SHA-256", "PLAIN"),
        ("[auth]\nmechanisms = ['EXTERNAL', 'SCRAM-SHA-256']", "SCRAM-SHA-256", "EXTERNAL SCRAM-SHA-256"),
    ] {
        let config = parse(&format!("[[host]]\ndomain = 'a.example'\n{settings}"), &[]).expect(settings);
        let keyless = keyless.split(' ').map(Into::into).collect();
        let offered = config.hosts[0].effective_mechanisms(&config.auth, &keyless);
        assert_eq!(Vec::from_iter(offered.into_iter().map(MechanismSetting::name)).join(" "), expected);
    }
}

#[test]
fn explicit_resumption_time_also_limits_push_clients() {
    let push_resume_seconds = |settings: &str| {
        let config = parse(&format!("{HOST}[stream_management]\n{settings}"), &[]).expect("no mistake");
        config.stream_management.push_resume_seconds_max
    };
    assert_eq!(push_resume_seconds(""), 259_200);
    assert_eq!(push_resume_seconds("resume_seconds_max = 600"), 600);
    assert_eq!(push_resume_seconds("push_resume_seconds_max = 9_000\nresume_seconds_max = 60"), 9_000);
}

/// The settings that an example has, in its order.
fn written(example: &str) -> Vec<String> {
    let mut section = String::new();
    let mut written = Vec::new();
    for line in example.lines().map(|line| uncommented(line).unwrap_or(line)) {
        if let Some(header) = line.strip_prefix('[') {
            section = header.trim_matches(['[', ']']).to_owned() + ".";
        } else if !line.starts_with('#')
            && let Some((key, _)) = line.split_once(" = ")
        {
            written.push(format!("{section}{key}"));
        }
    }
    written
}

/// The settings of members have an example of their own.
#[test]
fn the_examples_have_every_setting() {
    let of_member = written(MEMBER);
    let of_shared = [
        "url",
        "password_file",
        "tls",
        "authority",
        "readers",
        "lanes",
        "gather_milliseconds",
        "allow_sleep",
    ];
    let only_of_members = |name: &String| {
        name.starts_with("cluster.")
            || name.strip_prefix("store.").is_some_and(|key| of_shared.contains(&key))
    };
    let (mut members, mut alone): (Vec<_>, Vec<_>) =
        Config::settings().into_iter().map(|setting| setting.name).partition(only_of_members);
    let mut of_member: Vec<_> = of_member.into_iter().filter(only_of_members).collect();
    let mut of_alone = written(EXAMPLE);
    for names in [&mut members, &mut alone, &mut of_member, &mut of_alone] {
        names.sort();
    }
    assert_eq!(of_alone, alone);
    assert_eq!(of_member, members);
}

/// In the example, prose has a blank behind its `#`, a setting has none.
fn uncommented(line: &str) -> Option<&str> {
    line.strip_prefix('#').filter(|rest| !rest.is_empty() && !rest.starts_with(' '))
}

#[test]
fn each_error_names_location_and_allowed_values() {
    let check = |text: &str, expected: &[&str]| {
        let text = text.replace("HOST\n", HOST);
        let found = parse(&text, &[]).err().unwrap_or_default();
        assert_eq!(found.lines().collect::<Vec<_>>(), expected, "{text}");
    };
    check("HOST\n", &[]);
    check("", &["/etc/s.toml: lacks host; allowed: 1 to 1000 tables, each headed [[host]]"]);
    check(
        "[[host]]\n",
        &["/etc/s.toml:1:1: host.0: lacks domain; allowed: a domain name, such as \"example.org\""],
    );
    check(
        "host = []",
        &["/etc/s.toml:1:8: host: has 0 entries; allowed: 1 to 1000 tables, each headed [[host]]"],
    );
    check(
        "host = 'example.org'",
        &["/etc/s.toml:1:8: host: is text; allowed: 1 to 1000 tables, each headed [[host]]"],
    );
    check("host = [1]", &["/etc/s.toml:1:9: host.0: is a number; allowed: a table"]);
    check(
        "HOST\n[listn]\nc2s = []\n",
        &[
            "/etc/s.toml:5:2: listn: is not a known setting; did you mean listen?; allowed: data, listen, tls, acme, auth, store, \
         backups, cluster, runtime, limits, stream_management, log, control, http, admin, web, s3, federation, components, \
         webhook, script, block_list, push_app, bytestreams, calls, host, profile",
        ],
    );
    check("log = 3\nHOST\n", &["/etc/s.toml:1:7: log: is a number; allowed: a table"]);
    check(
        "HOST\nkeeep = false\n[log]\nfilter = '=='\nformat = 'jsn'\nlevel = 1\n",
        &[
            "/etc/s.toml:5:1: host.0.keeep: is not a known setting; did you mean keep?; allowed: domain, certificate, key, acme, \
         client_authorities, client_crls, client_common_names, keep, archive, archive_days, registration, users_invite, \
         users_delete_account, sealed, direct_chats, anonymous, refuse_lookalikes, removed_name_days, see_other_host, rooms, rooms_domain, room_creators, lock_new_rooms, replay_read_messages, pubsub, \
         pubsub_domain, node_creators, device_offline_seconds, mechanisms, login, contact, upload",
            "/etc/s.toml:7:10: log.filter: is \"==\": invalid filter directive; allowed: error, warn, info, debug or \
         trace, with optional per-module levels such as \"info,stentor_net=debug\"",
            "/etc/s.toml:8:10: log.format: is \"jsn\"; did you mean \"json\"?; allowed: \"auto\", \"pretty\", \"json\"",
            "/etc/s.toml:9:1: log.level: is not a known setting; allowed: format, filter",
        ],
    );
    check(
        "HOST\n[limits]\ndepth_max = 1000\nattributes_max = -1\nidle_seconds = '5m'\nresources_max = 1.5\n",
        &[
            "/etc/s.toml:6:13: limits.depth_max: is 1000; allowed: 16 to 128 elements",
            "/etc/s.toml:7:18: limits.attributes_max: is -1; allowed: 16 to 256 attributes",
            "/etc/s.toml:8:16: limits.idle_seconds: is text; allowed: 5 to 86400 seconds",
            "/etc/s.toml:9:17: limits.resources_max: is a number with a fraction; allowed: 1 to 1000 resources",
        ],
    );
    check(
        "HOST\n[limits]\ndepth_max = 99999999999999999999\nidle_seconds = 1979-05-27\n",
        &[
            "/etc/s.toml:6:13: limits.depth_max: is a number that is too big; allowed: 16 to 128 elements",
            "/etc/s.toml:7:16: limits.idle_seconds: is a date or time; allowed: 5 to 86400 seconds",
        ],
    );
    check(
        "HOST\nkeep = 'yes'\nregistration = true\n[host.contact]\nabuse = ['root@example.org', 'mailto:']\n",
        &[
            "/etc/s.toml:5:8: host.0.keep: is text; allowed: true or false",
            "/etc/s.toml:6:16: host.0.registration: must be one of the allowed words, in quotes; allowed: \"off\", \"invited\", \"open\"",
            "/etc/s.toml:8:10: host.0.contact.abuse: is \"root@example.org\"; allowed: URIs that begin with mailto:, \
         xmpp:, https: or tel:, of at most 1024 bytes",
            "/etc/s.toml:8:30: host.0.contact.abuse: is \"mailto:\"; allowed: URIs that begin with mailto:, \
         xmpp:, https: or tel:, of at most 1024 bytes",
        ],
    );
    check(
        "HOST\n[listen]\nc2s = ['5222', '0.0.0.0:5222', '127.0.0.1:5222']\nc2s_tls = ['0.0.0.0:5222', '[::]:5222']\n",
        &[
            "/etc/s.toml:6:8: listen.c2s: is \"5222\"; allowed: addresses with a port, such as \"0.0.0.0:5222\" or \
         \"[::]:5222\"",
            "/etc/s.toml:6:32: listen.c2s: 127.0.0.1:5222 conflicts with 0.0.0.0:5222 of listen.c2s; allowed: \
         each address and port once",
            "/etc/s.toml:7:12: listen.c2s_tls: 0.0.0.0:5222 conflicts with 0.0.0.0:5222 of listen.c2s; allowed: \
         each address and port once",
        ],
    );
    check(
        "HOST\n[auth]\nmechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA256', 'SCRAM-SHA-256']\n[store]\nengine = ''\n",
        &[
            "/etc/s.toml:6:32: auth.mechanisms: is \"SCRAM-SHA256\"; did you mean \"SCRAM-SHA-256\"?; allowed: \
         \"SCRAM-SHA-512\", \"SCRAM-SHA-256\", \"SCRAM-SHA-1\", \"PLAIN\", \"EXTERNAL\"",
            "/etc/s.toml:6:48: auth.mechanisms: lists SCRAM-SHA-256 twice; allowed: each value once",
            "/etc/s.toml:8:10: store.engine: is \"\"; allowed: \"fjall\", \"sled\", \"memory\", \"postgres\", \"mongodb\"",
        ],
    );
    check(
        "data = ''\nHOST\n[auth]\nmechanisms = []\n",
        &[
            "/etc/s.toml:1:8: data: is \"\"; allowed: a path",
            "/etc/s.toml:7:14: auth.mechanisms: has 0 entries; allowed: a list of 1 to 5 of: \"SCRAM-SHA-512\", \
         \"SCRAM-SHA-256\", \"SCRAM-SHA-1\", \"PLAIN\", \"EXTERNAL\"",
        ],
    );
}

#[test]
fn invalid_or_duplicate_host_is_refused() {
    let check = |domains: &[&str], expected: &[&str]| {
        let hosts =
            domains.iter().map(|d| format!("[[host]]\ndomain = '{d}'\ncertificate = 'c'\nkey = 'k'\n"));
        let found = parse(&hosts.collect::<String>(), &[]).err().unwrap_or_default();
        assert_eq!(found.lines().collect::<Vec<_>>(), expected, "{domains:?}");
    };
    let wrong = "allowed: a domain name, such as \"example.org\"";
    check(&["example.org", "example.net", "bücher.example"], &[]);
    check(
        &["example.org", "EXAMPLE.org."],
        &["/etc/s.toml:6:10: host.1.domain: example.org is listed twice; allowed: each domain once"],
    );
    for domain in ["", "user@example.org", "example.org/home", "exa mple.org", "-.example"] {
        check(&[domain], &[&format!("/etc/s.toml:2:10: host.0.domain: is {domain:?}; {wrong}")]);
    }
}

#[test]
fn syntax_error_is_reported_alone_with_its_line() {
    let found = parse("[log]\nfilter = \nformat = 1\n[limits]\ndepth_max = 1\n", &[]).expect_err("mistakes");
    assert!(found.starts_with("/etc/s.toml:2:") && found.lines().count() == 1, "{found}");
}

#[test]
fn the_environment_overrides_the_file() {
    let config = parse(
        HOST,
        &[
            ("STENTOR__LISTEN__C2S", "['127.0.0.1:0']"),
            ("STENTOR__LOG__FILTER", "debug"),
            ("STENTOR__LIMITS__DEPTH_MAX", "32"),
            ("STENTOR__HOST__0__KEEP", "false"),
            ("STENTOR__HOST__0__CONTACT__ADMIN", "['mailto:root@example.org']"),
            ("STENTOR__HOST__1__DOMAIN", "example.net"),
            ("STENTOR__HOST__1__CERTIFICATE", "123"),
            ("STENTOR__HOST__1__KEY", "n.key"),
            ("STENTOR_CONFIG", "not one of these"),
            ("PATH", "/bin"),
        ],
    )
    .expect("no mistakes");
    assert_eq!(config.listen.c2s, ["127.0.0.1:0".parse().expect("an address")]);
    assert_eq!(config.log.filter, "debug");
    assert_eq!(config.limits.depth_max, 32);
    let domains: Vec<_> = config.hosts.iter().map(|host| (host.domain.as_str(), host.keep)).collect();
    assert_eq!(domains, [("example.org", false), ("example.net", true)]);
    assert_eq!(config.hosts[0].contact.admin, ["mailto:root@example.org"]);
    assert_eq!(config.hosts[1].certificate, Path::new("/etc/123"));
}

#[test]
fn environment_errors_name_the_variable() {
    let check = |name: &str, value: &str, expected: &str| {
        assert_eq!(parse(HOST, &[(name, value)]).expect_err("a mistake"), expected, "{name}={value}");
    };
    let names = "; allowed: STENTOR__SECTION__SETTING, with the same names as in the file";
    check(
        "STENTOR__LIMITS__DEPTH_MAX",
        "deep",
        "environment STENTOR__LIMITS__DEPTH_MAX: limits.depth_max: is text; allowed: 16 to 128 elements",
    );
    check(
        "STENTOR__LOG__FILTR",
        "info",
        "environment STENTOR__LOG__FILTR: log.filtr: is not a known setting; did you mean filter?; allowed: format, filter",
    );
    check(
        "STENTOR__HOST__2__KEEP",
        "true",
        &format!(
            "environment STENTOR__HOST__2__KEEP: host.2.keep: refers to entry 2, but the index must be 0 \
         to 1 (1 adds an entry){names}"
        ),
    );
    check(
        "STENTOR__HOST__0__DOMAIN__X",
        "1",
        &format!(
            "environment STENTOR__HOST__0__DOMAIN__X: host.0.domain.x: refers to a key inside text{names}"
        ),
    );
    check(
        "STENTOR____X",
        "1",
        &format!("environment STENTOR____X: .x: has an empty part in its name{names}"),
    );
}

#[test]
fn other_host_is_a_domain_or_address() {
    let check = |other: &str, expected: Option<&str>| match parse(
        &format!("{HOST}see_other_host = '{other}'\n"),
        &[],
    ) {
        Ok(config) => assert_eq!(config.hosts[0].see_other_host.as_deref(), expected, "{other}"),
        Err(diagnostic) => {
            let start = format!("/etc/s.toml:5:18: host.0.see_other_host: is {other:?}; allowed: a host");
            assert!(expected.is_none() && diagnostic.starts_with(&start), "{other}: {diagnostic}");
        }
    };
    for other in
        ["xmpp.example.org", "xmpp.example.org:5222", "192.0.2.7:1", "[2001:db8::7]", "[2001:db8::7]:65535"]
    {
        check(other, Some(other));
    }
    check("XMPP.Example.org:05222", Some("xmpp.example.org:5222"));
    let no_host = "|:5222|example.org:|example.org:0|example.org:65536|example.org:5222:5222|2001:db8::7|\
                   [2001:db8::7|juliet@example.org|example.org/x|a b|xmpp://example.org";
    for other in no_host.split('|') {
        check(other, None);
    }
}

#[test]
fn relative_paths_start_at_file_or_data_folder() {
    let config = parse(&format!("data = '/var/lib/stentor'\n{HOST}"), &[]).expect("no mistakes");
    assert_eq!(config.store.path, Path::new("/var/lib/stentor/store"));
    assert_eq!(config.control.socket, Path::new("/var/lib/stentor/control.sock"));
    assert_eq!(config.hosts[0].key, Path::new("/etc/a.key"));
    let config = parse(&format!("{HOST}[control]\nsocket = '/run/s.sock'\n"), &[]).expect("no mistakes");
    assert_eq!(config.store.path, Path::new("/etc/data/store"));
    assert_eq!(config.control.socket, Path::new("/run/s.sock"));
    let long = format!("data = '/{}'\n{HOST}", "d".repeat(100));
    let check = |text: &str, environment: &[(&str, &str)], location: &str| {
        let diagnostic = parse(text, environment).expect_err("too long");
        assert!(diagnostic.starts_with(&format!("{location}: control.socket: is /ddd")), "{diagnostic}");
        assert!(
            diagnostic.contains(" bytes long; allowed: a full path of at most 103 bytes"),
            "{diagnostic}"
        );
    };
    check(&long, &[], "/etc/s.toml:1:8");
    let socket = format!("/{}.sock", "d".repeat(100));
    check(&format!("{HOST}[control]\nsocket = '{socket}'\n"), &[], "/etc/s.toml:6:10");
    check(HOST, &[("STENTOR__CONTROL__SOCKET", &socket)], "environment STENTOR__CONTROL__SOCKET");
}

#[test]
fn reload_reports_settings_that_need_a_restart() {
    let old = parse(HOST, &[]).expect("no mistakes");
    let text = "[[host]]\ndomain = 'example.org'\ncertificate = 'b.crt'\nkey = 'a.key'\nkeep = false\n\
                [[host]]\ndomain = 'example.net'\ncertificate = 'b.crt'\nkey = 'a.key'\n\
                [listen]\nc2s = ['127.0.0.1:5222']\n[limits]\ndepth_max = 20\n";
    let new = parse(text, &[]).expect("no mistakes");
    let diff = Config::diff(&old, &new);
    let names = |changes: &[SettingChange]| {
        let texts =
            changes.iter().map(|change| format!("{}: {} -> {}", change.setting, change.old, change.new));
        texts.collect::<Vec<_>>()
    };
    assert_eq!(
        names(&diff.applied),
        [
            "limits.depth_max: 64 -> 20",
            "host.example.org.certificate: /etc/a.crt -> /etc/b.crt",
            "host.example.org.upload.keep_days: 36500 -> 30",
            "host.example.net: not served -> served"
        ]
    );
    assert_eq!(
        names(&diff.needs_restart),
        ["listen.c2s: [0.0.0.0:5222, [::]:5222] -> [127.0.0.1:5222]", "host.example.org.keep: true -> false",]
    );

    let running = old.reloaded(&new);
    assert_eq!(running.limits, new.limits);
    assert_eq!(running.listen, old.listen);
    // The next reload reports settings again that were not applied, but not the others.
    let again = Config::diff(&running, &new);
    assert_eq!(again.needs_restart, diff.needs_restart);
    assert_eq!(again.applied, []);
    assert_eq!(Config::diff(&new, &new), ConfigDiff::default());
}

#[test]
fn missing_file_is_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("stentor.toml");
    let error = Config::load(&path, &[], SystemTime::now()).expect_err("no file");
    assert_matches!(error, ConfigError::Unreadable { .. }, "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_096, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_text_is_read_without_panic(text in any::<String>(), name in "[A-Z0-9_]{0,12}", value in any::<String>()) {
        fuzz::config(format!("{name}={value}\n{text}").as_bytes());
    }

    #[test]
    fn damaged_example_causes_no_panic(
        at in 0..EXAMPLE.len(), length in 0..40_usize, put in "[\\[\\]='\"a-z0-9\n.#é]{0,6}",
    ) {
        static ALL_SETTINGS: LazyLock<String> = LazyLock::new(|| {
            EXAMPLE.lines().map(|line| uncommented(line).unwrap_or(line)).collect::<Vec<_>>().join("\n")
        });
        let mut bytes = ALL_SETTINGS.clone().into_bytes();
        let at = at.min(bytes.len());
        let end = (at + length).min(bytes.len());
        bytes.splice(at..end, put.bytes());
        bytes.insert(0, b'\n');
        fuzz::config(&bytes);
    }
}
