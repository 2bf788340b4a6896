//! Logging in: by a link, with an administrator's account, or with a token. The browser keeps the login's secret in a
//! cookie.

use actix_web::http::{Method, StatusCode};
use actix_web::rt::time::timeout;
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::LOGIN_TTL;
use stentor_admin::listener::client_address;
use stentor_admin::{AdminContext, Caller, ControlError, OperationResult};
use stentor_http::forms::FormSubmission;
use subtle::ConstantTimeEq as _;

use crate::forms::safe_return_path;
use crate::guard::{cookie, cross_site_error, read_form, with_cookie};
use crate::humanize::sentence;
use crate::layout::{error_status, redirect, render_document};
use crate::limits::{LOGIN_BYTES_MAX, RETURN_ADDRESS_BYTES_MAX, STORE_TIMEOUT};
use crate::pages::HOME;
use crate::request::FormValues;
use crate::resubmission::{LoginCookie, notice_page, result_after_logout};
use crate::selection::CHOSEN_FIELD;
use crate::view::address;

const COOKIE: &str = "stentor-login";
const PATH: &str = "/console/login";

/// The parameter that marks an address which may come from another site, although the console's own login has led to it.
pub(crate) const LINKED_PARAMETER: &str = "_linked";

/// A valid login.
pub(crate) struct ConsoleLogin {
    pub caller: Caller,
    pub secret: String,
}

impl ConsoleLogin {
    /// The login of a request, if it has one.
    pub(crate) async fn from_request(
        context: &AdminContext,
        request: &HttpRequest,
    ) -> OperationResult<Option<Self>> {
        let Some(secret) = cookie(request, COOKIE) else { return Ok(None) };
        let lookup = context.authenticate_login(secret, client_address(request, context));
        let caller = timeout(STORE_TIMEOUT, lookup).await.map_err(|_| {
            ControlError::unavailable("the database is not responding; try again in a moment")
        })??;
        Ok(caller.map(|caller| Self { caller, secret: secret.to_owned() }))
    }

    /// The CSRF token that each form of this login carries. Another site can neither read nor compute it.
    pub(crate) fn csrf_token(&self) -> String {
        csrf_token(&self.secret)
    }

    /// Checks a form that has arrived: its CSRF token, and that the login has not ended while the browser was sending it.
    pub(crate) async fn check_form(
        &self,
        context: &AdminContext,
        request: &HttpRequest,
        values: &FormValues,
    ) -> OperationResult<()> {
        if !is_valid_csrf_token(&self.secret, values) || Self::from_request(context, request).await?.is_none()
        {
            return Err(cross_site_error());
        }
        Ok(())
    }

    pub(crate) async fn log_out(
        self,
        context: &AdminContext,
        request: &HttpRequest,
    ) -> OperationResult<HttpResponse> {
        context.log_out(&self.secret).await?;
        Ok(with_cookie(redirect(PATH), request, COOKIE, "", 0))
    }
}

fn csrf_token(secret: &str) -> String {
    HEXLOWER.encode(&Sha256::new().chain_update("proof ").chain_update(secret).finalize())
}

/// True if a form has the CSRF token of the login with this secret.
pub(crate) fn is_valid_csrf_token(secret: &str, values: &FormValues) -> bool {
    csrf_token(secret).as_bytes().ct_eq(values.get("_proof").as_bytes()).into()
}

/// The identity of a form that was sent to the console.
pub(crate) fn submission(
    context: &AdminContext,
    request: &HttpRequest,
    values: &FormValues,
) -> Option<FormSubmission> {
    FormSubmission::new(request, client_address(request, context), &values.0)
}

/// The response to a form whose login has ended, if the form was carried out before that.
pub(crate) async fn response_after_logout(
    context: &AdminContext,
    request: &HttpRequest,
    values: &FormValues,
) -> Option<HttpResponse> {
    let cookie = LoginCookie { name: COOKIE, secret: cookie(request, COOKIE).unwrap_or_default() };
    let result = result_after_logout(context, submission(context, request, values), cookie, values).await?;
    Some(result.unwrap_or_else(notice_page))
}

#[derive(Default, Template)]
#[template(path = "login.html")]
struct LoginPage {
    /// True for the page of a link, which has only a button.
    is_link: bool,
    problem: String,
    address: String,
    /// The page that was requested before the login.
    next: String,
}

/// Sends a browser without a login to the login page, which then leads back.
pub(crate) fn redirect_to_login(request: &HttpRequest) -> HttpResponse {
    let requested = request.uri().path_and_query().map_or(HOME, |requested| requested.as_str());
    let parameter = match *request.method() {
        Method::POST if request.path() != "/console/logout" => ("unsent", "yes"),
        Method::GET if requested != HOME && requested.len() <= RETURN_ADDRESS_BYTES_MAX => {
            ("next", requested)
        }
        _ => return redirect(PATH),
    };
    redirect(&address(PATH, &[parameter]))
}

