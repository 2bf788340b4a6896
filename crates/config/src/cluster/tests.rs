use std::path::Path;

use super::super::{Config, SettingChange, describe_difference, settings_digest};

const HOST: &str = "[[host]]\ndomain = 'example.org'\ncertificate = 'a.crt'\nkey = 'a.key'\n";
const STORE: &str =
    "[store]\nengine = 'postgres'\nurl = 'postgresql://stentor@localhost/stentor'\ntls = 'off'\n";
const CLUSTER: &str = "[cluster]\nid = 'c'\nname = 'a'\nlink = '127.0.0.1:5280'\ngossip = '127.0.0.1:5280'\n\
                       authority = 'ca.crt'\ncertificate = 'a.crt'\nkey = 'a.key'\ngossip_keys = 'keys'\n";

fn parse(text: &str, environment: &[(&str, &str)]) -> Result<Config, String> {
    let environment: Vec<_> = environment.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
    let loaded = Config::parse(Path::new("/etc/s.toml"), text, &environment);
    loaded.map(|loaded| loaded.config).map_err(|error| error.to_string())
}

fn member(change: impl Fn(String) -> String) -> String {
    change(format!("{HOST}{STORE}{CLUSTER}"))
}

#[test]
fn example_configuration_is_valid() {
    let config = parse(include_str!("../../../../config/cluster.toml"), &[]).expect("no mistake");
    let cluster = config.cluster.expect("it is a member");
    assert_eq!((cluster.id.as_str(), cluster.name.as_str(), cluster.weight), ("example", "a", 1));
    assert_eq!(cluster.gossip_keys, Path::new("/etc/cluster/gossip.keys"));
    assert_eq!(config.store.password_file.as_deref(), Some(Path::new("/etc/database.password")));
}

#[test]
fn each_error_names_location_and_allowed_values() {
    let check = |text: &str, expected: &[&str]| {
        let found = parse(&text.replace("HOST\n", HOST), &[]).err().unwrap_or_default();
        assert_eq!(found.lines().collect::<Vec<_>>(), expected, "{text}");
    };
    check(&member(|text| text), &[]);
    check(&format!("{HOST}{STORE}"), &[]);
    check(
        "HOST\n[cluster]\n",
        &[
            "/etc/s.toml:5:1: cluster: lacks id; allowed: 1 to 63 lower-case letters, digits and -, with \
             no - at either end",
            "/etc/s.toml:5:1: cluster: lacks name; allowed: 1 to 63 lower-case letters, digits and -, with \
             no - at either end",
            "/etc/s.toml:5:1: cluster: lacks link; allowed: addresses with a port, such as \
             \"0.0.0.0:5222\" or \"[::]:5222\"",
            "/etc/s.toml:5:1: cluster: lacks gossip; allowed: an address with a port, such as \
             \"10.0.0.1:5281\" or \"[fd00::1]:5281\"",
            "/etc/s.toml:5:1: cluster: lacks authority; allowed: a path",
            "/etc/s.toml:5:1: cluster: lacks certificate; allowed: a path",
            "/etc/s.toml:5:1: cluster: lacks key; allowed: a path",
            "/etc/s.toml:5:1: cluster: lacks gossip_keys; allowed: a path",
            "/etc/s.toml:5:1: cluster: needs a store that all cluster members share; allowed: with engine = \"postgres\" or \"mongodb\" in \
             [store]",
        ],
    );
    check(
        "HOST\n[store]\nengine = 'postgres'\n",
        &["/etc/s.toml:6:10: store.engine: is \"postgres\", but url is missing; allowed: url, such as \
             \"postgresql://stentor@db.example.org:5432/stentor\""],
    );
    check(
        "HOST\n[store]\nurl = 'postgresql://a@b/c'\ntls = 'off'\n",
        &[
            "/etc/s.toml:6:7: store.url: has no effect with the engine \"fjall\"; allowed: with engine = \"postgres\" or \"mongodb\"",
            "/etc/s.toml:7:7: store.tls: has no effect with the engine \"fjall\"; allowed: with engine = \"postgres\" or \"mongodb\"",
        ],
    );
    check(
        &member(|text| text.replace("tls = 'off'\n", "tls = 'off'\nauthority = 'x'\n")),
        &[
            "/etc/s.toml:9:13: store.authority: has no effect with tls = \"off\"; allowed: only one of the two",
        ],
    );
    check(
        &member(|text| text.replace("id = 'c'", "id = 'C1'").replace("name = 'a'", "name = '-a'")),
        &[
            "/etc/s.toml:10:6: cluster.id: is \"C1\"; allowed: 1 to 63 lower-case letters, digits and -, with no - \
             at either end",
            "/etc/s.toml:11:8: cluster.name: is \"-a\"; allowed: 1 to 63 lower-case letters, digits and -, with no - \
             at either end",
        ],
    );
    check(
        &member(|text| {
            text.replace("[cluster]", "[listen]\nc2s = ['0.0.0.0:5222']\n[cluster]")
                .replace("link = '127.0.0.1:5280'", "link = '0.0.0.0:5222'\nadvertise_link = '10.0.0.1:0'")
                .replace("gossip = '127.0.0.1:5280'", "gossip = '[::]:5280'\nweight = 0")
        }),
        &[
            "/etc/s.toml:10:8: listen.c2s: 0.0.0.0:5222 conflicts with 0.0.0.0:5222 of cluster.link; allowed: \
             each address and port once",
            "/etc/s.toml:15:18: cluster.advertise_link: is \"10.0.0.1:0\"; allowed: an address and port that other \
             cluster members can reach, such as \"10.0.0.1:5280\"",
            "/etc/s.toml:16:10: cluster.gossip: is [::]:5280, which other cluster members cannot connect to; allowed: the \
             address of a specific interface, or also set advertise_gossip",
            "/etc/s.toml:17:10: cluster.weight: is 0; allowed: 1 to 1000 shares",
        ],
    );
}

