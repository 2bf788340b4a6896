//! The single entry point of all pages, which checks the login. Only the login page and the assets bypass it.

use actix_web::http::header::{ALLOW, COOKIE, HeaderValue, SET_COOKIE};
use actix_web::http::{Method, StatusCode};
use actix_web::rt::time::timeout;
use actix_web::{HttpRequest, HttpResponse, web};
use data_encoding::BASE64URL_NOPAD;
use stentor_admin::listener::TransportSecurity;
use stentor_admin::operations::people::{sheet, user_export};
use stentor_admin::{
    AdminContext, Caller, ControlError, Operation, OperationEffect, OperationEntry, OperationResult,
    read_body,
};
use stentor_http::browser::is_cross_site;

use crate::forms::{self, FormOutcome};
use crate::layout::{error_page, error_status, redirect, render_in_layout};
use crate::limits::{FORM_TIMEOUT, LOGIN_BYTES_MAX};
use crate::login::{self, ConsoleLogin};
use crate::request::{ConsoleRequest, FormValues, too_large};
use crate::resubmission::notice_page;
use crate::view::{ConsolePage, NoticeBox, StatusTone};
use crate::{assets, export, pages, people, second_factor};

/// The cookie that carries the result of a form to the next page.
const FLASH_COOKIE: &str = "stentor-news";

/// Adds the console to the administrators' listener.
pub fn routes(app: &mut web::ServiceConfig) {
    let home = async || redirect("/console/");
    app.route("/", web::get().to(home))
        .route("/console", web::get().to(home))
        .configure(assets::routes)
        .configure(login::routes)
        .route("/console/{page:.*}", web::to(handle_authenticated));
}

async fn handle_authenticated(
    request: HttpRequest,
    body: web::Payload,
    context: web::Data<AdminContext>,
) -> HttpResponse {
    let login = match ConsoleLogin::from_request(&context, &request).await {
        Ok(Some(login)) => login,
        Ok(None) => return handle_without_login(&context, &request, body).await,
        Err(error) => return login::login_error_page(&error, &FormValues::default()),
    };
    let console_request = context.admit(login.caller.clone()).and_then(|caller| {
        ConsoleRequest::new(
            AdminContext::clone(&context),
            caller,
            login.csrf_token(),
            request.path(),
            request.query_string(),
        )
    });
    let console_request = match console_request {
        Ok(console_request) => console_request,
        Err(error) => return login::login_error_page(&error, &FormValues::default()),
    };
    let is_enrolment = console_request.path == second_factor::PATH;
    match second_factor::is_enrolment_required(&context, &login).await {
        Ok(true) if !is_enrolment && console_request.path != "/console/logout" => {
            return redirect(second_factor::PATH);
        }
        Ok(_) => {}
        Err(error) => return login::login_error_page(&error, &FormValues::default()),
    }
    let response = match *request.method() {
        Method::GET if is_enrolment => {
            second_factor::handle_request(&console_request, &context, &login, &request, None).await
        }
        Method::GET | Method::HEAD => show(&console_request, &context, &request).await,
        Method::POST => submit(&console_request, &context, login, &request, body).await,
        _ => return HttpResponse::MethodNotAllowed().insert_header((ALLOW, "GET, HEAD, POST")).finish(),
    };
    response.unwrap_or_else(|error| error_response(&console_request, &error))
}

/// Leads to the login page, unless the request repeats a form that was carried out.
async fn handle_without_login(
    context: &AdminContext,
    request: &HttpRequest,
    body: web::Payload,
) -> HttpResponse {
    if request.method() == Method::POST
        && let Ok(values) = read_form(request, body, LOGIN_BYTES_MAX, None).await
        && let Some(response) = login::response_after_logout(context, request, &values).await
    {
        return response;
    }
    login::redirect_to_login(request)
}

fn error_response(console_request: &ConsoleRequest, error: &ControlError) -> HttpResponse {
    let page = error_page(pages::section_of(&console_request.path), error);
    render_in_layout(console_request, error_status(error), &page)
}

async fn show(
    console_request: &ConsoleRequest,
    context: &AdminContext,
    request: &HttpRequest,
) -> OperationResult<HttpResponse> {
    // Some operations that only read call other servers, or take long. So a link on another site does not start one.
    let is_own = !is_cross_site(request) && !console_request.query.contains(login::LINKED_PARAMETER);
    if let Some(name) = console_request.path.strip_prefix("/console/do/") {
        return Ok(outcome_response(
            console_request,
            request,
            forms::show(console_request, OperationEntry::find(name)?, is_own).await?,
        ));
    }
    if console_request.path == people::PICTURE_PATH {
        return people::picture(console_request).await;
    }
    if let Some(name) = console_request.path.strip_prefix("/console/export/") {
        return match name {
            _ if !is_own => Err(cross_site_error()),
            _ if name == user_export::ExportUser::METADATA.name => {
                export::account(context, &console_request.caller, console_request.parameter("jid")).await
            }
            _ if name == sheet::ExportSheet::METADATA.name => export::people_sheet(console_request).await,
            _ => export::csv(console_request, OperationEntry::find(name)?).await,
        };
    }
    Ok(with_flash(console_request, request, StatusCode::OK, pages::page(console_request).await?))
}

