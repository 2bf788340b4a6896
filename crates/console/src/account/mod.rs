//! `/account/` on the public port: the page on which users manage their own accounts, in their browser's language.
//!
//! This file has the way in: the login and its cookie. All addresses are relative, so they also work behind a proxy.

mod owner;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};

use actix_web::http::header::{CACHE_CONTROL, HeaderValue, SET_COOKIE, X_CONTENT_TYPE_OPTIONS};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use stentor_admin::inputs::Account;
use stentor_admin::limits::OWNER_LOGIN_TIME;
use stentor_admin::{Answer, Context, ControlError};
use stentor_http::{Frame, Language, Pages, Site};

use crate::frame::{redirect, status_of};
use crate::guard::{cookie, foreign, read_form};
use crate::limits::{ACCOUNT_FORM_BYTES_MAX, LOGIN_BYTES_MAX};
use owner::Owner;

const COOKIE: &str = "stentor-account";

#[derive(Template)]
#[template(path = "account/login.html")]
struct LoginForm<'a> {
    words: &'a Language,
    problem: String,
    address: &'a str,
}

/// The routes of the page. The port opens before the server has its context, so that is set later.
pub fn account_page(context: Arc<OnceLock<Context>>) -> Pages {
    Pages(Box::new(move |app| {
        let page = web::resource("/account/{action:[a-z]*}").app_data(web::Data::from(Arc::clone(&context)));
        app.route("/account", web::get().to(async || redirect("account/")))
            .route("/account/picture.js", web::get().to(script))
            .service(page.get(answer).post(answer));
    }))
}

async fn script() -> HttpResponse {
    HttpResponse::Ok()
        .insert_header((CACHE_CONTROL, "no-cache"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type("text/javascript; charset=utf-8")
        .body(include_str!("../assets/picture.js"))
}

async fn answer(
    request: HttpRequest,
    body: web::Payload,
    site: web::Data<Site>,
    context: web::Data<OnceLock<Context>>,
) -> HttpResponse {
    let frame = Frame::new(&request, &site);
    let answer = match context.get() {
        Some(context) => guarded(context, &frame, &request, body).await,
        None => Err(ControlError::unavailable("the server is starting")),
    };
    answer.unwrap_or_else(|error| login_form(&frame, status_of(&error), problem(&error), ""))
}

async fn guarded(
    context: &Context,
    frame: &Frame<'_>,
    request: &HttpRequest,
    body: web::Payload,
) -> Answer<HttpResponse> {
    let action = request.match_info().get("action").filter(|_| request.method() == Method::POST);
    let peer = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip());
    if action == Some("login") {
        let values = read_form(request, body, LOGIN_BYTES_MAX, None).await?;
        return log_in(context, frame, peer, values.get("address").trim(), values.get("password")).await;
    }
    let secret = cookie(request, COOKIE).unwrap_or_default();
    let Some(jid) = context.owner_of_login(secret).await? else {
        let status = if action.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
        return Ok(login_form(frame, status, "", ""));
    };
    let owner = Owner::new(context, frame, peer, jid, secret);
    let Some(action) = action else { return owner.show(request.query_string()).await };
    let values = read_form(request, body, ACCOUNT_FORM_BYTES_MAX, None).await?;
    if !owner.login.is_proof(values.get("_proof")) {
        return Err(foreign());
    }
    owner.act(action, &values).await
}

/// A name without a domain is one of the domain to which the browser has come.
async fn log_in(
    context: &Context,
    frame: &Frame<'_>,
    peer: IpAddr,
    address: &str,
    password: &str,
) -> Answer<HttpResponse> {
    let whole = frame.domain().filter(|_| !address.contains('@')).map(|domain| format!("{address}@{domain}"));
    if let Ok(jid) = whole.as_deref().unwrap_or(address).parse::<Account>()
        && context.verify_password(peer, &jid, password).await?
        && let Some(secret) = context.log_in_owner(&jid).await?
    {
        return Ok(with_login(redirect("./"), &secret));
    }
    Ok(login_form(frame, StatusCode::FORBIDDEN, "account-wrong", address))
}

/// `problem` is the id of a message, or empty.
fn login_form(frame: &Frame<'_>, status: StatusCode, problem: &str, address: &str) -> HttpResponse {
    page(frame, status, &LoginForm { words: frame.language, problem: frame.language.text(problem), address })
}

fn page(frame: &Frame<'_>, status: StatusCode, content: &impl Template) -> HttpResponse {
    frame.page(status, &frame.language.text("account-title"), &content.render().unwrap_or_default())
}

/// The id of the message for an error.
fn problem(error: &ControlError) -> &'static str {
    match error.status() {
        429 => "busy",
        _ if error.is_lasting => "fault",
        500.. => "fault",
        _ => "account-refused",
    }
}

/// Sets the cookie, or with an empty secret removes it. Without a path, browsers send it only to this page's folder.
fn with_login(mut answer: HttpResponse, secret: &str) -> HttpResponse {
    let seconds = if secret.is_empty() { 0 } else { OWNER_LOGIN_TIME.as_secs() };
    let cookie = format!("{COOKIE}={secret}; Max-Age={seconds}; HttpOnly; SameSite=Lax; Secure");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        answer.headers_mut().append(SET_COOKIE, cookie);
    }
    answer
}
