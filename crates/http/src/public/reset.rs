//! `/reset/ACCOUNT/TOKEN`: the page behind a link to reset a password. Opening it changes nothing, so the preview of a
//! chat app does not use the link up.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use actix_web::http::StatusCode;
use actix_web::rt::time::timeout;
use actix_web::{FromRequest as _, HttpRequest, HttpResponse, web};
use serde::Deserialize;

use super::page::{escaped, page};
use super::{Asking, GuestError, Site, chat};
use crate::browser::is_from_another_site;
use crate::limits::{FORM_BYTES_MAX, FORM_TIME};

/// The way from the page to `/`. A relative address also works behind a proxy.
const ROOT: &str = "../../";

/// A link to reset a password, as somebody has opened it.
pub struct ResetLink {
    /// The address of the browser.
    pub address: IpAddr,
    /// The address of the account.
    pub account: String,
    /// The secret part of the link.
    pub token: String,
}

/// The links to reset passwords.
pub trait Resets: Send + Sync {
    /// Checks that the link is valid. Returns the characters that the password needs.
    fn check<'a>(&'a self, link: &'a ResetLink) -> Asking<'a, usize>;

    /// Sets the password, and uses the link up.
    fn reset<'a>(&'a self, link: &'a ResetLink, password: String) -> Asking<'a, ()>;
}

impl fmt::Debug for dyn Resets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resets")
    }
}

/// The fields of the form.
#[derive(Deserialize)]
struct Fields {
    password: String,
    repeated: String,
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let reset = web::resource("/reset/{account}/{token}")
        .app_data(web::FormConfig::default().limit(FORM_BYTES_MAX))
        .route(web::get().to(show))
        .route(web::head().to(show))
        .route(web::post().to(submit));
    app.service(reset);
}

fn link(request: &HttpRequest, path: web::Path<(String, String)>) -> ResetLink {
    let (account, token) = path.into_inner();
    let address = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip());
    ResetLink { address, account, token }
}

async fn show(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    site: web::Data<Site>,
) -> HttpResponse {
    let link = link(&request, path);
    match site.resets.check(&link).await {
        Ok(length_min) => form(StatusCode::OK, &link, length_min, ""),
        Err(error) => unavailable(&error),
    }
}

async fn submit(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    body: web::Payload,
    site: web::Data<Site>,
) -> HttpResponse {
    if is_from_another_site(&request) {
        let content = "<p>Another site sent this form. Open your link, and use the form there.</p>";
        return page(StatusCode::FORBIDDEN, "The password was not changed", content);
    }
    let fields =
        timeout(FORM_TIME, web::Form::<Fields>::from_request(&request, &mut body.into_inner())).await;
    let link = link(&request, path);
    let length_min = match site.resets.check(&link).await {
        Ok(length_min) => length_min,
        Err(error) => return unavailable(&error),
    };
    let Ok(Ok(web::Form(Fields { password, repeated }))) = fields else {
        return form(
            StatusCode::BAD_REQUEST,
            &link,
            length_min,
            "The form was incomplete or too long. Fill it in again.",
        );
    };
    if password != repeated {
        return form(
            StatusCode::BAD_REQUEST,
            &link,
            length_min,
            "The two passwords differ. Type them again.",
        );
    }
    match site.resets.reset(&link, password).await {
        Ok(()) => {
            let content = format!(
                "<p>Log in as <strong>{}</strong> with the new password. Each of your devices will ask for it.</p>{}",
                escaped(&link.account),
                chat::button(&site, ROOT),
            );
            page(StatusCode::OK, "Your password is changed", &content)
        }
        Err(GuestError::Invalid) => unavailable(&GuestError::Invalid),
        Err(error) => form(error.status(), &link, length_min, error.text()),
    }
}

/// The field with the address tells a password manager whose password this is.
fn form(status: StatusCode, link: &ResetLink, length_min: usize, problem: &str) -> HttpResponse {
    let content = format!(
        "<form method=\"post\"><p id=\"problem\" role=\"alert\">{problem}</p>\
         <label for=\"account\">Your address</label><input id=\"account\" value=\"{account}\" readonly \
         autocomplete=\"username\">\
         <label for=\"password\">New password</label><input id=\"password\" name=\"password\" type=\"password\" \
         required autofocus autocomplete=\"new-password\" aria-describedby=\"length\">\
         <small id=\"length\">At least {length_min} characters.</small>\
         <label for=\"repeated\">New password, once more</label><input id=\"repeated\" name=\"repeated\" \
         type=\"password\" required autocomplete=\"new-password\">\
         <small>Your contacts and messages stay. All your devices are logged out.</small>\
         <p><button class=\"button\">Change the password</button></p></form>",
        problem = escaped(problem),
        account = escaped(&link.account),
    );
    page(status, "Choose a new password", &content)
}

fn unavailable(error: &GuestError) -> HttpResponse {
    let title = match error {
        GuestError::Invalid => "This link is not valid any more",
        _ => "This link cannot be used now",
    };
    page(error.status(), title, &format!("<p>{}</p>", escaped(error.text())))
}
