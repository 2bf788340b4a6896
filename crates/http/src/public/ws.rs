//! `/ws` for browsers. Clients open streams at this address. A browser gets a page that explains this.

use actix_web::http::StatusCode;
use actix_web::http::header::{LOCATION, SEC_WEBSOCKET_KEY};
use actix_web::{HttpRequest, HttpResponse, web};

use super::routes::cors_response;

pub(super) fn routes(app: &mut web::ServiceConfig) {
    app.service(web::resource("/ws").route(web::get().to(page)));
}

async fn page(request: HttpRequest) -> HttpResponse {
    if request.head().upgrade() && request.headers().contains_key(SEC_WEBSOCKET_KEY) {
        // Only the first request of a connection can open a WebSocket, so the client must retry on a new one.
        return cors_response(StatusCode::TEMPORARY_REDIRECT)
            .insert_header((LOCATION, "ws"))
            .force_close()
            .finish();
    }
    let text =
        "This is the WebSocket endpoint (RFC 7395) for XMPP clients. To chat in a browser, open /chat.\n";
    cors_response(StatusCode::OK).content_type("text/plain; charset=utf-8").body(text)
}
