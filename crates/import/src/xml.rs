//! XML for records: written from the trees of other servers, or changed a little.

use jiff::Timestamp;
use stentor_xml::{Element, ElementRef, escape_attribute, escape_text};

pub(crate) const AVATAR_DATA: &str = "urn:xmpp:avatar:data";
pub(crate) const AVATAR_METADATA: &str = "urn:xmpp:avatar:metadata";
pub(crate) const VCARD: &str = "vcard-temp";
pub(crate) const CLIENT: &str = "jabber:client";
pub(crate) const DELAY: &str = "urn:xmpp:delay";
pub(crate) const STANZA_IDS: &str = "urn:xmpp:sid:0";

/// The reason for a record whose XML cannot be used.
pub(crate) const INVALID: &str = "its XML is invalid";

/// Appends a name. `None` if it has a character that would end it, and so add markup. The framer checks the rest.
pub(crate) fn push_name(name: &str, out: &mut String) -> Option<()> {
    let is_markup = |byte| matches!(byte, 0..=b'"' | b'&' | b'\'' | b'/' | b'<'..=b'?');
    if name.is_empty() || name.bytes().any(is_markup) {
        return None;
    }
    out.push_str(name);
    Some(())
}

/// Appends an attribute.
pub(crate) fn push_attribute(name: &str, value: &str, out: &mut String) -> Option<()> {
    out.push(' ');
    push_name(name, out)?;
    out.push_str("='");
    escape_attribute(value, out);
    out.push('\'');
    Some(())
}

/// A start tag without its `>`, with those attributes that have a value. All names are the program's own.
pub(crate) fn tag(name: &str, attributes: &[(&str, Option<&str>)]) -> String {
    let mut out = format!("<{name}");
    for (name, value) in attributes {
        if let Some(value) = value {
            push_attribute(name, value, &mut out);
        }
    }
    out
}

/// An element that has only text.
pub(crate) fn with_text(name: &str, text: &str) -> String {
    let mut out = format!("<{name}>");
    escape_text(text, &mut out);
    out + "</" + name + ">"
}

/// An element with all namespaces that it needs.
pub(crate) fn serialize(element: ElementRef<'_>) -> String {
    let mut out = String::new();
    element.write_to("", &mut out);
    out
}

/// The message with which a room announces its subject.
pub(crate) fn subject(from: &str, text: &str) -> String {
    let start = tag("message", &[("type", Some("groupchat")), ("from", Some(from))]);
    format!("{start}>{}</message>", with_text("subject", text))
}

/// A subscription request with this text, which may be empty.
pub(crate) fn request(status: &str) -> String {
    let status = if status.is_empty() { String::new() } else { with_text("status", status) };
    format!("<presence type='subscribe'>{status}</presence>")
}

/// A time of XEP-0082, or of Java, in milliseconds since 1970 UTC.
pub(crate) fn milliseconds(stamp: &str) -> Option<u64> {
    u64::try_from(stamp.trim().parse().ok().or_else(|| parse_java_time(stamp))?.as_millisecond()).ok()
}

/// A time as older exports of Openfire have it: `Thu Jan 21 14:17:35 CET 2016`.
fn parse_java_time(stamp: &str) -> Option<Timestamp> {
    let [_, month, day, time, zone, year] = *stamp.split_whitespace().collect::<Vec<_>>() else {
        return None;
    };
    // Names such as CST and IST stand for several zones.
    let hours = match zone {
        "PST" => -8,
        "PDT" | "MST" => -7,
        "MDT" => -6,
        "EST" => -5,
        "EDT" => -4,
        "UTC" | "GMT" | "WET" => 0,
        "CET" | "WEST" => 1,
        "CEST" | "EET" => 2,
        "EEST" => 3,
        _ => return None,
    };
    Timestamp::strptime("%Y %b %d %T %z", format!("{year} {month} {day} {time} {hours:+03}00")).ok()
}

/// Formats milliseconds since 1970 UTC as a time of XEP-0082.
pub(crate) fn stamp(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// The time at which `domain` has stored a message (XEP-0203).
pub(crate) fn delayed_since(message: &Element, domain: &str) -> Option<u64> {
    let delays = || message.children().filter(|child| child.is("delay", DELAY));
    let delay = delays().find(|delay| delay.attribute("from") == Some(domain)).or_else(|| delays().last())?;
    milliseconds(delay.attribute("stamp")?)
}