/// Renders the page, with the flash message of the form that led to it.
fn with_flash(
    console_request: &ConsoleRequest,
    request: &HttpRequest,
    status: StatusCode,
    mut page: ConsolePage,
) -> HttpResponse {
    let flash = cookie(request, FLASH_COOKIE).and_then(|flash| BASE64URL_NOPAD.decode(flash.as_bytes()).ok());
    let Some(flash) = flash else { return render_in_layout(console_request, status, &page) };
    page.add(NoticeBox::new(StatusTone::Good, String::from_utf8_lossy(&flash)));
    page.blocks.rotate_right(1);
    with_cookie(render_in_layout(console_request, status, &page), request, FLASH_COOKIE, "", 0)
}

async fn submit(
    console_request: &ConsoleRequest,
    context: &AdminContext,
    login: ConsoleLogin,
    request: &HttpRequest,
    body: web::Payload,
) -> OperationResult<HttpResponse> {
    let entry = match console_request.path.strip_prefix("/console/do/") {
        Some(name) => Some(forms::require_allowed(console_request, OperationEntry::find(name)?)?),
        None if ["/console/logout", second_factor::PATH].contains(&console_request.path.as_str()) => None,
        None => {
            return Err(ControlError::not_found("there is no such form; check the address, or use the menu"));
        }
    };
    let bytes_max = entry.map_or(LOGIN_BYTES_MAX, |entry| entry.metadata.input_bytes_max);
    let values = read_form(request, body, bytes_max, Some(&console_request.caller)).await?;
    if let Err(error) = login.check_form(context, request, &values).await {
        return login::response_after_logout(context, request, &values).await.ok_or(error);
    }
    let is_preview = entry.is_some_and(|entry| is_preview(entry, &values));
    let submission = if is_preview { None } else { login::submission(context, request, &values) };
    let handler =
        handle_form(console_request.clone(), context.clone(), login, request.clone(), entry, values);
    Ok(context.handle_form_once(submission, Box::pin(handler)).await.unwrap_or_else(notice_page))
}

/// True if a form changes nothing, so that sending it again should give a fresh result.
fn is_preview(entry: &OperationEntry, values: &FormValues) -> bool {
    let has_field = |name| entry.fields().iter().any(|field| field.name == name);
    matches!(entry.metadata.effect, OperationEffect::Reads | OperationEffect::Discloses)
        || has_field("dry_run") && values.get("dry_run") == "true"
        || entry.metadata.name == sheet::ImportSheet::METADATA.name && values.get("apply").is_empty()
}

/// Carries out a form whose login and CSRF token have been checked.
async fn handle_form(
    console_request: ConsoleRequest,
    context: AdminContext,
    login: ConsoleLogin,
    request: HttpRequest,
    entry: Option<&'static OperationEntry>,
    values: FormValues,
) -> HttpResponse {
    let response = match entry {
        Some(entry) => {
            let outcome = forms::submit(&console_request, entry, values).await;
            Ok(outcome_response(&console_request, &request, outcome))
        }
        None if console_request.path == second_factor::PATH => {
            second_factor::handle_request(&console_request, &context, &login, &request, Some(&values)).await
        }
        None => login.log_out(&context, &request).await,
    };
    response.unwrap_or_else(|error| error_response(&console_request, &error))
}

fn outcome_response(
    console_request: &ConsoleRequest,
    request: &HttpRequest,
    outcome: FormOutcome,
) -> HttpResponse {
    match outcome {
        FormOutcome::Page(status, page) => with_flash(console_request, request, status, *page),
        FormOutcome::Done { next, flash } => {
            with_cookie(redirect(&next), request, FLASH_COOKIE, &BASE64URL_NOPAD.encode(flash.as_bytes()), 60)
        }
    }
}

pub(crate) fn cross_site_error() -> ControlError {
    ControlError::forbidden(
        "this request came from another site or from an earlier login, so nothing was done. \
         Reload the page and try again",
    )
}

/// Reads the values of a form. Fails if the browser says that another site sent it.
pub(crate) async fn read_form(
    request: &HttpRequest,
    body: web::Payload,
    bytes_max: usize,
    caller: Option<&Caller>,
) -> OperationResult<FormValues> {
    if is_cross_site(request) {
        return Err(cross_site_error());
    }
    // Percent-encoding takes up to three bytes for each byte.
    let bytes = timeout(FORM_TIMEOUT, read_body(body, 3 * bytes_max, caller)).await;
    let bytes =
        bytes.map_err(|_| ControlError::bad_request("the request timed out; submit the form again"))??;
    FormValues::parse(&bytes.ok_or_else(|| too_large(bytes_max))?, bytes_max)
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
    mut response: HttpResponse,
    request: &HttpRequest,
    name: &str,
    value: &str,
    seconds: u64,
) -> HttpResponse {
    let public_url = request
        .app_data::<web::Data<AdminContext>>()
        .and_then(|context| context.config().admin.public_url.clone());
    let is_behind_tls = public_url.is_some_and(|url| url.starts_with("https:"));
    let secure =
        if is_behind_tls || request.app_data() == Some(&TransportSecurity::Tls) { "; Secure" } else { "" };
    let cookie = format!("{name}={value}; Path=/console; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}
