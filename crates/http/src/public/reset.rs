//! `/reset/ACCOUNT/TOKEN`: the page behind a link to reset a password. Opening it changes nothing, so the preview of a
//! chat app does not consume the link.

use std::fmt;
use std::net::IpAddr;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};

use super::page::{FormFields, escaped, redirect_without_slash};
use super::{AccountLinkError, AccountLinkFuture, PageLayout, PublicSite, chat};
use crate::limits::FORM_BYTES_MAX;

/// The relative path from the page to `/`. A relative URL also works behind a proxy.
const ROOT: &str = "../../";

/// A request for a password reset link.
pub struct PasswordResetRequest {
    /// The address of the browser.
    pub address: IpAddr,
    /// The address of the account.
    pub account: String,
    /// The secret part of the link.
    pub token: String,
}

/// The links to reset passwords.
pub trait PasswordResetBackend: Send + Sync {
    /// Checks that the link is valid. Returns the minimum length of the password, in characters.
    fn check<'a>(&'a self, link: &'a PasswordResetRequest) -> AccountLinkFuture<'a, usize>;

    /// Sets the password, and consumes the link.
    fn reset<'a>(&'a self, link: &'a PasswordResetRequest, password: String) -> AccountLinkFuture<'a, ()>;
}

impl fmt::Debug for dyn PasswordResetBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resets")
    }
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let reset = web::resource("/reset/{account}/{token}")
        .app_data(web::FormConfig::default().limit(FORM_BYTES_MAX))
        .route(web::get().to(show))
        .route(web::head().to(show))
        .route(web::post().to(submit));
    app.service(reset).route("/reset/{account}/{token}/", web::get().to(redirect_without_slash));
}

fn link(page_layout: &PageLayout<'_>, path: web::Path<(String, String)>) -> PasswordResetRequest {
    let (account, token) = path.into_inner();
    PasswordResetRequest { address: page_layout.peer(), account, token }
}

async fn show(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    site: web::Data<PublicSite>,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let link = link(&page_layout, path);
    match site.resets.check(&link).await {
        Ok(length_min) => form(&page_layout, StatusCode::OK, &link, length_min, ""),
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
    if let Some(refusal) = page_layout.cross_site_refusal("reset-nothing") {
        return refusal;
    }
    let fields = page_layout.read_form(body).await;
    let handler = reset(request.clone(), site.clone(), link(&page_layout, path), fields.clone());
    page_layout.handle_once(&fields, Box::pin(handler)).await
}

async fn reset(
    request: HttpRequest,
    site: web::Data<PublicSite>,
    link: PasswordResetRequest,
    fields: FormFields,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let language = page_layout.language;
    let length_min = match site.resets.check(&link).await {
        Ok(length_min) => length_min,
        Err(error) => return unavailable(&page_layout, &error),
    };
    let render_form = |status, problem: String| form(&page_layout, status, &link, length_min, &problem);
    let [Some(password), Some(repeated)] = ["password", "repeated"].map(|name| fields.get(name)) else {
        return render_form(StatusCode::BAD_REQUEST, language.text("incomplete"));
    };
    if password != repeated {
        return render_form(StatusCode::BAD_REQUEST, language.text("passwords-differ"));
    }
    match site.resets.reset(&link, password.to_owned()).await {
        Ok(()) => {
            let done = language.format("reset-done", &format!("<strong>{}</strong>", escaped(&link.account)));
            let content = format!("<p>{done}</p>{}", chat::button(&page_layout, ROOT));
            page_layout.page(StatusCode::OK, &language.text("password-changed"), &content)
        }
        Err(AccountLinkError::Invalid) => unavailable(&page_layout, &AccountLinkError::Invalid),
        Err(error) => render_form(error.status(), error.text(language)),
    }
}

/// Renders the form. The field with the address tells a password manager whose password this is.
fn form(
    page_layout: &PageLayout<'_>,
    status: StatusCode,
    link: &PasswordResetRequest,
    length_min: usize,
    problem: &str,
) -> HttpResponse {
    let ids = [
        "reset-title",
        "address",
        "new-password",
        "new-password-again",
        "change-password-hint",
        "change-password",
    ];
    let [title, address, password, again, hint, change] = ids.map(|id| page_layout.language.text(id));
    let content = format!(
        "<form method=\"post\"><p id=\"problem\" role=\"alert\">{problem}</p>\
         <label for=\"account\">{address}</label><input id=\"account\" value=\"{account}\" readonly dir=\"auto\" \
         autocomplete=\"username\">\
         <label for=\"password\">{password}</label><input id=\"password\" name=\"password\" type=\"password\" \
         required autofocus autocomplete=\"new-password\" aria-describedby=\"length\">\
         <small id=\"length\">{length}</small>\
         <label for=\"repeated\">{again}</label><input id=\"repeated\" name=\"repeated\" \
         type=\"password\" required autocomplete=\"new-password\"><small>{hint}</small>\
         <p><button class=\"button\">{change}</button></p></form>",
        problem = escaped(problem),
        account = escaped(&link.account),
        length = page_layout.language.format("length", &length_min.to_string()),
    );
    page_layout.page(status, &title, &content)
}

fn unavailable(page_layout: &PageLayout<'_>, error: &AccountLinkError) -> HttpResponse {
    let title = if matches!(error, AccountLinkError::Invalid) { "reset-invalid" } else { "reset-later" };
    let content = format!("<p>{}</p>", escaped(&error.text(page_layout.language)));
    page_layout.page(error.status(), &page_layout.language.text(title), &content)
}
