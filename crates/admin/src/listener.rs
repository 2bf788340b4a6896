//! The port for administration. It has a thread of its own, so that its requests never delay a session.
//!
//! An address of loopback speaks plain HTTP. Every other one speaks only TLS, with the certificates of the hosts.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::{io, thread};

use actix_http::{HttpService, KeepAlive};
use actix_service::{
    IntoServiceFactory as _, Service as _, ServiceFactory as _, ServiceFactoryExt as _, map_config,
};
use actix_web::dev::AppConfig;
use actix_web::rt::{System, spawn};
use actix_web::{App, web};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::limits::{
    ACCEPT_PAUSE, HTTP_ADDRESS_CONNECTIONS_MAX, HTTP_CONNECTIONS_MAX, HTTP_HEAD_TIME, HTTP_IDLE, HTTP_LINGER,
};
use crate::{Context, api};

/// Adds routes to the port. They get `web::Data<Context>`, and [`Security`] by `app_data`. They must check their
/// callers themselves.
pub type Routes = Arc<dyn Fn(&mut web::ServiceConfig) + Send + Sync>;

/// How a request has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// By plain HTTP, to an address of loopback.
    Loopback,
    /// By TLS.
    Tls,
}

trait Connection: AsyncRead + AsyncWrite + Unpin {}

impl<C: AsyncRead + AsyncWrite + Unpin> Connection for C {}

/// Serves the API, if the settings have it, and these routes, until the process ends.
///
/// # Errors
/// The thread could not be started.
pub fn start(
    ports: Vec<std::net::TcpListener>,
    context: &Context,
    mut routes: Vec<Routes>,
) -> io::Result<()> {
    if ports.is_empty() {
        return Ok(());
    }
    if context.config().admin.api {
        routes.push(api::routes(context));
    }
    let context = context.clone();
    let serve = move || async move {
        let places = Places::default();
        for port in ports {
            let accepting = accept(port, context.clone(), routes.clone(), places.clone());
            spawn(async move {
                if let Err(error) = accepting.await {
                    tracing::error!(%error, "the port for administration failed");
                }
            });
        }
        std::future::pending::<()>().await;
    };
    thread::Builder::new().name("admin".to_owned()).spawn(move || System::new().block_on(serve())).map(drop)
}

async fn accept(
    port: std::net::TcpListener,
    context: Context,
    routes: Vec<Routes>,
    places: Places,
) -> io::Result<()> {
    let security = if port.local_addr()?.ip().is_loopback() { Security::Loopback } else { Security::Tls };
    port.set_nonblocking(true)?;
    let port = TcpListener::from_std(port)?;
    let app = App::new().app_data(web::Data::new(context.clone())).app_data(security);
    let app = app.configure(|config| routes.iter().for_each(|routes| routes(config)));
    let app = app.default_service(web::to(api::no_route));
    let app = app.into_factory().map_err(|error: actix_web::Error| error.error_response());
    let service = HttpService::<Box<dyn Connection>, _, _>::build()
        .keep_alive(KeepAlive::Timeout(HTTP_IDLE))
        .client_request_timeout(HTTP_HEAD_TIME)
        .client_disconnect_timeout(HTTP_LINGER)
        .h1(map_config(app, |()| AppConfig::default()));
    let service =
        Rc::new(service.new_service(()).await.map_err(|()| io::Error::other("a route is not valid"))?);
    loop {
        let Ok((stream, peer)) = port.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let Some(place) = places.take(peer.ip()) else { continue };
        let (service, context) = (Rc::clone(&service), context.clone());
        spawn(async move {
            let _place = place;
            let Some(connection) = secure(stream, security, &context).await else { return };
            if let Err(error) = service.call((connection, Some(peer))).await {
                tracing::debug!(%peer, ?error, "a connection for administration failed");
            }
        });
    }
}

async fn secure(stream: TcpStream, security: Security, context: &Context) -> Option<Box<dyn Connection>> {
    stream.set_nodelay(true).ok()?;
    if security == Security::Loopback {
        return Some(Box::new(stream));
    }
    let handshake = TlsAcceptor::from(context.services.certificates.web()).accept(stream);
    Some(Box::new(timeout(HTTP_HEAD_TIME, handshake).await.ok()?.ok()?))
}

/// The open connections of each address.
#[derive(Clone, Default)]
struct Places(Rc<RefCell<HashMap<IpAddr, usize>>>);

/// The place of one connection.
struct Place(Places, IpAddr);

impl Places {
    /// `None` if a limit is reached. A proxy on loopback may use all places.
    fn take(&self, address: IpAddr) -> Option<Place> {
        let mut open = self.0.borrow_mut();
        let own = open.get(&address).copied().unwrap_or_default();
        let is_greedy = own >= HTTP_ADDRESS_CONNECTIONS_MAX && !address.is_loopback();
        if is_greedy || open.values().sum::<usize>() >= HTTP_CONNECTIONS_MAX {
            return None;
        }
        open.insert(address, own + 1);
        Some(Place(self.clone(), address))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut open = self.0.0.borrow_mut();
        if let Some(rest) = open.remove(&self.1).map(|count| count - 1).filter(|rest| *rest > 0) {
            open.insert(self.1, rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_take_all_places() {
        let places = Places::default();
        let all_of =
            |address: [u8; 4]| std::iter::from_fn(|| places.take(address.into())).collect::<Vec<_>>();
        let first = all_of([192, 0, 2, 1]);
        assert_eq!(first.len(), HTTP_ADDRESS_CONNECTIONS_MAX);
        assert_eq!(all_of([127, 0, 0, 1]).len(), HTTP_CONNECTIONS_MAX - first.len());
        drop(first);
        assert!(places.0.borrow().is_empty());
    }
}
