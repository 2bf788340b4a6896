//! The public HTTP port: it is bound, and connected with sessions, pages and files.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use stentor_config::{Config, PublicPort, WebConfig};
use stentor_http::{BoshRequests, Connection, Domain, PublicServer, Site, Visit};
use stentor_net::{Bosh, Listener, Passed, Port, Security, Services, Web};
use stentor_runtime::Runtime;
use stentor_upload::SlotKey;
use tokio::task::JoinHandle;

use super::error::ServeError;
use super::ports::{Bound, is_without_ipv6, listen_hint};
use super::uploads;
use crate::operations;

const SETTING: &str = "web.listen";

/// Binds the port on each of its addresses. If another process has it, the server only fails to start if the
/// addresses were configured.
pub(crate) fn bind_web_ports(config: &Config) -> Result<Vec<Bound>, ServeError> {
    let addresses = &config.web.listen;
    let is_asked_for =
        *addresses != WebConfig::default().listen && !config.listen.confined.contains(&SETTING);
    let mut bound = Vec::new();
    for &address in addresses {
        match Port::bind(address, Security::Direct, config.listen.balancers_of(PublicPort::Web)) {
            Ok(port) => bound.push(Bound { setting: SETTING, address, port }),
            Err(error) if is_without_ipv6(address, addresses, &error) => {}
            Err(source) if is_asked_for => {
                return Err(ServeError::Listen { setting: SETTING, address, source });
            }
            Err(error) => {
                let hint = listen_hint(address, &error, SETTING);
                tracing::warn!(%address, setting = SETTING, "browsers cannot connect here: {error}{hint}");
            }
        }
    }
    Ok(bound)
}

/// Accepts connections of browsers.
pub(crate) fn accept_web(
    ports: Vec<Bound>,
    config: &Config,
    key: SlotKey,
    runtime: &Arc<Runtime>,
    services: &Arc<Services>,
) -> Result<Vec<JoinHandle<()>>, ServeError> {
    if ports.is_empty() {
        return Ok(Vec::new());
    }
    let pages = PublicServer::start(site(config, key, bosh(runtime, services), services)?)
        .map_err(ServeError::Http)?;
    let files = pages.clone();
    runtime.shared().on_removal(Box::new(move |account| files.account_removed(account.as_str())));
    let pass_on = move |passed: Passed| {
        let direct = if passed.is_bosh() { Visit::Bosh } else { Visit::Pages };
        let visit = if passed.is_proxied() { Visit::Proxied } else { direct };
        pages.take(passed.address(), visit, Box::new(move || arrive(passed)));
    };
    let web = Arc::new(Web::new(Arc::clone(services), config.web.proxies.clone(), pass_on));
    let mut accepting = Vec::new();
    for Bound { setting, address, port } in ports {
        let listener = port.listen().map_err(|source| ServeError::Listen { setting, address, source })?;
        if let Ok(address) = listener.address() {
            tracing::info!(%address, setting, "listening");
        }
        accepting.push(run(listener, Arc::clone(&web), Arc::clone(runtime)));
    }
    Ok(accepting)
}

fn run(listener: Listener, web: Arc<Web>, runtime: Arc<Runtime>) -> JoinHandle<()> {
    tokio::task::spawn_local(async move { web.run(&listener, &runtime).await })
}

fn arrive(passed: Passed) -> io::Result<Box<dyn Connection>> {
    Ok(Box::new(passed.arrive()?))
}

/// The handler for clients that use BOSH.
fn bosh(runtime: &Arc<Runtime>, services: &Arc<Services>) -> BoshRequests {
    let bosh = Arc::new(Bosh::new(Arc::clone(services), Arc::clone(runtime)));
    let own = Arc::clone(&bosh);
    runtime.shared().answer_relayed_by(Box::new(move |request| {
        let bosh = Arc::clone(&own);
        Box::pin(async move { bosh.relayed(&request).await.into() })
    }));
    BoshRequests(Box::new(move |address, body| {
        let bosh = Arc::clone(&bosh);
        Box::pin(async move { bosh.request(address, &body).await })
    }))
}

fn site(
    config: &Config,
    key: SlotKey,
    bosh: BoshRequests,
    services: &Arc<Services>,
) -> Result<Site, ServeError> {
    let domain = |name: &str| Domain { name: name.to_owned(), url: config.web.url(name) };
    Ok(Site {
        domains: config.hosts.iter().map(|host| domain(&host.domain)).collect(),
        bosh,
        invitations: operations::invitation_pages(services, config),
        chat: chat_folder(config),
        uploads: uploads::settings(config, key, &services.administration)?,
    })
}

/// The folder of the chat for browsers. If the default one does not exist, this is the chat of the package:
/// `/usr/share/stentor/chat` for the program `/usr/bin/stentor`.
fn chat_folder(config: &Config) -> PathBuf {
    let own = &config.web.chat;
    let is_unused = *own == config.data.join(WebConfig::default().chat) && !own.exists();
    let packaged = || Some(std::env::current_exe().ok()?.parent()?.parent()?.join("share/stentor/chat"));
    packaged().filter(|packaged| is_unused && packaged.is_dir()).unwrap_or_else(|| own.clone())
}
