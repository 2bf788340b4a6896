//! Requests of a node's owner (XEP-0060 8): to create, configure, empty and delete nodes, and to change affiliations.

use super::{Nodes, Usage, defaults, name_of, query, read, with_node, xep_0402_bookmarks};
use crate::pubsub::model::item::{self, ITEMS, NODES};
use crate::pubsub::model::{Affiliation, Config, Home, Node, Refusal, changes, event};
use crate::stanza::xep_0004_forms::Submitted;
use crate::user::{Answer, Reply, Request, ask};
use std::collections::BTreeSet;
use stentor_engine::Rows;
use stentor_xml::{ElementBuilder, Node as Xml};
use stentor_xmpp::Condition;
use stentor_xmpp::ns::{PUBSUB, PUBSUB_OWNER};

/// `<create/>` (8.1), which may come with a configuration.
pub(crate) fn create(request: &Request<'_>, verb: Xml<'_>) -> Answer {
    let name: Box<str> = match verb.attribute("node") {
        Some(_) => name_of(verb)?.into(),
        // 8.1.1: the server chooses the name of an instant node.
        None => format!("{:x}-{:x}", request.now.unix, request.now.monotonic).into(),
    };
    let is_instant = verb.attribute("node").is_none();
    let form = request.payload.child("configure", PUBSUB).and_then(Submitted::within);
    let queries = vec![query(&name)];
    let next = move |account: &mut Nodes<'_>, _: &Request<'_>, rows: Vec<Rows>| {
        if read(rows.first()).is_some() {
            return Err(Refusal::Exists.into());
        }
        account.usage.check_nodes()?;
        let config = defaults(&name);
        let config = form
            .map_or(Ok(config.clone()), |form| config.submit(Home::Account, &form))
            .map_err(Refusal::from)?;
        account.put_node(&name, None, &Node::new(config));
        let created = ElementBuilder::new("pubsub", PUBSUB).open("create", PUBSUB).attr("node", &*name);
        Ok(if is_instant { Reply::With(created.build()) } else { Reply::Done })
    };
    ask(queries, next)
}

/// The default configuration of a node (8.3).
pub(crate) fn default(account: &Nodes<'_>) -> Answer {
    let form = Config::default().to_form(Home::Account, "form", &account.groups());
    let answer = ElementBuilder::new("pubsub", PUBSUB_OWNER).open("default", PUBSUB_OWNER).child(form.root());
    Ok(Reply::With(answer.build()))
}

/// `<configure/>` (8.2): a request for the form, or the submitted form.
pub(crate) fn configure(verb: Xml<'_>) -> Answer {
    let name: Box<str> = name_of(verb)?.into();
    let form = Submitted::within(verb);
    with_node(&name.clone(), move |account, request, mut node| {
        let Some(form) = form else {
            let answer = ElementBuilder::new("pubsub", PUBSUB_OWNER).open("configure", PUBSUB_OWNER);
            let answer = answer
                .attr("node", &*name)
                .child(node.config.to_form(Home::Account, "form", &account.groups()).root());
            return Ok(Reply::With(answer.build()));
        };
        if form.is_cancelled() {
            return Ok(Reply::Done);
        }
        let config = node.config.submit(Home::Account, &form).map_err(Refusal::from)?;
        // If the node has too many items for it, the next publication removes the oldest.
        node.config = config;
        account.put_node(&name, Some(node.bytes), &node);
        if node.count > 0 && node.config.expiry().is_some() {
            account.expire_at(request.now.unix);
        }
        if node.config.notifies_config() {
            // 8.2.5.3: the event contains the configuration if the node sends payloads.
            let event = match node.config.sends_payloads() {
                true => event::configured(&name, &node.config.to_form(Home::Account, "result", &[])),
                false => event::of_node(&name, "configuration"),
            };
            account.notify(&name, &node, &event);
        }
        Ok(Reply::Done)
    })
}

/// `<delete/>` (8.4) and `<purge/>` (8.5).
pub(crate) fn empty(verb: Xml<'_>) -> Answer {
    let name: Box<str> = name_of(verb)?.into();
    let is_deleted = verb.name() == "delete";
    let redirect: Option<Box<str>> = event::redirect_of(verb).map(Into::into);
    with_node(&name.clone(), move |_, _, mut node| {
        let all = if node.count == 0 { Vec::new() } else { vec![item::query_all(&name, node.count)] };
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            for (id, _) in item::read_all(&name, rows.into_iter().next()) {
                account.out.delete(ITEMS, item::key(&name, &id));
            }
            let before = node.bytes;
            node.purge();
            if is_deleted {
                account.out.delete(NODES, name.clone());
                let Usage { nodes, bytes, .. } = account.usage;
                let (nodes, bytes) = (nodes.saturating_sub(1), bytes.saturating_sub(before));
                let usage = Usage { nodes, bytes, ..account.usage };
                account.use_nodes(usage);
            } else {
                account.put_node(&name, Some(before), &node);
            }
            let is_said =
                if is_deleted { node.config.notifies_delete() } else { node.config.notifies_retract() };
            if is_said {
                let event = match is_deleted {
                    true => event::deleted(&name, redirect.as_deref()),
                    false => event::of_node(&name, "purge"),
                };
                account.notify(&name, &node, &event);
            }
            account.item_changed(&name, None);
            xep_0402_bookmarks::tell_old_clients(account, request, &name, Reply::Done)
        };
        ask(all, next)
    })
}

/// `<affiliations/>` (8.9): a request for the list, or changes to it.
pub(crate) fn affiliations(request: &Request<'_>, verb: Xml<'_>) -> Answer {
    let name: Box<str> = name_of(verb)?.into();
    let is_get = request.kind == stentor_xmpp::IqType::Get;
    let asked = changes::affiliations(verb)?;
    with_node(&name.clone(), move |account, request, mut node| {
        if is_get {
            let named = node.affiliations().map(|(who, what)| (who, what.name()));
            let all = [(account.jid().as_str(), "owner")].into_iter().chain(named);
            return Ok(Reply::With(changes::list(&name, "affiliation", all)));
        }
        let (mut new, mut refused, mut limit) = (BTreeSet::new(), Vec::new(), None);
        for (who, affiliation) in asked {
            let is_new = affiliation.is_some() && node.affiliation(who.as_str()).is_none();
            match affiliation {
                Some(Affiliation::Owner) if who == *account.jid() => continue,
                // 8.9.2.4: a node needs an owner.
                _ if who == *account.jid() => {
                    refused.push((who.to_string(), "owner"));
                    continue;
                }
                Some(Affiliation::Owner | Affiliation::Publisher) => {
                    return Err(Refusal::Unsupported("publisher-affiliation").into());
                }
                Some(Affiliation::PublishOnly) => {
                    return Err(Refusal::Unsupported("publish-only-affiliation").into());
                }
                _ if is_new => account.check_outbox()?,
                _ => {}
            }
            if let Err(full) = node.affiliate(who.as_str(), affiliation) {
                limit = Some(full);
                refused.push((who.to_string(), "none"));
            } else if is_new {
                new.insert(who);
            }
        }
        account.announce_rights(&new);
        account.put_node(&name, Some(node.bytes), &node);
        match (changes::error(request.stanza, &name, "affiliation", &refused, limit), request.origin.client())
        {
            (None, _) => return Ok(Reply::Done),
            (Some(error), Some(client)) => account.deliver(client, &error),
            (Some(_), None) => return Err(Condition::NotAcceptable.into()),
        }
        Ok(Reply::Itself)
    })
}
