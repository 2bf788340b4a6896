//! The page on which an account sets up its second factor.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};
use askama::Template;
use stentor_admin::second_factor::new_secret;
use stentor_admin::{Answer, Context, ControlError, Identity, qr};

use crate::frame::{framed, redirect, status_of};
use crate::guard::{foreign, read_form};
use crate::limits::LOGIN_BYTES_MAX;
use crate::login::{Login, with_login};
use crate::view::{Notice, Page, Tone};
use crate::visit::Visit;
use crate::words::sentence;

pub(crate) const PATH: &str = "/console/second-factor";

#[derive(Template)]
#[template(path = "second_factor.html")]
struct Enrolment {
    proof: String,
    secret: String,
    /// What the app reads from the QR code.
    uri: String,
}

/// True if the settings demand a second factor, and the account that is logged in has none.
pub(crate) async fn is_due(context: &Context, login: &Login) -> Answer<bool> {
    match &login.caller.identity {
        Identity::Account(jid) if context.config().admin.second_factor_required => {
            Ok(context.second_factor_since(jid).await?.is_none())
        }
        _ => Ok(false),
    }
}

/// Shows the page, after its form if there is a `body`.
pub(crate) async fn answer(
    visit: &Visit,
    context: &Context,
    login: &Login,
    request: &HttpRequest,
    body: Option<web::Payload>,
) -> Answer<HttpResponse> {
    let Identity::Account(jid) = &login.caller.identity else {
        return Err(ControlError::not_found("only a login with a password has a second factor"));
    };
    let (mut page, mut status, mut secret) = (Page::new("", "Second factor"), StatusCode::OK, new_secret()?);
    if let Some(body) = body {
        let values = read_form(request, body, LOGIN_BYTES_MAX, None).await?;
        if !login.is_proof(values.get("_proof")) {
            return Err(foreign());
        }
        let Err(error) = context.set_second_factor(jid, values.get("secret"), values.get("code")).await
        else {
            tracing::info!(account = %jid, "an administrator has set up a second factor");
            return Ok(with_login(redirect(PATH), request, &context.log_in(&login.caller).await?));
        };
        (status, secret) = (status_of(&error), values.get("secret").to_owned());
        page.add(Notice::new(Tone::Bad, sentence(&error.message)));
    }
    if context.second_factor_since(jid).await?.is_some() {
        let text = format!(
            "Each login needs a code. After a lost phone, “stentor admin reset {jid}” on the server removes it."
        );
        page.add(Notice { lead: "It is on.".to_owned(), ..Notice::new(Tone::Good, text) });
    } else {
        page.intro = "With it, a login needs your password and a code from your phone.".to_owned();
        if context.config().admin.second_factor_required {
            page.intro += " This server demands it.";
        }
        let [label, key] = [jid.as_str(), &secret]
            .map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
        let uri = format!("otpauth://totp/Stentor:{label}?secret={key}&issuer=Stentor");
        page.add(Enrolment { proof: visit.proof.clone(), secret, uri });
    }
    Ok(framed(visit, status, &page))
}
