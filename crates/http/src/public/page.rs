//! The layout of the pages for users: `/`, invitations, password resets and accounts. They load nothing from other
//! sites, and reveal nothing to them.

use std::sync::LazyLock;

use actix_web::http::StatusCode;
use actix_web::rt::time::timeout;
use actix_web::{FromRequest as _, HttpRequest, HttpResponse, web};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use super::{PageLanguage, PublicSite};
use crate::browser::{STYLE, html, is_cross_site};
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

    /// Reads the form in the request's body. `None` if it is invalid, too large, or arrives too slowly.
    pub(super) async fn read_form<T: DeserializeOwned + 'static>(&self, body: web::Payload) -> Option<T> {
        let mut payload = body.into_inner();
        let form =
            timeout(FORM_TIMEOUT, web::Form::<T>::from_request(self.request, &mut payload)).await.ok()?;
        form.ok().map(web::Form::into_inner)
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
        html(status, &POLICY).body(text)
    }
}

/// Escapes text for an element, or for an attribute in double quotes.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
