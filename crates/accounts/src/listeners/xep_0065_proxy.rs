//! XEP-0065 SOCKS5 Bytestreams, version 1.8.2: the proxy, for the clients of this server's accounts. The member that
//! serves the requester's account names itself as the stream host, so both sides connect to one member. Not here: UDP (8).

use crate::user::{
    AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget, ProtocolFeature,
};
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, StanzaCondition, is_guest, ns};

/// Handles requests to the proxy.
#[derive(Default)]
pub(crate) struct BytestreamProxyListener;

impl AccountListener for BytestreamProxyListener {
    const FEATURES: &[ProtocolFeature] = &[ProtocolFeature::named("XEP-0065", "SOCKS5 Bytestreams", "1.8.2")];

    fn handle_iq(
        account: &mut AccountView<'_, Self>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let is_about_proxy = request.kind == IqType::Get && request.payload.attribute("node").is_none();
        if iq_target != IqTarget::Proxy {
            return None;
        }
        Some(match request.payload.namespace() {
            ns::DISCO_INFO if is_about_proxy => {
                let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
                let query = identity.attr("category", "proxy").attr("type", "bytestreams").close();
                Ok(HandlerResponse::Payload(
                    with_features(query, [ns::DISCO_INFO, ns::DISCO_ITEMS, ns::BYTESTREAMS]).build(),
                ))
            }
            ns::DISCO_ITEMS if is_about_proxy => {
                Ok(HandlerResponse::Payload(ElementBuilder::new("query", ns::DISCO_ITEMS).build()))
            }
            // 4: anybody can be a guest.
            ns::BYTESTREAMS if request.origin.client().is_none() || is_guest(account.jid()) => {
                Err(StanzaCondition::Forbidden.into())
            }
            ns::BYTESTREAMS => {
                account.out.call(request.stanza.clone());
                Ok(HandlerResponse::Deferred)
            }
            _ => return None,
        })
    }
}
