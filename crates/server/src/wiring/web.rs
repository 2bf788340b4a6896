//! The public HTTP port: it is bound, and connected with sessions, pages and files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use stentor_admin::AdminContext;
use stentor_config::{Config, PublicPort, WebConfig};
use stentor_http::{
    BoshHandler, ConnectionPurpose, HttpIo, OperatorBranding, PublicHttpServer, PublicSite, UploadAdmin,
};
use stentor_net::{
    BoshManager, DetachedHttpConnection, ReservedPort, SessionServices, TlsMode, WebAcceptor,
    WebConnectionLimits,
};
use stentor_runtime::{RelayHandler, Runtime};
use stentor_upload::UploadSigningKey;

use super::error::{ServeError, unusable_file};
use super::invitation_page::invitation_pages;
use super::ports::{BoundPort, is_without_ipv6, listen_hint};
use super::served::LiveDomainTable;
use super::settings::count;
use super::uploads;
use crate::limits::{BOSH_SESSIONS_MIN, HTTP_CONNECTIONS_MIN, STREAMS_PER_HTTP_CONNECTION};
use crate::process;

const SETTING: &str = "web.listen";

/// Binds the port on each of its addresses. If another process has it, the server only fails to start if the
/// addresses were configured.
pub(crate) fn bind_web_ports(config: &Config) -> Result<Vec<BoundPort>, ServeError> {
    let addresses = &config.web.listen;
    let is_configured =
        *addresses != WebConfig::default().listen && !config.listen.loopback_only.contains(&SETTING);
    let mut bound = Vec::new();
    for &address in addresses {
        match ReservedPort::bind(address, TlsMode::Direct, config.listen.load_balancers_for(PublicPort::Web))
        {
            Ok(port) => bound.push(BoundPort { setting: SETTING, address, port }),
            Err(error) if is_without_ipv6(address, addresses, &error) => {}
            Err(source) if is_configured => {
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

/// Starts the web server if it has a port. Returns what accepts its connections, and the uploaded files. The page of
/// accounts works once `context` is set.
pub(crate) fn start_web(
    ports: &[BoundPort],
    config: &Config,
    key: UploadSigningKey,
    runtime: &Arc<Runtime>,
    services: &Arc<SessionServices>,
    context: &Arc<OnceLock<AdminContext>>,
) -> Result<Option<(Arc<WebAcceptor>, UploadAdmin)>, ServeError> {
    if ports.is_empty() {
        // There are no uploads to delete. Without a handler, the runtime would queue the removed accounts.
        runtime.shared().set_removal_handler(Box::new(|_| {}));
        return Ok(None);
    }
    let (limits, relayed_max) = limits(&config.web, process::streams_allowed(config.limits.streams_max));
    let bosh = bosh(runtime, services, limits.bosh_sessions_max, relayed_max);
    let account = config.web.account.then(|| stentor_console::account_page(Arc::clone(context)));
    let pages =
        PublicHttpServer::start(PublicSite { account, ..site(config, key, bosh, services, context)? })
            .map_err(ServeError::Http)?;
    let upload_admin = pages.clone();
    let uploaded = pages.files();
    runtime
        .shared()
        .set_removal_handler(Box::new(move |account| upload_admin.on_account_removed(account.as_str())));
    let forward = move |connection: DetachedHttpConnection| {
        let direct = if connection.is_bosh() { ConnectionPurpose::Bosh } else { ConnectionPurpose::Pages };
        let purpose = if connection.is_proxied() { ConnectionPurpose::Proxied } else { direct };
        pages.accept(connection.address(), purpose, Box::new(move || adopt_connection(connection)));
    };
    let web = Arc::new(WebAcceptor::new(Arc::clone(services), config.web.proxies.clone(), limits, forward));
    Ok(Some((web, uploaded)))
}

/// The limits of the port, and that of requests between members. Those that are not set grow with the number of
/// `streams` that are possible.
fn limits(config: &WebConfig, streams: u64) -> (WebConnectionLimits, usize) {
    let or = |setting: u64, default: u64| if setting == 0 { default } else { setting };
    let connections =
        or(config.connections_max, (streams / STREAMS_PER_HTTP_CONNECTION).max(HTTP_CONNECTIONS_MIN));
    let sessions = or(config.bosh_sessions_max, (streams / 2).max(BOSH_SESSIONS_MIN));
    // Each client has one pending request. It counts at the member that received it, and at that of its session.
    let relayed = or(config.relayed_requests_max, 2 * sessions);
    (
        WebConnectionLimits { connections_max: count(connections), bosh_sessions_max: count(sessions) },
        count(relayed),
    )
}

fn adopt_connection(connection: DetachedHttpConnection) -> io::Result<Box<dyn HttpIo>> {
    Ok(Box::new(connection.attach()?))
}

/// The handler for clients that use BOSH.
fn bosh(
    runtime: &Arc<Runtime>,
    services: &Arc<SessionServices>,
    sessions_max: usize,
    relayed_max: usize,
) -> BoshHandler {
    let bosh = Arc::new(BoshManager::new(Arc::clone(services), Arc::clone(runtime), sessions_max));
    let own = Arc::clone(&bosh);
    let relay_handler: RelayHandler = Box::new(move |request| {
        let bosh = Arc::clone(&own);
        Box::pin(async move { bosh.handle_relayed(&request).await.into() })
    });
    runtime.shared().set_relay_handler(relay_handler, relayed_max);
    BoshHandler(Box::new(move |address, body| {
        let bosh = Arc::clone(&bosh);
        Box::pin(async move { bosh.handle_request(address, &body).await })
    }))
}

fn site(
    config: &Config,
    key: UploadSigningKey,
    bosh: BoshHandler,
    services: &Arc<SessionServices>,
    context: &Arc<OnceLock<AdminContext>>,
) -> Result<PublicSite, ServeError> {
    Ok(PublicSite {
        domains: Box::new(LiveDomainTable(services.runtime.clone())),
        bosh,
        invitations: invitation_pages(services, config),
        resets: Box::new(super::resets::ResetPages(Arc::clone(services))),
        forms: Box::new(stentor_admin::RegistryFormReceipts(Arc::clone(context))),
        account: None,
        operator: OperatorBranding {
            name: config.web.name.clone(),
            logo: config.web.read_logo().map_err(|why| unusable_file(Path::new("web.logo"), why))?,
            terms: config.web.terms_url.clone(),
        },
        chat: chat_folder(config),
        other_names: config.web.other_names.clone(),
        uploads: uploads::settings(config, key, &services.runtime)?,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_grow_with_the_streams_unless_set() {
        let check = |config: &WebConfig, streams, expected| {
            let (WebConnectionLimits { connections_max, bosh_sessions_max }, relayed) =
                limits(config, streams);
            assert_eq!([connections_max, bosh_sessions_max, relayed], expected, "{streams} streams");
        };
        let unset = WebConfig::default();
        check(&unset, 768, [2_048, 10_000, 20_000]);
        check(&unset, 1_000_000, [31_250, 500_000, 1_000_000]);
        let set = WebConfig { connections_max: 1, bosh_sessions_max: 2, relayed_requests_max: 3, ..unset };
        check(&set, 1_000_000, [1, 2, 3]);
    }
}
