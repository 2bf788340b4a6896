//! The layout of the pages for users: `/`, invitations, password resets and accounts. They load nothing from other
//! sites, and reveal nothing to them.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::LazyLock;

use actix_web::http::StatusCode;
use actix_web::http::header::LOCATION;
use actix_web::rt::time::timeout;
use actix_web::{FromRequest as _, HttpRequest, HttpResponse, web};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use super::{PageLanguage, PublicSite};
use crate::browser::{STYLE, html, is_cross_site};
use crate::forms::{FormHandler, FormNotice, FormSubmission, with_form_ids};
use crate::limits::FORM_TIMEOUT;

/// The style is part of each page, so the policy names it by its hash.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    format!(
        "default-src 'none'; style-src 'sha256-{}'; img-src data:; script-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
        STANDARD.encode(Sha256::digest(STYLE))
    )
});

/// How the operator appears on the pages.
#[derive(Clone, Debug, Default)]
pub struct OperatorBranding {
    /// The name.
    pub name: Option<String>,
    /// The logo: its media type, and its bytes.
    pub logo: Option<(&'static str, Vec<u8>)>,
    /// The address of the terms of use.
    pub terms: Option<String>,
}

/// The names and values of a form. It has none if it was invalid or too large, or has arrived too slowly.
#[derive(Clone)]
pub(super) struct FormFields(Vec<(String, String)>);

impl FormFields {
    /// The value of a field.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }
}

/// Renders the pages for one request.
pub struct PageLayout<'a> {
    /// The browser's language.
    pub language: &'static PageLanguage,
    pub(super) request: &'a HttpRequest,
    pub(super) site: &'a PublicSite,
}

impl<'a> PageLayout<'a> {
    /// The layout for a request to this site.
    pub fn new(request: &'a HttpRequest, site: &'a web::Data<PublicSite>) -> Self {
        Self { language: PageLanguage::from_request(request), request, site }
    }

    /// The domain to which the request is addressed.
    pub fn domain(&self) -> Option<String> {
        self.site.domain(self.request.connection_info().host()).map(|domain| domain.name)
    }

    /// The page that refuses a form, if another site has sent it. `title_id` is the id of the page's translated title.
    pub(super) fn cross_site_refusal(&self, title_id: &str) -> Option<HttpResponse> {
        if !is_cross_site(self.request) {
            return None;
        }
        let content = format!("<p>{}</p>", self.language.text("foreign"));
        Some(self.page(StatusCode::FORBIDDEN, &self.language.text(title_id), &content))
    }

    /// The network address of the browser.
    pub fn peer(&self) -> IpAddr {
        self.request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip())
    }

    /// Reads the form in the request's body.
    pub(super) async fn read_form(&self, body: web::Payload) -> FormFields {
        let mut payload = body.into_inner();
        match timeout(FORM_TIMEOUT, web::Form::from_request(self.request, &mut payload)).await {
            Ok(Ok(web::Form(fields))) => FormFields(fields),
            _ => FormFields(Vec::new()),
        }
    }

    /// Carries out the form with these fields, unless it has already succeeded.
    pub(super) async fn handle_once(&self, fields: &FormFields, handler: FormHandler) -> HttpResponse {
        let submission = FormSubmission::new(self.request, self.peer(), &fields.0);
        let result = self.site.forms.handle_once(submission, handler).await;
        result.unwrap_or_else(|notice| self.form_notice(notice, "../../"))
    }

    /// The page that takes the place of a form's response. Its button leads to the relative URL `next`.
    pub fn form_notice(&self, notice: FormNotice, next: &str) -> HttpResponse {
        let [title, text] = notice.message_ids().map(|id| self.language.text(id));
        // The script of an invitation keeps its form if the response has a problem.
        let id = if notice.status().is_success() { "" } else { " id=\"problem\"" };
        let button = self.language.text("form-continue");
        let content = format!("<p{id}>{text}</p><p><a class=\"button\" href=\"{next}\">{button}</a></p>");
        self.page(notice.status(), &title, &content)
    }

    /// A link to the operator's terms of use, if there are any.
    pub(super) fn terms(&self) -> Option<String> {
        let address = escaped(self.site.operator.terms.as_ref()?);
        Some(format!("<a href=\"{address}\">{}</a>", self.language.text("terms")))
    }

    /// A whole page. `title` is plain text, and also the heading. `content` is HTML.
    pub fn page(&self, status: StatusCode, title: &str, content: &str) -> HttpResponse {
        let title = escaped(title);
        let OperatorBranding { name, logo, .. } = &self.site.operator;
        let logo = logo.iter().map(|(kind, bytes)| {
            format!("<img src=\"data:{kind};base64,{}\" alt=\"\">", STANDARD.encode(bytes))
        });
        let brand: String = logo.chain(name.as_deref().map(escaped)).collect();
        let terms = self.terms().map(|link| format!("<footer>{link}</footer>")).unwrap_or_default();
        let code = self.language.code;
        let direction = if self.language.is_right_to_left { "rtl" } else { "ltr" };
        let text = format!(
            "<!doctype html><html lang=\"{code}\" dir=\"{direction}\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" \
             content=\"width=device-width, initial-scale=1\"><meta name=\"robots\" content=\"noindex\">\
             <title>{title}</title><style>{STYLE}</style></head><body><main class=\"sheet\">\
             <div class=\"operator\">{brand}</div><h1>{title}</h1>{content}{terms}</main></body></html>\n"
        );
        html(status, &POLICY).body(with_form_ids(&text))
    }
}

/// Redirects a link to which a mail program or a person has added a final slash.
pub(super) async fn redirect_without_slash(request: HttpRequest) -> HttpResponse {
    let last_segment = request.path().rsplit('/').nth(1).unwrap_or_default();
    HttpResponse::SeeOther().insert_header((LOCATION, format!("../{last_segment}"))).finish()
}

/// Escapes text for an element, or for an attribute in double quotes.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
