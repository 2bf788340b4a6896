//! The data of Prosody and Snikket.

use crate::records::{folder_with, pieces, pieces_by_kind, pieces_in_sql};
use serde_json::{Value, json};
use stentor_import::{ImportOptions, ImportSource, read};

#[test]
fn prosody_folder_and_sqlite_give_same_records() {
    let note = r#"{ "a<"; name = "note"; attr = { xmlns = "urn:n"; ["urn:x\001mood"] = "\195\169" } }"#;
    let files = [
        (
            "a%2eexample/roster/b%2ec.dat",
            r#"return { ["d@e"] = { subscription = "to"; groups = { G = true } };
            [false] = { pending = { ["f@g"] = true } } }"#,
        ),
        ("a%2eexample/private/b%2ec.dat", &format!("return {{ note = {note} }}")),
        ("a%2eexample/vcard/b%2ec.dat", r#"return { { "B"; name = "FN" }; name = "vCard" }"#),
        ("a%2eexample/roles/b%2ec.dat", "return { admin = true }"),
    ];
    let (of_folder, report) = pieces(&files, "").unwrap();
    let xml = pieces_by_kind(&of_folder, "b.c@a.example", "private");
    assert_eq!(xml, ["<note xmlns='urn:n' xmlns:ns0='urn:x' ns0:mood='é'>a&lt;</note>"]);
    assert_eq!(report.left_out["Prosody's store roles is not read"].names, ["b.c@a.example"]);

    let rows = r#"CREATE TABLE prosody (host, user, store, key, type, value); INSERT INTO prosody VALUES
        ('a.example', 'b.c', 'roster', 'd@e', 'json', '{"subscription":"to","groups":{"G":true}}'),
        ('a.example', 'b.c', 'private', 'note', 'json',
            '{"name":"note","attr":{"xmlns":"urn:n","urn:x\u0001mood":"é"},"__array":["a<"]}'),
        ('a.example', 'b.c', 'vcard', 'name', 'string', 'vCard'),
        ('a.example', 'b.c', 'vcard', '', 'json', '[{"name":"FN","__array":["B"]}]'),
        ('a.example', 'b.c', 'roster', '', 'json', '{"__hash":[false,{"pending":{"f@g":true}}]}')"#;
    assert_eq!(pieces_in_sql(rows, &[]).unwrap().0, of_folder);
}

const ACCOUNT: &str = "return { password = 'x' }";

#[test]
fn role_for_private_messages_in_prosody_keeps_its_meaning() {
    for (role, senders) in [
        ("visitor", "anyone"),
        ("participant", "participants"),
        ("moderator", "moderators"),
        ("none", "none"),
    ] {
        let room = format!("return {{ _data = {{ persistent = true, allow_pm = '{role}' }} }}");
        let files = [("h/accounts/a.dat", "return { password = 'x' }"), ("rooms%2eh/config/hall.dat", &room)];
        let (all, _) = pieces(&files, "").unwrap();
        let settings = pieces_by_kind(&all, "hall@rooms.h", "settings");
        assert_eq!(settings[0]["fields"]["muc#roomconfig_allowpm"], json!([senders]), "{role}");
    }
}

#[test]
fn single_read_reports_all_damaged_files() {
    let damaged = [("h/archive/a.list", "item({"), ("h/private/a.dat", ""), ("h/roster/a.dat", "\0\0")];
    let folder = folder_with(&[&damaged[..], &[("h/accounts/a.dat", ACCOUNT)]].concat());
    let (spool, report) =
        read(vec![ImportSource::Path(folder.path().into())], &ImportOptions::default(), None, &|_| {})
            .unwrap();
    assert_eq!(spool.added(), 1);
    let error = report.check_damage().unwrap_err().to_string();
    assert!(damaged.iter().all(|(name, _)| error.contains(name)), "{error}");
}

#[test]
fn mod_http_upload_files_are_imported() {
    let list =
        "item({ dir = 'one'; filename = 'winmail.dat' }); item({ filename = '/old/http_upload/two/b.png' });
        item({ dir = '..'; filename = 'secret' });";
    let files = [
        ("h/http_upload/a.list", list),
        ("http_upload/one/winmail.dat", "no Lua"),
        ("http_upload/two/b.png", "b"),
        ("http_upload/three/c.png", "c"),
        ("secret", "s"),
    ];
    let rows = "CREATE TABLE prosody (host, user, store, key, type, value);
        INSERT INTO prosody VALUES ('h', 'a', 'accounts', 'password', 'string', 'x')";
    let of_folder = pieces(&[&files[..], &[("h/accounts/a.dat", ACCOUNT)]].concat(), "");
    for (all, report) in [of_folder.unwrap(), pieces_in_sql(rows, &files).unwrap()] {
        assert_eq!(pieces_by_kind(&all, "a@h", "file"), ["one", "two"]);
        let reasons = ["files: its entry names no file", "files: no list names their owner"];
        assert_eq!(Vec::from_iter(report.left_out.keys()), reasons);
        assert_eq!(report.left_out[reasons[1]].count, 1);
    }
}

