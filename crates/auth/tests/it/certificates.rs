//! Client certificates for EXTERNAL, and server certificates for channel binding.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

use rcgen::string::Ia5String;
use rcgen::{
    CertificateParams, CustomExtension, DnType, KeyPair, OtherNameValue, SanType, SignatureAlgorithm,
};
use sha2::{Digest, Sha256, Sha384};
use std::assert_matches;
use stentor_auth::{
    CertificateError, ChannelBindings, ClientIdentities, Credential, CredentialLookup, LoginRefusal,
    Mechanism, MechanismOffer, SaslExchange, SaslFailure, SaslSettings, SaslStep, ServerNonce, ServerSecret,
    StreamSecurity, tls_server_end_point,
};

const XMPP_ADDR: [u64; 9] = [1, 3, 6, 1, 5, 5, 7, 8, 5];

fn address(address: &str) -> SanType {
    SanType::OtherName((XMPP_ADDR.to_vec(), OtherNameValue::Utf8String(address.to_owned())))
}

fn certificate(common_name: &str, names: Vec<SanType>) -> Vec<u8> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.subject_alt_names = names;
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
}

fn offer(der: &[u8]) -> MechanismOffer {
    let client = Some(ClientIdentities::from_certificate(der, []).unwrap());
    let bindings = ChannelBindings::default();
    MechanismOffer::new(&SaslSettings::default(), "example.org", StreamSecurity::Tls { bindings, client })
}

/// Logs in by EXTERNAL, with these names in the certificate and this authorization identity. Returns the account.
fn log_in(names: Vec<SanType>, authzid: &str) -> Result<String, SaslFailure> {
    let offer = offer(&certificate("user@example.org", names));
    let nonce = ServerNonce::from_random([0; 18]);
    let mut exchange = SaslExchange::start(&offer, "EXTERNAL", nonce, &ServerSecret::new([0; 32]))?;
    assert_eq!(offer.mechanisms()[0], Mechanism::External);
    match exchange.on_initial_response(Some(authzid.as_bytes())) {
        SaslStep::NeedCredentials { identity } => {
            match exchange.on_credentials(Ok(CredentialLookup::Account(Credential::default()))) {
                SaslStep::Success { identity: authorized, data: None } if authorized == identity => {
                    Ok(identity.as_str().to_owned())
                }
                step => panic!("{step:?}"),
            }
        }
        SaslStep::Failure(refusal) => Err(refusal.condition()),
        step => panic!("{step:?}"),
    }
}

#[test]
fn certificate_address_selects_the_account() {
    let check = |names: &[&str], authzid: &str, expected: Result<&str, SaslFailure>| {
        let names: Vec<_> = names.iter().map(|name| address(name)).collect();
        assert_eq!(log_in(names.clone(), authzid), expected.map(str::to_owned), "{names:?} {authzid:?}");
    };
    let user = Ok("user@example.org");
    check(&["user@example.org"], "", user);
    check(&["user@example.org"], "user@example.org", user);
    check(&["User@Example.ORG"], "USER@example.org", user);
    check(&["user@example.org", "user@example.org"], "", user);
    check(&["user@example.org", "other@example.org"], "user@example.org", user);
    check(&["user@example.org", "user@example.net"], "", user);
    // XEP-0178 2: the certificate has several addresses, and the client names none of them.
    check(&["user@example.org", "other@example.org"], "", Err(SaslFailure::InvalidAuthzid));
    check(&["user@example.org"], "other@example.org", Err(SaslFailure::InvalidAuthzid));
    check(&["user@example.org"], "user@example.org/resource", Err(SaslFailure::InvalidAuthzid));
    check(&["user@example.org"], "user", Err(SaslFailure::InvalidAuthzid));
    check(&["user@example.org", "user@example.net"], "user@example.net", Err(SaslFailure::InvalidAuthzid));
    check(&["user@example.org"], "user@example.org\0", Err(SaslFailure::InvalidAuthzid));
    // The certificate names no account of this host, so EXTERNAL is not offered. The Common Name is
    // `user@example.org` in each of these rows.
    let not_offered = Err(SaslFailure::InvalidMechanism);
    check(&[], "", not_offered);
    check(&[], "user@example.org", not_offered);
    check(&["user@example.net"], "", not_offered);
    check(&["example.org"], "", not_offered);
    check(&["user@example.org/resource"], "", not_offered);
    check(&["user@example.org\0.example.net"], "", not_offered);
    check(&["user@example.org@example.net"], "", not_offered);
    check(&[""], "", not_offered);
}

#[test]
fn only_xmpp_addresses_name_an_account() {
    let text = |text: &str| Ia5String::try_from(text).unwrap();
    let other_kind = SanType::OtherName((
        vec![1, 3, 6, 1, 4, 1, 311, 20, 2, 3],
        OtherNameValue::Utf8String("user@example.org".to_owned()),
    ));
    let names = vec![
        SanType::Rfc822Name(text("user@example.org")),
        SanType::DnsName(text("example.org")),
        SanType::URI(text("xmpp:user@example.org")),
        other_kind,
    ];
    assert_eq!(log_in(names, "user@example.org"), Err(SaslFailure::InvalidMechanism));
}

