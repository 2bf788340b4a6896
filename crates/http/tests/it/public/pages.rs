//! The server's own pages: `/`, invitations and password resets.

use stentor_http::forms::{FormHandler, FormReceipts, FormResult, FormSubmission};
use stentor_http::{
    AccountLinkError, AccountLinkFuture, InvitationBackend, InvitationDetails, LocalFuture,
    PasswordResetBackend, PasswordResetRequest, SignupRequest,
};

use super::TestWebServer;

/// Knows the token `good`, and accepts any guest whose name is not `taken` or `odd`.
pub(super) struct OneInvitation;

impl InvitationBackend for OneInvitation {
    fn find<'a>(&'a self, host: &'a str, token: &'a str) -> AccountLinkFuture<'a, InvitationDetails> {
        let uri = format!("xmpp:{host}?register;preauth={token}");
        let details = InvitationDetails {
            uri,
            inviter: Some("<romeo>".to_owned()),
            name: None,
            password_length_min: 10,
            qr_code: "<svg/>".to_owned(),
        };
        Box::pin(async move {
            match token {
                "good" => Ok(details),
                "unreachable" => Err(AccountLinkError::Internal),
                _ => Err(AccountLinkError::Invalid),
            }
        })
    }

    fn accept(&self, signup_request: SignupRequest) -> AccountLinkFuture<'_, String> {
        Box::pin(async move {
            match signup_request.username.as_str() {
                "taken" => Err(AccountLinkError::Rejected("It is <taken>.".to_owned())),
                "odd" => {
                    Err(AccountLinkError::BadInput { id: "refused-unreachable", value: "<even>".to_owned() })
                }
                name => Ok(format!("{name}@{}", signup_request.host)),
            }
        })
    }
}

/// Knows the token `good`, and accepts any password but `bad`.
pub(super) struct OneReset;

impl PasswordResetBackend for OneReset {
    fn check<'a>(&'a self, link: &'a PasswordResetRequest) -> AccountLinkFuture<'a, usize> {
        Box::pin(async move { if link.token == "good" { Ok(10) } else { Err(AccountLinkError::Invalid) } })
    }

    fn reset<'a>(&'a self, _: &'a PasswordResetRequest, password: String) -> AccountLinkFuture<'a, ()> {
        Box::pin(async move {
            if password == "bad" { Err(AccountLinkError::Rejected("No.".to_owned())) } else { Ok(()) }
        })
    }
}

/// Carries out every submission.
pub(super) struct NoReceipts;

impl FormReceipts for NoReceipts {
    fn handle_once(&self, _: Option<FormSubmission>, handler: FormHandler) -> LocalFuture<'_, FormResult> {
        Box::pin(async { Ok(handler.await) })
    }
}

#[test]
fn link_with_final_slash_leads_to_its_page() {
    let web = TestWebServer::start();
    for link in ["/invite/example.org/good/", "/reset/ann@example.org/good/"] {
        web.check(&format!("GET {link} HTTP/1.1\nHost: example.org"), &["303", "location: ../good"]);
    }
}

#[test]
fn reset_form_is_accepted_or_explained() {
    const GOOD: &str = "password=secret&repeated=secret";
    let web = TestWebServer::start();
    for (token, site, form, status, expected) in [
        ("good", "same-origin", GOOD, "200", "<strong>&lt;b&gt;%@example.org</strong>"),
        ("good", "same-site", GOOD, "403", "Another site"),
        ("used", "same-origin", GOOD, "404", "not valid any more"),
        ("good", "same-origin", "password=secret&repeated=secre", "400", "passwords differ"),
        ("good", "same-origin", "password=secret", "400", "incomplete"),
        ("good", "same-origin", "password=bad&repeated=bad", "400", ">No.<"),
    ] {
        let request = format!(
            "POST /reset/%3Cb%3E%25@example.org/{token} HTTP/1.1\nHost: example.org\nSec-Fetch-Site: {site}\n\
             Content-Type: application/x-www-form-urlencoded\nContent-Length: {}",
            form.len()
        );
        let (head, page) = web.request(&request, form.as_bytes());
        let page = String::from_utf8(page).expect("text");
        assert!(head.starts_with(&format!("http/1.1 {status}")), "{expected}: {head}");
        assert!(page.contains(expected) && !page.contains("secret"), "{expected}: {page}");
    }
}

