//! XEP-0030 Service Discovery, version 2.5.0, for accounts and for the server; XEP-0157 Contact Addresses, version
//! 1.1.1, in a form by XEP-0128 Service Discovery Extensions, version 1.0.1, and XEP-0004 Data Forms, version 2.13.2.
//! This module only writes forms, and reads none.

use super::xep_0050_commands as commands;
use super::xep_0115_server_caps::server_node;
use crate::specifications;
use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use stentor_engine::Effects;
use stentor_entity_core::HostProfile;
use stentor_entity_core::stanza::xep_0115_caps::{DiscoForm, DiscoIdentity, DiscoInfo, with_features};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, StanzaCondition, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::DISCO_INFO, ns::DISCO_ITEMS],
    account_features: &[ns::DISCO_INFO, ns::DISCO_ITEMS],
    requests: &[
        (IqTarget::OwnAccount, ns::DISCO_INFO, User::own_info),
        (IqTarget::OwnAccount, ns::DISCO_ITEMS, User::own_items),
        (IqTarget::Account, ns::DISCO_INFO, User::account_info),
        (IqTarget::Account, ns::DISCO_ITEMS, no_items),
        (IqTarget::Server, ns::DISCO_INFO, User::server_info),
        (IqTarget::Server, ns::DISCO_ITEMS, |user, request, effects| user.server_items(request, effects)),
    ],
    ..ProtocolFeature::named("XEP-0030", "Service Discovery", "2.5.0")
};

impl User {
    /// Some programs look for an administrator's commands at the administrator's own address.
    fn own_info(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        let node = if self.has_role(request.now) { request.payload.attribute("node") } else { None };
        let about = node.and_then(|node| commands::disco_info(self, request, node, effects));
        about.unwrap_or_else(|| self.account_info(request, effects))
    }

    fn own_items(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        match request.payload.attribute("node") {
            Some(ns::COMMANDS) if self.has_role(request.now) => {
                commands::list_commands(self, request, effects)
            }
            Some(ns::COMMANDS) => {
                require_get(request)?;
                let query = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", ns::COMMANDS);
                Ok(HandlerResponse::Payload(query.build()))
            }
            _ => no_items(self, request, effects),
        }
    }

    /// The identity and features of the account. A non-contact gets the same response as for an account that does not
    /// exist (XEP-0030 8).
    fn account_info(&mut self, request: &IqRequest<'_>, _: &mut Effects) -> HandlerResult {
        // XEP-0175 3: everybody may know that a guest is one.
        let is_guest = self.account.is_some() && stentor_xmpp::is_guest(&self.jid);
        if !is_guest {
            self.check_trusted(request)?;
        }
        let is_of_host = |feature: &&ProtocolFeature| {
            self.host.as_deref().is_some_and(feature.is_enabled)
                && !feature.is_delegated(&self.hosts, self.jid.domain())
        };
        let of_host: Vec<_> = specifications::all().filter(is_of_host).collect();
        let others = of_host.iter().flat_map(|feature| feature.account_identities).copied();
        let identities =
            [("account", if is_guest { "anonymous" } else { "registered" })].into_iter().chain(others);
        let identities =
            identities.map(|(category, kind)| DiscoIdentity { category, kind, lang: "", name: "" });
        let identities = identities.collect();
        let extensions = of_host.iter().flat_map(|feature| feature.account_extensions);
        let features = of_host.iter().flat_map(|feature| feature.account_features).chain(extensions).copied();
        let features = features
            .map(|feature| feature as &str)
            .chain(self.hosts.script_namespaces(self.jid.domain()))
            .collect();
        info(request, DiscoInfo { identities, features, forms: Vec::new() }, None)
    }

    /// The services of the host to which the request was sent.
    fn server_items(&self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        if request.payload.attribute("node") == Some(ns::COMMANDS) {
            return commands::list_commands(self, request, effects);
        }
        // The server has no other nodes.
        if request.kind != IqType::Get || request.payload.attribute("node").is_some() {
            return items(request);
        }
        let query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        let services = self.hosts.services(request.to_domain);
        let query = services.fold(query, |query, (domain, name)| {
            query.open("item", ns::DISCO_ITEMS).attr("jid", &domain).attr("name", name).close()
        });
        Ok(HandlerResponse::Payload(query.build()))
    }

