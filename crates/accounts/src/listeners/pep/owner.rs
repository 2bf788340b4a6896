//! Requests of a node's owner (XEP-0060 8): to create, configure, empty and delete nodes, and to change affiliations.

use super::{PepUsage, PepView, default_config, node_name, parse_node, query, with_node, xep_0402_bookmarks};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, query_then};
use std::collections::BTreeSet;
use stentor_engine::QueryResult;
use stentor_entity_core::node_model::item::{self, ITEMS, NODES};
use stentor_entity_core::node_model::{
    NodeAffiliation, NodeConfig, NodeHost, NodeRecord, PubSubError, changes, event,
};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_xml::{ElementBuilder, ElementRef as Xml};
use stentor_xmpp::StanzaCondition;
use stentor_xmpp::ns::{OLD_BOOKMARKS, PUBSUB, PUBSUB_OWNER};

/// `<create/>` (8.1), which may come with a configuration.
pub(crate) fn create(request: &IqRequest<'_>, verb: Xml<'_>) -> HandlerResult {
    let name: Box<str> = match verb.attribute("node") {
        Some(_) => node_name(verb)?.into(),
        // 8.1.1: the server chooses the name of an instant node.
        None => format!("{:x}-{:x}", request.now.unix, request.now.monotonic).into(),
    };
    let is_instant = verb.attribute("node").is_none();
    let form = request.payload.child("configure", PUBSUB).and_then(SubmittedForm::find_in);
    let queries = vec![query(&name)];
    let next = move |account: &mut PepView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        if parse_node(query_result.first()).is_some() {
            return Err(PubSubError::Exists.into());
        }
        account.usage.check_nodes()?;
        let config = default_config(&name);
        let config = form
            .map_or(Ok(config.clone()), |form| config.submit(NodeHost::Account, &form))
            .map_err(PubSubError::from)?;
        account.put_node(&name, None, &NodeRecord::new(config));
        let created = ElementBuilder::new("pubsub", PUBSUB).open("create", PUBSUB).attr("node", &*name);
        Ok(if is_instant { HandlerResponse::Payload(created.build()) } else { HandlerResponse::Empty })
    };
    query_then(queries, next)
}

/// The default configuration of a node (8.3).
pub(crate) fn handle_default(account: &PepView<'_>) -> HandlerResult {
    let form = NodeConfig::default().to_form(NodeHost::Account, "form", &account.groups());
    let payload =
        ElementBuilder::new("pubsub", PUBSUB_OWNER).open("default", PUBSUB_OWNER).child(form.root());
    Ok(HandlerResponse::Payload(payload.build()))
}

/// `<configure/>` (8.2): a request for the form, or the submitted form.
pub(crate) fn configure(verb: Xml<'_>) -> HandlerResult {
    let requested = node_name(verb)?;
    let name: Box<str> = requested.into();
    let form = SubmittedForm::find_in(verb);
    let next = move |account: &mut PepView<'_>,
                     request: &IqRequest<'_>,
                     mut node: NodeRecord,
                     is_stored: bool|
          -> HandlerResult {
        let Some(form) = form else {
            let payload = ElementBuilder::new("pubsub", PUBSUB_OWNER).open("configure", PUBSUB_OWNER);
            let payload = payload
                .attr("node", &*name)
                .child(node.config.to_form(NodeHost::Account, "form", &account.groups()).root());
            return Ok(HandlerResponse::Payload(payload.build()));
        };
        if form.is_cancelled() {
            return Ok(HandlerResponse::Empty);
        }
        let config = node.config.submit(NodeHost::Account, &form).map_err(PubSubError::from)?;
        if !is_stored {
            account.usage.check_nodes()?;
        }
        // If the node has too many items for it, the next publication removes the oldest.
        node.config = config;
        account.end_unauthorized_subscriptions(&name, &mut node);
        account.put_node(&name, is_stored.then_some(node.bytes), &node);
        account.report_profile_change(&name);
        if node.count > 0 && node.config.expiry().is_some() {
            account.schedule_expiry(request.now.unix);
        }
        if node.config.notifies_config() {
            // 8.2.5.3: the event contains the configuration if the node sends payloads.
            let event = match node.config.sends_payloads() {
                true => event::configured(&name, &node.config.to_form(NodeHost::Account, "result", &[])),
                false => event::node_event(&name, "configuration"),
            };
            account.notify(&name, &node, &event);
        }
        Ok(HandlerResponse::Empty)
    };
    if requested == OLD_BOOKMARKS {
        xep_0402_bookmarks::with_legacy_node(next)
    } else {
        with_node(requested, move |account, request, node| next(account, request, node, true))
    }
}