#[test]
fn invitation_page_leads_to_an_app() {
    let web = TestWebServer::start();
    let request =
        "GET /invite/example.org/good HTTP/1.1\nHost: example.org\nUser-Agent: Mozilla/5.0 (iPhone; CPU)";
    let headers = ["200 ok", "referrer-policy: no-referrer", "cache-control: no-store", "default-src 'none'"];
    let page = String::from_utf8(web.check(request, &headers)).expect("text");
    assert!(page.contains("href=\"xmpp:example.org?register;preauth=good\""), "{page}");
    assert!(page.contains("&lt;romeo&gt; invites you") && !page.contains("<romeo>"), "{page}");
    let position = |text: &str| page.find(text).expect("it is there");
    assert!(position("iPhone, iPad") < position("Android"), "the guest's own system comes first");
    web.check("GET /invite/example.org/used HTTP/1.1\nHost: example.org", &["404 not found"]);
    web.check("GET /invite/elsewhere.example/good HTTP/1.1\nHost: example.org", &["404 not found"]);
}

#[test]
fn internal_error_is_not_reported_as_expired_invitation() {
    let request = "GET /invite/example.org/unreachable HTTP/1.1\nHost: example.org";
    let page = String::from_utf8(TestWebServer::start().check(request, &["503"])).expect("text");
    assert!(page.contains("Try again later") && !page.contains("expired"), "{page}");
}

#[test]
fn form_is_accepted_or_explained() {
    const GOOD: &str = "username=ann+&password=secret&repeated=secret";
    const WELCOME: &str = ">ann@example.org<";
    let web = TestWebServer::start();
    let long = format!("{GOOD}{}", "t".repeat(33 * 1024));
    for (header, form, status, expected) in [
        ("Sec-Fetch-Site: same-origin\nOrigin: null", GOOD, "200", WELCOME),
        ("Origin: https://example.org", GOOD, "200", WELCOME),
        ("Origin: null", GOOD, "200", WELCOME),
        ("Sec-Fetch-Site: cross-site\nOrigin: null", GOOD, "403", "Another site"),
        ("Sec-Fetch-Site: same-site", GOOD, "403", "Another site"),
        ("Origin: https://elsewhere.example", GOOD, "403", "Another site"),
        ("Accept: */*", "username=%22%3E%3Cb&password=secret&repeated=secre", "400", "\"&quot;&gt;&lt;b\""),
        ("Accept: */*", "username=ann&password=secret&repeated=secre", "400", "passwords differ"),
        ("Accept: */*", "username=taken&password=secret&repeated=secret", "400", "It is &lt;taken&gt;."),
        (
            "Accept-Language: de",
            "username=odd&password=secret&repeated=secret",
            "400",
            "stattdessen &lt;even&gt;.",
        ),
        ("Accept: */*", "username=ann&password=secret", "400", "incomplete"),
        ("Accept: */*", &long, "400", "too long"),
    ] {
        let request = format!(
            "POST /invite/example.org/good HTTP/1.1\nHost: example.org\n{header}\n\
             Content-Type: application/x-www-form-urlencoded\nContent-Length: {}",
            form.len()
        );
        let (head, page) = web.request(&request, form.as_bytes());
        let page = String::from_utf8(page).expect("text");
        assert!(head.starts_with(&format!("http/1.1 {status}")), "{header} {expected}: {head}");
        assert!(page.contains(expected), "{header} {expected}: {page}");
        assert!(
            !head.contains("secret") && !page.contains("secret"),
            "the password is sent back: {head}{page}"
        );
    }
}

#[test]
fn home_page_leads_to_chat_and_apps() {
    let web = TestWebServer::start();
    let home = || {
        let page = web.check("GET / HTTP/1.1\nHost: example.net:5443", &["200 ok", "default-src 'none'"]);
        String::from_utf8(page).expect("text")
    };
    assert!(
        home().contains("<h1>Chat at example.net</h1>") && home().contains("Conversations"),
        "{}",
        home()
    );
    assert!(!home().contains("href=\"chat/\""), "there is no chat yet");
    let chat = web.folder.path().join("chat");
    std::fs::create_dir(&chat).expect("a folder");
    std::fs::write(chat.join("converse.min.js"), "").expect("a file");
    assert!(home().contains("href=\"chat/\""), "{}", home());
}
