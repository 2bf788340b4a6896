//! The public HTTP port: it is bound, and connected with sessions, pages and files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use stentor_admin::Context;
use stentor_config::{Config, PublicPort, WebConfig};
use stentor_http::{BoshRequests, Connection, Files, Operator, PublicServer, Site, Visit};
use stentor_net::{Bosh, Passed, Port, Security, Services, Web, WebLimits};
use stentor_runtime::{AnswerRelayed, Runtime};
use stentor_upload::SlotKey;
use tokio::task::JoinHandle;

use super::error::{ServeError, unusable};
use super::invitation_page::invitation_pages;
use super::ports::{Bound, is_without_ipv6, listen_hint};
use super::served::Table;
use super::settings::count;
use super::uploads;
use crate::limits::{BOSH_SESSIONS_MIN, HTTP_CONNECTIONS_MIN, STREAMS_PER_HTTP_CONNECTION};
use crate::process;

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

/// Accepts connections of browsers. Also returns the uploaded files, if the port is open. The page of
/// accounts works once `context` is set.
pub(crate) fn accept_web(
    ports: Vec<Bound>,
    config: &Config,
    key: SlotKey,
    runtime: &Arc<Runtime>,
    services: &Arc<Services>,
    context: &Arc<OnceLock<Context>>,
) -> Result<(Vec<JoinHandle<()>>, Option<Files>), ServeError> {
    if ports.is_empty() {
        return Ok((Vec::new(), None));
    }
    let (limits, relayed_max) = limits(&config.web, process::streams_allowed(config.limits.streams_max));
    let bosh = bosh(runtime, services, limits.bosh_sessions_max, relayed_max);
    let account = config.web.account.then(|| stentor_console::account_page(Arc::clone(context)));
    let pages = PublicServer::start(Site { account, ..site(config, key, bosh, services)? })
        .map_err(ServeError::Http)?;
    let (files, uploaded) = (pages.clone(), pages.files());
    runtime.shared().on_removal(Box::new(move |account| files.account_removed(account.as_str())));
    let pass_on = move |passed: Passed| {
        let direct = if passed.is_bosh() { Visit::Bosh } else { Visit::Pages };
        let visit = if passed.is_proxied() { Visit::Proxied } else { direct };
        pages.take(passed.address(), visit, Box::new(move || arrive(passed)));
    };
    let web = Arc::new(Web::new(Arc::clone(services), config.web.proxies.clone(), limits, pass_on));
    let accepting = crate::serve::accept(ports, |listener| {
        let (web, runtime) = (Arc::clone(&web), Arc::clone(runtime));
        async move { web.run(&listener, &runtime).await }
    })?;
    Ok((accepting, Some(uploaded)))
}

/// The limits of the port, and that of requests between members. Those that are not set grow with the number of
/// `streams` that are possible.
fn limits(config: &WebConfig, streams: u64) -> (WebLimits, usize) {
    let or = |setting: u64, default: u64| if setting == 0 { default } else { setting };
    let connections =
        or(config.connections_max, (streams / STREAMS_PER_HTTP_CONNECTION).max(HTTP_CONNECTIONS_MIN));
    let sessions = or(config.bosh_sessions_max, (streams / 2).max(BOSH_SESSIONS_MIN));
    // Each client has a request that waits. It counts at the member where it arrived, and at that of its session.
    let relayed = or(config.relayed_requests_max, 2 * sessions);
    (WebLimits { connections_max: count(connections), bosh_sessions_max: count(sessions) }, count(relayed))
}

fn arrive(passed: Passed) -> io::Result<Box<dyn Connection>> {
    Ok(Box::new(passed.arrive()?))
}

/// The handler for clients that use BOSH.
fn bosh(
    runtime: &Arc<Runtime>,
    services: &Arc<Services>,
    sessions_max: usize,
    relayed_max: usize,
) -> BoshRequests {
    let bosh = Arc::new(Bosh::new(Arc::clone(services), Arc::clone(runtime), sessions_max));
    let own = Arc::clone(&bosh);
    let answer: AnswerRelayed = Box::new(move |request| {
        let bosh = Arc::clone(&own);
        Box::pin(async move { bosh.relayed(&request).await.into() })
    });
    runtime.shared().answer_relayed_by(answer, relayed_max);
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
    Ok(Site {
        domains: Box::new(Table(services.administration.clone())),
        bosh,
        invitations: invitation_pages(services, config),
        resets: Box::new(super::resets::ResetPages(Arc::clone(services))),
        account: None,
        operator: Operator {
            name: config.web.name.clone(),
            logo: config.web.read_logo().map_err(|why| unusable(Path::new("web.logo"), why))?,
            terms: config.web.terms_url.clone(),
        },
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_grow_with_the_streams_unless_set() {
        let check = |config: &WebConfig, streams, expected| {
            let (WebLimits { connections_max, bosh_sessions_max }, relayed) = limits(config, streams);
            assert_eq!([connections_max, bosh_sessions_max, relayed], expected, "{streams} streams");
        };
        let unset = WebConfig::default();
        check(&unset, 768, [2_048, 10_000, 20_000]);
        check(&unset, 1_000_000, [31_250, 500_000, 1_000_000]);
        let set = WebConfig { connections_max: 1, bosh_sessions_max: 2, relayed_requests_max: 3, ..unset };
        check(&set, 1_000_000, [1, 2, 3]);
    }
}
