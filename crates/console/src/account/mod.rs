//! `/account/` on the public port: the page on which users manage their own accounts, in their browser's language.
//!
//! This file has the entry point, the login and its cookie. All URLs are relative, so they also work behind a proxy.

mod owner;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};

use actix_web::http::header::{CACHE_CONTROL, HeaderValue, SET_COOKIE, X_CONTENT_TYPE_OPTIONS};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::OWNER_LOGIN_TTL;
use stentor_admin::{AdminContext, ControlError, ControlErrorKind, OperationResult, OwnerLoginOutcome};
use stentor_http::{ExtraRoutes, PageLanguage, PageLayout, PublicSite};

use crate::guard::{cookie, cross_site_error, read_form};
use crate::layout::{error_status, redirect};
use crate::limits::{ACCOUNT_FORM_BYTES_MAX, LOGIN_BYTES_MAX};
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
        Some(context) => handle_authenticated(context, &page_layout, &request, body).await,
        None => Err(ControlError::unavailable("the server is starting; try again in a moment")),
    };
    response.unwrap_or_else(|error| {
        login_form(&page_layout, error_status(&error), page_layout.language.text(problem(&error)), "")
    })
}

async fn handle_authenticated(
    context: &AdminContext,
    page_layout: &PageLayout<'_>,
    request: &HttpRequest,
    body: web::Payload,
) -> OperationResult<HttpResponse> {
    let action = if request.method() == Method::POST { request.match_info().get("action") } else { None };
    let peer = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip());
    if action == Some("login") {
        let values = read_form(request, body, LOGIN_BYTES_MAX, None).await?;
        return log_in(context, page_layout, peer, values.get("address"), values.get("password")).await;
    }
    let secret = cookie(request, COOKIE).unwrap_or_default();
    let jid = match context.authenticate_owner_login(secret, peer).await {
        Ok(Some(jid)) => jid,
        Ok(None) => {
            let status = if action.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
            return Ok(login_form(page_layout, status, String::new(), ""));
        }
        Err(error) => return script_refusal(page_layout, error, ""),
    };
    let owner = AccountOwnerRequest::new(context, page_layout, peer, jid, secret);
    let Some(action) = action else { return owner.show(request.query_string()).await };
    let values = read_form(request, body, ACCOUNT_FORM_BYTES_MAX, None).await?;
    // The login may have ended while the browser was sending the form.
    if !owner.login.is_valid_csrf_token(values.get("_proof")) || !context.is_owner_login_valid(secret).await?
    {
        return Err(cross_site_error());
    }
    owner.handle_form(action, &values).await
}

/// Handles the login form. A name without a domain gets the domain that the browser requested.
async fn log_in(
    context: &AdminContext,
    page_layout: &PageLayout<'_>,
    peer: IpAddr,
    address: &str,
    password: &str,
) -> OperationResult<HttpResponse> {
    let mut problem = "account-wrong";
    if let Some(jid) = AccountJid::from_typed(address, page_layout.domain().as_deref().unwrap_or_default()) {
        match context.log_in_owner(peer, &jid, password).await {
            Ok(OwnerLoginOutcome::Admitted(secret)) => return Ok(with_login(redirect("./"), &secret)),
            Ok(OwnerLoginOutcome::Disabled) => problem = "account-disabled",
            Ok(OwnerLoginOutcome::Refused) => {}
            Err(error) => return script_refusal(page_layout, error, address),
        }
    }
    Ok(login_form(page_layout, StatusCode::FORBIDDEN, page_layout.language.text(problem), address))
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
