//! Responses that OpenLDAP and Samba never give, from a scripted server. Like those, it sends only the attributes that a
//! search has asked for.

use ldap3::asn1::{StructureTag, parse_tag};
use std::assert_matches;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;
use crate::{LoginCredentials, LoginSettings, LoginTrace, ProviderLoginError};

/// The operations that respond to one request.
type ScriptedResponse = Vec<Vec<u8>>;

fn tag(id: u8, content: &[u8]) -> Vec<u8> {
    [&[id, 0x82], &(content.len() as u16).to_be_bytes(), content].concat()
}

fn text(text: &str) -> Vec<u8> {
    tag(4, text.as_bytes())
}

fn result(id: u8, code: u8) -> Vec<u8> {
    tag(id, &[tag(10, &[code]), text(""), text("")].concat())
}

fn bound(code: u8) -> ScriptedResponse {
    vec![result(0x61, code)]
}

fn entry(dn: &str, values: &[(&str, &str)]) -> Vec<u8> {
    let values =
        values.iter().map(|(name, value)| tag(0x30, &[text(name), tag(0x31, &text(value))].concat()));
    tag(0x64, &[text(dn), tag(0x30, &values.collect::<Vec<_>>().concat())].concat())
}

fn user_entry(name: &str) -> Vec<u8> {
    entry(&format!("uid={name}"), &[("uid", name), ("entryUUID", name)])
}

fn found(entries: &[Vec<u8>]) -> ScriptedResponse {
    [entries, &[result(0x65, 0)]].concat()
}

/// The attributes that a request asks for, in lower case and without their options. `None` if it is no search.
fn requested_attributes(request: &[u8]) -> Option<Vec<String>> {
    let operation = parse_tag(request).ok()?.1.expect_constructed()?.into_iter().nth(1)?;
    operation
        .expect_constructed()?
        .into_iter()
        .nth(7)?
        .expect_constructed()?
        .into_iter()
        .map(bare_name)
        .collect()
}

fn bare_name(name: StructureTag) -> Option<String> {
    Some(String::from_utf8(name.expect_primitive()?).ok()?.split(';').next()?.to_lowercase())
}

/// An entry with only these attributes. `None` if the operation is no valid entry.
fn with_attributes(operation: &[u8], requested: &[String]) -> Option<Vec<u8>> {
    if operation.first() != Some(&0x64) {
        return None;
    }
    let [dn, attributes] = <[_; 2]>::try_from(parse_tag(operation).ok()?.1.expect_constructed()?).ok()?;
    let mut kept = Vec::new();
    for attribute in attributes.expect_constructed()? {
        let [name, values] = <[_; 2]>::try_from(attribute.expect_constructed()?).ok()?;
        if requested.contains(&bare_name(name.clone())?) {
            let value = values.expect_constructed()?.pop()?.expect_primitive()?;
            kept.extend(tag(0x30, &[tag(4, &name.expect_primitive()?), tag(0x31, &tag(4, &value))].concat()));
        }
    }
    Some(tag(0x64, &[tag(4, &dn.expect_primitive()?), tag(0x30, &kept)].concat()))
}

/// Starts a scripted server, which closes the connection after its last response. Its task returns the requests.
async fn scripted(responses: Vec<ScriptedResponse>) -> (LdapProvider, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut login = LoginSettings { timeout_seconds: 120, ..LoginSettings::default() };
    login.ldap.servers.extend(LdapUrl::parse(&format!("ldap://{}", listener.local_addr().unwrap())));
    login.ldap.schema.disabled_filter.clear();
    login.ldap.schema.group_base = "ou=groups".to_owned();
    let server = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut requests = String::new();
        for (id, response) in (1..).zip(responses) {
            let mut request = Vec::new();
            while parse_tag(&request).is_err() {
                request.push(socket.read_u8().await.unwrap());
            }
            requests += &String::from_utf8_lossy(&request);
            let requested = requested_attributes(&request).unwrap_or_default();
            let messages = response.into_iter().flat_map(|operation| {
                let operation = with_attributes(&operation, &requested).unwrap_or(operation);
                tag(0x30, &[tag(2, &[id]), operation].concat())
            });
            socket.write_all(&messages.collect::<Vec<_>>()).await.unwrap();
        }
        requests
    });
    (LdapProvider::new(&login).unwrap(), server)
}

