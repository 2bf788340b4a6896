//! The administrators' server: its thread and its three resources.

use std::future::Future;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::{io, thread};

use actix_http::HttpService;
use actix_service::{
    IntoServiceFactory as _, Service as _, ServiceFactory, ServiceFactoryExt as _, apply_fn_factory,
    fn_service, map_config,
};
use actix_web::dev::{AppConfig, Server, ServerHandle};
use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use actix_web::rt::System;
use actix_web::rt::time::timeout;
use actix_web::{App, HttpResponse, web};
use stentor_inbound::{ConnectionLimiter, ConnectionLimits};
use tokio::net::TcpStream;

use crate::limits::{CONNECTIONS_MAX, IDLE_TIMEOUT, LINGER_TIMEOUT, REQUEST_HEAD_TIMEOUT, SOURCE_TIMEOUT};
use crate::{OpsSource, metrics};

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

/// A plain HTTP server on its own thread, for administrators or for challenges. [`PlainHttpServer::stop`] stops it
/// gracefully. Dropping it stops it at once.
pub struct PlainHttpServer {
    handle: ServerHandle,
}

impl PlainHttpServer {
    /// Starts the server on these sockets. `source` provides the content of the responses.
    ///
    /// # Errors
    /// The thread could not be started, or a socket cannot be used.
    pub fn start(listeners: Vec<TcpListener>, source: Arc<dyn OpsSource>) -> io::Result<Self> {
        Self::spawn("http", move || server(listeners, source))
    }

    /// Runs the server that `build` makes, on a thread with this name.
    pub(crate) fn spawn(
        name: &str,
        build: impl FnOnce() -> io::Result<Server> + Send + 'static,
    ) -> io::Result<Self> {
        let (handle_sender, handle_receiver) = sync_channel(1);
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            let ended = System::new().block_on(async {
                let server = build()?;
                // The caller waits for this.
                let _ = handle_sender.send(server.handle());
                server.await
            });
            if let Err(error) = ended {
                tracing::error!(
                    %error,
                    "the HTTP server failed; restart the server, and report this if it happens again"
                );
            }
        })?;
        let handle = handle_receiver.recv().map_err(|_| {
            io::Error::other("the HTTP server's thread exited during startup; see the log for the reason")
        })?;
        Ok(Self { handle })
    }

    /// Stops the server. Requests in flight have a moment to finish.
    pub async fn stop(&self) {
        self.handle.stop(true).await;
    }
}

impl Drop for PlainHttpServer {
    fn drop(&mut self) {
        // The call itself stops the server. The future would only wait for the end.
        drop(self.handle.stop(false));
    }
}

fn server(listeners: Vec<TcpListener>, source: Arc<dyn OpsSource>) -> io::Result<Server> {
    let source = web::Data::from(source);
    let service = move || {
        let app = App::new().app_data(source.clone()).configure(routes).into_factory();
        let app = app.map_err(|error: actix_web::Error| error.error_response());
        let http = HttpService::build()
            .client_request_timeout(REQUEST_HEAD_TIMEOUT)
            .client_disconnect_timeout(LINGER_TIMEOUT)
            .keep_alive(IDLE_TIMEOUT)
            .h1(map_config(app, |()| AppConfig::default()));
        let source = source.clone();
        let preamble = fn_service(move |mut socket: TcpStream| {
            let source = source.clone();
            async move { source.read_preamble(&mut socket).await.then_some((socket, None)).ok_or(()) }
        });
        preamble.and_then(http.map_err(drop))
    };
    limited_server(listeners, CONNECTIONS_MAX, service)
}

/// A server with at most `connections_max` connections, each served by a service of `new_service`. Any connection can
/// be evicted for a new one, since a response takes only a moment.
pub(crate) fn limited_server<F>(
    listeners: Vec<TcpListener>,
    connections_max: usize,
    new_service: impl Fn() -> F + Clone + Send + 'static,
) -> io::Result<Server>
where
    F: ServiceFactory<TcpStream, Config = (), Response = (), Error = ()> + 'static,
{
    let limiter = ConnectionLimiter::default();
    let limited = move || {
        let limiter = limiter.clone();
        apply_fn_factory(new_service(), move |socket: TcpStream, service: &F::Service| {
            let limits = ConnectionLimits::total(connections_max);
            let permit = socket.peer_addr().ok().and_then(|peer| limiter.admit(peer.ip(), limits));
            let served = service.call(socket);
            async move {
                let Some(permit) = permit else { return Err(()) };
                permit.eviction().clone().or_run(served).await.unwrap_or(Err(()))
            }
        })
    };
    let mut server = Server::build()
        .workers(1)
        // The library would stop accepting at this number, which includes evicted connections until they are closed.
        .max_concurrent_connections(2 * connections_max)
        .shutdown_timeout(LINGER_TIMEOUT.as_secs())
        .disable_signals();
    for listener in listeners {
        server = server.listen("http", listener, limited.clone())?;
    }
    Ok(server.run())
}

fn routes(app: &mut web::ServiceConfig) {
    app.service(web::resource("/health").route(web::get().to(health)).route(web::head().to(health)))
        .service(web::resource("/ready").route(web::get().to(ready)).route(web::head().to(ready)))
        .service(web::resource("/metrics").route(web::get().to(metrics)).route(web::head().to(metrics)));
}

/// Any response shows that the process is running.
async fn health() -> HttpResponse {
    uncached_response(StatusCode::OK, TEXT, "ok\n".to_owned())
}

async fn ready(source: web::Data<dyn OpsSource>) -> HttpResponse {
    match with_timeout(source.ready()).await.and_then(|ready| ready) {
        Ok(()) => uncached_response(StatusCode::OK, TEXT, "ready\n".to_owned()),
        Err(why) => uncached_response(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
    }
}

async fn metrics(source: web::Data<dyn OpsSource>) -> HttpResponse {
    match with_timeout(source.metrics()).await {
        Ok(metrics) => uncached_response(StatusCode::OK, metrics::MEDIA_TYPE, metrics::text(&metrics)),
        Err(why) => uncached_response(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
    }
}

/// Awaits a result from the rest of the server, with a timeout.
pub(crate) async fn with_timeout<T>(future: impl Future<Output = T>) -> Result<T, String> {
    timeout(SOURCE_TIMEOUT, future)
        .await
        .map_err(|_| format!("no response within {} seconds", SOURCE_TIMEOUT.as_secs()))
}

/// Builds a response that describes the current state, so no proxy may cache it.
pub(crate) fn uncached_response(status: StatusCode, media_type: &str, body: String) -> HttpResponse {
    let mut response = HttpResponse::build(status);
    response.insert_header((CONTENT_TYPE, media_type)).insert_header((CACHE_CONTROL, "no-store")).body(body)
}
