//! The one way to all pages. Only the login and the assets can be reached without it.

use actix_web::http::header::{ALLOW, COOKIE, HeaderValue, SET_COOKIE};
use actix_web::http::{Method, StatusCode};
use actix_web::rt::time::timeout;
use actix_web::{HttpRequest, HttpResponse, web};
use data_encoding::BASE64URL_NOPAD;
use stentor_admin::listener::Security;
use stentor_admin::operations::user_export;
use stentor_admin::{Answer, Caller, Context, ControlError, Entry, Operation, read_body};
use stentor_http::browser::is_from_another_site;

use crate::forms::{self, Outcome};
use crate::frame::{failure, framed, redirect, status_of};
use crate::limits::{FORM_TIME, LOGIN_BYTES_MAX};
use crate::login::{self, Login};
use crate::view::{Notice, Page, Tone};
use crate::visit::{Values, Visit, too_large};
use crate::{assets, export, pages, second_factor};

/// The cookie that carries the result of a form to the next page.
const NEWS: &str = "stentor-news";

/// Adds the console to the administrators' listener.
pub fn routes(app: &mut web::ServiceConfig) {
    let home = async || redirect("/console/");
    app.route("/", web::get().to(home))
        .route("/console", web::get().to(home))
        .configure(assets::routes)
        .configure(login::routes)
        .route("/console/{page:.*}", web::to(guarded));
}

async fn guarded(request: HttpRequest, body: web::Payload, context: web::Data<Context>) -> HttpResponse {
    let login = match Login::of(&context, &request).await {
        Ok(Some(login)) => login,
        Ok(None) => return redirect("/console/login"),
        Err(error) => return login::refused(&error, ""),
    };
    let visit = context.admit(login.caller.clone()).and_then(|caller| {
        Visit::new(Context::clone(&context), caller, login.proof(), request.path(), request.query_string())
    });
    let visit = match visit {
        Ok(visit) => visit,
        Err(error) => return login::refused(&error, ""),
    };
    let is_enrolment = visit.path == second_factor::PATH;
    match second_factor::is_due(&context, &login).await {
        Ok(true) if !is_enrolment && visit.path != "/console/logout" => return redirect(second_factor::PATH),
        Ok(_) => {}
        Err(error) => return login::refused(&error, ""),
    }
    let answer = match *request.method() {
        Method::GET | Method::POST if is_enrolment => {
            let body = (request.method() == Method::POST).then_some(body);
            second_factor::answer(&visit, &context, &login, &request, body).await
        }
        Method::GET | Method::HEAD => show(&visit, &request).await,
        Method::POST => submit(&visit, &context, login, &request, body).await,
        _ => return HttpResponse::MethodNotAllowed().insert_header((ALLOW, "GET, HEAD, POST")).finish(),
    };
    answer.unwrap_or_else(|error| {
        framed(&visit, status_of(&error), &failure(pages::section_of(&visit.path), &error))
    })
}

async fn show(visit: &Visit, request: &HttpRequest) -> Answer<HttpResponse> {
    // Some operations that only read call other servers, or take long. So a link on another site does not start one.
    let is_own = !is_from_another_site(request);
    if let Some(name) = visit.path.strip_prefix("/console/do/") {
        return Ok(answer(visit, request, forms::show(visit, Entry::named(name)?, is_own).await?));
    }
    if let Some(name) = visit.path.strip_prefix("/console/export/") {
        return match name {
            _ if !is_own => Err(foreign()),
            _ if name == user_export::Export::ABOUT.name => {
                export::account(visit, visit.parameter("jid")).await
            }
            _ => export::csv(visit, Entry::named(name)?).await,
        };
    }
    Ok(with_news(visit, request, StatusCode::OK, pages::page(visit).await?))
}

/// The page, with the result of the form that has led to it.
fn with_news(visit: &Visit, request: &HttpRequest, status: StatusCode, mut page: Page) -> HttpResponse {
    let news = cookie(request, NEWS).and_then(|news| BASE64URL_NOPAD.decode(news.as_bytes()).ok());
    let Some(news) = news else { return framed(visit, status, &page) };
    page.add(Notice::new(Tone::Good, String::from_utf8_lossy(&news)));
    page.blocks.rotate_right(1);
    with_cookie(framed(visit, status, &page), request, NEWS, "", 0)
}

async fn submit(
    visit: &Visit,
    context: &Context,
    login: Login,
    request: &HttpRequest,
    body: web::Payload,
) -> Answer<HttpResponse> {
    let entry = match visit.path.strip_prefix("/console/do/") {
        Some(name) => Some(forms::allowed(visit, Entry::named(name)?)?),
        None if visit.path == "/console/logout" => None,
        None => return Err(ControlError::not_found("there is no such form")),
    };
    let bytes_max = entry.map_or(LOGIN_BYTES_MAX, |entry| entry.about.input_bytes_max);
    let values = read_form(request, body, bytes_max, Some(&visit.caller)).await?;
    if !login.is_proof(values.get("_proof")) {
        return Err(foreign());
    }
    match entry {
        Some(entry) => Ok(answer(visit, request, forms::submit(visit, entry, values).await)),
        None => login.end(context, request).await,
    }
}

fn answer(visit: &Visit, request: &HttpRequest, outcome: Outcome) -> HttpResponse {
    match outcome {
        Outcome::Page(status, page) => with_news(visit, request, status, *page),
        Outcome::Done { next, news } => {
            with_cookie(redirect(&next), request, NEWS, &BASE64URL_NOPAD.encode(news.as_bytes()), 60)
        }
    }
}

pub(crate) fn foreign() -> ControlError {
    ControlError::forbidden(
        "this request comes from another site, or from an earlier login; nothing was done",
    )
}

/// The values of a form, unless the browser says that another site has sent it.
pub(crate) async fn read_form(
    request: &HttpRequest,
    body: web::Payload,
    bytes_max: usize,
    caller: Option<&Caller>,
) -> Answer<Values> {
    if is_from_another_site(request) {
        return Err(foreign());
    }
    // A form has three bytes for each that is not a letter.
    let bytes = timeout(FORM_TIME, read_body(body, 3 * bytes_max, caller)).await;
    let bytes = bytes.map_err(|_| ControlError::bad_request("the form did not arrive in time"))??;
    Values::parse(&bytes.ok_or_else(|| too_large(bytes_max))?, bytes_max)
}

/// The value of a cookie.
pub(crate) fn cookie<'a>(request: &'a HttpRequest, name: &str) -> Option<&'a str> {
    let headers = request.headers().get_all(COOKIE).map(HeaderValue::as_bytes);
    // Other programs on this host may have cookies that are not ASCII.
    let pairs = headers
        .flat_map(|header| header.split(|byte| *byte == b';'))
        .filter_map(|pair| str::from_utf8(pair).ok());
    pairs.filter_map(|pair| pair.trim().split_once('=')).find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// Sets a cookie that scripts cannot read, and that forms of other sites do not send. With 0 seconds, removes it.
pub(crate) fn with_cookie(
    mut answer: HttpResponse,
    request: &HttpRequest,
    name: &str,
    value: &str,
    seconds: u64,
) -> HttpResponse {
    let public_url = request
        .app_data::<web::Data<Context>>()
        .and_then(|context| context.config().admin.public_url.clone());
    let is_behind_tls = public_url.is_some_and(|url| url.starts_with("https:"));
    let secure = if is_behind_tls || request.app_data() == Some(&Security::Tls) { "; Secure" } else { "" };
    let cookie = format!("{name}={value}; Path=/console; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        answer.headers_mut().append(SET_COOKIE, cookie);
    }
    answer
}
