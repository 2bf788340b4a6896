//! Recognises a form that a browser sends a second time: after a double tap, a lost response or a reload.
//!
//! The layout of each page gives its forms a random id. Two requests are the same submission if they have the same
//! path and fields, with that id. [`FormReceipts`] carries out the first, and repeats its response for the others
//! (`docs/decisions/0060-forms.md`).

use std::fmt;
use std::net::IpAddr;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse};
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::LocalFuture;

/// The hidden field with the id of a form.
const ID_FIELD: &str = "_form";
const ID_BYTES: usize = 16;

/// Adds a random id to each form of an HTML page that is sent by POST. Users' text is escaped, so each `<form` in the
/// page begins a tag.
pub fn with_form_ids(page: &str) -> String {
    let mut id = [0; ID_BYTES];
    if getrandom::fill(&mut id).is_err() {
        return page.to_owned();
    }
    let field = format!("<input type=\"hidden\" name=\"{ID_FIELD}\" value=\"{}\">", HEXLOWER.encode(&id));
    let mut result = String::with_capacity(page.len());
    for part in page.split_inclusive('>') {
        result += part;
        if part.rsplit_once("<form ").is_some_and(|(_, attributes)| attributes.contains("method=\"post\"")) {
            result += &field;
        }
    }
    result
}

/// The identity of a submitted form.
pub struct FormSubmission {
    /// The network address of the browser.
    pub address: IpAddr,
    digest: Zeroizing<[u8; 32]>,
}

impl FormSubmission {
    /// The submission of a request with these fields. `None` if it has no id, because it comes from a program.
    pub fn new(request: &HttpRequest, address: IpAddr, fields: &[(String, String)]) -> Option<Self> {
        if !fields.iter().any(|(name, id)| name == ID_FIELD && id.len() == 2 * ID_BYTES) {
            return None;
        }
        let mut hash = Sha256::new();
        let texts = fields.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        for text in [request.path()].into_iter().chain(texts) {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        }
        Some(Self { address, digest: Zeroizing::new(hash.finalize().into()) })
    }

    /// Derives a key for one purpose. Only the browser knows the form's id, so nobody else can compute the key, or use
    /// it to test guesses of a password in the form.
    pub fn derive_key(&self, purpose: &str) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(Sha256::new_with_prefix(purpose).chain_update(&self.digest[..]).finalize().into())
    }
}

/// The result of a submission that does not get its form's own response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormNotice {
    /// The form was carried out earlier. Its response is no longer available.
    Done,
    /// The form was sent earlier, and is still running or was interrupted.
    Unfinished,
    /// The browser's address has sent too many forms.
    Busy,
    /// The store has not responded.
    Unavailable,
}

impl FormNotice {
    /// The status of the page that shows it.
    pub fn status(self) -> StatusCode {
        match self {
            Self::Done => StatusCode::OK,
            Self::Unfinished => StatusCode::ACCEPTED,
            Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// The ids of its translated title and text.
    pub fn message_ids(self) -> [&'static str; 2] {
        match self {
            Self::Done => ["form-done-title", "form-done"],
            Self::Unfinished => ["form-unfinished-title", "form-unfinished"],
            Self::Busy => ["form-later-title", "busy"],
            Self::Unavailable => ["form-later-title", "fault"],
        }
    }
}

/// The future that carries out a form. A response with a status of 400 or more means that the form has failed.
pub type FormHandler = LocalFuture<'static, HttpResponse>;

/// The response to a submission, or the notice that takes its place.
pub type FormResult = Result<HttpResponse, FormNotice>;

/// The record of the forms that were carried out.
pub trait FormReceipts: Send + Sync {
    /// Runs `handler` to its end, also if the browser disconnects. If the submission has already succeeded, returns
    /// that response instead.
    fn handle_once(
        &self,
        submission: Option<FormSubmission>,
        handler: FormHandler,
    ) -> LocalFuture<'_, FormResult>;
}

impl fmt::Debug for dyn FormReceipts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FormReceipts")
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn only_post_forms_get_an_id_and_each_page_a_new_one() {
        let page = "<form class=\"a\" method=\"post\"></form><form method=\"get\"></form>&lt;form method=\"post\"<p>";
        let marked = with_form_ids(page);
        assert!(
            marked.starts_with("<form class=\"a\" method=\"post\"><input type=\"hidden\" name=\"_form\"")
        );
        assert_eq!(marked.matches("_form").count(), 1);
        assert_ne!(marked, with_form_ids(page));
    }

    #[test]
    fn submission_depends_on_path_id_and_each_field() {
        let key = |path: &str, id: &str, (name, value): (&str, &str)| {
            let fields = [(ID_FIELD.to_owned(), id.repeat(32)), (name.to_owned(), value.to_owned())];
            let request = TestRequest::with_uri(path).to_http_request();
            FormSubmission::new(&request, Ipv4Addr::LOCALHOST.into(), &fields)
                .map(|form| *form.derive_key(""))
        };
        let first = key("/a", "1", ("ab", "c"));
        assert_eq!(first, key("/a", "1", ("ab", "c")));
        for other in [key("/b", "1", ("ab", "c")), key("/a", "2", ("ab", "c")), key("/a", "1", ("a", "bc"))] {
            assert!(other.is_some() && other != first);
        }
        assert_eq!(key("/a", "", ("ab", "c")), None);
    }
}
