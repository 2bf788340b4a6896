//! A product's app. It never joins a room, and acknowledges each message when it shows it (XEP-0198).

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use super::{room, short};
use crate::client::TestClient;
use crate::element::TestElement;

const PAGING: &str = "http://jabber.org/protocol/rsm";
const CHATS_PER_PAGE: usize = 30;

/// The messages that people's apps have shown, each with the person's name and its id.
#[derive(Default)]
pub(super) struct ShownMessages {
    all: BTreeSet<String>,
    /// Those from before a crash. It can lose their acknowledgements, so an app skips one repetition of each
    /// (docs/protocol.md). Any other repetition appears on the screen.
    repeatable: BTreeSet<String>,
}

impl ShownMessages {
    pub(super) fn record_crash(&mut self) {
        self.repeatable = self.all.clone();
    }
}

/// An open app.
pub(super) struct App {
    client: TestClient,
    name: String,
    /// The stanzas that it has received.
    received: u32,
    /// The stanzas that it has sent with an id.
    sent: u32,
    /// The lines that have appeared since the story last looked: `chat/nickname: text`.
    screen: Vec<String>,
    shown: Rc<RefCell<ShownMessages>>,
}

impl App {
    pub(super) fn new(mut client: TestClient, name: &str, shown: Rc<RefCell<ShownMessages>>) -> Self {
        client.send("<enable xmlns='urn:xmpp:sm:3'/>");
        assert_eq!(client.receive().expect("a response").name, "enabled");
        client.send("<presence/>");
        Self { client, name: name.to_owned(), received: 0, sent: 0, screen: Vec::new(), shown }
    }

    /// Sends a text to a room or to an account.
    pub(super) fn writes(&mut self, to: &str, text: &str) {
        let kind = if to.ends_with(&room("")) { "groupchat" } else { "chat" };
        let id = self.next_id();
        self.client
            .send(&format!("<message to='{to}' type='{kind}' id='{id}'><body>{text}</body></message>"));
    }

    /// Checks that exactly these lines appear. Each chat has its order, but chats have none among each other.
    #[track_caller]
    pub(super) fn sees(&mut self, expected: &[impl AsRef<str>]) {
        let mut expected: Vec<String> = expected.iter().map(|line| line.as_ref().to_owned()).collect();
        while !expected.iter().all(|line| self.screen.contains(line)) {
            if let Err(error) = self.receive() {
                panic!("{} sees {:?} instead of {expected:?}: {error}", self.name, self.screen);
            }
        }
        self.request("type='get'", "<ping xmlns='urn:xmpp:ping'/>");
        let mut seen = std::mem::take(&mut self.screen);
        for lines in [&mut seen, &mut expected] {
            lines.sort_by_key(|line| line.split([':', '/']).next().map(str::to_owned));
        }
        assert_eq!(seen, expected, "the screen of {}", self.name);
    }

    /// Checks that nothing more has appeared, and ends the connection.
    #[track_caller]
    pub(super) fn closes(mut self) {
        self.sees(&[""; 0]);
        self.client.leave().expect("the server ends the stream");
    }

    /// Waits until the server has ended the connection.
    #[track_caller]
    pub(super) fn expect_disconnection(mut self) {
        while self.receive().expect("a stream error").name != "stream:error" {}
    }

    /// The pages of the list of chats (XEP-0430), the newest chat first: `(unread) chat/nickname: last text`.
    pub(super) fn chat_pages(&mut self) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        let mut after = String::new();
        loop {
            let set = format!("<set xmlns='{PAGING}'><max>{CHATS_PER_PAGE}</max>{after}</set>");
            let (response, results) =
                self.request("type='get'", &format!("<inbox xmlns='urn:xmpp:inbox:1'>{set}</inbox>"));
            assert_eq!(response.attribute("type"), Some("result"), "after {} pages: {response}", pages.len());
            let chat = |result: &TestElement| {
                let unread = result.child("entry").and_then(|entry| entry.attribute("unread")).unwrap();
                format!("({unread}) {}", archived_line(result).unwrap_or_default())
            };
            pages.push(results.iter().map(chat).collect());
            if results.len() < CHATS_PER_PAGE {
                return pages;
            }
            after =
                format!("<after>{}</after>", descendant(&response, &["fin", "set", "last"]).unwrap().text);
        }
    }

    /// The chats of all pages.
    pub(super) fn chats(&mut self) -> Vec<String> {
        self.chat_pages().concat()
    }

    /// The lines in a room's archive (XEP-0313). `None` if the room refuses the person.
    pub(super) fn history(&mut self, room: &str) -> Option<Vec<String>> {
        let (response, results) =
            self.request(&format!("type='set' to='{room}'"), "<query xmlns='urn:xmpp:mam:2'/>");
        if let Some(error) = response.child("error") {
            assert_eq!(error.attribute("type"), Some("auth"), "{response}");
            return None;
        }
        Some(results.iter().filter_map(archived_line).collect())
    }

    fn next_id(&mut self) -> String {
        self.sent += 1;
        format!("{}-{}", self.name, self.sent)
    }

    /// Sends an IQ. Returns its response, and the results that came before it.
    fn request(&mut self, attributes: &str, payload: &str) -> (TestElement, Vec<TestElement>) {
        let id = self.next_id();
        self.client.send(&format!("<iq id='{id}' {attributes}>{payload}</iq>"));
        let mut results = Vec::new();
        loop {
            let stanza = self.receive().unwrap_or_else(|error| panic!("{}: {payload}: {error}", self.name));
            if stanza.name == "iq" && stanza.attribute("id") == Some(&id) {
                return (stanza, results);
            }
            if stanza.child("result").is_some() {
                results.push(stanza);
            }
        }
    }

    /// Reads one element, and shows it if it is a message with a text.
    fn receive(&mut self) -> Result<TestElement, String> {
        let element = self.client.receive()?;
        if matches!(element.name.as_str(), "message" | "presence" | "iq") {
            self.received += 1;
        }
        if element.name == "message" {
            let wrapped = descendant(&element, &["event", "items", "item", "message"]);
            self.show(wrapped.unwrap_or(&element));
        }
        if matches!(element.name.as_str(), "message" | "r") {
            // The server may have closed the connection after this element. The next read reports that.
            let _ = self.client.try_send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.received));
        }
        Ok(element)
    }

    fn show(&mut self, message: &TestElement) {
        let Some(line) = line(message) else { return };
        let key = format!("{} {:?} {line}", self.name, message.attribute("id"));
        let mut shown = self.shown.borrow_mut();
        if !shown.repeatable.remove(&key) {
            shown.all.insert(key);
            self.screen.push(line);
        }
    }
}

fn descendant<'a>(element: &'a TestElement, path: &[&str]) -> Option<&'a TestElement> {
    path.iter().try_fold(element, |parent, name| parent.child(name))
}

/// The line that a message makes on the screen, if any.
fn line(message: &TestElement) -> Option<String> {
    let from = short(message.attribute("from")?);
    if let Some(error) = message.child("error") {
        let reason = error.child("text").map_or_else(|| error.to_string(), |text| text.text.clone());
        return Some(format!("{from}: refused: {reason}"));
    }
    if message.child("retract").is_some() {
        return Some(format!("{from}: a message is removed"));
    }
    Some(format!("{from}: {}", message.child("body")?.text))
}

fn archived_line(result: &TestElement) -> Option<String> {
    let message = descendant(result, &["result", "forwarded", "message"])?;
    if message.child("retract").is_some() {
        return None;
    }
    line(message)
}
