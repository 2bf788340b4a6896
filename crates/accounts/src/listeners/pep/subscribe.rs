//! Subscriptions to a node (XEP-0060 6.1, 6.2). They are for people who do not see the owner's presence, and for clients
//! that do not say in their capabilities what they want. Others get notifications without one (XEP-0163 4.1).

use super::last_items::{parse_last, query_last};
use super::{PepView, node_name, with_node};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, query_then};
use std::collections::BTreeSet;
use stentor_engine::QueryResult;
use stentor_entity_core::node_model::{PubSubError, event};
use stentor_xml::{ElementBuilder, ElementRef as Xml};
use stentor_xmpp::Jid;
use stentor_xmpp::ns::PUBSUB;

/// `<subscribe/>` and `<unsubscribe/>`.
pub(crate) fn subscribe(request: &IqRequest<'_>, verb: Xml<'_>) -> HandlerResult {
    let name: Box<str> = node_name(verb)?.into();
    let is_new = verb.name() == "subscribe";
    let who = verb.attribute("jid").and_then(|jid| Jid::parse(jid).ok()).ok_or(PubSubError::InvalidJid)?;
    // 6.1.3.1, 6.2.3.3: a person can only subscribe and unsubscribe himself.
    if who.to_bare() != request.from.to_bare() {
        return Err(if is_new { PubSubError::InvalidJid } else { PubSubError::Forbidden }.into());
    }
    with_node(&name.clone(), move |account, request, mut node| {
        let is_changed = is_new != node.subscribers().any(|subscriber| subscriber == who.as_str());
        if is_new {
            account.check_access(&node, request.from)?;
            if !node.config.allows_subscriptions() {
                return Err(PubSubError::Unsupported("subscribe").into());
            }
            node.subscribe(who.as_str())?;
            if is_changed {
                account.check_outbox()?;
                account.announce_rights(&BTreeSet::from([who.to_bare()]));
            }
            if who.to_bare() == *account.jid() {
                account.record_own_subscription();
            }
        } else {
            node.unsubscribe(who.as_str())
                .map_err(|rejection| account.rejection_error(request.from, rejection))?;
        }
        account.put_node(&name, Some(node.bytes), &node);
        let state = if is_new { "subscribed" } else { "none" };
        if is_changed && node.config.notifies_owners() && who.to_bare() != *account.jid() {
            account.notify_owner(&event::subscription(&name, who.as_str(), state));
        }
        let payload = ElementBuilder::new("pubsub", PUBSUB).open("subscription", PUBSUB).attr("node", &*name);
        let payload = payload.attr("jid", who.as_str()).attr("subscription", state).build();
        // XEP-0163 4.3.4: a new subscriber gets the last item.
        let sends_last = is_new && node.config.sends_last_on_subscription();
        if !sends_last || node.count == 0 {
            return Ok(HandlerResponse::Payload(payload));
        }
        let queries = vec![query_last(&name, &node)];
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                if let Some((id, item)) =
                    parse_last(&name, &node, query_result.into_iter().next(), request.now.unix)
                {
                    let stanza = account.last_item_notification(&name, &node, &id, &item);
                    account.send_last_to_subscriber(&who, &name, &stanza);
                }
                Ok(HandlerResponse::Payload(payload))
            };
        query_then(queries, next)
    })
}
