//! The `<body/>` element that wraps all stanzas of BOSH (XEP-0124 6).

use std::fmt::Write as _;
use stentor_xml::{Element, XmlLimits, escape_attribute};
use stentor_xmpp::ns;

/// XEP-0124 14.1
const RID_MAX: u64 = (1 << 53) - 1;
/// Bytes of declarations that a payload may inherit from the body, on average. Most need only `jabber:client`.
const PAYLOAD_DECLARATIONS_BYTES_MAX: usize = 256;

/// A client's request.
#[derive(Debug, Default)]
pub(super) struct BoshBody {
    pub(super) rid: u64,
    /// None in the first request.
    pub(super) sid: Option<String>,
    pub(super) to: Option<String>,
    pub(super) lang: Option<String>,
    /// The longest time that the client waits for a response, in seconds.
    pub(super) wait: Option<u64>,
    /// How many requests the server may keep open.
    pub(super) hold: Option<usize>,
    /// XEP-0206 5: a new stream begins.
    pub(super) is_restart: bool,
    /// XEP-0124 13: the client ends the session.
    pub(super) is_terminate: bool,
    /// XEP-0124 10: the client will send no request for this number of seconds.
    pub(super) pause: Option<u64>,
    /// The elements, each as a document of its own.
    pub(super) payloads: Vec<String>,
}

/// Why a session ends (XEP-0124 17.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BoshCondition {
    BadRequest,
    InternalServerError,
    ItemNotFound,
    PolicyViolation,
    RemoteStreamError,
}

impl BoshCondition {
    fn name(self) -> &'static str {
        match self {
            Self::BadRequest => "bad-request",
            Self::InternalServerError => "internal-server-error",
            Self::ItemNotFound => "item-not-found",
            Self::PolicyViolation => "policy-violation",
            Self::RemoteStreamError => "remote-stream-error",
        }
    }
}

impl BoshBody {
    /// Reads a request. `None` if it is malformed.
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let xml = without_declaration(std::str::from_utf8(text).ok()?)?;
        let body = Element::parse_within(XmlLimits::SUBMITTED, xml, "").ok()?;
        if !body.is("body", ns::HTTP_BIND) {
            return None;
        }
        let root = body.root();
        let text = |name: &str| root.attribute(name).map(str::to_owned);
        let number = |name: &str| root.attribute(name).and_then(|value| value.parse::<u64>().ok());
        let payload = |child: stentor_xml::ElementRef<'_>| {
            let mut payload = String::new();
            match child.namespace() {
                // XEP-0206 2: many clients leave out the namespace of stanzas.
                missing @ (ns::HTTP_BIND | "") => {
                    child.to_element().with_namespace(missing, ns::CLIENT).write_to("", &mut payload);
                }
                _ => child.write_to("", &mut payload),
            }
            payload
        };
        // Each payload gets its own copy of the declarations that it inherits from the body.
        let payloads: Vec<String> = root.children().map(payload).collect();
        let bytes_max = 3 * xml.len() + PAYLOAD_DECLARATIONS_BYTES_MAX * payloads.len();
        if payloads.iter().map(String::len).sum::<usize>() > bytes_max {
            return None;
        }
        Some(Self {
            rid: number("rid").filter(|rid| *rid <= RID_MAX)?,
            sid: text("sid"),
            to: text("to"),
            lang: root.attribute_in(ns::XML, "lang").map(str::to_owned),
            wait: number("wait"),
            hold: number("hold").and_then(|hold| usize::try_from(hold).ok()),
            is_restart: root
                .attribute_in(ns::XBOSH, "restart")
                .is_some_and(|value| matches!(value, "true" | "1")),
            is_terminate: root.attribute("type") == Some("terminate"),
            pause: number("pause"),
            payloads,
        })
    }

    /// The `<open/>` for the stream that this request asks for (RFC 7395 3.4). A restart need not repeat the attributes
    /// of the session's first request (XEP-0206 5).
    pub(super) fn open_element(&self, first: &Self) -> String {
        let mut open = format!("<open xmlns='{}' version='1.0'", ns::FRAMING);
        for (name, value) in [("to", [&self.to, &first.to]), ("xml:lang", [&self.lang, &first.lang])] {
            if let Some(value) = value.into_iter().flatten().next() {
                let _ = write!(open, " {name}='");
                escape_attribute(value, &mut open);
                open.push('\'');
            }
        }
        open.push_str("/>");
        open
    }
}

/// The element of a document. XML libraries write a declaration before it, and some a byte-order mark.
fn without_declaration(document: &str) -> Option<&str> {
    let document = document.trim_start_matches('\u{feff}').trim();
    match document.strip_prefix("<?xml").filter(|rest| rest.starts_with(char::is_whitespace)) {
        Some(rest) => Some(rest.split_once("?>")?.1.trim_start()),
        None => Some(document),
    }
}

/// Builds a response with these attributes and payloads.
pub(super) fn write(attributes: &str, payloads: &str) -> String {
    format!("<body xmlns='{}'{attributes}>{payloads}</body>", ns::HTTP_BIND)
}

/// Builds the response that ends a session, or reports an unknown one.
pub(super) fn terminate(condition: BoshCondition) -> String {
    write(&format!(" type='terminate' condition='{}'", condition.name()), "")
}

/// Builds the last response of a session, with the remaining payloads.
pub(super) fn final_response(condition: Option<BoshCondition>, payloads: &str) -> String {
    let condition =
        condition.map(|condition| format!(" condition='{}'", condition.name())).unwrap_or_default();
    write(&format!(" type='terminate'{condition}"), payloads)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(before: &str, attributes: &str, content: &str) -> Option<BoshBody> {
        BoshBody::parse(
            format!("{before}<body xmlns='{}' {attributes}>{content}</body>", ns::HTTP_BIND).as_bytes(),
        )
    }

    #[test]
    fn stanza_without_namespace_gets_client_namespace() {
        let expected = "<message xmlns='jabber:client'><body>a</body><x xmlns='urn:x'/></message>";
        for namespace in ["", " xmlns=''", " xmlns='jabber:client'"] {
            let stanza = format!("<message{namespace}><body>a</body><x xmlns='urn:x'/></message>");
            assert_eq!(read("", "rid='1'", &stanza).expect("a request").payloads, [expected], "{stanza}");
        }
    }

    #[test]
    fn declaration_is_skipped_and_rid_is_limited() {
        for before in ["<?xml version='1.0' encoding='UTF-8'?>\n", "\u{feff}<?xml version='1.0'?>"] {
            assert!(read(before, "rid='1'", "").is_some(), "{before}");
        }
        assert!(read("<?xml-stylesheet a?>", "rid='1'", "").is_none());
        assert!(read("", &format!("rid='{}'", u64::MAX), "").is_none());
    }

    #[test]
    fn prefixes_cannot_multiply_a_long_namespace() {
        let stanzas = "<p:a/>".repeat(100);
        let read_with = |bytes| read("", &format!("rid='1' xmlns:p='{}'", "n".repeat(bytes)), &stanzas);
        assert!(read_with(200).is_some() && read_with(1_000).is_none() && read_with(100_000).is_none());
    }

    #[test]
    fn restart_without_domain_uses_domain_of_first_request() {
        let first = read("", "rid='1' to='example.org' xml:lang='en'", "").expect("a request");
        let restart = read("", "rid='2' xml:lang='de'", "").expect("a request");
        assert!(restart.open_element(&first).ends_with(" to='example.org' xml:lang='de'/>"));
    }
}
