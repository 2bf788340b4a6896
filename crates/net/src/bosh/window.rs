//! The request window of a session: the order of requests, the held requests, and the last responses, which the
//! client may request again.

use super::body::{self, BoshBody, BoshCondition};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Seconds that a client may be silent (XEP-0124 10). Reloading a web page takes some seconds.
const INACTIVITY_SECONDS: u64 = 60;
/// The longest pause that a client may request.
const PAUSE_MAX: u64 = 120;
/// The longest time that a request is held, in seconds. The client may request less. Proxies close a request after a
/// minute.
const WAIT_MAX: u64 = 50;

/// The requests of a session. `A` identifies the receiver of a response.
#[derive(Debug)]
pub(super) struct BoshRequestWindow<A> {
    sid: String,
    to: Option<String>,
    wait: Duration,
    hold: usize,
    /// The number of the next request.
    next_rid: u64,
    /// Requests that arrived out of order.
    early: BTreeMap<u64, (BoshBody, A)>,
    /// Requests without a response, the oldest first, with the time of their arrival.
    held: VecDeque<(u64, A, Duration)>,
    /// XEP-0124 14.3: the last responses.
    sent_responses: VecDeque<(u64, String)>,
    /// Payloads for the client.
    waiting: String,
    /// True if no response was sent yet. The first response has additional attributes.
    is_new: bool,
    inactivity: Duration,
    /// The time of the last response.
    last_response_at: Duration,
    ended: Option<Option<BoshCondition>>,
}

/// The results of a request.
#[derive(Debug)]
pub(super) struct BoshActions<A> {
    /// Requests to process, in order.
    pub(super) bodies: Vec<BoshBody>,
    /// Responses to send.
    pub(super) responses: Vec<(A, String)>,
}

impl<A> BoshRequestWindow<A> {
    /// A session that begins with this request.
    pub(super) fn new(sid: String, first: &BoshBody) -> Self {
        let hold = first.hold.unwrap_or(1).min(1);
        Self {
            sid,
            to: first.to.clone(),
            wait: Duration::from_secs(first.wait.unwrap_or(WAIT_MAX).min(WAIT_MAX)),
            hold,
            next_rid: first.rid,
            early: BTreeMap::new(),
            held: VecDeque::new(),
            sent_responses: VecDeque::new(),
            waiting: String::new(),
            is_new: true,
            inactivity: Duration::from_secs(INACTIVITY_SECONDS),
            last_response_at: Duration::ZERO,
            ended: None,
        }
    }

    /// How many requests a client may have at a time (XEP-0124 11). One more is allowed, to pause or end the session.
    fn requests_max(&self) -> u64 {
        self.hold as u64 + 1
    }

    /// Handles a request.
    pub(super) fn on_request(&mut self, body: BoshBody, response: A, now: Duration) -> BoshActions<A> {
        let mut actions = BoshActions { bodies: Vec::new(), responses: Vec::new() };
        let rid = body.rid;
        if rid < self.next_rid {
            self.on_duplicate(rid, response, &mut actions);
        } else if rid > self.next_rid + self.requests_max() {
            // XEP-0124 14.2
            self.ended = Some(Some(BoshCondition::ItemNotFound));
            self.held.push_back((rid, response, now));
        } else {
            // XEP-0124 14.3: a retransmitted request replaces the open one.
            let older = self.early.insert(rid, (body, response));
            actions.responses.extend(older.map(|(_, older)| (older, body::write(" type='error'", ""))));
            while let Some((body, response)) = self.early.remove(&self.next_rid) {
                self.held.push_back((self.next_rid, response, now));
                self.next_rid += 1;
                let pause = body.pause.map(|pause| pause.min(PAUSE_MAX));
                self.inactivity = Duration::from_secs(pause.unwrap_or(INACTIVITY_SECONDS));
                if pause.is_some() {
                    // XEP-0124 10: all requests get a response at once, without payloads.
                    while self.respond(String::new(), now, &mut actions) {}
                }
                actions.bodies.push(body);
            }
        }
        self.respond_due(now, &mut actions);
        actions
    }

    /// XEP-0124 14.3: handles a retransmitted request.
    fn on_duplicate(&mut self, rid: u64, response: A, actions: &mut BoshActions<A>) {
        if let Some((_, sent)) = self.sent_responses.iter().find(|(other, _)| *other == rid) {
            actions.responses.push((response, sent.clone()));
        } else if let Some((_, held, _)) = self.held.iter_mut().find(|(other, ..)| *other == rid) {
            let older = std::mem::replace(held, response);
            actions.responses.push((older, body::write(" type='error'", "")));
        } else {
            actions.responses.push((response, body::terminate(BoshCondition::ItemNotFound)));
        }
    }

    /// Adds an element for the client.
    pub(super) fn push_element(&mut self, element: &str) {
        self.waiting.push_str(element);
    }

