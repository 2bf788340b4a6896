//! Certificates that other servers may present, and the domains that they prove (S078, S079 of docs/security.md). The
//! result is the same whichever side connected.

use super::domain_verifier;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CustomExtension, DnType,
    ExtendedKeyUsagePurpose as Usage, GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints, OtherNameValue,
    SanType, date_time_ymd,
};
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;

const XMPP_ADDRESS: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 8, 5];

struct TestIssuer {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

fn new_ca(name: &str, by: Option<&TestIssuer>, change: impl FnOnce(&mut CertificateParams)) -> TestIssuer {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    let key = KeyPair::generate().expect("a key");
    let certificate = match by {
        None => params.self_signed(&key),
        Some(by) => params.signed_by(&key, &by.issuer),
    };
    TestIssuer { certificate: certificate.expect("a certificate"), issuer: Issuer::new(params, key) }
}

fn dns(name: &str) -> SanType {
    SanType::DnsName(name.try_into().expect("ASCII"))
}

fn address(jid: &str) -> SanType {
    SanType::OtherName((XMPP_ADDRESS.to_vec(), OtherNameValue::Utf8String(jid.to_owned())))
}

/// A subjectAltName with one SRVName (RFC 4985), which rcgen cannot write.
fn service(name: &str) -> CustomExtension {
    let tagged =
        |tag: u8, content: &[u8]| [&[tag, u8::try_from(content.len()).expect("short")], content].concat();
    let kind = [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x08, 0x07];
    let value = tagged(0xa0, &tagged(0x16, name.as_bytes()));
    let names = tagged(0x30, &tagged(0xa0, &[&kind, &*value].concat()));
    CustomExtension::from_oid_content(&[2, 5, 29, 17], names)
}

/// A certificate with these names, issued by `by`.
fn leaf(by: &TestIssuer, names: Vec<SanType>, change: impl FnOnce(&mut CertificateParams)) -> Certificate {
    let mut params = CertificateParams::default();
    params.subject_alt_names = names;
    params.extended_key_usages = vec![Usage::ServerAuth];
    change(&mut params);
    params.signed_by(&KeyPair::generate().expect("a key"), &by.issuer).expect("a certificate")
}

fn root_store(issuers: &[&TestIssuer]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    for test_issuer in issuers {
        roots.add(test_issuer.certificate.der().clone()).expect("an authority");
    }
    roots
}

fn check(
    case: &str,
    roots: &RootCertStore,
    chain: &[&Certificate],
    domain: &str,
    expected: Result<(), &str>,
) {
    let chain: Vec<CertificateDer<'static>> =
        chain.iter().map(|certificate| certificate.der().clone()).collect();
    match (domain_verifier(Some(&chain), roots)(domain), expected) {
        (Ok(()), Ok(())) => {}
        (Err(why), Err(expected)) if why.contains(expected) => {}
        (found, expected) => panic!("{case}: {found:?} instead of {expected:?}"),
    }
}

/// The name of the case, the certificate's names, the domain to prove, and the expected result.
type NameTestCase = (&'static str, Vec<SanType>, &'static str, Result<(), &'static str>);

const OTHER: Result<(), &str> = Err("is not for");

#[test]
fn only_subject_alternative_names_count() {
    let root = new_ca("Root", None, |_| {});
    let roots = root_store(&[&root]);
    let table: Vec<NameTestCase> = vec![
        ("the name", vec![dns("example.org")], "example.org", Ok(())),
        ("in capitals", vec![dns("EXAMPLE.org")], "example.org", Ok(())),
        ("one of several", vec![dns("a.example"), dns("example.org")], "example.org", Ok(())),
        ("another", vec![dns("example.net")], "example.org", OTHER),
        ("the end of another", vec![dns("notexample.org")], "example.org", OTHER),
        ("its parent's", vec![dns("example.org")], "rooms.example.org", OTHER),
        ("its child's", vec![dns("rooms.example.org")], "example.org", OTHER),
        ("a wildcard", vec![dns("*.example.org")], "rooms.example.org", Ok(())),
        ("a wildcard's parent", vec![dns("*.example.org")], "example.org", OTHER),
        ("two labels for a wildcard", vec![dns("*.example.org")], "a.rooms.example.org", OTHER),
        ("a part of a label", vec![dns("r*.example.org")], "rooms.example.org", OTHER),
        ("a wildcard inside", vec![dns("rooms.*.org")], "rooms.example.org", OTHER),
        ("a wildcard alone", vec![dns("*")], "example", OTHER),
        ("an internationalised name", vec![dns("xn--bcher-kva.example")], "b\u{fc}cher.example", Ok(())),
        ("an XMPP address", vec![address("example.org")], "example.org", Ok(())),
        (
            "an XMPP address with capitals",
            vec![address("B\u{dc}CHER.example")],
            "b\u{fc}cher.example",
            Ok(()),
        ),
        ("a user's address", vec![address("juliet@example.org")], "example.org", OTHER),
        ("another XMPP address", vec![address("example.net")], "example.org", OTHER),
        ("an IP address", vec![SanType::IpAddress([192, 0, 2, 1].into())], "192.0.2.1", Ok(())),
        ("another IP address", vec![SanType::IpAddress([192, 0, 2, 1].into())], "192.0.2.2", OTHER),
        ("no name", vec![], "example.org", OTHER),
    ];
    for (case, names, domain, expected) in table {
        check(case, &roots, &[&leaf(&root, names, |_| {})], domain, expected);
    }
    let common = |params: &mut CertificateParams| {
        params.distinguished_name.push(DnType::CommonName, "example.org");
    };
    check("a common name", &roots, &[&leaf(&root, vec![], common)], "example.org", OTHER);
    let both = leaf(&root, vec![dns("example.net")], common);
    check("a common name beside another", &roots, &[&both], "example.org", OTHER);
    for (case, name, expected) in [
        ("a service", "_xmpp-server.example.org", Ok(())),
        ("a service for clients", "_xmpp-client.example.org", OTHER),
        ("another's service", "_xmpp-server.example.net", OTHER),
    ] {
        let served = leaf(&root, vec![], |params| params.custom_extensions.push(service(name)));
        check(case, &roots, &[&served], "example.org", expected);
    }
}

#[test]
fn expired_or_client_certificate_is_refused() {
    let root = new_ca("Root", None, |_| {});
    let roots = root_store(&[&root]);
    let usages: [(&str, Vec<Usage>, Result<(), &str>); 5] = [
        ("for servers", vec![Usage::ServerAuth], Ok(())),
        ("for both", vec![Usage::ClientAuth, Usage::ServerAuth], Ok(())),
        ("for clients", vec![Usage::ClientAuth], Err("not valid for server authentication")),
        ("for mail", vec![Usage::EmailProtection], Err("not valid for server authentication")),
        ("for whatever", vec![], Ok(())),
    ];
    for (case, usage, expected) in usages {
        let certificate = leaf(&root, vec![dns("example.org")], |params| params.extended_key_usages = usage);
        check(case, &roots, &[&certificate], "example.org", expected);
    }
    let dates = |from: i32, to: i32| {
        leaf(&root, vec![dns("example.org")], |params| {
            params.not_before = date_time_ymd(from, 1, 1);
            params.not_after = date_time_ymd(to, 1, 1);
        })
    };
    check("of before", &roots, &[&dates(2001, 2002)], "example.org", Err("expired"));
    check("of later", &roots, &[&dates(3001, 3002)], "example.org", Err("not valid yet"));
}

#[test]
fn any_path_to_a_trusted_ca_is_accepted() {
    let root = new_ca("Root", None, |_| {});
    let unknown_ca = new_ca("Stranger", None, |_| {});
    let intermediate = new_ca("Between", Some(&root), |_| {});
    let roots = root_store(&[&root]);
    let untrusted = Err("not signed by a CA");
    let names = || vec![dns("example.org")];
    let served = leaf(&intermediate, names(), |_| {});
    check("with its issuer", &roots, &[&served, &intermediate.certificate], "example.org", Ok(()));
    check("without its issuer", &roots, &[&served], "example.org", untrusted);
    let unknown_leaf = leaf(&unknown_ca, names(), |_| {});
    check("a stranger's", &roots, &[&unknown_leaf, &unknown_ca.certificate], "example.org", untrusted);
    check(
        "with a stranger beside",
        &roots,
        &[&served, &unknown_ca.certificate, &intermediate.certificate],
        "example.org",
        Ok(()),
    );
    let expired_ca = new_ca("Old", Some(&root), |params| {
        params.not_before = date_time_ymd(2001, 1, 1);
        params.not_after = date_time_ymd(2002, 1, 1);
    });
    let expired_ca_leaf = leaf(&expired_ca, names(), |_| {});
    check(
        "an issuer of before",
        &roots,
        &[&expired_ca_leaf, &expired_ca.certificate],
        "example.org",
        Err("expired"),
    );
    check(
        "with an old one beside",
        &roots,
        &[&served, &expired_ca.certificate, &intermediate.certificate],
        "example.org",
        Ok(()),
    );
    let mut own = CertificateParams::new(vec!["example.org".to_owned()]).expect("a name");
    own.extended_key_usages = vec![Usage::ServerAuth];
    let own = own.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate");
    check("its own", &roots, &[&own], "example.org", untrusted);
    assert!(domain_verifier(None, &roots)("example.org").is_err_and(|why| why.contains("no certificate")));
    assert!(domain_verifier(Some(&[]), &roots)("example.org").is_err());
}

#[test]
fn certificate_marked_as_a_ca_is_accepted_only_if_it_is_trusted_itself() {
    let named = |params: &mut CertificateParams| params.subject_alt_names = vec![dns("example.org")];
    let own = new_ca("Own", None, named);
    let expired = new_ca("Expired", None, |params| {
        named(params);
        params.not_before = date_time_ymd(2001, 1, 1);
        params.not_after = date_time_ymd(2002, 1, 1);
    });
    let constrained = new_ca("Constrained", None, |params| {
        named(params);
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.net".to_owned())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    let same_name = new_ca("Own", None, named);
    let issued = new_ca("Issued", Some(&own), named);
    let roots = root_store(&[&own, &expired, &constrained]);
    for (case, presented, domain, expected) in [
        ("trusted", &own, "example.org", Ok(())),
        ("for another domain", &own, "example.net", OTHER),
        ("expired", &expired, "example.org", Err("expired")),
        ("outside its constraints", &constrained, "example.org", Err("not signed by a CA")),
        ("with another key", &same_name, "example.org", Err("not signed by a CA")),
        ("issued by a trusted CA", &issued, "example.org", Err("CA:TRUE")),
    ] {
        check(case, &roots, &[&presented.certificate], domain, expected);
    }
}

/// RFC 5280 4.2.1.10
#[test]
fn name_constraints_of_issuers_apply() {
    let root = new_ca("Root", None, |_| {});
    let roots = root_store(&[&root]);
    let constrained = new_ca("Constrained", Some(&root), |params| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.org".to_owned())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    let check = |case, names, domain, expected| {
        check(
            case,
            &roots,
            &[&leaf(&constrained, names, |_| {}), &constrained.certificate],
            domain,
            expected,
        );
    };
    check("within", vec![dns("rooms.example.org")], "rooms.example.org", Ok(()));
    check("without", vec![dns("example.net")], "example.net", Err("not valid"));
    check("by another kind of name", vec![dns("example.org"), address("example.net")], "example.net", OTHER);
}
