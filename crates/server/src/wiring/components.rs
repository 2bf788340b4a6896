//! Passes the configuration of components to the parts of the server.

use std::collections::BTreeMap;
use std::sync::Arc;

use stentor_auth::ComponentSecret;
use stentor_config::Config;
use stentor_entities::{Component, Delegation, Delegations, Rights};
use stentor_net::federation::Components;
use stentor_net::{AddressLimits, Addresses, Services};
use stentor_runtime::Runtime;
use stentor_stream::server::KnownComponent;
use tokio::task::JoinHandle;

use super::error::{ServeError, Unusable};
use super::ports::Bound;
use super::settings::secret_line;
use crate::serve::accept;

/// The components that may connect, as entities know them.
pub(crate) fn known(config: &Config) -> BTreeMap<Box<str>, Component> {
    let components = &config.components;
    let component = |domain: &String| Component {
        host: config.host_of_component(domain).into(),
        is_federated: components.federated.contains(domain),
        rights: match components.rights.get(domain) {
            Some(rights) => *rights,
            None if components.privileged.contains(domain) => Rights::BRIDGE,
            None => Rights::default(),
        },
        connections_max: components.connections_max_of(domain),
    };
    components.domains().map(|domain| (domain.as_str().into(), component(domain))).collect()
}

/// The namespaces whose requests components answer.
pub(crate) fn delegations(config: &Config) -> Delegations {
    let of_component = |(component, namespaces): (&String, &Vec<String>)| {
        let domains = config.components.connected_with(component);
        let all = Delegation {
            namespace: Box::default(),
            host: config.host_of_component(component).into(),
            component: component.as_str().into(),
            domains: domains.map(|domain| domain.as_str().into()).collect(),
        };
        let of = |namespace: &String| Delegation { namespace: namespace.as_str().into(), ..all.clone() };
        namespaces.iter().map(of).collect::<Vec<_>>()
    };
    config.components.delegated.iter().flat_map(of_component).collect()
}

/// Accepts connections from components.
pub(crate) fn accept_components(
    ports: Vec<Bound>,
    config: &Config,
    runtime: &Arc<Runtime>,
    services: &Arc<Services>,
) -> Result<Vec<JoinHandle<()>>, ServeError> {
    let components = components(config, runtime, services)?;
    accept(ports, |listener| {
        let (runtime, components) = (Arc::clone(runtime), Arc::clone(&components));
        async move { components.accept(&listener, &runtime).await }
    })
}

fn components(
    config: &Config,
    runtime: &Runtime,
    services: &Arc<Services>,
) -> Result<Arc<Components>, Unusable> {
    let known = config.components.secrets.iter().map(|(domain, path)| {
        let secret = secret_line(path)?;
        let names = config.components.names.get(domain).into_iter().flatten();
        let names = names.map(|name| name.as_str().into()).collect();
        let secret = ComponentSecret::new(secret.plain.as_bytes())
            .or(secret.verbatim.as_deref().map(String::as_bytes));
        Ok((domain.as_str().into(), KnownComponent { secret, names }))
    });
    let known: BTreeMap<_, _> = known.collect::<Result<_, Unusable>>()?;
    for address in config.components.listen.iter().filter(|address| !address.ip().is_loopback()) {
        tracing::warn!(%address, "other machines can reach the port of components, which has no encryption");
    }
    Ok(Arc::new(Components {
        known: Arc::new(known),
        addresses: Arc::new(Addresses::new(AddressLimits::default())),
        services: Arc::clone(services),
        administration: runtime.administration(),
    }))
}