    /// The bytes that wait for a request.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Records that the session has no more output.
    pub(super) fn end(&mut self, condition: Option<BoshCondition>) {
        self.ended.get_or_insert(condition);
    }

    /// True if the session produces no more output.
    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// True if the session has ended, and its client knows that or will send no more requests.
    pub(super) fn is_over(&self, now: Duration) -> bool {
        let is_silent = self.held.is_empty() && now.saturating_sub(self.last_response_at) >= self.inactivity;
        is_silent || (self.ended.is_some() && self.held.is_empty() && self.waiting.is_empty())
    }

    /// The time at which the oldest held request or the inactivity period expires.
    pub(super) fn deadline(&self) -> Duration {
        match self.held.front() {
            Some((_, _, since)) => *since + self.wait,
            None => self.last_response_at + self.inactivity,
        }
    }

    /// Takes the responses that are due.
    pub(super) fn take_due_responses(&mut self, now: Duration) -> Vec<(A, String)> {
        let mut actions = BoshActions { bodies: Vec::new(), responses: Vec::new() };
        self.respond_due(now, &mut actions);
        actions.responses
    }

    fn respond_due(&mut self, now: Duration, actions: &mut BoshActions<A>) {
        if let Some(condition) = self.ended {
            if condition.is_none() {
                self.clear_for_logout(now, actions);
            }
            // Without an open request, the rest waits for the next one.
            let Some((_, response, _)) = self.held.pop_front() else { return };
            let payloads = std::mem::take(&mut self.waiting);
            actions.responses.push((response, body::final_response(condition, &payloads)));
            // XEP-0124 13: all other requests get an empty response.
            actions
                .responses
                .extend(self.held.drain(..).map(|(_, response, _)| (response, body::write("", ""))));
            return;
        }
        if !self.waiting.is_empty() && !self.held.is_empty() {
            let payloads = std::mem::take(&mut self.waiting);
            self.respond(payloads, now, actions);
        }
        let wait = self.wait;
        let is_late = move |(_, _, since): &(u64, A, Duration)| now >= *since + wait;
        while self.held.len() > self.hold || self.held.front().is_some_and(is_late) {
            // The first response must contain the stream features, which arrive in a moment.
            if self.is_new && !self.held.front().is_some_and(is_late) {
                break;
            }
            if !self.respond(String::new(), now, actions) {
                break;
            }
        }
    }

    /// XEP-0124 13: the confirmation of a logout is empty. Stanza, the library, crashes on a payload in it. So an earlier
    /// request takes what waits. Without one, the last acknowledgement is left out, but no stanza is.
    fn clear_for_logout(&mut self, now: Duration, actions: &mut BoshActions<A>) {
        let is_ack = |element: &str| element.starts_with("<a ") || element.starts_with("<r ");
        if self.held.len() > 1 && !self.waiting.is_empty() {
            let payloads = std::mem::take(&mut self.waiting);
            self.respond(payloads, now, actions);
        } else if self.waiting.split_inclusive("/>").all(is_ack) {
            self.waiting.clear();
        }
    }

    /// Responds to the oldest request. Returns false if there is none.
    fn respond(&mut self, payloads: String, now: Duration, actions: &mut BoshActions<A>) -> bool {
        let Some((rid, response, _)) = self.held.pop_front() else { return false };
        let attributes =
            if std::mem::take(&mut self.is_new) { self.creation_attributes() } else { String::new() };
        let text = body::write(&attributes, &payloads);
        self.sent_responses.push_back((rid, text.clone()));
        if self.sent_responses.len() as u64 > self.requests_max() {
            self.sent_responses.pop_front();
        }
        self.last_response_at = now;
        actions.responses.push((response, text));
        true
    }

