//! The frame of the server's own pages: `/`, invitations and password resets. They load nothing from other sites, and
//! tell them nothing.

use std::sync::LazyLock;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use crate::browser::{STYLE, html};

/// The style is part of each page, so the policy names it by its hash.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    format!(
        "default-src 'none'; style-src 'sha256-{}'; script-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
        STANDARD.encode(Sha256::digest(STYLE))
    )
});

/// A whole page. `title` is plain text, and also the heading. `content` is HTML.
pub(super) fn page(status: StatusCode, title: &str, content: &str) -> HttpResponse {
    let title = escaped(title);
    let text = format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" \
         content=\"width=device-width, initial-scale=1\"><meta name=\"robots\" content=\"noindex\">\
         <title>{title}</title><style>{STYLE}</style></head><body><main class=\"sheet\"><h1>{title}</h1>{content}</main>\
         </body></html>\n"
    );
    html(status, &POLICY).body(text)
}

/// Text for an element, or for an attribute in double quotes.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