/// `<delete/>` (8.4) and `<purge/>` (8.5).
pub(crate) fn delete_or_purge(verb: Xml<'_>) -> HandlerResult {
    let redirect = event::redirect_uri(verb).map(Into::into);
    remove_all_items(node_name(verb)?.into(), verb.name() == "delete", redirect)
}

/// Removes all items of a node. The request must have exclusive access.
pub(super) fn purge(name: &str) -> HandlerResult {
    remove_all_items(name.into(), false, None)
}

/// Removes all items of a node, and with `is_deleted` the node too.
fn remove_all_items(name: Box<str>, is_deleted: bool, redirect: Option<Box<str>>) -> HandlerResult {
    with_node(&name.clone(), move |_, _, mut node| {
        let all = if node.count == 0 { Vec::new() } else { vec![item::query_all(&name, node.count)] };
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                for (id, _) in item::parse_items(&name, query_result.into_iter().next()) {
                    account.out.delete(ITEMS, item::key(&name, &id));
                }
                let before = node.bytes;
                node.purge();
                if is_deleted {
                    account.out.delete(NODES, name.clone());
                    let PepUsage { nodes, bytes, .. } = account.usage;
                    let nodes = nodes.saturating_sub(1);
                    let bytes = bytes.saturating_sub(before);
                    let usage = PepUsage { nodes, bytes, ..account.usage };
                    account.set_usage(usage);
                } else {
                    account.put_node(&name, Some(before), &node);
                }
                let must_notify =
                    if is_deleted { node.config.notifies_delete() } else { node.config.notifies_retract() };
                if must_notify {
                    let event = match is_deleted {
                        true => event::deleted(&name, redirect.as_deref()),
                        false => event::node_event(&name, "purge"),
                    };
                    account.notify(&name, &node, &event);
                }
                account.on_item_changed(&name, None);
                account.report_profile_change(&name);
                xep_0402_bookmarks::notify_legacy_clients(account, request, &name, HandlerResponse::Empty)
            };
        query_then(all, next)
    })
}

/// `<subscriptions/>` (8.8.1): the addresses that have subscribed explicitly.
pub(crate) fn subscriptions(verb: Xml<'_>) -> HandlerResult {
    let name: Box<str> = node_name(verb)?.into();
    with_node(&name.clone(), move |_, request, node| {
        let subscribers = node.subscribers().map(|subscriber| (subscriber, "subscribed"));
        let list = changes::list_page(&request.payload, &name, "subscription", subscribers)?;
        Ok(HandlerResponse::Payload(list))
    })
}

/// `<affiliations/>` (8.9): a request for the list, or changes to it.
pub(crate) fn affiliations(request: &IqRequest<'_>, verb: Xml<'_>) -> HandlerResult {
    let name: Box<str> = node_name(verb)?.into();
    let is_get = request.kind == stentor_xmpp::IqType::Get;
    let requested = changes::parse_affiliations(verb)?;
    with_node(&name.clone(), move |account, request, mut node| {
        if is_get {
            let named = node.affiliations().map(|(who, what)| (who, what.name()));
            let all = [(account.jid().as_str(), "owner")].into_iter().chain(named);
            let list = changes::list_page(&request.payload, &name, "affiliation", all)?;
            return Ok(HandlerResponse::Payload(list));
        }
        let mut new = BTreeSet::new();
        let mut refused = Vec::new();
        let mut limit = None;
        for (who, affiliation) in requested {
            let is_new = affiliation.is_some() && node.affiliation(who.as_str()).is_none();
            match affiliation {
                Some(NodeAffiliation::Owner) if who == *account.jid() => continue,
                // 8.9.2.4: a node needs an owner.
                _ if who == *account.jid() => {
                    refused.push((who.to_string(), "owner"));
                    continue;
                }
                Some(NodeAffiliation::Owner | NodeAffiliation::Publisher) => {
                    return Err(PubSubError::Unsupported("publisher-affiliation").into());
                }
                Some(NodeAffiliation::PublishOnly) => {
                    return Err(PubSubError::Unsupported("publish-only-affiliation").into());
                }
                _ if is_new => account.check_outbox()?,
                _ => {}
            }
            if let Err(full) = node.set_affiliation(who.as_str(), affiliation) {
                limit = Some(full);
                refused.push((who.to_string(), "none"));
            } else if is_new {
                new.insert(who);
            }
        }
        account.announce_rights(&new);
        account.end_unauthorized_subscriptions(&name, &mut node);
        account.put_node(&name, Some(node.bytes), &node);
        match (changes::error(request.stanza, &name, "affiliation", &refused, limit), request.origin.client())
        {
            (None, _) => return Ok(HandlerResponse::Empty),
            (Some(error), Some(client)) => account.deliver(client, &error),
            (Some(_), None) => return Err(StanzaCondition::NotAcceptable.into()),
        }
        Ok(HandlerResponse::Deferred)
    })
}
