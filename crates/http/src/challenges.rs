//! The server that answers the challenges of a certificate authority, by plain HTTP (RFC 8555 8.3). It serves nothing
//! else.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::{App, HttpResponse, web};

use crate::limits::{CHALLENGE_CONNECTIONS_MAX, LINGER, REQUEST_TIME};
use crate::server::{TEXT, answer, in_time};
use crate::{HttpServer, Told};

/// The challenges that are open. It is called on the thread of this server, and must not block it.
pub trait Challenges: Send + Sync + 'static {
    /// The key authorization for a token, if an order waits for it.
    fn answer<'a>(&'a self, token: &'a str) -> Told<'a, Option<String>>;
}

impl HttpServer {
    /// Starts a server for challenges on these sockets.
    ///
    /// # Errors
    /// The thread could not be started, or a socket cannot be used.
    pub fn for_challenges(listeners: Vec<TcpListener>, challenges: Arc<dyn Challenges>) -> io::Result<Self> {
        Self::spawn("acme", move || {
            let challenges = web::Data::from(challenges);
            let app = move || {
                App::new()
                    .app_data(challenges.clone())
                    .route("/.well-known/acme-challenge/{token}", web::get().to(challenge))
            };
            let mut server = actix_web::HttpServer::new(app)
                .workers(1)
                .max_connections(CHALLENGE_CONNECTIONS_MAX)
                .client_request_timeout(REQUEST_TIME)
                .client_disconnect_timeout(LINGER)
                .keep_alive(None)
                .shutdown_timeout(LINGER.as_secs())
                .disable_signals();
            for listener in listeners {
                server = server.listen(listener)?;
            }
            Ok(server.run())
        })
    }
}

async fn challenge(challenges: web::Data<dyn Challenges>, token: web::Path<String>) -> HttpResponse {
    match in_time(challenges.answer(&token)).await {
        Ok(Some(authorization)) => answer(StatusCode::OK, TEXT, authorization),
        Ok(None) => answer(StatusCode::NOT_FOUND, TEXT, "no order waits for this challenge\n".to_owned()),
        Err(why) => answer(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
    }
}
