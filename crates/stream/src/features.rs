//! Stream features (RFC 6120 4.3.2), and the stage after each header.

use std::fmt::Write;
use std::sync::Arc;

use stentor_auth::{MechanismOffer, StreamSecurity, legacy_spelling};
use stentor_xml::{RawElement, XmlLimits};
use stentor_xmpp::{BareJid, StreamCondition, StreamError, ns};

use crate::authentication::AuthenticationStage;
use crate::binding::BindingStage;
use crate::header::ClientStreamHeader;
use crate::settings::{ClientStreamSettings, TlsInfo, VirtualHost};
use crate::stage::{ClientSecurity, ClientStage, ClientStreamContext};
use crate::xep_0388;

/// Responds to the client's header with the server's header and the features of the next stage.
pub(crate) fn header(
    layer: ClientSecurity,
    root: &RawElement<'_>,
    context: &mut ClientStreamContext,
    out: &mut Vec<u8>,
) -> Result<ClientStage, StreamError> {
    let header = ClientStreamHeader::parse(root, context.framing)?;
    let host = Some(&header.to).filter(|to| to.local().is_none() && to.is_bare());
    let host = host.and_then(|to| context.settings.host(to.domain()));
    // RFC 6120 4.9.3.6. Also for addresses that can never be a host here, such as IP addresses.
    let host = host.ok_or(StreamCondition::HostUnknown)?;
    context.lang = header.lang;
    context.open(Some(&host.domain), header.from.as_ref(), out);
    if !header.has_version {
        let text = "Streams before XMPP 1.0 are not supported, because they have neither TLS nor SASL. Use \
             version 1.0.";
        return Err(StreamError::new(StreamCondition::UnsupportedVersion).with_text(text));
    }
    let settings = Arc::clone(&context.settings);
    match layer {
        ClientSecurity::Clear => {
            context.write(out, |out| {
                out.push_str(
                    "<stream:features><starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'><required/>",
                );
                out.push_str("</starttls></stream:features>");
            });
            Ok(ClientStage::Clear(host))
        }
        ClientSecurity::Tls { tls, host: first } => {
            check_host(&host, first.as_ref(), &tls, &settings)?;
            if let Some(other) = &host.see_other_host {
                return Err(StreamCondition::SeeOtherHost(other.clone()).into());
            }
            let security = StreamSecurity::Tls { bindings: tls.bindings, client: tls.client };
            let offer = MechanismOffer::new(&host.authentication, &host.domain, security);
            context.write(out, |out| {
                write_features(
                    out,
                    host.login_limits(settings.unbound_limits),
                    settings.unbound_idle_seconds,
                    |out| {
                        offer.write_features(out);
                        if host.sasl2 {
                            xep_0388::write_feature(&offer, host.stream_management, out);
                        }
                        if host.invitations {
                            for namespace in [ns::INVITED_REGISTRATION, ns::INVITED_REGISTRATION_LEGACY] {
                                let _ = write!(out, "<register xmlns='{namespace}'/>");
                            }
                        }
                        // Apps also look for this feature before they present a token.
                        if host.registration || host.invitations {
                            let _ = write!(out, "<register xmlns='{}'/>", ns::REGISTER_FEATURE);
                        }
                    },
                );
            });
            Ok(ClientStage::Authenticating(Box::new(AuthenticationStage::new(host, offer, header.from))))
        }
        ClientSecurity::Authenticated { host: first, account } => {
            if host.domain != first.domain {
                return Err(host_mismatch_error());
            }
            if header.from.is_some_and(|from| !is_name_of(&from, &account)) {
                return Err(StreamCondition::InvalidFrom.into());
            }
            write_authenticated_features(&host, RemainingFeatures::Binding, context, out);
            Ok(ClientStage::Binding(Box::new(BindingStage::new(host, account))))
        }
    }
}

/// Checks that the header names the same host as before TLS, and the one in the SNI. If the SNI names no host of this
/// server, the client got the default certificate and has accepted it.
fn check_host(
    host: &VirtualHost,
    first: Option<&Arc<VirtualHost>>,
    tls: &TlsInfo,
    settings: &ClientStreamSettings,
) -> Result<(), StreamError> {
    if first.is_some_and(|first| first.domain != host.domain) {
        return Err(host_mismatch_error());
    }
    let by_sni = tls.sni.as_deref().and_then(|name| settings.host(name));
    if by_sni.is_some_and(|named| named.domain != host.domain) {
        let text = "TLS was set up for another domain.";
        return Err(StreamError::new(StreamCondition::HostUnknown).with_text(text));
    }
    Ok(())
}

fn host_mismatch_error() -> StreamError {
    let text = "The 'to' of a stream header must not change on a restart.";
    StreamError::new(StreamCondition::NotAuthorized).with_text(text)
}

/// Writes `<stream:features/>` with the limits of XEP-0478.
fn write_features(
    out: &mut String,
    limits: XmlLimits,
    idle_seconds: Option<u32>,
    features: impl FnOnce(&mut String),
) {
    out.push_str("<stream:features>");
    features(out);
    let _ = write!(
        out,
        "<limits xmlns='{}'><max-bytes>{}</max-bytes>",
        ns::STREAM_LIMITS,
        limits.stanza_bytes_max
    );
    if let Some(seconds) = idle_seconds {
        let _ = write!(out, "<idle-seconds>{seconds}</idle-seconds>");
    }
    out.push_str("</limits></stream:features>");
}

/// The features that an authenticated client can still use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemainingFeatures {
    /// It needs a resource.
    Binding,
    /// It has a resource (XEP-0386), and can enable stream management.
    Management,
    /// It has a resource, and has requested stream management.
    Rest,
}

/// True if the `from` of a header names this account, in either spelling that a login accepts.
pub(crate) fn is_name_of(from: &BareJid, account: &BareJid) -> bool {
    from == account || legacy_spelling(from).as_ref() == Some(account)
}

/// Appends the features of an authenticated client.
pub(crate) fn write_authenticated_features(
    host: &VirtualHost,
    features: RemainingFeatures,
    context: &ClientStreamContext,
    out: &mut Vec<u8>,
) {
    let settings = &context.settings;
    context.write(out, |out| {
        write_features(out, settings.bound_limits, settings.idle_seconds, |out| {
            write_rest(out, host, features)
        });
    });
}

fn write_rest(out: &mut String, host: &VirtualHost, features: RemainingFeatures) {
    if features == RemainingFeatures::Binding {
        let _ = write!(out, "<bind xmlns='{}'/>", ns::BIND);
        // RFC 6121 has removed this request. Clients that still send it learn that it is optional.
        let _ = write!(out, "<session xmlns='{}'><optional/></session>", ns::SESSION);
    }
    if host.stream_management && features != RemainingFeatures::Rest {
        let _ = write!(out, "<sm xmlns='{}'/>", ns::STREAM_MANAGEMENT);
    }
    for feature in &host.features {
        feature.write_to(ns::CLIENT, out);
    }
}
