//! `/account/` on the public port: the page on which users manage their own accounts, in their browser's language.
//!
//! This file has the entry point, the login and its cookie. All URLs are relative, so they also work behind a proxy.

mod owner;

use std::sync::{Arc, OnceLock};

use actix_web::http::header::{CACHE_CONTROL, HeaderValue, SET_COOKIE, X_CONTENT_TYPE_OPTIONS};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::OWNER_LOGIN_TTL;
use stentor_admin::{AdminContext, ControlError, ControlErrorKind, OperationResult, OwnerLoginOutcome};
use stentor_http::forms::{FormHandler, FormSubmission};
use stentor_http::{ExtraRoutes, PageLanguage, PageLayout, PublicSite};

use crate::guard::{cookie, cross_site_error, read_form};
use crate::layout::{error_status, redirect};
use crate::limits::ACCOUNT_FORM_BYTES_MAX;
use crate::login::is_valid_csrf_token;
use crate::request::FormValues;
use crate::resubmission::{LoginCookie, result_after_logout};
use owner::AccountOwnerRequest;

const COOKIE: &str = "stentor-account";

#[derive(Template)]
#[template(path = "account/login.html")]
struct AccountLoginForm<'a> {
    words: &'a PageLanguage,
    problem: String,
    address: &'a str,
}

/// The routes of the page. The port opens before the server has its context, so that is set later.
pub fn account_page(context: Arc<OnceLock<AdminContext>>) -> ExtraRoutes {
    ExtraRoutes(Box::new(move |app| {
        let page = web::resource("/account/{action:[a-z]*}").app_data(web::Data::from(Arc::clone(&context)));
        app.route("/account", web::get().to(async || redirect("account/")))
            .route("/account/picture.js", web::get().to(script))
            .service(page.get(handle_request).post(handle_request));
    }))
}

