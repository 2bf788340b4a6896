//! The port for administration. It has a thread of its own, so that its requests never delay a session.
//!
//! A loopback address speaks plain HTTP. Every other one speaks only TLS, with the certificates of the hosts.

mod connections;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::{io, thread};

use actix_http::{HttpService, KeepAlive};
use actix_service::{
    IntoServiceFactory as _, Service as _, ServiceFactory as _, ServiceFactoryExt as _, map_config,
};
use actix_web::dev::AppConfig;
use actix_web::rt::{System, spawn};
use actix_web::{App, HttpRequest, web};
use stentor_net::TrustedProxy;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::limits::{ACCEPT_RETRY_DELAY, HTTP_HEAD_TIMEOUT, HTTP_IDLE_TIMEOUT, HTTP_LINGER_TIMEOUT};
use crate::{AdminContext, api};
use connections::AdminConnections;

/// Adds routes to the port. They get `web::Data<AdminContext>`, and [`TransportSecurity`] by `app_data`. They must
/// check their callers themselves.
pub type RouteInstaller = Arc<dyn Fn(&mut web::ServiceConfig) + Send + Sync>;

/// How a request was received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransportSecurity {
    /// By plain HTTP, on a loopback address.
    Loopback,
    /// By TLS.
    Tls,
}

/// The address against which a request's wrong passwords and tokens count.
pub fn client_address(request: &HttpRequest, context: &AdminContext) -> IpAddr {
    let config = context.config();
    let proxies = if config.admin.proxies.is_empty() { &config.web.proxies } else { &config.admin.proxies };
    let peer = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip());
    TrustedProxy::client_address(
        proxies,
        peer,
        request.headers().get_all("x-forwarded-for").map(|value| value.as_bytes()),
    )
}

trait AdminConnectionIo: AsyncRead + AsyncWrite + Unpin {}

impl<C: AsyncRead + AsyncWrite + Unpin> AdminConnectionIo for C {}

/// Serves the API, if the settings have it, and these routes, until the process ends.
///
/// # Errors
/// The thread could not be started.
pub fn start(
    ports: Vec<std::net::TcpListener>,
    context: &AdminContext,
    mut installers: Vec<RouteInstaller>,
) -> io::Result<()> {
    if ports.is_empty() {
        return Ok(());
    }
    if context.config().admin.api {
        installers.push(Arc::new(api::routes));
    }
    let context = context.clone();
    let serve = move || async move {
        let connections = AdminConnections::default();
        for port in ports {
            let accepting = accept(port, context.clone(), installers.clone(), connections.clone());
            spawn(async move {
                if let Err(error) = accepting.await {
                    tracing::error!(
                        %error,
                        "the admin listener failed; restart the server, and report this if it happens again"
                    );
                }
            });
        }
        std::future::pending::<()>().await;
    };
    thread::Builder::new().name("admin".to_owned()).spawn(move || System::new().block_on(serve())).map(drop)
}

async fn accept(
    port: std::net::TcpListener,
    context: AdminContext,
    installers: Vec<RouteInstaller>,
    connections: AdminConnections,
) -> io::Result<()> {
    let local = port.local_addr()?;
    let security =
        if local.ip().is_loopback() { TransportSecurity::Loopback } else { TransportSecurity::Tls };
    port.set_nonblocking(true)?;
    let port = TcpListener::from_std(port)?;
    let app = App::new().app_data(web::Data::new(context.clone())).app_data(security);
    let app = app.configure(|config| {
        for install in &installers {
            install(config);
        }
    });
    let app = app.default_service(web::to(api::handle_not_found));
    let watched = connections.clone();
    let app = app.wrap_fn(move |mut request, service| {
        let connections = watched.clone();
        let ends = (local, request.peer_addr().unwrap_or(local));
        connections.set_busy(ends, true);
        connections.watch_upload(ends, &mut request);
        let response = service.call(request);
        async move {
            let response = response.await;
            connections.set_busy(ends, false);
            response.map(|response| response.map_body(|_, body| connections.watch_download(ends, body)))
        }
    });
    let app = app.into_factory().map_err(|error: actix_web::Error| error.error_response());
    let service = HttpService::<Box<dyn AdminConnectionIo>, _, _>::build()
        .keep_alive(KeepAlive::Timeout(HTTP_IDLE_TIMEOUT))
        .client_request_timeout(HTTP_HEAD_TIMEOUT)
        .client_disconnect_timeout(HTTP_LINGER_TIMEOUT)
        .h1(map_config(app, |()| AppConfig::default()));
    let service = Rc::new(
        service
            .new_service(())
            .await
            .map_err(|()| io::Error::other("a route is not valid; this is a bug, please report it"))?,
    );
    loop {
        let Ok((stream, peer)) = port.accept().await else {
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let Some(permit) = connections.try_acquire((local, peer)) else { continue };
        let service = Rc::clone(&service);
        let context = context.clone();
        spawn(permit.eviction.clone().or_run(async move {
            let Some(stream) = secure(stream, security, &context).await else { return };
            tokio::select! {
                served = service.call((stream, Some(peer))) => if let Err(error) = served {
                    tracing::debug!(%peer, ?error, "an admin connection failed; the client can reconnect, \
                        so no action is needed");
                },
                () = permit.wait_until_stalled() => {}
            }
        }));
    }
}

async fn secure(
    stream: TcpStream,
    security: TransportSecurity,
    context: &AdminContext,
) -> Option<Box<dyn AdminConnectionIo>> {
    stream.set_nodelay(true).ok()?;
    if security == TransportSecurity::Loopback {
        return Some(Box::new(stream));
    }
    let handshake = TlsAcceptor::from(context.services.certificates.web()).accept(stream);
    Some(Box::new(timeout(HTTP_HEAD_TIMEOUT, handshake).await.ok()?.ok()?))
}
