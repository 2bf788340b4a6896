//! Code that all browser pages share, the public ones and the console: their style, and their protection from other
//! sites.

use actix_web::http::StatusCode;
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderName, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};

/// The style sheet.
pub const STYLE: &str = include_str!("look.css");

/// Starts a response for a page with this Content-Security-Policy. No cache keeps the page, and no other site learns
/// its URL.
pub fn html(status: StatusCode, policy: &str) -> HttpResponseBuilder {
    let mut builder = HttpResponse::build(status);
    builder
        .insert_header((CONTENT_SECURITY_POLICY, policy))
        .insert_header((REFERRER_POLICY, "no-referrer"))
        .insert_header((CACHE_CONTROL, "no-store"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .insert_header((HeaderName::from_static("x-dns-prefetch-control"), "off"))
        .insert_header((HeaderName::from_static("cross-origin-opener-policy"), "same-origin"))
        .content_type("text/html; charset=utf-8");
    builder
}

/// True if the browser says that a page of another site made the request. Older browsers have only `Origin`. They send
/// `null` there for our own forms, because of their referrer policy.
pub fn is_cross_site(request: &HttpRequest) -> bool {
    let header = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    match (header("sec-fetch-site"), header(ORIGIN.as_str())) {
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, None | Some("null")) => false,
        (None, Some(origin)) => origin.split_once("://").map(|(_, host)| host) != header(HOST.as_str()),
    }
}