#[test]
fn snikket_keeps_circles_and_restrictions() {
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/accounts/b.dat", "return { password = 'x'; expires = 5 }"),
        ("h/account_roles/a.dat", "return { _default = 'prosody:admin' }"),
        ("h/account_roles/b.dat", "return { _default = 'prosody:restricted' }"),
        ("h/group_info/x1.dat", "return { name = 'Our Family'; mucs = { 'r@groups.h' } }"),
        ("h/groups/x1.dat", "return { a = {}; b = {} }"),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    let group = &pieces_by_kind(&all, "our-family@h", "group")[0];
    assert_eq!(json!([group["name"], group["members"]]), json!(["Our Family", { "a@h": null, "b@h": null }]));
    assert_eq!(["a@h", "b@h"].map(|owner| pieces_by_kind(&all, owner, "disabled").len()), [0, 1]);
    assert_eq!(Vec::from_iter(report.changed.values().flat_map(|finding| &finding.names)), ["b@h", "x1@h"]);
    assert_eq!(report.left_out["the key expires of Prosody's store accounts is not read"].names, ["b@h"]);
}

#[test]
fn snikket_keeps_push_filters_and_the_members_whom_a_room_reaches() {
    let registration = |key: &str| {
        format!(
            "return {{ x = {{ jid = 'p'; node = 'n'; filter_unknown = true; muted_jids = {{ ['m@h'] = true }};
                encryption = {{ algorithm = 'aes-128-gcm'; key_base64 = '{key}' }};
                groupchat_rules = {{ ['1@r'] = {{ when = 'always' }}; ['2@r'] = {{ when = 'mentioned'; nick = 'A' }};
                    ['3@r'] = {{ when = 'never' }} }} }} }}"
        )
    };
    let usable = registration("AAAAAAAAAAAAAAAAAAAAAA==");
    let room =
        "return { _data = { persistent = true }; ['a@h'] = 'owner'; ['b@h'] = 'member'; ['c@h'] = 'member';
        ['d@h'] = 'member'; _affiliation_data = {
            ['a@h'] = { reserved_nickname = 'A' }; ['b@h'] = { reserved_nickname = 'B' };
            ['c@h'] = { reserved_nickname = 'C'; offline_delivery = false };
            ['d@h'] = { reserved_nickname = 'D'; offline_delivery = true } } }";
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/accounts/b.dat", ACCOUNT),
        ("h/accounts/c.dat", ACCOUNT),
        ("h/cloud_notify/a.dat", &usable),
        ("h/cloud_notify/b.dat", &registration("AAAA")),
        ("h/cloud_notify/c.dat", &usable),
        ("r/config/1.dat", room),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    let push = &pieces_by_kind(&all, "a@h", "push")[0];
    let extensions: Value = serde_json::from_str(push["tigase"].as_str().unwrap()).unwrap();
    let filters = ["ignores_unknown", "muted", "rooms", "muted_rooms"].map(|name| &extensions[name]);
    assert_eq!(json!(filters), json!([true, ["m@h"], { "1@r": null, "2@r": "A" }, ["3@r"]]));
    assert_eq!(report.left_out["keys of push registrations: it is no key of aes-128-gcm"].names, ["b@h"]);
    let subscribers = pieces_by_kind(&all, "1@r", "room_subscriber");
    assert_eq!(Vec::from_iter(subscribers.iter().map(|subscriber| &subscriber["nick"])), ["A", "D"]);
}

#[test]
fn latest_activity_in_prosody_is_the_logout() {
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/account_activity/a.dat", "return { timestamp = 5 }"),
        ("h/lastlog/a.dat", "return { event = 'login'; timestamp = 6 }"),
        ("h/lastlog2/a.dat", "return { login = { timestamp = 3 }; logout = { timestamp = 4 } }"),
        ("h/lastlog2/gone.dat", "return { logout = { timestamp = 4 } }"),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "last_logout")[0]["at"], 6_000);
    assert_eq!(report.left_out["last logouts: there is no such account"].names, ["gone@h"]);
}
