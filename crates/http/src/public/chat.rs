//! `/chat`: a chat for browsers. The page and its scripts are built into this server. They start Converse.js, whose
//! files are in a folder: the content of `dist` in the npm package `converse.js`.
//!
//! The page is the same for everybody, and reads nothing from its address. Everything that differs is in a separate
//! JSON file.

mod scripts;

use std::collections::BTreeMap;

use actix_files::NamedFile;
use actix_web::http::StatusCode;
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderName, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, web};

use super::site::SiteDomain;
use super::{PageLayout, PublicSite};

const PAGE: &str = include_str!("chat/index.html");
/// The ids of the texts that the page's scripts show.
const WORDS: [&str; 10] = [
    "chat-account-disabled",
    "chat-logged-out",
    "chat-name",
    "chat-not-sent",
    "chat-upload-failed",
    "chat-upload-interrupted",
    "chat-waiting",
    "fault",
    "home-account",
    "silent",
];
/// The chat is only available if this file exists.
const CONVERSE_SCRIPT: &str = "converse.min.js";

pub(super) fn routes(app: &mut web::ServiceConfig) {
    app.service(web::resource("/chat").route(web::get().to(redirect)).route(web::head().to(redirect)))
        .service(web::resource("/chat/").route(web::get().to(page)).route(web::head().to(page)))
        .service(web::resource("/chat/settings.json").route(web::get().to(settings)))
        .service(web::resource("/chat/{file:.*}").route(web::get().to(file)).route(web::head().to(file)));
}

fn is_installed(site: &PublicSite) -> bool {
    site.chat.join(CONVERSE_SCRIPT).is_file()
}

/// A button for another page, which opens the chat. Empty if there is no chat. `root` is the relative path from that
/// page to `/`.
pub(super) fn button(page_layout: &PageLayout<'_>, root: &str) -> String {
    if !is_installed(page_layout.site) {
        return String::new();
    }
    format!(
        "<p><a id=\"chat\" class=\"button\" href=\"{root}chat/\">{}</a></p>",
        page_layout.language.text("chat")
    )
}

/// Redirects to the path with a final slash, because the page's files are relative to it. A relative address also
/// works behind a proxy.
async fn redirect() -> HttpResponse {
    HttpResponse::build(StatusCode::PERMANENT_REDIRECT).insert_header((LOCATION, "chat/")).finish()
}

async fn page(request: HttpRequest, site: web::Data<PublicSite>) -> HttpResponse {
    if !is_installed(&site) {
        let text = "The web chat is not installed: the files of Converse.js are missing from its directory. \
         See docs/web.md for how to install them.\n";
        return response_builder(StatusCode::NOT_FOUND).content_type("text/plain; charset=utf-8").body(text);
    }
    let Some(domain) = site.domain(request.connection_info().host()) else {
        return response_builder(StatusCode::NOT_FOUND).finish();
    };
    response_builder(StatusCode::OK)
        .insert_header((CONTENT_SECURITY_POLICY, policy(&domain, &site.other_names)))
        .insert_header((REFERRER_POLICY, "no-referrer"))
        .insert_header((HeaderName::from_static("x-dns-prefetch-control"), "off"))
        .content_type("text/html; charset=utf-8")
        .body(PAGE)
}

/// The Content-Security-Policy of the chat. Scripts may only come from this server, and not from the page itself. The
/// page may load nothing from another site, not even a picture that a contact has sent: that site would learn the
/// reader's address. The links of imported files have one of the other names, and the old server's port.
fn policy(domain: &SiteDomain, other_names: &[String]) -> String {
    let imported: String = other_names.iter().map(|name| format!(" https://{name}:*")).collect();
    let files = format!("{}/{imported}", domain.url);
    let websocket = domain.websocket_url();
    format!(
        "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; font-src 'self'; \
         img-src 'self' data: blob: {files}; media-src 'self' blob: {files}; \
         connect-src 'self' data: blob: {files} {websocket}; worker-src 'self'; manifest-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    )
}

async fn settings(request: HttpRequest, site: web::Data<PublicSite>) -> HttpResponse {
    let info = request.connection_info();
    let Some(domain) = site.domain(info.host()) else {
        return response_builder(StatusCode::NOT_FOUND).finish();
    };
    let language = PageLayout::new(&request, &site).language;
    let words: BTreeMap<_, _> = WORDS.into_iter().map(|id| (id, language.text(id))).collect();
    let settings = serde_json::json!({
        "domain": domain.name,
        "url": domain.url,
        "websocket": domain.websocket_url(),
        "other_names": site.other_names,
        "has_account_page": site.account.is_some(),
        "words": words,
    });
    response_builder(StatusCode::OK).content_type("application/json").body(settings.to_string())
}

async fn file(request: HttpRequest, path: web::Path<String>, site: web::Data<PublicSite>) -> HttpResponse {
    if let Some(script) = scripts::find(&path) {
        return response_builder(StatusCode::OK).content_type("text/javascript; charset=utf-8").body(script);
    }
    let is_plain = path.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
    let file = Some(site.chat.join(&*path)).filter(|path| is_plain && path.is_file());
    match file.and_then(|path| NamedFile::open(path).ok()) {
        Some(file) => {
            let mut response = file.into_response(&request);
            let nosniff = actix_web::http::header::HeaderValue::from_static("nosniff");
            response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, nosniff);
            response
        }
        None => response_builder(StatusCode::NOT_FOUND).finish(),
    }
}

fn response_builder(status: StatusCode) -> HttpResponseBuilder {
    let mut builder = HttpResponse::build(status);
    builder
        .insert_header((CACHE_CONTROL, "no-cache"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .insert_header((HeaderName::from_static("cross-origin-opener-policy"), "same-origin"));
    builder
}
