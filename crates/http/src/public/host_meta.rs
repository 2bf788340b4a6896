//! XEP-0156 Discovering Alternative XMPP Connection Methods, version 1.4.0: `/.well-known/host-meta` in both formats.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};

use super::PublicSite;
use super::routes::{OPTIONS, cors_response, preflight};
use super::site::SiteDomain;

/// The connection methods of a domain, each as link relation and URL.
fn links(domain: &SiteDomain) -> Vec<(&'static str, String)> {
    vec![
        ("urn:xmpp:alt-connections:websocket", domain.websocket_url()),
        ("urn:xmpp:alt-connections:xbosh", format!("{}/bosh", domain.url)),
    ]
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    for (path, write) in [
        ("/.well-known/host-meta", xrd as fn(&SiteDomain) -> (&'static str, String)),
        ("/.well-known/host-meta.json", jrd),
    ] {
        let handler = move |request: HttpRequest, site: web::Data<PublicSite>| async move {
            respond(&request, &site, write)
        };
        let resource = web::resource(path).route(web::get().to(handler)).route(web::head().to(handler));
        app.service(resource.route(web::method(OPTIONS).to(|| async { preflight("GET, HEAD") })));
    }
}

fn respond(
    request: &HttpRequest,
    site: &PublicSite,
    write: fn(&SiteDomain) -> (&'static str, String),
) -> HttpResponse {
    match site.domain(request.connection_info().host()) {
        Some(domain) => {
            let (media_type, text) = write(&domain);
            // The client opens a WebSocket next, which must be the first request of a connection.
            cors_response(StatusCode::OK).force_close().content_type(media_type).body(text)
        }
        None => cors_response(StatusCode::NOT_FOUND).finish(),
    }
}

/// The XML format (RFC 6415 3). The addresses have no characters that need an escape.
fn xrd(domain: &SiteDomain) -> (&'static str, String) {
    let links = links(domain).into_iter().map(|(rel, href)| format!("<Link rel='{rel}' href='{href}'/>"));
    let links: String = links.collect();
    let text = format!(
        "<?xml version='1.0' encoding='utf-8'?><XRD xmlns='http://docs.oasis-open.org/ns/xri/xrd-1.0'>{links}</XRD>"
    );
    ("application/xrd+xml", text)
}

/// The JSON format (RFC 6415 appendix A).
fn jrd(domain: &SiteDomain) -> (&'static str, String) {
    let links = links(domain).into_iter().map(|(rel, href)| format!(r#"{{"rel":"{rel}","href":"{href}"}}"#));
    let links: Vec<String> = links.collect();
    ("application/json", format!(r#"{{"links":[{}]}}"#, links.join(",")))
}
