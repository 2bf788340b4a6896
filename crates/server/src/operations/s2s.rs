//! Requests of operators about another server, and about how others see this one.

use std::time::Duration;

use stentor_engine::{Command, Key, Reply};
use stentor_entities::Hosts;
use stentor_net::federation::{Federation, Inspection};
use stentor_runtime::Administration;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, IqType, Stanza, ns};
use tokio::time::sleep;

use crate::control::{
    ControlError, ControlErrorKind, ControlResponse, NameReport, PeerAction, PeerDetails, PeerLinkEntry,
};
use crate::limits::{PEER_CONNECT_CHECK, PEER_CONNECT_TIME};
use crate::wiring::{peer_connections, reach_report};

/// Sends a request to the domain's entity, on whichever member it is.
async fn ask(
    administration: &Administration,
    domain: &BareJid,
    payload: &Element,
) -> Result<Vec<PeerLinkEntry>, ControlError> {
    let mut request = Stanza::iq(IqType::Set, "operator");
    request.set_from(Some(domain.to_jid()));
    request.set_to(Some(domain.to_jid()));
    request.push(payload);
    let reply = administration.ask(Key::Domain(domain.clone()), Command::Request(request)).await;
    let Some(Reply::Answer(answer)) = reply else {
        let message = "the member that is connected to this domain does not answer; try again";
        return Err(ControlError::new(ControlErrorKind::Unavailable, message));
    };
    let links = answer.payload();
    Ok(links.iter().flat_map(Element::children).filter_map(link).collect())
}

fn link(link: Node<'_>) -> Option<PeerLinkEntry> {
    Some(PeerLinkEntry {
        from: link.attribute("from")?.to_owned(),
        state: link.attribute("state")?.to_owned(),
        waiting: link.attribute("waiting")?.parse().ok()?,
        retry_seconds: link.attribute("seconds").and_then(|seconds| seconds.parse().ok()),
        why: Some(link.text()).filter(|why| !why.is_empty()),
    })
}

/// Refuses a domain that this server itself serves. Components have connections.
pub(crate) fn refuse_own(hosts: &Hosts, domain: &str) -> Result<(), ControlError> {
    if !hosts.serves(domain) {
        return Ok(());
    }
    let message = format!("{domain} is served here, so there is no connection to it");
    Err(ControlError::new(ControlErrorKind::BadRequest, message))
}

/// Shows, makes or closes the connections with a domain.
pub(crate) async fn act(
    federation: &Federation,
    administration: &Administration,
    from: &str,
    domain: &str,
    action: PeerAction,
) -> Result<ControlResponse, ControlError> {
    let address = BareJid::parse(domain)
        .map_err(|error| ControlError::new(ControlErrorKind::BadRequest, error.to_string()))?;
    let element = |name| ElementBuilder::new(name, ns::STENTOR_DOMAINS);
    let show = element("show").build();
    let mut links = match action {
        PeerAction::Show => ask(administration, &address, &show).await?,
        PeerAction::Connect => {
            ask(administration, &address, &element("connect").attr("from", from).build()).await?
        }
        PeerAction::Close => {
            federation.close(domain);
            ask(administration, &address, &element("close").build()).await?
        }
    };
    let mut waited = Duration::ZERO;
    while action == PeerAction::Connect
        && waited < PEER_CONNECT_TIME
        && links.iter().any(|link| link.state == "connecting")
    {
        sleep(PEER_CONNECT_CHECK).await;
        waited += PEER_CONNECT_CHECK;
        links = ask(administration, &address, &show).await?;
    }
    let mut connections = peer_connections(federation);
    connections.retain(|connection| connection.domains.iter().any(|of| of == domain));
    Ok(ControlResponse::Peer(PeerDetails { links, connections }))
}

/// How other servers find a served domain, its rooms and nodes, and its components that they may reach.
pub(crate) async fn find(
    federation: &Federation,
    from: &str,
    names: Vec<(String, bool)>,
) -> Result<ControlResponse, ControlError> {
    let mut reports = Vec::new();
    for (name, is_optional) in names {
        let Inspection { records, certificate, attempt } = federation.inspect(from, &name).await;
        let clients = match name == from {
            true => federation.records(&name, ["_xmpp-client", "_xmpps-client"]).await,
            false => Vec::new(),
        };
        let [records, client_records] = [records, clients].map(|records| {
            records.into_iter().map(|(record, targets)| (record.to_owned(), targets)).collect()
        });
        let seen = reach_report(attempt);
        reports.push(NameReport { name, records, client_records, is_optional, certificate, seen });
    }
    Ok(ControlResponse::Found(reports))
}

/// The names of a served domain that other servers look up, each with whether it is optional.
pub(crate) fn names(hosts: &Hosts, domain: &str) -> Result<Vec<(String, bool)>, ControlError> {
    if hosts.get(domain).is_none() {
        let message =
            format!("{domain} is not served here; `stentor s2s check` tries to reach other domains");
        return Err(ControlError::new(ControlErrorKind::NotFound, message));
    }
    let is_federated = |name: &&str| hosts.components.get(name).is_some_and(|it| it.is_federated);
    let components =
        hosts.components.of_host(domain).filter(is_federated).map(|name| (name.to_owned(), false));
    let services = hosts.rooms_of(domain).into_iter().chain(hosts.nodes_of(domain));
    let services = services.map(|name| (name.to_owned(), true));
    Ok([(domain.to_owned(), false)].into_iter().chain(services).chain(components).collect())
}
