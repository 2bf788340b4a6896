//! XEP-0377 Blocking Command Reports, version 0.4.1: a user blocks an address, and reports it to the operator. The
//! server logs and counts each report, and the host keeps it in a list. If the host has an XMPP address as its contact
//! for abuse, that address gets a message with what the user wrote in the report.
//!
//! That message has the times of the reported messages, but not their texts. Not here: forwarding reports to other servers
//! and third parties.

use super::AbuseReportView;
use crate::user::{AccountFact, IqRequest, ProtocolFeature};
use stentor_engine::{AbuseReason, AbuseReport, EntityKey};
use stentor_entity_core::admin_tasks::reports::UserReport;
use stentor_entity_core::admin_tasks::truncate_text;
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::{ElementBuilder, ElementRef};
use stentor_xmpp::{Jid, MessageType, Stanza, ns};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::REPORTING],
    ..ProtocolFeature::named("XEP-0377", "Blocking Command Reports", "0.4.1")
};

/// Reports in one request. Further addresses are blocked, but not reported. Clients report one address at a time.
const REPORTS_MAX: usize = 10;
/// Messages that the operator finds in one report. More are only counted.
const MESSAGES_MAX: usize = 20;
/// Bytes of the user's comment, and of a short text such as the id of a message. A note replaces the rest.
const COMMENT_BYTES_MAX: usize = 2_000;
const WORD_BYTES_MAX: usize = 128;

impl AbuseReportView<'_> {
    /// Reports the addresses of a blocking request that have a `<report/>`. An error in a report never prevents the
    /// blocking.
    pub(super) fn report_blocked(&mut self, request: &IqRequest<'_>) {
        let items = request.payload.children().filter(|item| item.is("item", ns::BLOCKING));
        let mut reports = items.filter_map(|item| {
            let reported = Jid::parse(item.attribute("jid")?).ok()?;
            Some((reported, item.child("report", ns::REPORTING)?))
        });
        for (reported, report) in reports.by_ref().take(REPORTS_MAX) {
            let parsed = self.parse_report(&reported, report);
            for contact in self.abuse_contacts() {
                self.send_to_operator(contact, &format_report(&parsed));
            }
            let entries =
                reported_ids(report).take(MESSAGES_MAX).filter_map(|id| self.ids().decode(id)).collect();
            self.file_report(&parsed, entries);
            self.emit(AccountFact::Reported(&parsed));
            let reason = match report.attribute("reason") {
                Some(ns::REPORTING_SPAM) => AbuseReason::Spam,
                Some(ns::REPORTING_ABUSE) => AbuseReason::Abuse,
                _ => AbuseReason::Other,
            };
            let reporter = self.jid().clone();
            let messages = reported_ids(report).count();
            self.out.report(AbuseReport { reporter, reported, reason, messages });
        }
        if reports.next().is_some() {
            let text = format!("All addresses are blocked, but only the first {REPORTS_MAX} were reported.");
            self.notify_limit(&text);
        }
    }

    /// The XMPP addresses among the host's contacts for abuse (XEP-0157).
    fn abuse_contacts(&self) -> Vec<Jid> {
        let contacts = self.hosts().get(self.jid().domain()).into_iter().flat_map(|host| &host.contacts);
        let abuse = contacts.filter(|(field, _)| field == "abuse-addresses");
        abuse.flat_map(|(_, addresses)| addresses).filter_map(|address| parse_xmpp_uri(address)).collect()
    }

    /// The content of a `<report/>`.
    fn parse_report(&self, reported: &Jid, report: ElementRef<'_>) -> UserReport {
        let reason = match report.attribute("reason") {
            Some(ns::REPORTING_SPAM) => "spam".to_owned(),
            Some(ns::REPORTING_ABUSE) => "abuse".to_owned(),
            reason => truncate_text(reason.unwrap_or("none"), WORD_BYTES_MAX),
        };
        let comments = report.children().filter(|child| child.is("text", ns::REPORTING));
        let comments: Vec<String> = comments.map(|text| text.text().trim().to_owned()).collect();
        let messages = reported_ids(report).take(MESSAGES_MAX).map(|id| match self.ids().decode(id) {
            Some(id) => timestamp(id_timestamp(id)),
            None => truncate_text(id, WORD_BYTES_MAX),
        });
        UserReport {
            v: 1,
            at: self.now.unix,
            reporter: self.jid().to_string(),
            reported: reported.to_string(),
            author: None,
            reason,
            comment: truncate_text(&comments.join("\n"), COMMENT_BYTES_MAX),
            messages: messages.collect(),
            more: reported_ids(report).count().saturating_sub(MESSAGES_MAX) as u64,
            copies: Vec::new(),
        }
    }

    /// Sends a text to the operator in the server's name. If too many of the user's messages are in flight, the report
    /// is only in the log.
    fn send_to_operator(&mut self, to: Jid, text: &str) {
        let Some(target) = self.hosts().entity_of(&to) else { return };
        let mut message = Stanza::message(MessageType::Chat).with_from(self.jid().to_domain()).with_to(to);
        message.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
        if !self.stores_messages() || target == EntityKey::User(self.jid().clone()) {
            self.out.relay(target, message);
        } else if !self.delivery().is_full(&self.hosts().limits, &target) {
            self.post([(target, message)]);
        }
    }
}

/// The ids of the reported messages.
fn reported_ids(report: ElementRef<'_>) -> impl Iterator<Item = &str> {
    report
        .children()
        .filter(|child| child.is("stanza-id", ns::STANZA_IDS))
        .filter_map(|id| id.attribute("id"))
}

/// A report as text.
fn format_report(report: &UserReport) -> String {
    let UserReport { reporter, reported, reason, comment, messages, more, .. } = report;
    let mut text = format!("{reporter} blocked and reported {reported}.\nReason: {reason}");
    if !comment.is_empty() {
        text.push_str("\nComment: ");
        text.push_str(comment);
    }
    if !messages.is_empty() {
        text.push_str("\nMessages: ");
        text.push_str(&messages.join(", "));
    }
    if *more == 0 { text } else { format!("{text}, and {more} more") }
}

/// The account in an address such as `xmpp:abuse@example.org`. `None` for other addresses, and for those that ask for
/// more than a message, such as `xmpp:room@rooms.example.org?join`. RFC 5122 2.2: bytes can be percent-encoded.
fn parse_xmpp_uri(uri: &str) -> Option<Jid> {
    let uri = uri.strip_prefix("xmpp:")?;
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    if !query.is_empty() && !query.starts_with("message") {
        return None;
    }
    // The decoder would keep a `%` that lacks its digits.
    let has_digits = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !path.split('%').skip(1).all(has_digits) {
        return None;
    }
    Jid::parse(&percent_encoding::percent_decode_str(path).decode_utf8().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_xmpp_message_uris_are_parsed() {
        let check = |uri: &str, expected: Option<&str>| {
            assert_eq!(parse_xmpp_uri(uri).as_ref().map(Jid::as_str), expected, "{uri}");
        };
        check("xmpp:abuse@a.example", Some("abuse@a.example"));
        check("xmpp:abuse@a.example?message;subject=Spam", Some("abuse@a.example"));
        check("xmpp:hilfe%c3%bc@a.example", Some("hilfeü@a.example"));
        check("xmpp:help@rooms.a.example?join", None);
        check("xmpp:%zz@a.example", None);
        check("xmpp:%e", None);
        check("mailto:abuse@a.example", None);
    }
}