async fn script() -> HttpResponse {
    HttpResponse::Ok()
        .insert_header((CACHE_CONTROL, "no-cache"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type("text/javascript; charset=utf-8")
        .body(include_str!("../assets/picture.js"))
}

async fn handle_request(
    request: HttpRequest,
    body: web::Payload,
    site: web::Data<PublicSite>,
    context: web::Data<OnceLock<AdminContext>>,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let response = match context.get() {
        Some(context) if request.method() == Method::POST => submit(context, &site, &request, body).await,
        Some(context) => show(context, &page_layout, &request).await,
        None => Err(ControlError::unavailable("the server is starting; try again in a moment")),
    };
    response.unwrap_or_else(|error| error_page(&page_layout, &error))
}

async fn show(
    context: &AdminContext,
    page_layout: &PageLayout<'_>,
    request: &HttpRequest,
) -> OperationResult<HttpResponse> {
    let secret = cookie(request, COOKIE).unwrap_or_default();
    match context.authenticate_owner_login(secret, page_layout.peer()).await {
        Ok(Some(jid)) => {
            AccountOwnerRequest::new(context, page_layout, jid, secret).show(request.query_string()).await
        }
        Ok(None) => Ok(login_form(page_layout, StatusCode::OK, String::new(), "")),
        Err(error) => script_refusal(page_layout, error, ""),
    }
}

/// Reads a form, checks its login, and carries it out once.
async fn submit(
    context: &AdminContext,
    site: &web::Data<PublicSite>,
    request: &HttpRequest,
    body: web::Payload,
) -> OperationResult<HttpResponse> {
    let page_layout = PageLayout::new(request, site);
    let values = read_form(request, body, ACCOUNT_FORM_BYTES_MAX, None).await?;
    let submission = FormSubmission::new(request, page_layout.peer(), &values.0);
    let notice_page = |notice| page_layout.form_notice(notice, "./");
    let mut owner = None;
    if action(request) != "login" {
        let secret = cookie(request, COOKIE).unwrap_or_default();
        owner = match context.authenticate_owner_login(secret, page_layout.peer()).await {
            Ok(owner) => owner,
            Err(error) => return script_refusal(&page_layout, error, ""),
        };
        if owner.is_none() || !is_valid_csrf_token(secret, &values) {
            let cookie = LoginCookie { name: COOKIE, secret };
            return match result_after_logout(context, submission, cookie, &values).await {
                Some(result) => Ok(result.unwrap_or_else(notice_page)),
                None if owner.is_some() => Err(cross_site_error()),
                None if action(request) == "logout" => Ok(with_login(redirect("./"), "")),
                None => {
                    let problem = page_layout.language.text("account-expired");
                    Ok(login_form(&page_layout, StatusCode::FORBIDDEN, problem, ""))
                }
            };
        }
    }
    let handler: FormHandler =
        Box::pin(handle_form(context.clone(), site.clone(), request.clone(), owner, values));
    Ok(context.handle_form_once(submission, handler).await.unwrap_or_else(notice_page))
}

/// The last segment of the path, which names a form.
fn action(request: &HttpRequest) -> &str {
    request.match_info().get("action").unwrap_or_default()
}

/// Carries out a form of `owner`, or without one the login form.
async fn handle_form(
    context: AdminContext,
    site: web::Data<PublicSite>,
    request: HttpRequest,
    owner: Option<AccountJid>,
    values: FormValues,
) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let response = match owner {
        Some(jid) => {
            let secret = cookie(&request, COOKIE).unwrap_or_default();
            AccountOwnerRequest::new(&context, &page_layout, jid, secret)
                .handle_form(action(&request), &values)
                .await
        }
        None => log_in(&context, &page_layout, values.get("address"), values.get("password")).await,
    };
    response.unwrap_or_else(|error| error_page(&page_layout, &error))
}

/// Handles the login form. A name without a domain gets the domain that the browser requested.
async fn log_in(
    context: &AdminContext,
    page_layout: &PageLayout<'_>,
    address: &str,
    password: &str,
) -> OperationResult<HttpResponse> {
    let words = page_layout.language;
    let outcome = match AccountJid::from_typed(address, page_layout.domain().as_deref().unwrap_or_default()) {
        Some(jid) => context.log_in_owner(page_layout.peer(), &jid, password).await,
        None => Ok(OwnerLoginOutcome::Refused),
    };
    let problem = match outcome {
        Ok(OwnerLoginOutcome::Admitted(secret)) => return Ok(with_login(redirect("./"), &secret)),
        Ok(OwnerLoginOutcome::Deleted { erase_at }) => words.format("account-is-deleted", &date(erase_at)),
        Ok(OwnerLoginOutcome::Disabled) => words.text("account-disabled"),
        Ok(OwnerLoginOutcome::Refused) => words.text("account-wrong"),
        Err(error) => return script_refusal(page_layout, error, address),
    };
    Ok(login_form(page_layout, StatusCode::FORBIDDEN, problem, address))
}

/// Formats milliseconds since 1970 UTC as a date of ISO 8601.
fn date(milliseconds: u64) -> String {
    AdminContext::timestamp(milliseconds).chars().take(10).collect()
}

fn error_page(page_layout: &PageLayout<'_>, error: &ControlError) -> HttpResponse {
    login_form(page_layout, error_status(error), page_layout.language.text(problem(error)), "")
}

/// Renders the login form with the text of the script that has refused a login. Passes any other error on.
fn script_refusal(
    page_layout: &PageLayout<'_>,
    error: ControlError,
    address: &str,
) -> OperationResult<HttpResponse> {
    if error.kind != ControlErrorKind::Forbidden {
        return Err(error);
    }
    Ok(login_form(page_layout, StatusCode::FORBIDDEN, error.message, address))
}

/// Renders the login form. `problem` may be empty.
fn login_form(
    page_layout: &PageLayout<'_>,
    status: StatusCode,
    problem: String,
    address: &str,
) -> HttpResponse {
    page(page_layout, status, &AccountLoginForm { words: page_layout.language, problem, address })
}

fn page(page_layout: &PageLayout<'_>, status: StatusCode, content: &impl Template) -> HttpResponse {
    page_layout.page(
        status,
        &page_layout.language.text("account-title"),
        &content.render().unwrap_or_default(),
    )
}

/// The id of the message for an error.
fn problem(error: &ControlError) -> &'static str {
    match error.http_status() {
        429 => "busy",
        _ if error.is_permanent => "fault",
        500.. => "fault",
        _ => "account-refused",
    }
}

/// Sets the cookie, or with an empty secret removes it. Without a path, browsers send it only to this page's folder.
fn with_login(mut response: HttpResponse, secret: &str) -> HttpResponse {
    let seconds = if secret.is_empty() { 0 } else { OWNER_LOGIN_TTL.as_secs() };
    let cookie = format!("{COOKIE}={secret}; Max-Age={seconds}; HttpOnly; SameSite=Lax; Secure");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}
