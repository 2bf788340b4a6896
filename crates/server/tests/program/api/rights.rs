//! Authorization of API calls. The tests loop over the table of operations, so they cover each new one.

use std::assert_matches;
use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use stentor_admin::{AdminRole, FieldKind, InputField, OPERATIONS, OperationEffect, OperationEntry};

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use crate::providers;
use stentor_testkit::checked::{PASSWORD, wait_for};
use stentor_testkit::mock_service::MockService;

/// An input whose addresses are all of `example.org`. With `is_full`, it has the optional addresses too.
fn input(entry: &OperationEntry, is_full: bool) -> Value {
    let schema = entry.input_schema();
    let value = |field: &InputField| {
        let own = &schema["properties"][&field.name];
        let example = own.get("items").unwrap_or(own)["examples"].get(0).cloned();
        if !(field.is_required || is_full && example.is_some() && field.name != "after") {
            return None;
        }
        let value = example.unwrap_or_else(|| match &field.kind {
            FieldKind::Choice(choices) => json!(choices[0]),
            FieldKind::Flag => json!(false),
            FieldKind::Number => json!(1),
            _ => json!("x"),
        });
        Some((field.name.clone(), if field.is_list { json!([value]) } else { value }))
    };
    entry.fields().iter().filter_map(value).collect::<Map<_, _>>().into()
}

/// The addresses of `example.org` in an input or a response.
fn other_tenant_addresses(value: &Value) -> BTreeSet<String> {
    let text = value.to_string().replace("\\n", " ");
    let words = text.split(|character: char| !character.is_alphanumeric() && !"@.".contains(character));
    words.filter(|word| word.contains("example.org")).map(str::to_owned).collect()
}

fn start() -> ApiFixture {
    let api = ApiFixture::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "100000")]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    api
}