    /// The attributes of the first response (XEP-0124 7.2, XEP-0206 4).
    fn creation_attributes(&self) -> String {
        let mut from = String::new();
        if let Some(to) = &self.to {
            from.push_str(" from='");
            stentor_xml::escape_attribute(to, &mut from);
            from.push('\'');
        }
        format!(
            " sid='{}' wait='{}' requests='{}' hold='{}' inactivity='{INACTIVITY_SECONDS}' maxpause='{PAUSE_MAX}' ver='1.11'{from} \
             xmlns:xmpp='{}' xmpp:version='1.0' xmpp:restartlogic='true'",
            self.sid,
            self.wait.as_secs(),
            self.requests_max(),
            self.hold,
            stentor_xmpp::ns::XBOSH,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn window() -> BoshRequestWindow<u32> {
        let first = BoshBody {
            rid: 10,
            to: Some("example.org".into()),
            wait: Some(30),
            hold: Some(1),
            ..BoshBody::default()
        };
        let mut window = BoshRequestWindow::new("secret".into(), &first);
        assert!(window.on_request(first, 0, at(0)).responses.is_empty(), "the features are awaited");
        window.push_element("<features/>");
        let responses = window.take_due_responses(at(0));
        assert_matches!(&*responses, [(0, text)] if text.contains("sid='secret'") && text.contains("<features/>"));
        window
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Sends a request with this number. Returns the numbers of the requests that got a response.
    fn send_request(window: &mut BoshRequestWindow<u32>, rid: u32, now: u64) -> Vec<u32> {
        let actions = window.on_request(BoshBody { rid: rid.into(), ..BoshBody::default() }, rid, at(now));
        actions.responses.into_iter().map(|(to, _)| to).collect()
    }

    #[test]
    fn confirmation_of_a_logout_has_no_acknowledgement() {
        let last_responses = |held: u32, element: &str| {
            let mut window = window();
            window.held.extend((11..11 + held).map(|rid| (rid.into(), rid, at(1))));
            window.push_element(element);
            window.end(None);
            window.take_due_responses(at(1)).into_iter().map(|(_, text)| text).collect::<Vec<_>>()
        };
        let (ack, confirmation) =
            ("<a xmlns='urn:xmpp:sm:3' h='1'/>", |rest| body::final_response(None, rest));
        assert_eq!(last_responses(2, ack), [body::write("", ack), confirmation("")]);
        assert_eq!(last_responses(1, ack), [confirmation("")]);
        assert_eq!(last_responses(1, "<message/>"), [confirmation("<message/>")]);
    }

    #[test]
    fn request_waits_for_output() {
        let mut window = window();
        assert!(send_request(&mut window, 11, 1).is_empty());
        assert_eq!(window.deadline(), at(31));
        assert_eq!(send_request(&mut window, 12, 2), [11], "one is held at a time");
        window.push_element("<a/>");
        assert_eq!(
            window.take_due_responses(at(3)),
            [(12, "<body xmlns='http://jabber.org/protocol/httpbind'><a/></body>".into())]
        );
        assert!(send_request(&mut window, 13, 4).is_empty());
        assert_eq!(window.take_due_responses(at(34)).len(), 1, "it has waited long enough");
        assert!(!window.is_over(at(93)));
        assert!(window.is_over(at(94)));
    }

    #[test]
    fn requests_are_handled_in_order() {
        let mut window = window();
        let body = |rid: u64| BoshBody { rid, ..BoshBody::default() };
        assert!(window.on_request(body(12), 12, at(1)).bodies.is_empty());
        let again = window.on_request(body(12), 99, at(1));
        assert_matches!(&*again.responses, [(12, text)] if text.contains("type='error'"), "{again:?}");
        let actions = window.on_request(body(11), 11, at(1));
        assert_eq!(actions.bodies.iter().map(|body| body.rid).collect::<Vec<_>>(), [11, 12]);
    }

    #[test]
    fn lost_response_is_retransmitted() {
        let mut window = window();
        send_request(&mut window, 11, 1);
        window.push_element("<a/>");
        let sent = window.take_due_responses(at(1));
        let again = window.on_request(BoshBody { rid: 11, ..BoshBody::default() }, 99, at(2));
        assert!(again.bodies.is_empty(), "it is not carried out again");
        assert_eq!(again.responses, [(99, sent[0].1.clone())]);
        // The retransmitted request replaces the open one, which gets a response.
        assert!(send_request(&mut window, 12, 3).is_empty());
        assert_eq!(send_request(&mut window, 12, 4), [12]);
    }

    #[test]
    fn request_beyond_the_window_ends_the_session() {
        let mut window = window();
        let actions = window.on_request(BoshBody { rid: 14, ..BoshBody::default() }, 14, at(1));
        assert!(actions.responses[0].1.contains("condition='item-not-found'"));
        assert!(window.is_over(at(1)));
    }

    #[test]
    fn final_payloads_wait_for_a_request() {
        let mut window = window();
        window.push_element("<stream:error/>");
        window.end(Some(BoshCondition::RemoteStreamError));
        assert!(window.take_due_responses(at(1)).is_empty() && !window.is_over(at(1)));
        let actions = window.on_request(BoshBody { rid: 11, ..BoshBody::default() }, 11, at(2));
        assert_matches!(&*actions.responses, [(11, text)] if text.contains("<stream:error/></body>"), "{actions:?}");
        assert!(window.is_over(at(2)));
    }

    #[test]
    fn pause_responds_to_all_open_requests() {
        let mut window = window();
        assert!(send_request(&mut window, 11, 1).is_empty());
        let actions =
            window.on_request(BoshBody { rid: 12, pause: Some(500), ..BoshBody::default() }, 12, at(2));
        assert_eq!(actions.responses.len(), 2);
        assert!(!window.is_over(at(121)));
        assert!(window.is_over(at(122)));
    }
}
