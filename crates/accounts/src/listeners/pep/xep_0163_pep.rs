//! XEP-0163 Personal Eventing Protocol, version 1.2.2: every account has nodes of its own, as in XEP-0060, for
//! avatars, encryption keys and bookmarks. This module selects the handler of each request. The handlers are in
//! this folder, and the rules for all nodes in `entity-core/src/node_model/`.
//!
//! Not here: last items for contacts on other servers who come online while the owner has no client online, nodes of
//! nodes, publishers other than the owner, subscription options, and the address of the client that published (4.3.1,
//! 3).

use super::{PepView, owner, publish, read, subscribe, xep_0292_vcard4, xep_0402_bookmarks};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, exclusive};
use stentor_entity_core::node_model::{PubSubError, action_element};
use stentor_xml::ElementRef;
use stentor_xmpp::{IqType, StanzaCondition, ns};

/// The features of XEP-0060 (10).
const FEATURES: &[&str] = &[
    ns::PUBSUB,
    "http://jabber.org/protocol/pubsub#access-open",
    "http://jabber.org/protocol/pubsub#access-presence",
    "http://jabber.org/protocol/pubsub#access-roster",
    "http://jabber.org/protocol/pubsub#access-whitelist",
    "http://jabber.org/protocol/pubsub#auto-create",
    "http://jabber.org/protocol/pubsub#auto-subscribe",
    "http://jabber.org/protocol/pubsub#config-node",
    "http://jabber.org/protocol/pubsub#config-node-max",
    "http://jabber.org/protocol/pubsub#create-and-configure",
    "http://jabber.org/protocol/pubsub#create-nodes",
    "http://jabber.org/protocol/pubsub#delete-items",
    "http://jabber.org/protocol/pubsub#delete-nodes",
    "http://jabber.org/protocol/pubsub#filtered-notifications",
    "http://jabber.org/protocol/pubsub#instant-nodes",
    "http://jabber.org/protocol/pubsub#item-ids",
    "http://jabber.org/protocol/pubsub#last-published",
    "http://jabber.org/protocol/pubsub#member-affiliation",
    "http://jabber.org/protocol/pubsub#meta-data",
    "http://jabber.org/protocol/pubsub#modify-affiliations",
    "http://jabber.org/protocol/pubsub#multi-items",
    "http://jabber.org/protocol/pubsub#outcast-affiliation",
    "http://jabber.org/protocol/pubsub#persistent-items",
    "http://jabber.org/protocol/pubsub#presence-subscribe",
    "http://jabber.org/protocol/pubsub#publish",
    "http://jabber.org/protocol/pubsub#publish-node-full",
    "http://jabber.org/protocol/pubsub#publish-options",
    "http://jabber.org/protocol/pubsub#pubsub-on-a-jid",
    "http://jabber.org/protocol/pubsub#purge-nodes",
    "http://jabber.org/protocol/pubsub#retract-items",
    "http://jabber.org/protocol/pubsub#retrieve-default",
    "http://jabber.org/protocol/pubsub#retrieve-items",
    "http://jabber.org/protocol/pubsub#rsm",
    "http://jabber.org/protocol/pubsub#subscribe",
];

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    account_identities: &[("pubsub", "pep")],
    account_features: FEATURES,
    // 6.1 names only the account. Other servers also have them here, and some libraries look nowhere else.
    server_features: FEATURES,
    namespaces: &[ns::PUBSUB, ns::PUBSUB_OWNER],
    ..ProtocolFeature::named("XEP-0163", "Personal Eventing Protocol", "1.2.2")
};

/// Handles a request from one of the user's own clients.
pub(super) fn handle_owner_request(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    account.start_maintenance();
    if request.kind == IqType::Get {
        return handle_request(account, request);
    }
    exclusive(handle_request)
}

/// Handles a request from somebody else, who can only read and subscribe.
pub(super) fn handle_other_request(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if !account.status().exists {
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    account.start_maintenance();
    let is_owner_namespace = request.payload.namespace() == ns::PUBSUB_OWNER;
    match (request.kind, action_element(&request.payload).map_or("", ElementRef::name)) {
        (IqType::Get, "items") if !is_owner_namespace => handle_request(account, request),
        (IqType::Set, "subscribe" | "unsubscribe") if !is_owner_namespace => exclusive(handle_request),
        _ if !account.sees_presence(request.from) => Err(StanzaCondition::ServiceUnavailable.into()),
        // Nobody can use these: an account's nodes do not have them.
        (_, "options" | "default" | "subscriptions" | "affiliations") if !is_owner_namespace => {
            handle_request(account, request)
        }
        _ => Err(PubSubError::Forbidden.into()),
    }
}

/// True if the request is for the node that has all bookmarks in one list.
fn is_legacy_bookmarks(verb: ElementRef<'_>) -> bool {
    verb.attribute("node") == Some(ns::OLD_BOOKMARKS)
}

/// Stores the list. Publishing options (XEP-0060 7.1.5) are not checked: the list is always private and persistent, and a
/// conflict between the options of two legacy clients would only lose a change.
fn publish_legacy_bookmarks(verb: ElementRef<'_>) -> HandlerResult {
    let list = verb.children().next().and_then(|item| item.children().next());
    let list = list.filter(|list| xep_0402_bookmarks::is_list(*list)).ok_or(PubSubError::InvalidPayload)?;
    xep_0402_bookmarks::store_list(list.to_element(), |_, _, _| Ok(HandlerResponse::Empty))
}

fn handle_request(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    let verb = action_element(&request.payload).ok_or(StanzaCondition::BadRequest)?;
    let is_own = request.from.to_bare() == *account.jid();
    let is_owner_namespace = request.payload.namespace() == ns::PUBSUB_OWNER;
    match (request.kind, is_owner_namespace, verb.name()) {
        (IqType::Get, false, "items") if is_legacy_bookmarks(verb) && is_own => {
            xep_0402_bookmarks::as_items()
        }
        (IqType::Get, false, "items") if verb.attribute("node") == Some(xep_0292_vcard4::NODE) => {
            xep_0292_vcard4::items(verb)
        }
        (IqType::Get, false, "items") => read::items(verb),
        (IqType::Set, false, "publish") if is_legacy_bookmarks(verb) => publish_legacy_bookmarks(verb),
        (IqType::Set, false, "publish") => publish::publish(request, verb),
        (IqType::Set, false, "retract") => publish::retract(verb),
        (IqType::Set, false, "create") => owner::create(request, verb),
        (IqType::Set, false, "subscribe" | "unsubscribe") => subscribe::subscribe(request, verb),
        (_, true, "configure") => owner::configure(verb),
        (IqType::Get, true, "default") => owner::handle_default(account),
        (IqType::Set, true, "delete" | "purge") => owner::delete_or_purge(verb),
        (_, true, "affiliations") => owner::affiliations(request, verb),
        (_, false, "subscriptions") => Err(PubSubError::Unsupported("retrieve-subscriptions").into()),
        (_, false, "affiliations") => Err(PubSubError::Unsupported("retrieve-affiliations").into()),
        (_, false, "options" | "default") => Err(PubSubError::Unsupported("subscription-options").into()),
        (IqType::Get, true, "subscriptions") => owner::subscriptions(verb),
        (_, true, "subscriptions") => Err(PubSubError::Unsupported("manage-subscriptions").into()),
        _ => Err(StanzaCondition::BadRequest.into()),
    }
}