#[test]
fn database_url_must_not_contain_a_password() {
    let check = |url: &str, expected: Option<&str>| {
        let found = parse(&member(|text| text.replace("postgresql://stentor@localhost/stentor", url)), &[]);
        match (found, expected) {
            (Ok(config), None) => assert_eq!(config.store.url.as_deref(), Some(url)),
            (Err(diagnostic), Some(expected)) => {
                assert!(
                    diagnostic.starts_with(&format!("/etc/s.toml:7:7: store.url: {expected}")),
                    "{diagnostic}"
                );
                assert!(!diagnostic.contains("secret"), "{diagnostic}");
            }
            (found, _) => panic!("{url}: {found:?}"),
        }
    };
    check("postgresql://stentor@db.example.org:5432/stentor", None);
    check("postgres://a%20b@[2001:db8::7]/x", None);
    check("postgres://stentor@[2001:db8::7]:5432/x", None);
    check("postgres://stentor@[2001:db8::7]:5432,db.example.org,db2.example.org:5433/x", None);
    check("postgresql://a@b,:5432/x", Some("is \"postgresql://a@b,:5432/x\": the host is missing"));
    check("postgresql://a@b:0,c:1/x", Some("is \"postgresql://a@b:0,c:1/x\": the port is not a number"));
    check(
        "postgresql://stentor:secret@localhost/stentor",
        Some("has a password in it; allowed: postgresql://USER"),
    );
    check("postgresql://stentor:secret@x@localhost/stentor", Some("has a password in it"));
    check("postgresql://a@localhost/stentor?password=secret", Some("has a password in it"));
    check("host=localhost password=secret", Some("does not begin with postgresql://"));
    check("mysql://a@b/c", Some("does not begin with postgresql://"));
    check(
        "postgresql://localhost/stentor",
        Some("is \"postgresql://localhost/stentor\": the user is missing"),
    );
    check("postgresql://a@:5432/x", Some("is \"postgresql://a@:5432/x\": the host is missing"));
    check("postgresql://a@b:0/x", Some("is \"postgresql://a@b:0/x\": the port is not a number"));
    check("postgresql://a@b", Some("is \"postgresql://a@b\": the database name is missing"));
    check(
        "postgresql://a@b/c?sslmode=off",
        Some("is \"postgresql://a@b/c?sslmode=off\": the only supported parameters"),
    );
}

#[test]
fn environment_alone_can_configure_a_member() {
    let config = parse(
        HOST,
        &[
            ("STENTOR__STORE__ENGINE", "postgres"),
            ("STENTOR__STORE__URL", "postgresql://stentor@localhost/stentor"),
            ("STENTOR__CLUSTER__ID", "1"),
            ("STENTOR__CLUSTER__NAME", "2"),
            ("STENTOR__CLUSTER__LINK", "127.0.0.1:0"),
            ("STENTOR__CLUSTER__GOSSIP", "127.0.0.1:0"),
            ("STENTOR__CLUSTER__AUTHORITY", "ca"),
            ("STENTOR__CLUSTER__CERTIFICATE", "c"),
            ("STENTOR__CLUSTER__KEY", "k"),
            ("STENTOR__CLUSTER__GOSSIP_KEYS", "g"),
        ],
    );
    let cluster = config.expect("no mistakes").cluster.expect("a member");
    assert_eq!((cluster.id.as_str(), cluster.name.as_str()), ("1", "2"));
}

#[test]
fn reload_changes_gossip_keys_but_not_membership() {
    let old = parse(&member(|text| text), &[]).expect("no mistakes");
    let new = parse(
        &member(|text| text.replace("'keys'", "'other'").replace("'127.0.0.1:5280'", "'127.0.0.1:1'")),
        &[],
    );
    let new = new.expect("no mistakes");
    let names =
        |changes: &[SettingChange]| changes.iter().map(|change| change.setting.clone()).collect::<Vec<_>>();
    let diff = Config::diff(&old, &new);
    assert_eq!(names(&diff.applied), ["cluster.gossip_keys"]);
    assert_eq!(names(&diff.needs_restart), ["cluster.link", "cluster.gossip"]);
    let running = old.reloaded(&new).cluster.expect("still one");
    assert_eq!((running.gossip_keys.as_path(), running.link.port()), (Path::new("/etc/other"), 5280));

    let alone = parse(HOST, &[]).expect("no mistakes");
    let diff = Config::diff(&old, &alone);
    assert!(names(&diff.needs_restart).contains(&"cluster".to_owned()), "{diff:?}");
    assert_eq!(old.reloaded(&alone).cluster, old.cluster);
}

