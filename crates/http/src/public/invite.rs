//! `/invite/HOST/TOKEN`: the page behind the link of an invitation (XEP-0379 3.3). The guest creates an account with
//! its form, or opens the invitation in an app.
//!
//! Anybody with the page's address can use the invitation, so no other site may learn the address. The form works
//! without the page's script. The script only takes the guest on to the chat.

use std::fmt;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;

use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use actix_web::rt::time::timeout;
use actix_web::{FromRequest as _, HttpRequest, HttpResponse, web};
use serde::Deserialize;

use super::page::{escaped, page};
use super::{Site, apps, chat};
use crate::browser::is_from_another_site;
use crate::limits::{FORM_BYTES_MAX, FORM_TIME};

const SCRIPT: &str = include_str!("invite/form.js");
/// The way from the page to `/`. A relative address also works behind a proxy.
const ROOT: &str = "../../";

/// A valid invitation.
#[derive(Clone, Debug)]
pub struct Invited {
    /// The address that opens it in an app (XEP-0147).
    pub uri: String,
    /// The user who invites, if it is not the server.
    pub by: Option<String>,
    /// The localpart of the account, unless the guest may choose it.
    pub name: Option<String>,
    /// The characters that the password needs.
    pub password_length_min: usize,
    /// The page's own address as a QR code: `<svg>`.
    pub code: String,
}

/// A guest's request for an account.
pub struct Guest {
    /// The address of the browser.
    pub address: IpAddr,
    /// The domain of the account.
    pub host: String,
    /// The token of the invitation.
    pub token: String,
    /// The localpart, as the guest typed it.
    pub username: String,
    /// The password, as the guest typed it.
    pub password: String,
}

/// The reason why a guest got no account, or a person no new password.
#[derive(Clone, Debug)]
pub enum GuestError {
    /// The link is unknown, was used, or has expired.
    Invalid,
    /// The guest must choose something else. The text says what, in plain words.
    Refused(String),
    /// A limit is reached. The guest can try again soon.
    Busy,
    /// The server could not do it.
    Fault,
}

/// A future answer of [`Invitations`] or [`Resets`](super::Resets).
pub type Asking<'a, T> = Pin<Box<dyn Future<Output = Result<T, GuestError>> + 'a>>;

/// The invitations of all hosts.
pub trait Invitations: Send + Sync {
    /// Finds a valid invitation.
    fn find<'a>(&'a self, host: &'a str, token: &'a str) -> Asking<'a, Invited>;

    /// Creates the guest's account, and uses the invitation up. Returns the account's address.
    fn accept(&self, guest: Guest) -> Asking<'_, String>;
}

impl fmt::Debug for dyn Invitations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invitations")
    }
}

/// The fields of the form.
#[derive(Deserialize)]
struct Fields {
    username: String,
    password: String,
    repeated: String,
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let invitation = web::resource("/invite/{host}/{token}")
        .app_data(web::FormConfig::default().limit(FORM_BYTES_MAX))
        .route(web::get().to(show))
        .route(web::head().to(show))
        .route(web::post().to(submit));
    app.service(invitation).service(web::resource("/invite/form.js").route(web::get().to(script)));
}

