//! XEP-0430 Inbox, version 0.2.0: a message for each chat, the newest first, and then the totals.

use super::ConversationView;
use super::page::{self, ChatQuery, LoadedChat, add_forwarded};
use super::room_details::add_details;
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, require_get};
use stentor_entity_core::HostProfile;
use stentor_entity_core::stanza::xep_0004_forms::parse_bool;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{StanzaCondition, ns};

pub(super) const NS: &str = "urn:xmpp:inbox:1";

/// The specification. Apps that were written for MongooseIM look for its feature at the server.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[NS, super::mongooseim::NS],
    account_features: &[NS],
    is_enabled: HostProfile::has_archive,
    ..ProtocolFeature::named("XEP-0430", "Inbox", "0.2.0")
};

pub(super) fn handle_inbox(view: &mut ConversationView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    let flag = |name, default| request.payload.attribute(name).map_or(Some(default), parse_bool);
    let flags = flag("unread-only", false).zip(flag("messages", true));
    if request.payload.name() != "inbox" {
        return Err(StanzaCondition::BadRequest.into());
    }
    let (is_only_unread, has_messages) = flags.ok_or(StanzaCondition::BadRequest)?;
    let chat_query =
        ChatQuery::from_rsm(view, &request.payload, true, move |chat| !is_only_unread || chat.unread() > 0)?;
    view.record_interest(request);
    page::read_page(
        chat_query,
        Box::new(move |view, request, found| {
            for found @ LoadedChat { chat, entry: last, details } in &found.chats {
                let id = view.archive_id(found);
                let entry = ElementBuilder::new("entry", NS).attr("unread", chat.unread().to_string());
                let entry = entry.attr("jid", chat.address()).attr("id", &id);
                let entry = add_details(entry, chat.address(), details.as_ref()).build();
                let result = ElementBuilder::new("result", ns::ARCHIVE);
                let result = result.attr("queryid", request.stanza.id().unwrap_or_default()).attr("id", &id);
                view.send_to_requester(
                    request,
                    [entry].into_iter().chain(has_messages.then(|| add_forwarded(result, last).build())),
                );
            }
            let set = found.result_set(view);
            let totals = view.summary()?;
            let fin = ElementBuilder::new("fin", NS)
                .attr("total", totals.chats.to_string())
                .attr("unread", totals.unread_chats.to_string())
                .attr("all-unread", totals.unread_messages.to_string());
            Ok(HandlerResponse::Payload(fin.child(set.root()).build()))
        }),
    )
}