/// The page to show after a login. Any site can link to the login, so `next` must not start a download or an operation.
fn page_after_login(next: &str) -> String {
    if safe_return_path(next) != next || next.len() > RETURN_ADDRESS_BYTES_MAX || next.contains('#') {
        return HOME.to_owned();
    }
    let (path, query) = next.split_once('?').unwrap_or((next, ""));
    let values = FormValues::parse(query.as_bytes(), RETURN_ADDRESS_BYTES_MAX).unwrap_or_default();
    if path.starts_with("/console/export/") || values.contains(CHOSEN_FIELD) {
        return page_after_login(values.get("_back"));
    }
    // The browser would resolve dot segments, so only the plain name of a page needs no mark.
    if path.trim_prefix("/console/").bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-') {
        return next.to_owned();
    }
    format!("{path}?{LINKED_PARAMETER}=yes&{query}")
}

async fn form(request: HttpRequest) -> HttpResponse {
    let query = FormValues::parse(request.query_string().as_bytes(), LOGIN_BYTES_MAX).unwrap_or_default();
    let mut page = LoginPage { next: query.get("next").to_owned(), ..LoginPage::default() };
    if query.contains("unsent") {
        page.problem =
            "Your login had ended, so nothing was done. Log in, and send the form again.".to_owned();
    }
    render_document(StatusCode::OK, &page)
}

pub(crate) fn routes(app: &mut web::ServiceConfig) {
    // Opening a link changes nothing, so the preview of a chat app does not use it up.
    let button =
        async || render_document(StatusCode::OK, &LoginPage { is_link: true, ..LoginPage::default() });
    app.service(web::resource(PATH).get(form).post(submit))
        .service(web::resource("/console/login/{link}").get(button).post(submit));
}

async fn submit(request: HttpRequest, body: web::Payload, context: web::Data<AdminContext>) -> HttpResponse {
    let values = match read_form(&request, body, LOGIN_BYTES_MAX, None).await {
        Ok(values) => values,
        Err(error) => return login_error_page(&error, &FormValues::default()),
    };
    let submission = submission(&context, &request, &values);
    let handler = handle_form(request, context.clone(), values);
    context.handle_form_once(submission, Box::pin(handler)).await.unwrap_or_else(notice_page)
}

async fn handle_form(
    request: HttpRequest,
    context: web::Data<AdminContext>,
    values: FormValues,
) -> HttpResponse {
    match log_in(&context, &request, &values).await {
        Ok(secret) => with_login(redirect(&page_after_login(values.get("next"))), &request, &secret),
        // Somebody has opened their own link a second time.
        Err(_)
            if request.match_info().get("link").is_some()
                && matches!(ConsoleLogin::from_request(&context, &request).await, Ok(Some(_))) =>
        {
            redirect("/console/")
        }
        Err(error) => login_error_page(&error, &values),
    }
}

/// Sets the login cookie on a response.
pub(crate) fn with_login(response: HttpResponse, request: &HttpRequest, secret: &str) -> HttpResponse {
    with_cookie(response, request, COOKIE, secret, LOGIN_TTL.as_secs())
}

/// Returns the secret of the new login.
async fn log_in(
    context: &AdminContext,
    request: &HttpRequest,
    values: &FormValues,
) -> OperationResult<String> {
    let peer = client_address(request, context);
    if let Some(link) = request.match_info().get("link") {
        let message = "this link was already used, or it has expired. Run “stentor console” on the server to \
         get a new one";
        let secret = context.log_in_by_link(link).await?.ok_or_else(|| ControlError::forbidden(message))?;
        tracing::info!(address = %peer, "somebody logged in to the console with a login link");
        return Ok(secret);
    }
    let account = AccountJid::from_typed(values.get("address"), &context.first_host());
    let (login, message) = match (values.get("token").trim(), account) {
        ("", Some(account)) => (
            context
                .log_in_administrator(peer, &account, values.get("password"), values.get("code").trim())
                .await?,
            "the address or the password is wrong, or the account is not an administrator",
        ),
        ("", None) => (None, "enter the full address, such as juliet@example.org"),
        (token, _) => (
            context.log_in_by_token(token, peer).await?,
            "this token is wrong, has expired, or was revoked. Run “stentor token create” on the \
             server to get a new one",
        ),
    };
    let (caller, secret) = login.ok_or_else(|| ControlError::forbidden(message))?;
    tracing::info!(address = %peer, by = %caller.identity, "somebody logged in to the console");
    Ok(secret)
}

/// The login page with the reason why nobody is logged in, and with the values of its last submission.
pub(crate) fn login_error_page(error: &ControlError, values: &FormValues) -> HttpResponse {
    let page = LoginPage {
        is_link: false,
        problem: sentence(&error.message),
        address: values.get("address").to_owned(),
        next: values.get("next").to_owned(),
    };
    render_document(error_status(error), &page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_returns_to_a_page_and_starts_nothing() {
        for (next, expected) in [
            ("", HOME),
            ("//elsewhere.example/console/", HOME),
            ("/console/accounts?show=a%40b", "/console/accounts?show=a%40b"),
            ("/console/export/user.export?jid=a", HOME),
            ("/console/do/trace?_run=yes", "/console/do/trace?_linked=yes&_run=yes"),
            ("/console/a/../do/trace?_run=yes", "/console/a/../do/trace?_linked=yes&_run=yes"),
            ("/console/do/trace#", HOME),
            ("/console/do/user.trash?_chosen=yes&_back=%2Fconsole%2Faccounts", "/console/accounts"),
        ] {
            assert_eq!(page_after_login(next), expected, "{next}");
        }
    }
}
