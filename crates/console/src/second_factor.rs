//! The page on which an account sets up its second factor, and gets its recovery codes.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse};
use askama::Template;
use stentor_admin::inputs::AccountJid;
use stentor_admin::listener::client_address;
use stentor_admin::second_factor::new_secret;
use stentor_admin::{AdminContext, CallerIdentity, ControlError, OperationResult, qr};

use crate::humanize::count;
use crate::layout::{error_status, render_in_layout};
use crate::login::{ConsoleLogin, with_login};
use crate::request::{ConsoleRequest, FormValues};
use crate::view::{ConsolePage, NoticeBox, SecretCard, StatusTone};

pub(crate) const PATH: &str = "/console/second-factor";

#[derive(Template)]
#[template(path = "second_factor.html")]
struct TotpEnrolment {
    csrf_token: String,
    secret: String,
    /// The URI that the authenticator app reads from the QR code.
    uri: String,
}

/// The form with which an account renews its recovery codes, or removes its second factor.
#[derive(Template)]
#[template(path = "second_factor_options.html")]
struct SecondFactorOptions {
    csrf_token: String,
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

/// Shows the page. If there are `values`, handles them as the page's form first.
pub(crate) async fn handle_request(
    console_request: &ConsoleRequest,
    context: &AdminContext,
    login: &ConsoleLogin,
    request: &HttpRequest,
    values: Option<&FormValues>,
) -> OperationResult<HttpResponse> {
    let CallerIdentity::Account(jid) = &login.caller.identity else {
        return Err(ControlError::not_found(
            "a second factor (2FA) applies only to password logins; log in with your address and password",
        ));
    };
    let account = AccountJid(jid.clone());
    let mut page = ConsolePage::new("", "Second factor");
    let Some(values) = values else {
        add_state(&mut page, console_request, context, &account, "").await?;
        return Ok(render_in_layout(console_request, StatusCode::OK, &page));
    };
    let recovery_codes = match submit(context, &account, values).await {
        Ok(recovery_codes) => recovery_codes,
        Err(error) => {
            page.add(NoticeBox::error(&error));
            add_state(&mut page, console_request, context, &account, values.get("secret")).await?;
            return Ok(render_in_layout(console_request, error_status(&error), &page));
        }
    };
    if !recovery_codes.is_empty() {
        page.add(SecretCard {
            title: "Save these recovery codes",
            hint: "Each code works once, in place of the code from your phone. They are shown only once."
                .to_owned(),
            secret: recovery_codes.join("\n"),
            code: String::new(),
        });
    }
    // A new or removed factor ends all logins of the account, so this browser gets a new one.
    let secret = context.renew_login(&login.secret, client_address(request, context)).await?;
    let new_login = ConsoleLogin { caller: login.caller.clone(), secret };
    let mut console_request = console_request.clone();
    console_request.csrf_token = new_login.csrf_token();
    add_state(&mut page, &console_request, context, &account, "").await?;
    Ok(with_login(render_in_layout(&console_request, StatusCode::OK, &page), request, &new_login.secret))
}

/// Carries out one of the page's forms. Returns the new recovery codes, if there are any.
async fn submit(
    context: &AdminContext,
    account: &AccountJid,
    values: &FormValues,
) -> OperationResult<Vec<String>> {
    let code = values.get("code").trim();
    match values.get("_action") {
        "renew" => context.check_second_factor(account, code).await?,
        "remove" => {
            context.check_second_factor(account, code).await?;
            context.remove_second_factor(account).await?;
            tracing::info!(%account, "an administrator has removed a second factor");
            return Ok(Vec::new());
        }
        _ => {
            context.set_second_factor(account, values.get("secret"), code).await?;
            tracing::info!(%account, "an administrator has set up a second factor");
        }
    }
    context.create_recovery_codes(account).await
}

/// Adds the state of the second factor with its form. `secret` is the key that the app has scanned already, if any.
async fn add_state(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    context: &AdminContext,
    account: &AccountJid,
    secret: &str,
) -> OperationResult<()> {
    let csrf_token = request.csrf_token.clone();
    if context.second_factor_since(account).await?.is_some() {
        let codes_left = context.recovery_codes_left(account).await?;
        let tone = if codes_left == 0 { StatusTone::Warn } else { StatusTone::Good };
        let text =
            format!("Each login needs a code. You have {} left.", count(codes_left as u64, "recovery code"));
        page.add(NoticeBox {
            lead: "Two-factor authentication (2FA) is on.".to_owned(),
            ..NoticeBox::new(tone, text)
        });
        page.add(SecondFactorOptions { csrf_token });
        return Ok(());
    }
    page.intro =
        "With two-factor authentication (2FA), you log in with your password and a code from your phone."
            .to_owned();
    if context.config().admin.second_factor_required {
        page.intro += " This server requires it.";
    }
    let secret = if secret.is_empty() { new_secret()? } else { secret.to_owned() };
    let [label, key] = [account.as_str(), &secret]
        .map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
    let uri = format!("otpauth://totp/Stentor:{label}?secret={key}&issuer=Stentor");
    page.add(TotpEnrolment { csrf_token, secret, uri });
    Ok(())
}
