//! Forms that a browser sends a second time (`stentor_http::forms`), in the console and on the account page.

use actix_web::HttpResponse;
use actix_web::http::header::SET_COOKIE;
use askama::Template;
use stentor_admin::AdminContext;
use stentor_http::forms::{FormNotice, FormResult, FormSubmission};
use subtle::ConstantTimeEq as _;

use crate::layout::render_document;
use crate::login::is_valid_csrf_token;
use crate::request::FormValues;

/// The cookie with a login, as a request has it.
#[derive(Clone, Copy)]
pub(crate) struct LoginCookie<'a> {
    pub name: &'a str,
    /// Empty if the request lacks the cookie.
    pub secret: &'a str,
}

/// The earlier result of a form whose login has ended. `None` if the form was not carried out.
///
/// The response is repeated only if the form itself has ended or replaced the login, and only to a browser that has the
/// cookie from before or after that. So the next person at a computer cannot reload a secret after a logout.
pub(crate) async fn result_after_logout(
    context: &AdminContext,
    submission: Option<FormSubmission>,
    cookie: LoginCookie<'_>,
    values: &FormValues,
) -> Option<FormResult> {
    let result = context.earlier_form_result(&submission?).await?;
    Some(result.and_then(|response| {
        let is_own = cookie_set_by(&response, cookie.name).is_some_and(|new| {
            is_valid_csrf_token(cookie.secret, values)
                || bool::from(new.as_bytes().ct_eq(cookie.secret.as_bytes()))
        });
        if is_own { Ok(response) } else { Err(FormNotice::Done) }
    }))
}

/// The value to which a response sets this cookie.
fn cookie_set_by<'a>(response: &'a HttpResponse, name: &str) -> Option<&'a str> {
    let mut cookies = response.headers().get_all(SET_COOKIE).filter_map(|header| header.to_str().ok());
    cookies.find_map(|cookie| cookie.strip_prefix(name)?.strip_prefix('=')?.split(';').next())
}

#[derive(Template)]
#[template(path = "form_notice.html")]
struct FormNoticePage {
    title: &'static str,
    text: &'static str,
}

/// The console's page that takes the place of a form's response.
pub(crate) fn notice_page(notice: FormNotice) -> HttpResponse {
    let (title, text) = match notice {
        FormNotice::Done => (
            "This is already done",
            "You sent this form before, and it worked. Nothing was done a second time. Its result is no longer shown.",
        ),
        FormNotice::Unfinished => (
            "This form was already sent",
            "The server is still working on it, or was interrupted. Reload this page to wait for its result, or look \
             for it in the audit log.",
        ),
        FormNotice::Busy => {
            ("This form cannot be sent now", "There were too many forms. Reload this page in a minute.")
        }
        FormNotice::Unavailable => {
            ("This form cannot be sent now", "The database is not responding. Reload this page in a moment.")
        }
    };
    render_document(notice.status(), &FormNoticePage { title, text })
}