#[tokio::test]
async fn ranges_of_members_are_read_to_the_end() {
    let start = || {
        let group = entry("cn=all", &[("cn", "all"), ("member;range=0-0", "UID=a")]);
        vec![bound(0), found(&[user_entry("a"), user_entry("b"), user_entry("c")]), found(&[group])]
    };
    let range = |name, member| found(&[entry("cn=all", &[(name, member)])]);
    let rest = vec![range("member;range=1-1", "uid=b"), range("member;range=2-*", "uid=c")];
    let (ldap, server) = scripted([start(), rest].concat()).await;
    let groups = ldap.list("example.org").await.unwrap().groups.unwrap().unwrap();
    assert_eq!(Vec::from_iter(&groups[0].members), ["a", "b", "c"]);
    let requests = server.await.unwrap();
    assert!(requests.contains("member;range=1-*") && requests.contains("member;range=2-*"));

    for rest in [range("member;range=0-0", "uid=a"), found(&[])] {
        let (ldap, _) = scripted([start(), vec![rest]].concat()).await;
        let failure = ldap.list("example.org").await.unwrap().groups.unwrap().unwrap_err();
        assert!(failure.0.ends_with("did not send all members of cn=all"), "{failure}");
    }
}

#[tokio::test]
async fn listing_without_a_proper_end_is_an_error() {
    for (response, expected) in [
        (vec![user_entry("a")], "closed the connection"),
        (vec![user_entry("a"), result(0x65, 3)], "time limit"),
        (vec![result(0x65, 10)], "referrals are not followed"),
        (found(&[]), "nobody below"),
        (found(&[entry("uid=a", &[("uid", "a")])]), "uid=a has no readable entryUUID"),
        (found(&[user_entry("a"), tag(0x64, &[])]), "not valid LDAP"),
        (vec![user_entry("a"), tag(0x65, &[])], "not valid LDAP"),
    ] {
        let (ldap, _) = scripted(vec![bound(0), response]).await;
        let failure = ldap.list("example.org").await.unwrap_err();
        assert!(failure.0.contains(expected), "{failure}");
    }
}

#[tokio::test]
async fn directory_failure_is_not_a_wrong_password() {
    let search = || found(&[user_entry("a")]);
    for (responses, secret, expected) in [
        (vec![bound(0), search(), bound(0)], "p", "yes"),
        (vec![bound(0), search(), bound(0)], "", "no"),
        (vec![bound(0), search(), bound(49)], "p", "no"),
        (vec![bound(0), found(&[user_entry("á")]), found(&[user_entry("b")])], "p", "no"),
        (vec![bound(0), found(&[]), found(&[])], "p", "later"),
        (vec![bound(0), search(), bound(52)], "p", "later"),
        (vec![bound(0), search(), vec![]], "p", "later"),
        (vec![bound(0), vec![result(0x65, 32)]], "p", "later"),
        (vec![bound(49)], "p", "later"),
        (vec![vec![tag(0x61, &[])]], "p", "later"),
    ] {
        let (ldap, _) = scripted(responses).await;
        let verdict = ldap
            .verify(
                LoginCredentials { user: Some("a"), domain: "example.org", secret },
                &mut LoginTrace::default(),
            )
            .await;
        let word = match &verdict {
            Ok(_) => "yes",
            Err(ProviderLoginError::Denied(_)) => "no",
            Err(ProviderLoginError::Expired(_)) => "expired",
            Err(ProviderLoginError::Unavailable(_)) => "later",
        };
        assert_eq!(word, expected, "{verdict:?}");
    }
}

/// S188
#[tokio::test]
async fn deeply_nested_response_is_an_outage() {
    let deep = (0..15_000).fold(Vec::new(), |inner, _| tag(0x30, &inner));
    let login = LoginCredentials { user: Some("a"), domain: "a.example", secret: "p" };
    for (starttls, expected) in [(StartTlsPolicy::Never, "levels deep"), (StartTlsPolicy::Always, "bytes")] {
        let (ldap, _server) = scripted(vec![vec![deep.clone()]]).await;
        let ldap = LdapSettings { starttls, ..ldap.settings().clone() };
        let ldap =
            LdapProvider::new(&LoginSettings { ldap, timeout_seconds: 120, ..LoginSettings::default() })
                .unwrap();
        let found = ldap.verify(login, &mut LoginTrace::default()).await;
        assert_matches!(&found, Err(ProviderLoginError::Unavailable(why)) if why.0.contains(expected));
    }
}