/// S180
#[test]
fn every_route_needs_a_valid_token() {
    let api = start();
    let wrong = format!("{}{}", &api.token[..21], "0".repeat(64));
    for entry in OPERATIONS {
        let call = |token: &str| api.call_with_token(token, entry.metadata.name, &input(entry, false)).0;
        assert_eq!(call(""), 401, "{}", entry.metadata.name);
        // After many wrong tokens, the address has to wait.
        assert_matches!(call(&wrong), 401 | 429, "{}", entry.metadata.name);
    }
    let get =
        |path: &str| api.send_raw(&format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"));
    assert_eq!(get("/api/v1/status").0, 405);
    for path in ["/api", "/api/v1/", "/api/v2/status", "/api/v1/openapi.json/../status", "/api/v1//status"] {
        assert_eq!(get(path).0, 404, "{path}");
    }
    let (status, description) = get("/api/v1/openapi.json");
    assert_eq!(status, 200);
    let described: BTreeSet<_> =
        description["paths"].as_object().unwrap().keys().map(|path| path.replace(".page", "")).collect();
    let offered = OPERATIONS.iter().filter(|entry| !entry.metadata.is_local);
    assert_eq!(described, offered.map(|entry| format!("/api/v1/{}", entry.metadata.name)).collect());
    api.stop();
}

/// S181
#[test]
fn each_role_calls_only_its_operations() {
    let api = start();
    for role in [AdminRole::Read, AdminRole::Moderate, AdminRole::Administer] {
        let token = api.token(&format!("--role {role}"));
        for entry in OPERATIONS {
            let metadata = &entry.metadata;
            assert!(
                metadata.role > AdminRole::Read || metadata.effect == OperationEffect::Reads,
                "a reader can call {}",
                metadata.name
            );
            let (status, response) = api.call_with_token(&token, metadata.name, &input(entry, false));
            let is_allowed = role >= metadata.role && !metadata.is_local;
            assert_eq!(status == 403, !is_allowed, "{} as {role}: {status} {response}", metadata.name);
            assert!(
                !matches!(status, 0 | 401 | 429 | 500),
                "{} as {role}: {status} {response}",
                metadata.name
            );
        }
    }
    api.stop();
}

/// S182
#[test]
fn token_of_another_domain_reaches_nothing() {
    let api = start();
    let clients = [JULIET, ROMEO].map(|jid| api.online(jid));
    api.run(&format!("admin add {ROMEO} --role read --domain example.org"));
    api.token("--domain example.org");
    let token = api.token("--role administer --domain example.net");
    let mut forbidden = BTreeSet::new();
    let mut named = BTreeSet::new();
    for (entry, is_full) in OPERATIONS.iter().flat_map(|entry| [(entry, false), (entry, true)]) {
        let name = entry.metadata.name;
        let input = input(entry, is_full);
        let (status, response) = api.call_with_token(&token, name, &input);
        match status {
            403 => {
                forbidden.insert(name);
            }
            // The operation needs an input that its schema does not describe, and has not started.
            400 => {}
            // The token's own refused calls are in the log of its domain, with the addresses that they named.
            _ if name == "audit" => {
                let entries = response["entries"].as_array().into_iter().flatten();
                let mut others = entries.filter(|entry| !entry["by"].to_string().contains(&token[8..20]));
                assert!(others.all(|entry| other_tenant_addresses(entry).is_empty()), "{response}");
            }
            // The operation has limited itself to the token's own domain. With a field for that, its other addresses may
            // be of any domain, such as that of a spammer. Responses can echo those, but name nothing else.
            _ => {
                let is_within_host = !is_full && entry.fields().iter().any(|field| field.name == "host");
                let addresses = other_tenant_addresses(&input);
                assert!(addresses.is_empty() || is_within_host, "{name} {input}: {status} {response}");
                named.extend(addresses);
                assert!(
                    other_tenant_addresses(&response).is_subset(&named),
                    "{name} {input}: {status} {response}"
                );
            }
        }
    }
    for name in
        ["status", "cluster.drain", "domain.remove", "s2s.close", "user.list", "room.post", "token.create"]
    {
        assert!(forbidden.contains(name), "{name}");
    }
    assert!(!api.call("audit", json!({ "domain": "example.org" })).to_string().contains(&token[8..20]));
    drop(clients);
    api.stop();
}

/// S183
#[test]
fn nobody_gains_rights_by_another_account_or_token() {
    let api = start();
    api.run(&format!("admin add {ROMEO} --role administer"));
    let own = api.token("--role administer --domain example.org");
    let moderator = api.token("--role moderate");
    let status = |token: &str, operation: &str, input: Value| api.call_with_token(token, operation, &input).0;
    for (jid, expected) in [(ROMEO, 403), (JULIET, 200)] {
        assert_eq!(status(&own, "user.passwd", json!({ "jid": jid, "password": PASSWORD })), expected);
        assert_eq!(status(&own, "admin.revoke", json!({ "jid": jid })), expected);
        assert_eq!(status(&moderator, "user.disable", json!({ "jid": jid })), expected);
    }
    assert_eq!(status(&own, "room.config", json!({ "room": ROOM, "settings": ["roomsecret=x"] })), 200);
    assert_eq!(
        api.call_with_token(&api.token(""), "room.show", &json!({ "room": ROOM })).1["settings"]
            .get("roomsecret"),
        None
    );
    assert_eq!(status(&own, "user.befriend", json!({ "jid": JULIET, "contact": "a@example.net" })), 403);
    assert_eq!(status(&own, "token.revoke", json!({ "id": &api.token[8..20] })), 404);

    let made = api.call_with_token(&own, "token.create", &json!({ "name": "more", "role": "administer" })).1;
    let rights = api.call_with_token(made["token"].as_str().unwrap(), "whoami", &json!({})).1;
    assert_eq!((&rights["role"], &rights["domain"]), (&json!("administer"), &json!("example.org")));
    assert_eq!(status(made["token"].as_str().unwrap(), "status", json!({})), 403);
    assert_eq!(status(&own, "admin.grant", json!({ "jid": JULIET, "role": "administer" })), 200);
    let mut domains = api.call("admin.list", json!({}));
    domains["entries"].as_array_mut().unwrap().sort_by_key(|entry| entry["jid"].to_string());
    assert_eq!(column(&domains, "domain"), ["example.org", "-"]);
    api.stop();
}

/// S187
#[test]
fn commands_in_a_client_follow_the_role() {
    let api = start();
    let send_request = |jid: &str, kind: &str, payload: &str| {
        let mut client = api.online(jid);
        client.send(&format!("<iq type='{kind}' id='asked' to='example.org'>{payload}</iq>"));
        client.read_until("asked");
        client.read_until("</iq>")
    };
    let items =
        "<query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/>";
    let run = |jid: &str, node: &str, fields: &str| {
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
        send_request(
            jid,
            "set",
            &format!("<command xmlns='http://jabber.org/protocol/commands' node='{node}'>{form}</command>"),
        )
    };
    let list = "http://jabber.org/protocol/admin#get-registered-users-list";
    assert!(
        !send_request(ROMEO, "get", items).contains("admin#") && run(ROMEO, list, "").contains("<forbidden")
    );

    for role in [AdminRole::Read, AdminRole::Moderate, AdminRole::Administer] {
        api.run(&format!("admin add {ROMEO} --role {role} --domain example.org"));
        let menu = send_request(ROMEO, "get", items);
        assert!(menu.contains("urn:stentor:devices#list"), "{menu}");
        for metadata in OPERATIONS.iter().map(|entry| &entry.metadata) {
            let fits = !metadata.is_local
                && !metadata.is_global
                && metadata.part_of.is_none()
                && !matches!(metadata.effect, OperationEffect::Discloses | OperationEffect::Stops);
            assert_eq!(
                menu.contains(&format!("operation#{}'", metadata.name)),
                fits && role >= metadata.role,
                "{}",
                metadata.name
            );
        }
    }
    assert!(run(ROMEO, list, "").contains(JULIET));
    let session = || Some(run(ROMEO, list, "").split_once("sessionid='")?.1.split('\'').next()?.to_owned());
    assert_ne!(session(), session(), "XEP-0050 3.3");
    let other = "<field var='accountjids'><value>a@example.net</value></field>";
    assert!(run(ROMEO, "http://jabber.org/protocol/admin#delete-user", other).contains("<forbidden"));
    assert!(run(ROMEO, "urn:stentor:operation#stop", "").contains("<feature-not-implemented"));

    // The next person with this name does not inherit the role.
    api.run(&format!("user delete {ROMEO}"));
    api.server.ensure_account(ROMEO);
    assert!(run(ROMEO, list, "").contains("<forbidden"));
    assert_eq!(api.call("admin.list", json!({}))["entries"], json!([]));
    api.stop();
}

/// S183
#[test]
fn rights_are_checked_against_every_changed_account() {
    let api = start();
    api.run(&format!("admin add {ROMEO} --role administer"));
    for name in ["nurse", "leaver"] {
        api.server.ensure_account(&format!("{name}@example.org"));
    }
    api.run("user delete leaver@example.org");
    api.run(&format!("group create all@example.org {ROMEO}"));
    let own = api.token("--role administer --domain example.org");
    let moderator = api.token("--role moderate");
    let status = |token: &str, operation: &str, input: Value| api.call_with_token(token, operation, &input).0;
    for (jid, expected) in [(ROMEO, 403), ("nurse@example.org", 200)] {
        assert_eq!(status(&own, "user.befriend", json!({ "jid": JULIET, "contact": jid })), expected);
        assert_eq!(status(&own, "invite", json!({ "contact": jid })), expected);
        assert_eq!(status(&moderator, "invite", json!({ "contact": jid })), 403);
        for (operation, id) in [("group.create", "new"), ("group.add", "all"), ("group.remove", "all")] {
            let input = json!({ "group": format!("{id}@example.org"), "members": [JULIET, jid] });
            assert_eq!(status(&own, operation, input), expected, "{operation}");
        }
    }
    api.stop();
}

/// S183
#[test]
fn removed_name_needs_an_administrator() {
    let api = start();
    api.server.ensure_account("leaver@example.net");
    api.run("user delete leaver@example.net");
    let table = json!({ "file": "jid,password\nleaver@example.net,a\nnew@example.net,b", "dry_run": true });
    wait_for("the name is reserved", || api.call("user.bulk", table.clone())["bad"][0]["line"] == 2);
    let moderator = api.token("--role moderate");
    let status =
        |token, name| api.call_with_token(token, "invite", &json!({ "host": "example.net", "name": name })).0;
    assert_eq!(
        [status(&moderator, "leaver"), status(&moderator, "new"), status(&api.token, "leaver")],
        [403, 200, 200]
    );
    api.stop();
}

/// S183
#[test]
fn moderator_cannot_hand_an_account_over() {
    let api = start();
    let service = MockService::start();
    providers::configure(&api.server, &format!("provider = 'http'\nhttp.url = '{}'", service.url), "");
    assert_eq!(
        api.call("user.bulk", json!({ "file": "name\nann\nbob", "host": "example.net" }))["created"],
        2
    );
    for (id, expected) in [(1, "<success"), (2, "account-disabled")] {
        service.respond_always(200, &json!({ "allow": true, "id": id }).to_string());
        assert!(providers::plain(&api.server, "ann@example.net", PASSWORD).1.contains(expected));
    }
    let moderator = api.token("--role moderate");
    let ann = json!({ "jid": "ann@example.net" });
    assert_eq!(api.call_with_token(&moderator, "user.enable", &ann).0, 403);
    api.call_with_token(&moderator, "user.unban", &ann);
    assert!(providers::plain(&api.server, "ann@example.net", PASSWORD).1.contains("account-disabled"));
    api.call("user.enable", ann);
    api.stop();
}

/// S183
#[test]
fn token_expires_no_later_than_its_creator() {
    let api = ApiFixture::start(&[]);
    let first = api.call("token.create", json!({ "name": "a", "role": "administer", "days": 2 }));
    let end = |days: Value| {
        let input = json!({ "name": "b", "days": days });
        api.call_with_token(first["token"].as_str().unwrap(), "token.create", &input).1["expires"].clone()
    };
    assert!(
        first["expires"].is_string()
            && end(Value::Null) == first["expires"]
            && end(json!(3)) == first["expires"]
    );
    assert!(end(json!(1)).as_str() < first["expires"].as_str());
    api.stop();
}

#[test]
fn standard_command_serves_its_domain_and_each_address() {
    let api = start();
    api.server.ensure_account("ann@example.net");
    api.run(&format!("admin add {ROMEO} --role administer"));
    let [mut romeo, mut juliet, ann] = [ROMEO, JULIET, "ann@example.net"].map(|jid| api.online(jid));
    let mut run = |node: &str, field: &str, values: &[&str]| {
        let values: String = values.iter().map(|value| format!("<value>{value}</value>")).collect();
        romeo.send(&format!(
            "<iq type='set' id='asked' to='example.org'><command xmlns='http://jabber.org/protocol/commands' \
             node='http://jabber.org/protocol/admin#{node}'><x xmlns='jabber:x:data' type='submit'>\
             <field var='{field}'>{values}</field></x></command></iq>"
        ));
        romeo.read_until("asked");
        romeo.read_until("</iq>")
    };
    assert!(run("announce", "announcement", &["Prices rise"]).contains("accounts reached: 2"));
    let online = run("get-online-users-list", "max_items", &["25"]);
    assert!(online.contains(JULIET) && !online.contains("ann@"), "{online}");
    let response = run("end-user-session", "accountjids", &["away@example.org", JULIET]);
    assert!(response.contains("<item-not-found") && response.contains("away@example.org: "), "{response}");
    juliet.read_until("</stream:error>");
    drop((romeo, juliet, ann));
    api.stop();
}
