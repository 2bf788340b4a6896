//! The server that responds to the ACME challenges of a CA, over plain HTTP (RFC 8555 8.3). It serves nothing else.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use actix_http::{HttpService, KeepAlive};
use actix_service::{IntoServiceFactory as _, ServiceFactoryExt as _, map_config};
use actix_web::dev::AppConfig;
use actix_web::http::StatusCode;
use actix_web::{App, HttpResponse, web};

use crate::limits::{CHALLENGE_CONNECTIONS_MAX, LINGER_TIMEOUT, REQUEST_HEAD_TIMEOUT};
use crate::server::{TEXT, limited_server, uncached_response, with_timeout};
use crate::{LocalFuture, PlainHttpServer};

/// The source of pending challenges. It is called on the thread of this server, and must not block it.
pub trait AcmeChallengeSource: Send + Sync + 'static {
    /// The key authorization for a token, if an ACME order is waiting for it.
    fn key_authorization<'a>(&'a self, token: &'a str) -> LocalFuture<'a, Option<String>>;
}

impl PlainHttpServer {
    /// Starts a server for challenges on these sockets.
    ///
    /// # Errors
    /// The thread could not be started, or a socket cannot be used.
    pub fn for_challenges(
        listeners: Vec<TcpListener>,
        source: Arc<dyn AcmeChallengeSource>,
    ) -> io::Result<Self> {
        Self::spawn("acme", move || {
            let source = web::Data::from(source);
            let service = move || {
                let app = App::new()
                    .app_data(source.clone())
                    .route("/.well-known/acme-challenge/{token}", web::get().to(challenge))
                    .into_factory();
                let app = app.map_err(|error: actix_web::Error| error.error_response());
                let http = HttpService::build()
                    .client_request_timeout(REQUEST_HEAD_TIMEOUT)
                    .client_disconnect_timeout(LINGER_TIMEOUT)
                    .keep_alive(KeepAlive::Disabled)
                    .h1(map_config(app, |()| AppConfig::default()));
                http.tcp().map_err(drop)
            };
            limited_server(listeners, CHALLENGE_CONNECTIONS_MAX, service)
        })
    }
}

async fn challenge(source: web::Data<dyn AcmeChallengeSource>, token: web::Path<String>) -> HttpResponse {
    match with_timeout(source.key_authorization(&token)).await {
        Ok(Some(authorization)) => uncached_response(StatusCode::OK, TEXT, authorization),
        Ok(None) => uncached_response(
            StatusCode::NOT_FOUND,
            TEXT,
            "no pending certificate order has this challenge\n".to_owned(),
        ),
        Err(reason) => uncached_response(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{reason}\n")),
    }
}
