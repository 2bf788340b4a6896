//! Passes the configuration of components to the parts of the server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stentor_auth::ComponentSecret;
use stentor_config::{Config, ConfigDiff, SettingChange};
use stentor_entity_core::{ComponentConfig, ComponentPrivileges, DelegationTable, NamespaceDelegation};
use stentor_net::federation::ComponentAcceptor;
use stentor_net::{AddressLimiter, AddressLimits, SessionServices};
use stentor_runtime::Runtime;
use stentor_stream::server::ComponentCredentials;
use subtle::ConstantTimeEq;
use tokio::task::JoinHandle;
use zeroize::Zeroizing;

use super::error::{ServeError, UnusableFileError};
use super::ports::BoundPort;
use super::settings::secret_line;
use crate::serve::accept;

/// The components that may connect, as entities know them.
pub(crate) fn configured_components(config: &Config) -> BTreeMap<Box<str>, ComponentConfig> {
    let components = &config.components;
    let component = |domain: &String| ComponentConfig {
        host: config.host_of_component(domain).into(),
        is_federated: components.federated.contains(domain),
        privileges: match components.rights.get(domain) {
            Some(privileges) => *privileges,
            None if components.privileged.contains(domain) => ComponentPrivileges::BRIDGE,
            None => ComponentPrivileges::default(),
        },
        connections_max: components.connections_max_of(domain),
    };
    components.domains().map(|domain| (domain.as_str().into(), component(domain))).collect()
}

/// The namespaces whose requests are delegated to components.
pub(crate) fn delegations(config: &Config) -> DelegationTable {
    let of_component = |(component, namespaces): (&String, &Vec<String>)| {
        let domains = config.components.domains_of_connection(component);
        let all = NamespaceDelegation {
            namespace: Box::default(),
            host: config.host_of_component(component).into(),
            component: component.as_str().into(),
            domains: domains.map(|domain| domain.as_str().into()).collect(),
        };
        let of =
            |namespace: &String| NamespaceDelegation { namespace: namespace.as_str().into(), ..all.clone() };
        namespaces.iter().map(of).collect::<Vec<_>>()
    };
    config.components.delegated.iter().flat_map(of_component).collect()
}

/// The secrets that were in the components' files at the start. They stay in force until a restart.
pub(crate) struct ComponentSecretFiles(BTreeMap<PathBuf, Zeroizing<String>>);

impl ComponentSecretFiles {
    /// Reads the files that the configuration names.
    pub(crate) fn read(config: &Config) -> Self {
        Self(config.components.secrets.values().map(|path| (path.clone(), plain_secret(path))).collect())
    }

    /// Lists the secrets as needing a restart if a file has changed. Otherwise the operator would believe that the
    /// reload has withdrawn the old secret.
    pub(crate) fn report_changes(&self, changes: &mut ConfigDiff) {
        const SETTING: &str = "components.secrets";
        if changes.needs_restart.iter().any(|change| change.setting == SETTING) {
            return;
        }
        let mut files = Vec::new();
        for (path, secret) in &self.0 {
            if !bool::from(plain_secret(path).as_bytes().ct_eq(secret.as_bytes())) {
                files.push(path.display().to_string());
            }
        }
        if !files.is_empty() {
            changes.needs_restart.push(SettingChange {
                setting: SETTING.to_owned(),
                old: format!("the old content of {}", files.join(", ")),
                new: "the new content".to_owned(),
            });
        }
    }
}

/// The secret in a file. It is empty if the file is unusable, which the check of the configuration reports.
fn plain_secret(path: &Path) -> Zeroizing<String> {
    secret_line(path).map(|secret| secret.plain).unwrap_or_default()
}

/// Accepts connections from components.
pub(crate) fn accept_components(
    ports: Vec<BoundPort>,
    config: &Config,
    runtime: &Arc<Runtime>,
    services: &Arc<SessionServices>,
) -> Result<Vec<JoinHandle<()>>, ServeError> {
    let components = components(config, runtime, services)?;
    accept(ports, |listener| {
        let runtime = Arc::clone(runtime);
        let components = Arc::clone(&components);
        async move { components.accept(&listener, &runtime).await }
    })
}

fn components(
    config: &Config,
    runtime: &Runtime,
    services: &Arc<SessionServices>,
) -> Result<Arc<ComponentAcceptor>, UnusableFileError> {
    let configured_components = config.components.secrets.iter().map(|(domain, path)| {
        let secret = secret_line(path)?;
        let names = config.components.names.get(domain).into_iter().flatten();
        let names = names.map(|name| name.as_str().into()).collect();
        let secret = ComponentSecret::new(secret.plain.as_bytes())
            .with_alternative(secret.verbatim.as_deref().map(String::as_bytes));
        Ok((domain.as_str().into(), ComponentCredentials { secret, names }))
    });
    let configured_components: BTreeMap<_, _> =
        configured_components.collect::<Result<_, UnusableFileError>>()?;
    for address in config.components.listen.iter().filter(|address| !address.ip().is_loopback()) {
        tracing::warn!(
            %address,
            "the component port is unencrypted, and reachable from other machines; listen on a loopback \
             address, or use components.listen_tls"
        );
    }
    Ok(Arc::new(ComponentAcceptor {
        known: Arc::new(configured_components),
        addresses: Arc::new(AddressLimiter::new(AddressLimits::default())),
        services: Arc::clone(services),
        runtime: runtime.handle(),
    }))
}
