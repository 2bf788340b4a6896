//! The routes of the public port.

use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_MAX_AGE, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpResponse, HttpResponseBuilder, web};

use super::{bosh, chat, home, host_meta, invite, reset, upload, ws};

/// The functions that add the routes, one for each module.
const ROUTES: &[fn(&mut web::ServiceConfig)] = &[
    host_meta::routes,
    ws::routes,
    bosh::routes,
    upload::routes,
    chat::routes,
    invite::routes,
    reset::routes,
    home::routes,
    // Last, because it matches any path of its form.
    upload::legacy_routes,
];

pub(super) fn configure_all(app: &mut web::ServiceConfig) {
    for routes in ROUTES.iter() {
        routes(app);
    }
}

/// Starts a response that pages of all origins may read. Browsers then send no cookies, so such pages see only what
/// everybody sees.
pub(super) fn cors_response(status: StatusCode) -> HttpResponseBuilder {
    let mut builder = HttpResponse::build(status);
    builder
        .insert_header((ACCESS_CONTROL_ALLOW_ORIGIN, "*"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"));
    builder
}

/// The response to a CORS preflight request (Fetch standard), with which a browser checks whether a page of another
/// origin may send a request.
pub(super) fn preflight(methods: &'static str) -> HttpResponse {
    cors_response(StatusCode::NO_CONTENT)
        .insert_header((ACCESS_CONTROL_ALLOW_METHODS, methods))
        .insert_header((ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Content-Type"))
        .insert_header((ACCESS_CONTROL_MAX_AGE, "86400"))
        .finish()
}

/// The method for `web::method`.
pub(super) const OPTIONS: Method = Method::OPTIONS;
