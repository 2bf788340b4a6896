//! The frame around each page: its menu, and its headers.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, LOCATION};
use askama::Template;
use stentor_admin::{ControlError, Identity};
use stentor_http::browser::html;

use crate::pages::{MENU, MenuEntry};
use crate::view::{Notice, Page, Tone};
use crate::visit::Visit;
use crate::words::sentence;

/// No inline script or style, and nothing from another origin.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

#[derive(Template)]
#[template(path = "page.html")]
struct Frame<'a> {
    page: &'a Page,
    menu: Vec<&'static MenuEntry>,
    name: String,
    rights: String,
    is_account: bool,
    proof: &'a str,
}

/// The answer with a page in its frame.
pub(crate) fn framed(visit: &Visit, status: StatusCode, page: &Page) -> HttpResponse {
    let caller = &visit.caller;
    let name = match &caller.identity {
        Identity::Token { name, .. } => name.clone(),
        identity => identity.to_string(),
    };
    let rights = format!("Role: {}", caller.role.within(caller.domain.as_deref()));
    let is_account = matches!(caller.identity, Identity::Account(_));
    let menu = MENU.iter().filter(|entry| entry.is_offered(visit)).collect();
    rendered(status, &Frame { page, menu, name, rights, is_account, proof: &visit.proof })
}

/// The answer with a whole document.
pub(crate) fn rendered(status: StatusCode, document: &impl Template) -> HttpResponse {
    match document.render() {
        Ok(text) => html(status, POLICY).body(text),
        Err(error) => {
            tracing::error!(%error, "could not render a page of the console");
            HttpResponse::InternalServerError().finish()
        }
    }
}

/// Sends the browser to another page.
pub(crate) fn redirect(address: &str) -> HttpResponse {
    HttpResponse::SeeOther()
        .insert_header((LOCATION, address))
        .insert_header((CACHE_CONTROL, "no-store"))
        .finish()
}

pub(crate) fn status_of(error: &ControlError) -> StatusCode {
    StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// The page instead of one that cannot be shown.
pub(crate) fn failure(section: &'static str, error: &ControlError) -> Page {
    let title = match error.status() {
        403 => "Not allowed",
        404 => "Not found",
        500.. => "The server has a problem",
        _ => "That did not work",
    };
    let mut page = Page::new(section, title);
    page.add(Notice::new(Tone::Bad, sentence(&error.message)));
    page
}