    /// The identity, features and contact addresses of the host to which the request was sent.
    fn server_info(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        let node = request.payload.attribute("node");
        if let Some(handler_result) = node.and_then(|node| commands::disco_info(self, request, node, effects))
        {
            return handler_result;
        }
        let host = self.hosts.get(request.to_domain).ok_or(StanzaCondition::ItemNotFound)?;
        let is_delegated = |feature: &ProtocolFeature| feature.is_delegated(&self.hosts, request.to_domain);
        // The stream features have no hash if the features of components belong to the response.
        let has_hash = self.hosts.delegations_of(request.to_domain).next().is_none();
        let node = has_hash.then(|| server_node(host));
        info(request, server_info(host, is_delegated), node)
    }

    /// Only the account itself and people who see its presence may ask. Others get the same error as for an account
    /// that does not exist.
    pub(crate) fn check_trusted(&self, request: &IqRequest<'_>) -> Result<(), StanzaCondition> {
        if self.sees_presence(request.from) { Ok(()) } else { Err(StanzaCondition::ServiceUnavailable) }
    }
}

/// The identities, features and contact addresses of a host, without the specifications that are delegated.
pub(crate) fn server_info(
    host: &HostProfile,
    is_delegated: impl Fn(&ProtocolFeature) -> bool,
) -> DiscoInfo<'_> {
    let mut identities = vec![DiscoIdentity { category: "server", kind: "im", lang: "", name: "Stentor" }];
    let of_host =
        specifications::all().filter(|feature| (feature.is_enabled)(host) && !is_delegated(feature));
    let of_host: Vec<_> = of_host.collect();
    // Some libraries look here for the personal nodes of accounts.
    let of_accounts = of_host.iter().flat_map(|feature| feature.account_identities);
    identities.extend(of_accounts.map(|&(category, kind)| DiscoIdentity {
        category,
        kind,
        lang: "",
        name: "",
    }));
    let features = of_host.iter().flat_map(|feature| feature.server_features).copied().collect();
    let contacts = host.contacts.iter().map(|(name, addresses)| (name, addresses.iter().map(String::as_str)));
    let fields = contacts.map(|(name, addresses)| (name.as_str(), addresses.collect())).collect();
    let form = DiscoForm { form_type: ns::SERVER_INFO, fields };
    let forms = if form.fields.is_empty() { Vec::new() } else { vec![form] };
    DiscoInfo { identities, features, forms }
}

/// The response to a request without a node, or with the only node that there is.
fn info(request: &IqRequest<'_>, info: DiscoInfo<'_>, node: Option<String>) -> HandlerResult {
    require_get(request)?;
    let mut query = ElementBuilder::new("query", ns::DISCO_INFO);
    match request.payload.attribute("node") {
        None => {}
        Some(requested) if Some(requested) == node.as_deref() => query = query.attr("node", requested),
        Some(_) => return Err(StanzaCondition::ItemNotFound.into()),
    }
    for DiscoIdentity { category, kind, name, .. } in info.identities {
        query = query.open("identity", ns::DISCO_INFO).attr("category", category).attr("type", kind);
        if !name.is_empty() {
            query = query.attr("name", name);
        }
        query = query.close();
    }
    let query = info.forms.into_iter().fold(with_features(query, info.features), write_form);
    Ok(HandlerResponse::Payload(query.build()))
}

/// XEP-0157 2, XEP-0128.
fn write_form(query: ElementBuilder, form: DiscoForm<'_>) -> ElementBuilder {
    let value = |field: ElementBuilder, text: &str| field.open("value", ns::DATA_FORMS).text(text).close();
    let field = |form: ElementBuilder, name: &str, kind: &str| {
        form.open("field", ns::DATA_FORMS).attr("var", name).attr("type", kind)
    };
    let mut written = query.open("x", ns::DATA_FORMS).attr("type", "result");
    written = value(field(written, "FORM_TYPE", "hidden"), form.form_type).close();
    for (name, values) in form.fields {
        written = values.into_iter().fold(field(written, name, "list-multi"), value).close();
    }
    written.close()
}

fn items(request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    match request.payload.attribute("node") {
        None => Ok(HandlerResponse::Payload(ElementBuilder::new("query", ns::DISCO_ITEMS).build())),
        Some(_) => Err(StanzaCondition::ItemNotFound.into()),
    }
}

/// 8: a non-contact gets no items of an account, whether or not it exists.
pub(super) fn no_items(_: &mut User, request: &IqRequest<'_>, _: &mut Effects) -> HandlerResult {
    require_get(request)?;
    Ok(HandlerResponse::Payload(ElementBuilder::new("query", ns::DISCO_ITEMS).build()))
}
