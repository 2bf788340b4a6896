//! Steps through the console as a person takes them: by the labels of links, and with the hidden fields of forms.

use data_encoding::BASE64URL_NOPAD;

use crate::console_client::{ConsoleFixture, ConsoleLogin, ConsoleResponse, between, encoded};

/// A logged-in person.
pub(crate) struct ConsoleUser<'a> {
    console: &'a ConsoleFixture,
    login: ConsoleLogin,
}

impl<'a> ConsoleUser<'a> {
    pub(crate) fn new(console: &'a ConsoleFixture, login: ConsoleLogin) -> Self {
        Self { console, login }
    }

    /// The HTML of a page below `/console/`.
    #[track_caller]
    pub(crate) fn open(&self, page: &str) -> String {
        let response = self.console.get(&self.login, page);
        assert_eq!(response.status, 200, "{page}: {response:?}");
        response.body
    }

    /// Follows the first link with this label.
    #[track_caller]
    pub(crate) fn follow(&self, page: &str, label: &str) -> String {
        let (before, _) =
            page.split_once(&format!("\">{label}</a>")).unwrap_or_else(|| panic!("{label}: {page}"));
        self.open(&unescaped(before.rsplit("href=\"/console/").next().unwrap()))
    }

    /// Presses a button above a list, with these boxes ticked.
    #[track_caller]
    pub(crate) fn select(&self, page: &str, ticked: &str, label: &str) -> String {
        let form = between(page, "<form data-selection>", "</form>").unwrap_or_else(|| panic!("{page}"));
        let (before, _) =
            form.split_once(&format!("\">{label}</button>")).unwrap_or_else(|| panic!("{label}: {form}"));
        let action = before.rsplit("formaction=\"/console/").next().unwrap();
        self.open(&format!("{action}?{}&{ticked}", preset_fields(form)))
    }

    /// Sends the form of a page with its preset fields, and with these.
    #[track_caller]
    pub(crate) fn send(&self, page: &str, fields: &str) -> ConsoleResponse {
        let form = between(page, "method=\"post\" action=\"/console/do/", "</form>")
            .unwrap_or_else(|| panic!("{page}"));
        let operation = form.split('"').next().unwrap();
        self.console.post(
            &self.login,
            &format!("do/{operation}"),
            &format!("{}&{fields}", preset_fields(form)),
        )
    }

    /// Sends a form that must succeed. Returns the message for the next page, or else the page with the result.
    #[track_caller]
    pub(crate) fn submit(&self, page: &str, fields: &str) -> String {
        let response = self.send(page, fields);
        assert!(response.status < 400, "{fields}: {response:?}");
        match between(&response.head, "stentor-news=", ";") {
            Some(flash) => String::from_utf8(BASE64URL_NOPAD.decode(flash.as_bytes()).unwrap()).unwrap(),
            None => response.body,
        }
    }

    /// Sends a form that must be refused, and returns the error that it shows.
    #[track_caller]
    pub(crate) fn refusal(&self, page: &str, fields: &str) -> String {
        let response = self.send(page, fields);
        let notice =
            between(&response.body, "class=\"notice bad\"", "</p>").unwrap_or_else(|| panic!("{response:?}"));
        unescaped(between(notice, "<span>", "</span>").unwrap())
    }
}

fn unescaped(html: &str) -> String {
    let entities = [("&#34;", "\""), ("&#39;", "'"), ("&#60;", "<"), ("&#62;", ">"), ("&#38;", "&")];
    entities.iter().fold(html.to_owned(), |text, (entity, character)| text.replace(entity, character))
}

/// The values that a browser sends if nobody touches the form. Boxes are left out. So is the form's id, since a test
/// that sends a form again means a new submission.
fn preset_fields(form: &str) -> String {
    let mut fields = Vec::new();
    for element in form.split('<') {
        let Some(name) = between(element, " name=\"", "\"") else { continue };
        let value = if name == "_form" {
            None
        } else if element.starts_with("textarea") {
            element.split_once(">\n").map(|(_, text)| text)
        } else if element.starts_with("input") && !element.contains("type=\"checkbox\"") {
            Some(between(element, " value=\"", "\"").unwrap_or_default())
        } else {
            None
        };
        fields.extend(value.map(|value| format!("{}={}", encoded(name), encoded(&unescaped(value)))));
    }
    fields.join("&")
}

/// The usernames of a group's members.
pub(crate) fn members(console: &ConsoleFixture, group: &str) -> Vec<String> {
    let shown = console.server.run_json(&["group", "show", group]);
    let username =
        |member: &serde_json::Value| member["jid"].as_str().unwrap().split('@').next().unwrap().to_owned();
    shown["members"].as_array().unwrap().iter().map(username).collect()
}
