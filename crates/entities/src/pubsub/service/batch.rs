//! Applies a batch of reports, and decides the requests to create nodes behind them.
//!
//! The first question reads the listings that the batch touches, and the counts of the creators that it names. The
//! listings may name further creators. Then a second question reads their counts.

use super::creation::{CREATED, Counts, Creation};
use super::people::{self, PEOPLE};
use super::reports::Listing;
use super::{NodeService, Work};
use crate::directory::{self, LISTED};
use crate::protocol::Internal;
use crate::protocol::nodes::{Due, People, Removed};
use crate::pubsub::model::address;
use std::collections::BTreeMap;
use stentor_engine::{Effects, Forward, Now, Outcome, Record, Rows};
use stentor_xmpp::Stanza;

/// The state of the batch that is under way, besides its reports.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub creations: Vec<Creation>,
    counts: Counts,
    /// The current listings of the nodes in the reports and creations.
    listed: BTreeMap<Box<str>, Listing>,
    /// The next portion, while the index is built.
    portion: Option<Vec<Record>>,
}

impl NodeService {
    /// Begins a batch if there is work. None may be under way.
    pub(super) fn begin_batch(&mut self, effects: &mut Effects) {
        let creations = self.next_creations(effects);
        if self.reports.is_empty() && creations.is_empty() && !self.index.is_building() {
            return;
        }
        let mut names: Vec<Box<str>> = creations.iter().map(|creation| creation.name.clone()).collect();
        let mut creators: Vec<Box<str>> =
            creations.iter().map(|creation| creation.who.as_str().into()).collect();
        for Forward { name, stanza, .. } in self.reports.upcoming() {
            if let Some(listing) = Listing::of(stanza) {
                names.extend(address::name_of(name.sender.jid()));
                creators.extend(listing.map(|listing| listing.by));
            }
        }
        self.batch = Batch { creations, ..Batch::default() };
        let counts = directory::named(CREATED, self.batch.counts.add_unknown(creators));
        let queries = self.reports.begin([directory::named(LISTED, names), counts, self.index.portion()]);
        self.requests.ask_own(Work::Batch, queries, effects);
    }

    /// Handles the answer to the first question.
    pub(super) fn take_batch_rows(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let Some([listed, counts, portion]) = self.reports.take_rows(rows) else {
            return self.discard_batch(effects);
        };
        let batch = &mut self.batch;
        batch.counts.recover(&counts.unwrap_or_default());
        batch.listed = directory::listings(&listed.unwrap_or_default());
        let unindexed = directory::listings::<Listing>(portion.as_deref().unwrap_or_default());
        batch.portion = portion;
        let creators = batch.listed.values().chain(unindexed.values()).map(|listing| listing.by.clone());
        match directory::named(CREATED, batch.counts.add_unknown(creators)) {
            Some(query) => self.requests.ask_own(Work::Counts, vec![query], effects),
            None => self.apply_batch(now, effects),
        }
    }

    /// Handles the answer to the second question.
    pub(super) fn take_counts(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let [Rows::Records(counts)] = &rows[..] else { return self.discard_batch(effects) };
        self.batch.counts.recover(counts);
        self.apply_batch(now, effects);
    }

    fn discard_batch(&mut self, effects: &mut Effects) {
        self.reports.discard();
        self.index.retry_later(effects);
        for creation in std::mem::take(&mut self.batch).creations {
            self.reply_failed(&creation.stanza, effects);
        }
    }

    fn apply_batch(&mut self, now: Now, effects: &mut Effects) {
        if let Some(portion) = self.batch.portion.take() {
            self.index.build::<Listing>(&portion, effects);
            for (node, listing) in directory::listings::<Listing>(&portion) {
                self.batch.counts.change(&listing.by, 1);
                if listing.expires {
                    // The node is woken at once, and then reports its time.
                    self.change_due(now, &node, Due { before: None, after: Some(0) }, effects);
                }
            }
        }
        for forward in self.reports.finish(&mut self.mail) {
            if Removed::is_in(&forward.stanza) {
                self.take_removal(forward, effects);
            } else if let Some(outcome) = self.mail.known(&forward.name, forward.previous) {
                self.mail.confirm(forward.name, outcome, effects);
            } else {
                if let Some(node) = address::name_of(forward.name.sender.jid()) {
                    self.apply_report(now, node, &forward.stanza, effects);
                }
                self.mail.decided(forward.name, forward.previous, Outcome::Accepted, effects);
            }
        }
        let Batch { creations, counts, listed, .. } = std::mem::take(&mut self.batch);
        for creation in creations {
            let (exists, created) = (listed.contains_key(&creation.name), counts.of(creation.who.as_str()));
            self.decide_creation(now, creation, exists, created, effects);
        }
        counts.store(effects);
        self.index.store(effects);
    }

    fn apply_report(&mut self, now: Now, node: Box<str>, stanza: &Stanza, effects: &mut Effects) {
        for person in People::within(stanza).into_iter().flat_map(|people| people.all) {
            let key = people::key(&person.jid, &node);
            if person.is_somebody() {
                self.has_people = true;
                effects.put(PEOPLE, key, person.to_json());
            } else {
                self.leaving.ended(&key, effects);
                effects.delete(PEOPLE, key);
            }
        }
        if let Some(due) = Due::within(stanza) {
            self.change_due(now, &node, due, effects);
        }
        let Some(after) = Listing::of(stanza) else { return };
        let before = self.batch.listed.remove(&node);
        self.index.change(&node, before.as_ref(), after.as_ref(), effects);
        if self.index.covers(&node) {
            after.iter().for_each(|listing| self.batch.counts.change(&listing.by, 1));
            before.iter().for_each(|listing| self.batch.counts.change(&listing.by, -1));
        }
        self.creations.arrived(&node);
        self.batch.listed.extend(after.map(|listing| (node, listing)));
    }
}
