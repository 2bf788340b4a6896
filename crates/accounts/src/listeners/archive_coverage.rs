//! Keeps the account's [`ArchiveCoverage`], so that its ban need not search all accounts for its messages.
//!
//! An archived message writes nothing here. The record changes when a sent message is not archived or leaves the archive,
//! and when a room chooses its recipient.

use crate::user::{AccountFact, AccountListener, AccountView, must_store};
use stentor_engine::FormatChange;
use stentor_entity_core::account_model::ArchiveCoverage;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::delivery::entry::EntryDirection;
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{Stanza, is_guest};

/// Milliseconds to which the end of a gap is rounded up, so that a series of messages writes the record once.
const GAP_GRANULARITY: u64 = 600_000;

/// The stored record, if there is one.
#[derive(Default)]
pub(crate) struct CoverageListener(Option<ArchiveCoverage>);

impl AccountListener for CoverageListener {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(ArchiveCoverage::KEY, |listener, value| listener.0 = ArchiveCoverage::decode(value))];

    #[inline]
    fn on_fact(account: &mut AccountView<'_, Self>, fact: AccountFact<'_>) {
        match fact {
            // An earlier account with this name has taken its archive with it.
            AccountFact::Created => account.begin_coverage(account.last_removal()),
            AccountFact::Sent { message, is_archived, .. } => account.on_sent(message, is_archived),
            AccountFact::Deleted(entry) if matches!(entry.direction, EntryDirection::Out(_)) => {
                account.record_gap(entry.at)
            }
            AccountFact::Truncated(last) => account.record_gap(id_timestamp(last)),
            _ => {}
        }
    }
}

impl AccountView<'_, CoverageListener> {
    fn coverage(&self) -> Option<ArchiveCoverage> {
        self.existing_state().and_then(|listener| listener.0)
    }

    fn on_sent(&mut self, message: &Stanza, is_archived: bool) {
        if self.coverage().is_none() {
            // The account is imported or from an earlier release, or its host has had no archive.
            if is_archived {
                self.begin_coverage(self.now.unix + 1);
            }
            return;
        }
        let Some(to) = message.to() else { return };
        let is_gap = match is_archived {
            true => self.hosts().is_room_service(to.domain()),
            false => must_store(message) && self.hosts().serves(to.domain()),
        };
        if is_gap {
            self.record_gap(self.now.unix);
        }
    }

    fn begin_coverage(&mut self, since: u64) {
        if self.hosts().level.allows(FormatChange::BanCleanups)
            && self.status().exists
            && !is_guest(self.jid())
            && self.hosts().get(self.jid().domain()).is_some_and(|host| host.has_archive())
        {
            self.put_coverage(since);
        }
    }

    /// Notes that the archive lacks a message from this time.
    fn record_gap(&mut self, at: u64) {
        if self.coverage().is_some_and(|coverage| coverage.since <= at) {
            self.put_coverage((at / GAP_GRANULARITY + 1) * GAP_GRANULARITY);
        }
    }

    fn put_coverage(&mut self, since: u64) {
        let coverage = ArchiveCoverage::new(since);
        self.out.put(STATE, ArchiveCoverage::KEY, stored::encode(&coverage));
        self.0 = Some(coverage);
    }
}
