//! `/invite/HOST/TOKEN`: the page behind the link of an invitation (XEP-0379 3.3). The guest creates an account with
//! its form, or opens the invitation in an app.
//!
//! Anybody with the page's address can use the invitation, so no other site may learn the address. The form works
//! without the page's script. The script only forwards the guest to the chat.

use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;

use actix_web::http::StatusCode;
use actix_web::http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use actix_web::{HttpRequest, HttpResponse, web};

use super::page::{FormFields, escaped, redirect_without_slash};
use super::{PageLanguage, PageLayout, PublicSite, apps, chat};
use crate::limits::FORM_BYTES_MAX;

const SCRIPT: &str = include_str!("invite/form.js");
/// The relative path from the page to `/`. A relative URL also works behind a proxy.
const ROOT: &str = "../../";

/// A valid invitation.
#[derive(Clone, Debug)]
pub struct InvitationDetails {
    /// The URI that opens the invitation in an app (XEP-0147).
    pub uri: String,
    /// The user who invites, if it is not the server.
    pub inviter: Option<String>,
    /// The localpart of the account, unless the guest may choose it.
    pub name: Option<String>,
    /// The minimum length of the password, in characters.
    pub password_length_min: usize,
    /// The page's own address as a QR code: `<svg>`.
    pub qr_code: String,
}

/// A guest's request for an account.
pub struct SignupRequest {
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

/// Why an account could not be created or a password could not be reset.
#[derive(Clone, Debug)]
pub enum AccountLinkError {
    /// The link is unknown, was used, or has expired.
    Invalid,
    /// The guest must choose something else. The message with this id, in `languages/`, says what.
    BadInput {
        /// The id of the message.
        id: &'static str,
        /// The value of the message's variable. Empty if it has none.
        value: String,
    },
    /// An operator's script has refused the request with this text.
    Rejected(String),
    /// A limit is reached. The guest can try again soon.
    Busy,
    /// The server had an internal error.
    Internal,
}

/// A future that resolves to a result of [`InvitationBackend`] or
/// [`PasswordResetBackend`](super::PasswordResetBackend).
pub type AccountLinkFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, AccountLinkError>> + 'a>>;

/// The invitations of all hosts.
pub trait InvitationBackend: Send + Sync {
    /// Finds a valid invitation.
    fn find<'a>(&'a self, host: &'a str, token: &'a str) -> AccountLinkFuture<'a, InvitationDetails>;

    /// Creates the guest's account, and consumes the invitation. Returns the account's address.
    fn accept(&self, signup_request: SignupRequest) -> AccountLinkFuture<'_, String>;
}

impl fmt::Debug for dyn InvitationBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invitations")
    }
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let invitation = web::resource("/invite/{host}/{token}")
        .app_data(web::FormConfig::default().limit(FORM_BYTES_MAX))
        .route(web::get().to(show))
        .route(web::head().to(show))
        .route(web::post().to(submit));
    app.service(invitation)
        .route("/invite/{host}/{token}/", web::get().to(redirect_without_slash))
        .service(web::resource("/invite/form.js").route(web::get().to(script)));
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
    site: web::Data<PublicSite>,
) -> HttpResponse {
    let (host, token) = path.into_inner();
    let page_layout = PageLayout::new(&request, &site);
    match find(&site, &host, &token).await {
        Ok(invitation) => {
            InvitationPage { layout: &page_layout, host: &host, invitation }.render(StatusCode::OK, "", "")
        }
        Err(error) => unavailable(&page_layout, &error),
    }
}

async fn submit(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    body: web::Payload,
    site: web::Data<PublicSite>,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    if let Some(refusal) = page_layout.cross_site_refusal("invite-nothing") {
        return refusal;
    }
    let fields = page_layout.read_form(body).await;
    let handler = sign_up(request.clone(), site.clone(), path.into_inner(), fields.clone());
    page_layout.handle_once(&fields, Box::pin(handler)).await
}

async fn sign_up(
    request: HttpRequest,
    site: web::Data<PublicSite>,
    (host, token): (String, String),
    fields: FormFields,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let language = page_layout.language;
    let page = match find(&site, &host, &token).await {
        Ok(invitation) => InvitationPage { layout: &page_layout, host: &host, invitation },
        Err(error) => return unavailable(&page_layout, &error),
    };
    let [Some(username), Some(password), Some(repeated)] =
        ["username", "password", "repeated"].map(|name| fields.get(name))
    else {
        return page.render(StatusCode::BAD_REQUEST, "", &language.text("incomplete"));
    };
    // The keyboards of phones add a space after a word.
    let username = username.trim();
    if password != repeated {
        return page.render(StatusCode::BAD_REQUEST, username, &language.text("passwords-differ"));
    }
    let signup_request = SignupRequest {
        address: page_layout.peer(),
        host: host.clone(),
        token,
        username: username.to_owned(),
        password: password.to_owned(),
    };
    match site.invitations.accept(signup_request).await {
        Ok(account) => welcome(&page_layout, &account),
        Err(AccountLinkError::Invalid) => unavailable(&page_layout, &AccountLinkError::Invalid),
        Err(error) => page.render(error.status(), username, &error.text(language)),
    }
}

