//! Reads one page of a directory (XEP-0059 2.1 to 2.5, 2.7).

use super::{DirectoryEntry, DirectoryIndex, LISTINGS, PUBLIC_LISTINGS, query_limit};
use crate::stanza::xep_0059_paging::{RsmRequest, count_fitting};
use crate::stored;
use stentor_engine::{Collection, StoreQuery, StoredRecord};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns::RESULT_SETS;

/// Records that are read at once, while the public ones have to be picked from all.
const BATCH_SIZE: usize = 500;

/// The list to which a page belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageSource {
    /// All entries, by name.
    All,
    /// The public entries, in a collection of the index.
    Indexed(Collection),
    /// The public entries, picked from all. This is only for the time in which the index is built.
    Filtered,
}

impl PageSource {
    /// The public entries, by name.
    pub fn public(index: &DirectoryIndex) -> Self {
        if index.is_built() { Self::Indexed(PUBLIC_LISTINGS) } else { Self::Filtered }
    }
}

/// A page that is being read.
#[derive(Debug)]
pub struct DirectoryPager<L> {
    source: PageSource,
    /// The bounds move with each batch.
    page: RsmRequest<Box<str>>,
    /// True if the request has no lower bound, and no upper bound.
    is_unbounded: (bool, bool),
    /// Keys and listings, in the direction of reading.
    entries: Vec<(Box<str>, L)>,
    has_more: bool,
}

impl<L: DirectoryEntry> DirectoryPager<L> {
    /// A pager for the requested page, which has read nothing yet.
    pub fn new(source: PageSource, rsm_request: RsmRequest<Box<str>>) -> Self {
        let is_unbounded = (rsm_request.after.is_none(), rsm_request.before.is_none());
        Self { source, page: rsm_request, is_unbounded, entries: Vec::new(), has_more: false }
    }

    /// The query limit. Reading one more than fits in the page shows whether there are further entries.
    fn limit(&self) -> usize {
        if self.source == PageSource::Filtered { BATCH_SIZE } else { self.page.max + 1 }
    }

    /// The next store query.
    pub fn query(&self) -> StoreQuery {
        let collection = match self.source {
            PageSource::Indexed(collection) => collection,
            PageSource::All | PageSource::Filtered => LISTINGS,
        };
        let after = self.page.after.clone();
        let before = self.page.before.clone();
        let is_backward = self.page.is_backward;
        let limit = query_limit(self.limit());
        StoreQuery::RecordsBetween { collection, after, before, is_backward, limit }
    }

    /// Adds the result of [`DirectoryPager::query`]. Returns whether the page is complete.
    pub fn add_records(&mut self, records: &[StoredRecord]) -> bool {
        let read = records
            .iter()
            .filter_map(|record| Some((record.key.clone(), stored::decode::<L>(&record.value)?)));
        self.entries
            .extend(read.filter(|(_, listing)| self.source == PageSource::All || listing.is_public()));
        self.has_more = self.entries.len() > self.page.max;
        self.entries.truncate(self.page.max);
        let bound = if self.page.is_backward { &mut self.page.before } else { &mut self.page.after };
        *bound = records.last().map(|last| last.key.clone());
        self.has_more || records.len() < self.limit()
    }

    /// Shortens a complete page to the entries that fit in a response. `size` gives the bytes of an entry there.
    pub fn fit_to_response(&mut self, size: impl Fn(&str, &L) -> usize) {
        let fitting = count_fitting(self.entries.iter().map(|(key, listing)| size(key, listing)));
        self.has_more |= fitting < self.entries.len();
        self.entries.truncate(fitting);
    }

    /// True if the list continues beyond the page.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// The keys and listings of the page in order, and its `<set/>`.
    pub fn finish(mut self, index: &DirectoryIndex) -> (Vec<(Box<str>, L)>, Element) {
        if self.page.is_backward {
            self.entries.reverse();
        }
        let count = if self.source == PageSource::All { index.total_count() } else { index.public_count() };
        // 2.2: the position of a page is optional. In the middle of the list, it would take a walk from its start.
        let is_first = self.is_unbounded.0 && !(self.page.is_backward && self.has_more);
        let is_last = self.is_unbounded.1 && (self.page.is_backward || !self.has_more);
        let before_last =
            if is_last { count.map(|count| count.saturating_sub(self.entries.len())) } else { None };
        let mut set = ElementBuilder::new("set", RESULT_SETS);
        if let Some(((first, _), (last, _))) = self.entries.first().zip(self.entries.last()) {
            set = set.open("first", RESULT_SETS);
            if let Some(position) = is_first.then_some(0).or(before_last) {
                set = set.attr("index", position.to_string());
            }
            set = set.text(first).close().open("last", RESULT_SETS).text(last).close();
        }
        if let Some(count) = count {
            set = set.open("count", RESULT_SETS).text(&count.to_string()).close();
        }
        (self.entries, set.build())
    }
}
