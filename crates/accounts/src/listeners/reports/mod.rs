//! Delivers a user's report to the list that operators read: the account sends it to its host, which stores it.

mod room_authors;
mod xep_0377_reports;

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, ProtocolFeature, exclusive, query_then,
};
use stentor_engine::{EntityKey, LogId, QueryResult};
use stentor_entity_core::ArchivedMessage;
use stentor_entity_core::admin_tasks::reports::{self, MessageCopy, UserReport};
use stentor_entity_core::admin_tasks::{self, AdminCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_xmpp::{Jid, Stanza};

/// Reports of one account in an hour that reach the list. Further ones are only in the server's log.
const REPORTS_PER_HOUR_MAX: u32 = 100;
/// Expired reports that are removed with each new one.
const EXPIRY_BATCH_SIZE: u32 = 8;

/// The number of reports that the account has filed in an hour since 1970.
#[derive(Default)]
pub(crate) struct AbuseReportListener {
    hour: u64,
    filed: u32,
}

/// An account that reports, or the host that stores the reports.
type AbuseReportView<'a> = AccountView<'a, AbuseReportListener>;

impl AccountListener for AbuseReportListener {
    const FEATURES: &[ProtocolFeature] = &[xep_0377_reports::FEATURE];

    #[inline]
    fn on_fact(account: &mut AbuseReportView<'_>, fact: AccountFact<'_>) {
        if let AccountFact::Blocked(request) = fact {
            account.report_blocked(request);
        }
    }

    /// Stores a report at the host, and removes some that have expired.
    #[inline]
    fn filter_incoming(
        host: &mut AbuseReportView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        let report = (filter_stage == FilterStage::Guarded && host.jid().local().is_none())
            .then(|| UserReport::from_stanza(stanza));
        let Some(report) = report.flatten() else { return FilterStep::Continue };
        for (collection, name, value) in report.records() {
            host.out.put(collection, name, value);
        }
        // The reporter's account looks for the author of a private message. Two searches could name two people.
        if report.author.is_none() && !report.names_private_message() {
            host.query_room(&report);
        }
        let expiry_time = host.hosts().expiry_time(host.now.unix);
        host.query(vec![reports::expired_query(EXPIRY_BATCH_SIZE, expiry_time)], |host, rows| {
            _ = host.remove_reports(&rows)
        });
        FilterStep::CONSUMED
    }

    fn handle_iq(
        host: &mut AbuseReportView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let is_operator_request = iq_target == IqTarget::Operator && host.jid().local().is_none();
        if !is_operator_request {
            return None;
        }
        let AdminCommand::Dismiss(ids) = request.decode().ok()? else { return None };
        let remove = |host: &mut AbuseReportView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
            Ok(HandlerResponse::Payload(admin_tasks::response_payload(&host.remove_reports(&query_result))))
        };
        Some(exclusive(move |_: &mut AbuseReportView<'_>, _| {
            query_then(vec![reports::query_by_ids(&ids)], remove)
        }))
    }
}

impl AbuseReportView<'_> {
    /// True if the account exists, and its host stores what it sends.
    fn stores_messages(&self) -> bool {
        self.status().exists && self.hosts().get(self.jid().domain()).is_some_and(|host| host.keep)
    }

    /// Removes the reports that the store has read, and counts them.
    fn remove_reports(&mut self, query_result: &[QueryResult]) -> usize {
        let (found, _) = reports::parse_reports(query_result);
        for (collection, name) in found.iter().flat_map(UserReport::keys) {
            self.out.delete(collection, name);
        }
        found.len()
    }

    /// Files a report at the host, and then its copies of these entries of the account's archive.
    pub(crate) fn file_report(&mut self, report: &UserReport, entries: Vec<LogId>) {
        let host = self.jid().to_domain();
        let hour = self.now.unix / 3_600_000;
        let target = EntityKey::User(host);
        let filed = if self.hour == hour { self.filed } else { 0 };
        if filed >= REPORTS_PER_HOUR_MAX || self.delivery().is_full(&self.hosts().limits, &target) {
            self.out.limit_reached(
                "The account is sending abuse reports too fast, so a report was only logged, not stored.",
            );
            return;
        }
        self.hour = hour;
        self.filed = filed + 1;
        self.send_to_host(report);
        let Ok(reported) = Jid::parse(&report.reported) else { return };
        if self.hosts().is_room_service(reported.domain()) {
            self.find_relayed_author(report, reported, entries);
        } else {
            self.copy_messages(report, reported, entries);
        }
    }

    /// Reads the reported messages, and sends the report again with them. Only those of the reported address are copied,
    /// because the erasure of a person finds a copy by that address.
    fn copy_messages(&mut self, report: &UserReport, reported: Jid, entries: Vec<LogId>) {
        if entries.is_empty() {
            return;
        }
        let mut report = report.clone();
        self.query(entries.into_iter().map(reports::entry_query).collect(), move |account, query_result| {
            for row in reports::found_entries(&query_result) {
                if let Some(message) = ArchivedMessage::from_row(row)
                    && message.stanza.from().is_some_and(|from| from.bare() == reported.bare())
                {
                    report.copies.push(MessageCopy::new(row, &message, account.ids()));
                }
            }
            if !report.copies.is_empty() {
                account.send_to_host(&report);
            }
        });
    }

    fn send_to_host(&mut self, report: &UserReport) {
        self.send_report(EntityKey::User(self.jid().to_domain()), report);
    }

    /// Sends a report to the host or a room. It comes from the host's address, so that no client gets an error for it.
    fn send_report(&mut self, target: EntityKey, report: &UserReport) {
        let message = report.to_message(&self.jid().to_domain(), target.jid());
        let has_outbox = self.jid().local().is_none() || self.stores_messages();
        if has_outbox && !self.delivery().is_full(&self.hosts().limits, &target) {
            self.post([(target, message)]);
        } else {
            self.out.relay(target, message);
        }
    }
}