async fn find(site: &PublicSite, host: &str, token: &str) -> Result<InvitationDetails, AccountLinkError> {
    if site.domains.find(host).is_none_or(|domain| domain.name != host) {
        return Err(AccountLinkError::Invalid);
    }
    site.invitations.find(host, token).await
}

impl AccountLinkError {
    pub(super) fn status(&self) -> StatusCode {
        match self {
            Self::Invalid => StatusCode::NOT_FOUND,
            Self::BadInput { .. } | Self::Rejected(_) => StatusCode::BAD_REQUEST,
            Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            Self::Internal => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(super) fn text(&self, language: &PageLanguage) -> String {
        match self {
            Self::Invalid => language.text("expired"),
            Self::BadInput { id, value } => language.format(id, value),
            Self::Rejected(text) => text.clone(),
            Self::Busy => language.text("busy"),
            Self::Internal => language.text("fault"),
        }
    }
}

/// The page of a valid invitation.
struct InvitationPage<'a> {
    layout: &'a PageLayout<'a>,
    host: &'a str,
    invitation: InvitationDetails,
}

impl InvitationPage<'_> {
    /// Renders the page with the `username` that the guest has typed, and the error text `problem`. A password is never
    /// sent back.
    fn render(&self, status: StatusCode, username: &str, problem: &str) -> HttpResponse {
        let InvitationDetails { uri, inviter, name, password_length_min, qr_code } = &self.invitation;
        let language = self.layout.language;
        let host = escaped(self.host);
        let title = match inviter {
            Some(inviter) => language.format("invite-by", inviter),
            None => language.format("invite-to", self.host),
        };
        let (username, readonly, hint) = match name.as_deref().map(escaped) {
            Some(name) => {
                (name.clone(), " readonly", language.format("invite-fixed", &format!("{name}@{host}")))
            }
            None => (escaped(username), "", language.format("invite-free", &format!("@{host}"))),
        };
        let terms =
            self.layout.terms().map(|link| format!("<p>{}</p>", language.format("invite-terms", &link)));
        let [heading, silent, name, password, again, create] =
            ["invite-form", "silent", "invite-username", "password", "password-again", "invite-create"]
                .map(|id| language.text(id));
        let [app, install, then, open, scan] =
            ["invite-app", "invite-install", "invite-then", "invite-open", "invite-scan"]
                .map(|id| language.text(id));
        let content = format!(
            "<h2>{heading}</h2><form method=\"post\"><p id=\"problem\" role=\"alert\">{problem}</p>\
             <p id=\"silent\" hidden>{silent}</p>\
             <label for=\"username\">{name}</label><input id=\"username\" name=\"username\" value=\"{username}\" \
             required{readonly} dir=\"auto\" autocomplete=\"username\" autocapitalize=\"none\" spellcheck=\"false\" \
             aria-describedby=\"hint\"><small id=\"hint\">{hint}</small>\
             <label for=\"password\">{password}</label><input id=\"password\" name=\"password\" type=\"password\" \
             required autocomplete=\"new-password\" aria-describedby=\"length\"><small id=\"length\">{length}</small>\
             <label for=\"repeated\">{again}</label><input id=\"repeated\" name=\"repeated\" \
             type=\"password\" required autocomplete=\"new-password\">{terms}\
             <p><button class=\"button\">{create}</button></p></form>\
             <h2>{app}</h2><p>{install}</p>{apps}<p>{then}</p>\
             <p><a class=\"button second\" href=\"{uri}\">{open}</a></p><p>{scan}</p>{qr_code}\
             <script type=\"module\" src=\"../form.js\"></script>",
            problem = escaped(problem),
            length = language.format("length", &password_length_min.to_string()),
            terms = terms.unwrap_or_default(),
            apps = apps::list(self.layout),
            uri = escaped(uri),
        );
        self.layout.page(status, &title, &content)
    }
}

/// The page after the account was created.
fn welcome(page_layout: &PageLayout<'_>, account: &str) -> HttpResponse {
    let language = page_layout.language;
    let address = format!("<strong id=\"address\">{}</strong>", escaped(account));
    let content = format!(
        "<p>{}</p>{}<h2>{}</h2>{}",
        language.format("invite-address", &address),
        chat::button(page_layout, ROOT),
        language.text("apps"),
        apps::list(page_layout),
    );
    page_layout.page(StatusCode::OK, &language.text("invite-ready"), &content)
}

/// The page without an invitation. A guest who opens the link a second time finds the chat there.
fn unavailable(page_layout: &PageLayout<'_>, error: &AccountLinkError) -> HttpResponse {
    let title = if matches!(error, AccountLinkError::Invalid) { "invite-invalid" } else { "invite-later" };
    let content =
        format!("<p>{}</p>{}", escaped(&error.text(page_layout.language)), chat::button(page_layout, ROOT));
    page_layout.page(error.status(), &page_layout.language.text(title), &content)
}
