//! The page on which an account sets up its second factor.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use stentor_admin::second_factor::new_secret;
use stentor_admin::{AdminContext, CallerIdentity, ControlError, OperationResult, qr};

use crate::guard::{cross_site_error, read_form};
use crate::humanize::sentence;
use crate::layout::{error_status, redirect, render_in_layout};
use crate::limits::LOGIN_BYTES_MAX;
use crate::login::{ConsoleLogin, with_login};
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, NoticeBox, StatusTone};

pub(crate) const PATH: &str = "/console/second-factor";

#[derive(Template)]
#[template(path = "second_factor.html")]
struct TotpEnrolment {
    csrf_token: String,
    secret: String,
    /// The URI that the authenticator app reads from the QR code.
    uri: String,
}

/// True if the settings demand a second factor, and the account that is logged in has none.
pub(crate) async fn is_enrolment_required(
    context: &AdminContext,
    login: &ConsoleLogin,
) -> OperationResult<bool> {
    match &login.caller.identity {
        CallerIdentity::Account(jid) if context.config().admin.second_factor_required => {
            Ok(context.second_factor_since(jid).await?.is_none())
        }
        _ => Ok(false),
    }
}

/// Shows the enrolment page. If there is a `body`, handles it as the page's form first.
pub(crate) async fn handle_request(
    console_request: &ConsoleRequest,
    context: &AdminContext,
    login: &ConsoleLogin,
    request: &HttpRequest,
    body: Option<web::Payload>,
) -> OperationResult<HttpResponse> {
    let CallerIdentity::Account(jid) = &login.caller.identity else {
        return Err(ControlError::not_found("only a login with a password has a second factor"));
    };
    let mut page = ConsolePage::new("", "Second factor");
    let mut status = StatusCode::OK;
    let mut secret = new_secret()?;
    if let Some(body) = body {
        let values = read_form(request, body, LOGIN_BYTES_MAX, None).await?;
        if !login.is_valid_csrf_token(values.get("_proof")) {
            return Err(cross_site_error());
        }
        let Err(error) = context.set_second_factor(jid, values.get("secret"), values.get("code")).await
        else {
            tracing::info!(account = %jid, "an administrator has set up a second factor");
            return Ok(with_login(redirect(PATH), request, &context.log_in(&login.caller).await?));
        };
        status = error_status(&error);
        secret = values.get("secret").to_owned();
        page.add(NoticeBox::new(StatusTone::Bad, sentence(&error.message)));
    }
    if context.second_factor_since(jid).await?.is_some() {
        let text = format!(
            "Each login needs a code. After a lost phone, “stentor admin reset {jid}” on the server removes it."
        );
        page.add(NoticeBox { lead: "It is on.".to_owned(), ..NoticeBox::new(StatusTone::Good, text) });
    } else {
        page.intro = "With it, a login needs your password and a code from your phone.".to_owned();
        if context.config().admin.second_factor_required {
            page.intro += " This server demands it.";
        }
        let [label, key] = [jid.as_str(), &secret]
            .map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
        let uri = format!("otpauth://totp/Stentor:{label}?secret={key}&issuer=Stentor");
        page.add(TotpEnrolment { csrf_token: console_request.csrf_token.clone(), secret, uri });
    }
    Ok(render_in_layout(console_request, status, &page))
}