async fn script() -> HttpResponse {
    HttpResponse::Ok()
        .insert_header((CACHE_CONTROL, "no-cache"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type("text/javascript; charset=utf-8")
        .body(SCRIPT)
}

async fn show(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    site: web::Data<Site>,
) -> HttpResponse {
    let (host, token) = path.into_inner();
    match find(&site, &host, &token).await {
        Ok(invited) => Offer { request: &request, host: &host, invited }.page(StatusCode::OK, "", ""),
        Err(error) => unavailable(&site, &error),
    }
}

async fn submit(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    body: web::Payload,
    site: web::Data<Site>,
) -> HttpResponse {
    if is_from_another_site(&request) {
        let content =
            "<p>Another site sent this form. Open the link of your invitation, and use the form there.</p>";
        return page(StatusCode::FORBIDDEN, "No account was created", content);
    }
    let fields =
        timeout(FORM_TIME, web::Form::<Fields>::from_request(&request, &mut body.into_inner())).await;
    let (host, token) = path.into_inner();
    let offer = match find(&site, &host, &token).await {
        Ok(invited) => Offer { request: &request, host: &host, invited },
        Err(error) => return unavailable(&site, &error),
    };
    let Ok(Ok(web::Form(Fields { username, password, repeated }))) = fields else {
        return offer.page(
            StatusCode::BAD_REQUEST,
            "",
            "The form was incomplete or too long. Fill it in again.",
        );
    };
    // The keyboards of phones add a space after a word.
    let username = username.trim();
    if password != repeated {
        return offer.page(StatusCode::BAD_REQUEST, username, "The two passwords differ. Type them again.");
    }
    let address = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip());
    let guest = Guest { address, host: host.clone(), token, username: username.to_owned(), password };
    // A task of its own goes on if the browser disconnects. Otherwise, the invitation could outlive its use.
    let own = site.clone();
    let accepted = actix_web::rt::spawn(async move { own.invitations.accept(guest).await }).await;
    match accepted.unwrap_or(Err(GuestError::Fault)) {
        Ok(account) => welcome(&request, &site, &account),
        Err(GuestError::Invalid) => unavailable(&site, &GuestError::Invalid),
        Err(error) => offer.page(error.status(), username, error.text()),
    }
}

async fn find(site: &Site, host: &str, token: &str) -> Result<Invited, GuestError> {
    if site.domains.find(host).is_none_or(|domain| domain.name != host) {
        return Err(GuestError::Invalid);
    }
    site.invitations.find(host, token).await
}

impl GuestError {
    pub(super) fn status(&self) -> StatusCode {
        match self {
            Self::Invalid => StatusCode::NOT_FOUND,
            Self::Refused(_) => StatusCode::BAD_REQUEST,
            Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            Self::Fault => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(super) fn text(&self) -> &str {
        match self {
            Self::Invalid => "It was used, or it has expired. Ask for a new one.",
            Self::Refused(text) => text,
            Self::Busy => "There were too many attempts. Try again in a minute.",
            Self::Fault => "The server has a problem. Try again later.",
        }
    }
}

/// The page of a valid invitation.
struct Offer<'a> {
    request: &'a HttpRequest,
    host: &'a str,
    invited: Invited,
}

impl Offer<'_> {
    /// `username` is what the guest has typed, and `problem` what was wrong. A password is never sent back.
    fn page(&self, status: StatusCode, username: &str, problem: &str) -> HttpResponse {
        let Invited { uri, by, name, password_length_min, code } = &self.invited;
        let title = match by {
            Some(by) => format!("{by} invites you to chat"),
            None => format!("You are invited to chat at {}", self.host),
        };
        let host = escaped(self.host);
        let (username, readonly, hint) = match name.as_deref().map(escaped) {
            Some(name) => (name.clone(), " readonly", format!("Your address will be {name}@{host}.")),
            None => (escaped(username), "", format!("One word. Your address will be that word and @{host}.")),
        };
        let content = format!(
            "<h2>Create your account</h2><form method=\"post\"><p id=\"problem\" role=\"alert\">{problem}</p>\
             <label for=\"username\">Username</label><input id=\"username\" name=\"username\" value=\"{username}\" \
             required{readonly} autocomplete=\"username\" autocapitalize=\"none\" spellcheck=\"false\" \
             aria-describedby=\"hint\"><small id=\"hint\">{hint}</small>\
             <label for=\"password\">Password</label><input id=\"password\" name=\"password\" type=\"password\" \
             required autocomplete=\"new-password\" aria-describedby=\"length\">\
             <small id=\"length\">At least {password_length_min} characters.</small>\
             <label for=\"repeated\">Password, once more</label><input id=\"repeated\" name=\"repeated\" \
             type=\"password\" required autocomplete=\"new-password\">\
             <p><button class=\"button\">Create the account</button></p></form>\
             <h2>Or continue in an app</h2><p>Install one:</p>{apps}\
             <p>Then open the invitation in the app. There you choose a password, or use an account that you already \
             have. If the app cannot open it, create your account above, and log in with that.</p>\
             <p><a class=\"button second\" href=\"{uri}\">Open the invitation</a></p>\
             <p>To continue on another device, scan this code with it:</p>{code}\
             <script type=\"module\" src=\"../form.js\"></script>",
            problem = escaped(problem),
            apps = apps::list(self.request),
            uri = escaped(uri),
        );
        page(status, &title, &content)
    }
}

/// The page after the account was created.
fn welcome(request: &HttpRequest, site: &Site, account: &str) -> HttpResponse {
    let content = format!(
        "<p>Your address is <strong id=\"address\">{}</strong>. Log in with this address and your password.</p>{}\
         <h2>Chat with an app</h2>{}",
        escaped(account),
        chat::button(site, ROOT),
        apps::list(request),
    );
    page(StatusCode::OK, "Your account is ready", &content)
}

/// The page without an invitation. A guest who opens the link a second time finds the chat there.
fn unavailable(site: &Site, error: &GuestError) -> HttpResponse {
    let title = match error {
        GuestError::Invalid => "This invitation is not valid any more",
        _ => "This invitation cannot be used now",
    };
    let content = format!("<p>{}</p>{}", escaped(error.text()), chat::button(site, ROOT));
    page(error.status(), title, &content)
}
