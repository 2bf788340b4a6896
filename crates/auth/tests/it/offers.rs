//! The mechanisms that the server offers, and how it announces them.

use stentor_auth::{
    ChannelBindingType, ChannelBindings, HashAlgorithm, MechanismFamily, MechanismOffer, SaslSettings,
    StreamSecurity,
};

fn tls(exporter: bool, end_point: bool) -> StreamSecurity {
    let bindings = ChannelBindings::new(exporter.then_some([1; 32]), end_point.then(|| vec![2; 32]));
    StreamSecurity::Tls { bindings, client: None }
}

fn settings_with(families: &[MechanismFamily]) -> SaslSettings {
    SaslSettings { families: families.to_vec(), ..SaslSettings::default() }
}

#[test]
fn mechanisms_are_offered_in_preferred_order() {
    let check = |settings: &SaslSettings, security: StreamSecurity, expected: &[&str]| {
        let offer = MechanismOffer::new(settings, "example.org", security);
        let names: Vec<_> = offer.mechanisms().iter().map(|mechanism| mechanism.name()).collect();
        assert_eq!(names, expected, "{settings:?}");
    };
    let default = SaslSettings::default();
    let plus = ["SCRAM-SHA-512-PLUS", "SCRAM-SHA-256-PLUS", "SCRAM-SHA-1-PLUS"];
    let bare = ["SCRAM-SHA-512", "SCRAM-SHA-256", "SCRAM-SHA-1"];
    check(&default, StreamSecurity::Clear, &[]);
    check(&default, tls(true, true), &[plus, bare].concat());
    check(&default, tls(true, false), &[plus, bare].concat());
    check(&default, tls(false, true), &[plus, bare].concat());
    check(&default, tls(false, false), &bare);
    let settings = SaslSettings { channel_binding: false, ..SaslSettings::default() };
    check(&settings, tls(true, true), &bare);
    let settings = settings_with(&[
        MechanismFamily::Scram(HashAlgorithm::Sha512),
        MechanismFamily::Scram(HashAlgorithm::Sha256),
        MechanismFamily::Plain,
    ]);
    check(&settings, tls(false, false), &["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]);
    check(&settings, StreamSecurity::Clear, &[]);
    check(
        &settings_with(&[MechanismFamily::Scram(HashAlgorithm::Sha1)]),
        tls(true, true),
        &["SCRAM-SHA-1-PLUS", "SCRAM-SHA-1"],
    );
    // RFC 6120 6.3.3: the server lists mechanisms in order of preference. The operator sets that order.
    let settings = settings_with(&[
        MechanismFamily::Plain,
        MechanismFamily::Scram(HashAlgorithm::Sha1),
        MechanismFamily::Scram(HashAlgorithm::Sha512),
    ]);
    check(&settings, tls(false, false), &["PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-512"]);
    let bound = ["PLAIN", "SCRAM-SHA-1-PLUS", "SCRAM-SHA-512-PLUS", "SCRAM-SHA-1", "SCRAM-SHA-512"];
    check(&settings, tls(true, true), &bound);
    let settings = settings_with(&[
        MechanismFamily::Scram(HashAlgorithm::Sha256),
        MechanismFamily::Plain,
        MechanismFamily::Scram(HashAlgorithm::Sha1),
    ]);
    let bound = ["SCRAM-SHA-256-PLUS", "SCRAM-SHA-1-PLUS", "SCRAM-SHA-256", "PLAIN", "SCRAM-SHA-1"];
    check(&settings, tls(true, true), &bound);
}

/// XEP-0440: the server announces channel binding types if one of the offered mechanisms uses them.
#[test]
fn channel_bindings_are_announced_if_usable() {
    use ChannelBindingType::{TlsExporter, TlsServerEndPoint};
    let check = |settings: &SaslSettings, security: StreamSecurity, expected: &[ChannelBindingType]| {
        assert_eq!(MechanismOffer::new(settings, "example.org", security).channel_bindings(), expected);
    };
    let default = SaslSettings::default();
    check(&default, tls(true, true), &[TlsExporter, TlsServerEndPoint]);
    check(&default, tls(false, true), &[TlsServerEndPoint]);
    check(&default, tls(true, false), &[TlsExporter]);
    check(&default, tls(false, false), &[]);
    check(&default, StreamSecurity::Clear, &[]);
    check(&SaslSettings { channel_binding: false, ..SaslSettings::default() }, tls(true, true), &[]);
    check(&settings_with(&[MechanismFamily::Plain]), tls(true, true), &[]);
}

#[test]
fn offer_is_written_as_stream_features() {
    let check = |settings: SaslSettings, security: StreamSecurity, expected: &str| {
        let mut out = String::new();
        MechanismOffer::new(&settings, "example.org", security).write_features(&mut out);
        assert_eq!(out, expected);
    };
    let settings = || settings_with(&[MechanismFamily::Scram(HashAlgorithm::Sha256), MechanismFamily::Plain]);
    check(settings(), StreamSecurity::Clear, "");
    check(
        settings(),
        tls(false, false),
        "<mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><mechanism>SCRAM-SHA-256</mechanism>\
         <mechanism>PLAIN</mechanism></mechanisms>",
    );
    check(
        settings(),
        tls(true, true),
        "<sasl-channel-binding xmlns='urn:xmpp:sasl-cb:0'><channel-binding type='tls-exporter'/>\
         <channel-binding type='tls-server-end-point'/></sasl-channel-binding>\
         <mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><mechanism>SCRAM-SHA-256-PLUS</mechanism>\
         <mechanism>SCRAM-SHA-256</mechanism><mechanism>PLAIN</mechanism></mechanisms>",
    );
}
