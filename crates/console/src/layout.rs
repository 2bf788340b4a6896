//! The layout around each page: its menu and its headers.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, LOCATION};
use askama::Template;
use stentor_admin::{CallerIdentity, ControlError};
use stentor_http::browser::html;
use stentor_http::forms::with_form_ids;

use crate::pages::{MenuEntry, visible_menu};
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, NoticeBox};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_console::frame";

/// No inline script or style, and nothing from another origin.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

#[derive(Template)]
#[template(path = "page.html")]
struct PageLayout<'a> {
    page: &'a ConsolePage,
    menu: Vec<(&'static str, Vec<&'static MenuEntry>)>,
    name: String,
    rights: String,
    is_account: bool,
    csrf_token: &'a str,
}

/// Builds the response for a page inside the layout.
pub(crate) fn render_in_layout(
    request: &ConsoleRequest,
    status: StatusCode,
    page: &ConsolePage,
) -> HttpResponse {
    let caller = &request.caller;
    let name = match &caller.identity {
        CallerIdentity::Token { name, .. } => name.clone(),
        identity => identity.to_string(),
    };
    let rights = format!("Role: {}", caller.role.describe_with_domain(caller.domain.as_deref()));
    let is_account = matches!(caller.identity, CallerIdentity::Account(_));
    let menu = visible_menu(request);
    render_document(
        status,
        &PageLayout { page, menu, name, rights, is_account, csrf_token: &request.csrf_token },
    )
}

/// Builds the response for a whole HTML document.
pub(crate) fn render_document(status: StatusCode, document: &impl Template) -> HttpResponse {
    match document.render() {
        Ok(text) => html(status, CONTENT_SECURITY_POLICY).body(with_form_ids(&text)),
        Err(error) => {
            tracing::error!(
                target: LOG_TARGET, %error,
                "could not render a page of the console; this is a bug, please report it"
            );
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

pub(crate) fn error_status(error: &ControlError) -> StatusCode {
    StatusCode::from_u16(error.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// The error page that replaces a page that cannot be shown.
pub(crate) fn error_page(section: &'static str, error: &ControlError) -> ConsolePage {
    let title = match error.http_status() {
        403 => "Not allowed",
        404 => "Not found",
        500.. => "Server error",
        _ => "That did not work",
    };
    let mut page = ConsolePage::new(section, title);
    page.add(NoticeBox::error(error));
    page
}