/// Independent implementations of the documented digest give the same values. They must never change.
#[test]
fn digest_covers_settings_that_must_be_equal() {
    let digest = |text: &str| settings_digest(&parse(text, &[]).expect("no mistakes"));
    let all = digest(&member(|text| text));
    assert_eq!(all, 0x6e3f_193b_41d8_d606);
    let second = "[[host]]\ndomain = 'a.example'\ncertificate = 'a.crt'\nkey = 'a.key'\n";
    assert_eq!(
        digest(&member(|text| format!("{second}{text}"))),
        digest(&member(|text| format!("{text}{second}")))
    );
    for other in [
        member(|text| format!("{second}{text}")),
        member(|text| text.replace("id = 'c'", "id = 'd'")),
        member(|text| text.replace("key = 'a.key'\n[store]", "key = 'a.key'\nkeep = false\n[store]")),
    ] {
        assert_ne!(digest(&other), all);
    }
    for same in [
        member(|text| text.replace("name = 'a'", "name = 'b'").replace("5280", "5290")),
        member(|text| format!("{text}[limits]\nresources_max = 3\n")),
    ] {
        assert_eq!(digest(&same), all);
    }
}

#[test]
fn different_settings_are_named() {
    let parsed = |text: &str| parse(text, &[]).expect("no mistakes");
    let second = "[[host]]\ndomain = 'a.example'\ncertificate = 'a.crt'\nkey = 'a.key'\n";
    let one = member(|text| text);
    let with_keep_off =
        |text: &str| text.replace("key = 'a.key'\n[store]", "key = 'a.key'\nkeep = false\n[store]");
    let two = format!("{second}{one}");
    let unnamed = "the other cluster members have a host that this server lacks, or their profiles, webhooks, scripts or several settings differ";
    for (ours, theirs, expected) in [
        (
            one.clone(),
            with_keep_off(&one),
            "`keep` of the host example.org is true on this cluster member, and false on the others",
        ),
        (
            with_keep_off(&two),
            two.clone(),
            "`keep` of the host example.org is false on this cluster member, and true on the others",
        ),
        (two.clone(), one.clone(), "this cluster member has the host a.example, and the others do not"),
        (one.clone(), two.clone(), unnamed),
        (two, with_keep_off(&one), unnamed),
    ] {
        assert_eq!(describe_difference(&parsed(&ours), settings_digest(&parsed(&theirs))), expected);
    }
}

#[test]
fn mongodb_has_its_own_url_and_limit() {
    let diagnostic = |engine: &str, url: &str, more: &str| {
        let text = format!(
            "[[host]]\ndomain = 'a.example'\ncertificate = 'a.crt'\nkey = 'a.key'\n[store]\nengine = '{engine}'\nurl = '{url}'\n{more}"
        );
        let parsed = Config::parse(Path::new("s.toml"), &text, &[]);
        parsed.err().map(|diagnostics| diagnostics.to_string()).unwrap_or_default()
    };
    for (engine, url, more, expected) in [
        ("mongodb", "mongodb://a@b:1,c/d", "", ""),
        ("mongodb", "mongodb://a@b/d?authSource=admin", "", ""),
        ("mongodb", "mongodb://a@b/d?authSource=admin&w=1", "", "the only supported parameters"),
        ("postgres", "postgres://a@b/d?sslmode=require&channel_binding=require", "", ""),
        ("postgres", "postgres://a@b/d?sslmode=verify-full", "", ""),
        ("postgres", "postgres://a@b/d?sslmode=verify-ca", "authority = 'a.crt'", ""),
        ("postgres", "postgres://a@b/d?sslmode=require", "tls = 'authority'\nauthority = 'a.crt'", ""),
        ("postgres", "postgres://a@b/d?sslmode=verify-ca", "", "authority is not set"),
        ("postgres", "postgres://a@b/d?sslmode=require", "tls = 'off'", "contradicts"),
        ("postgres", "postgres://a@b/d?sslmode=disable", "tls = 'verify'", "contradicts"),
        (
            "mongodb",
            "mongodb://a@b/d",
            "tls = 'authority'\nauthority = 'a.crt'",
            "cannot skip host name verification",
        ),
        ("mongodb", "mongodb://a:secret@b/d", "", "has a password in it"),
        ("mongodb", "mongodb+srv://a@b/d", "", "does not begin with postgresql:// or mongodb://"),
        ("mongodb", "postgresql://a@b/d", "", "does not match the engine \"mongodb\""),
        ("postgres", "mongodb://a@b/d", "", "does not match the engine \"postgres\""),
        ("mongodb", "mongodb://a@b/d", "[limits]\nstanza_bytes_max = 15_000_000", "up to 14680064 bytes"),
    ] {
        let found = diagnostic(engine, url, more);
        assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{url}: {found}");
    }
}
