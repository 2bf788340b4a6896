//! Logging in: by a link, with an administrator's account, or with a token. The browser keeps the login's secret in a
//! cookie.

use actix_web::http::StatusCode;
use actix_web::rt::time::timeout;
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::LOGIN_TTL;
use stentor_admin::listener::client_address;
use stentor_admin::{AdminContext, Caller, ControlError, OperationResult};
use subtle::ConstantTimeEq as _;

use crate::guard::{cookie, cross_site_error, read_form, with_cookie};
use crate::humanize::sentence;
use crate::layout::{error_status, redirect, render_document};
use crate::limits::{LOGIN_BYTES_MAX, STORE_TIMEOUT};
use crate::request::FormValues;

const COOKIE: &str = "stentor-login";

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
        HEXLOWER.encode(&Sha256::new().chain_update("proof ").chain_update(&self.secret).finalize())
    }

    pub(crate) fn is_valid_csrf_token(&self, value: &str) -> bool {
        self.csrf_token().as_bytes().ct_eq(value.as_bytes()).into()
    }

    /// Checks a form that has arrived: its CSRF token, and that the login has not ended while the browser was sending it.
    pub(crate) async fn check_form(
        &self,
        context: &AdminContext,
        request: &HttpRequest,
        values: &FormValues,
    ) -> OperationResult<()> {
        if !self.is_valid_csrf_token(values.get("_proof"))
            || Self::from_request(context, request).await?.is_none()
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
        Ok(with_cookie(redirect("/console/login"), request, COOKIE, "", 0))
    }
}

#[derive(Default, Template)]
#[template(path = "login.html")]
struct LoginPage {
    /// True for the page of a link, which has only a button.
    is_link: bool,
    problem: String,
    address: String,
}

pub(crate) fn routes(app: &mut web::ServiceConfig) {
    // Opening a link changes nothing, so the preview of a chat app does not use it up.
    let form = async || render_document(StatusCode::OK, &LoginPage::default());
    let button =
        async || render_document(StatusCode::OK, &LoginPage { is_link: true, ..LoginPage::default() });
    app.service(web::resource("/console/login").get(form).post(submit))
        .service(web::resource("/console/login/{link}").get(button).post(submit));
}

async fn submit(request: HttpRequest, body: web::Payload, context: web::Data<AdminContext>) -> HttpResponse {
    let values = match read_form(&request, body, LOGIN_BYTES_MAX, None).await {
        Ok(values) => values,
        Err(error) => return login_error_page(&error, ""),
    };
    match log_in(&context, &request, &values).await {
        Ok(secret) => with_login(redirect("/console/"), &request, &secret),
        // Somebody has opened their own link a second time.
        Err(_)
            if values.0.is_empty()
                && matches!(ConsoleLogin::from_request(&context, &request).await, Ok(Some(_))) =>
        {
            redirect("/console/")
        }
        Err(error) => login_error_page(&error, values.get("address")),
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

/// The login page with the reason why nobody is logged in.
pub(crate) fn login_error_page(error: &ControlError, address: &str) -> HttpResponse {
    let page = LoginPage { is_link: false, problem: sentence(&error.message), address: address.to_owned() };
    render_document(error_status(error), &page)
}