/// CVE-2025-59154: the subject contains text that looks like another person's Common Name.
#[test]
fn common_name_does_not_identify_an_account() {
    for common_name in ["user@example.org", "CN=admin@example.org,", "OU=\"CN=admin\""] {
        let offer = offer(&certificate(common_name, vec![]));
        assert!(!offer.mechanisms().contains(&Mechanism::External), "{common_name}");
    }
}

#[test]
fn missing_account_is_refused() {
    let offer = offer(&certificate("", vec![address("user@example.org")]));
    let begin = || {
        let nonce = ServerNonce::from_random([0; 18]);
        SaslExchange::start(&offer, "EXTERNAL", nonce, &ServerSecret::new([0; 32])).unwrap()
    };
    let mut exchange = begin();
    assert_matches!(exchange.on_initial_response(None), SaslStep::Challenge(data) if data.is_empty());
    assert_matches!(exchange.on_response(b""), SaslStep::NeedCredentials { .. });
    assert_matches!(
        exchange.on_credentials(Ok(CredentialLookup::not_found())),
        SaslStep::Failure(LoginRefusal::UnknownAccount)
    );
}

/// An otherName of the right type names an account only if its value is exactly one tagged UTF8String.
#[test]
fn malformed_address_names_no_account() {
    let certificate_with = |value: &[u8]| {
        let oid = [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x08, 0x05];
        let tlv = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
        let names = tlv(0x30, &tlv(0xa0, &[&oid, value].concat()));
        let mut params = CertificateParams::default();
        params.custom_extensions.push(CustomExtension::from_oid_content(&[2, 5, 29, 17], names));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    };
    let check = |value: &[u8], is_user: bool| {
        let offer = offer(&certificate_with(value));
        assert_eq!(offer.mechanisms().contains(&Mechanism::External), is_user, "{value:02x?}");
    };
    check(b"\xa0\x0a\x0c\x08u@host.a", false);
    check(b"\xa0\x0f\x0c\x0du@example.org", true);
    check(b"\x0c\x0du@example.org", false); // No tag.
    check(b"\xa1\x0f\x0c\x0du@example.org", false); // Another tag.
    check(b"\xa0\x0f\x16\x0du@example.org", false); // IA5String.
    check(b"\xa0\x0f\x04\x0du@example.org", false); // OCTET STRING.
    check(b"\xa0\x11\x0c\x0du@example.org\x05\x00", false); // Something after it.
    check(b"\xa0\x0f\x0c\x0du@example.org\x05\x00", false);
    check(b"\xa0\x0f\x0c\x0du@exa\xffple.org", false);
    check(b"\xa0\x0f\x0c\x0eu@example.org", false); // Too short.
    check(b"", false);
}

#[test]
fn malformed_certificate_is_refused() {
    let der = certificate("", vec![address("user@example.org")]);
    let check = |der: &[u8], expected: CertificateError| {
        assert_eq!(ClientIdentities::from_certificate(der, []), Err(expected));
    };
    check(b"", CertificateError::Malformed);
    check(&der[..der.len() - 1], CertificateError::Malformed);
    check(&[der.as_slice(), b"\0"].concat(), CertificateError::Malformed);
    let many =
        |count| certificate("", (0..count).map(|i| address(&format!("user{i}@example.org"))).collect());
    assert!(ClientIdentities::from_certificate(&many(64), []).is_ok());
    check(&many(65), CertificateError::TooMany);
}

/// RFC 5929 4.1.
#[test]
fn server_end_point_uses_the_signature_hash() {
    let check = |algorithm: &'static SignatureAlgorithm, hash: fn(&[u8]) -> Option<Vec<u8>>| {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let params = CertificateParams::new(["example.org".to_owned()]).unwrap();
        let der = params.self_signed(&key).unwrap().der().to_vec();
        assert_eq!(tls_server_end_point(&der), hash(&der), "{algorithm:?}");
    };
    check(&rcgen::PKCS_ECDSA_P256_SHA256, |der| Some(Sha256::digest(der).to_vec()));
    check(&rcgen::PKCS_ECDSA_P384_SHA384, |der| Some(Sha384::digest(der).to_vec()));
    check(&rcgen::PKCS_ED25519, |_| None);
    assert_eq!(tls_server_end_point(b"no certificate"), None);
}

#[test]
fn common_name_is_used_only_for_hosts_that_enable_it() {
    let read = |name, names, domains: &[&str]| {
        ClientIdentities::from_certificate(&certificate(name, names), domains.iter().copied()).unwrap()
    };
    let here = &["example.org"];
    let no_identities = ClientIdentities::default();
    let account = |jid| read("", vec![address(jid)], &[]);
    assert_eq!(read("Sensor-17", vec![], here), account("sensor-17@example.org"));
    assert_eq!(read("sensor@example.org", vec![], here), account("sensor@example.org"));
    assert_eq!(read("sensor", vec![], &[]), no_identities);
    for name in ["", "two words", "sensor@other.example", "sensor/part", "admin@example.org/x", "admin\0"] {
        assert_eq!(read(name, vec![], here), no_identities, "{name}");
    }
    assert_eq!(read("admin", vec![address("sensor@other.example")], here), account("sensor@other.example"));
    assert_eq!(
        read("admin", vec![address("example.org")], here),
        no_identities,
        "even an address that is no account"
    );
}
