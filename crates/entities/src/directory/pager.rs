//! Reads one page of a directory (XEP-0059 2.1 to 2.5, 2.7).

use super::{Index, LISTED, Listed, PUBLIC, count};
use crate::stanza::xep_0059_paging::Page;
use crate::stored;
use stentor_engine::{Collection, Query, Record};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns::RESULT_SETS;

/// Records that are read at once, while the public ones have to be picked from all.
const PORTION: usize = 500;

/// The list to which a page belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// All entries, by name.
    All,
    /// The public entries, in a collection of the index.
    Indexed(Collection),
    /// The public entries, picked from all. This is only for the time in which the index is built.
    Picked,
}

impl Source {
    /// The public entries, by name.
    pub(crate) fn public(index: &Index) -> Self {
        if index.is_built() { Self::Indexed(PUBLIC) } else { Self::Picked }
    }
}

/// A page that is being read.
#[derive(Debug)]
pub(crate) struct Pager<L> {
    source: Source,
    /// The bounds move with each portion.
    page: Page<Box<str>>,
    /// True if the request has no lower bound, and no upper bound.
    is_open: (bool, bool),
    /// Keys and listings, in the direction of reading.
    found: Vec<(Box<str>, L)>,
    has_more: bool,
}

impl<L: Listed> Pager<L> {
    pub(crate) fn new(source: Source, page: Page<Box<str>>) -> Self {
        let is_open = (page.after.is_none(), page.before.is_none());
        Self { source, page, is_open, found: Vec::new(), has_more: false }
    }

    /// One more than fits shows whether there are others.
    fn limit(&self) -> usize {
        if self.source == Source::Picked { PORTION } else { self.page.max + 1 }
    }

    /// The next question to the store.
    pub(crate) fn query(&self) -> Query {
        let collection = match self.source {
            Source::Indexed(collection) => collection,
            Source::All | Source::Picked => LISTED,
        };
        let (after, before) = (self.page.after.clone(), self.page.before.clone());
        let (is_backward, limit) = (self.page.is_backward, count(self.limit()));
        Query::RecordsBetween { collection, after, before, is_backward, limit }
    }

    /// Takes the answer to [`Pager::query`]. Returns whether the page is complete.
    pub(crate) fn take(&mut self, records: &[Record]) -> bool {
        let read =
            records.iter().filter_map(|record| Some((record.key.clone(), stored::read::<L>(&record.value)?)));
        self.found.extend(read.filter(|(_, listing)| self.source == Source::All || listing.is_public()));
        self.has_more = self.found.len() > self.page.max;
        self.found.truncate(self.page.max);
        let bound = if self.page.is_backward { &mut self.page.before } else { &mut self.page.after };
        *bound = records.last().map(|last| last.key.clone());
        self.has_more || records.len() < self.limit()
    }

    /// True if the list goes on beyond the page.
    pub(crate) fn has_more(&self) -> bool {
        self.has_more
    }

    /// The keys and listings of the page in order, and its `<set/>`.
    pub(crate) fn finish(mut self, index: &Index) -> (Vec<(Box<str>, L)>, Element) {
        if self.page.is_backward {
            self.found.reverse();
        }
        let count = if self.source == Source::All { index.all() } else { index.public() };
        // 2.2: the position of a page is optional. In the middle of the list, it would take a walk from its start.
        let is_first = self.is_open.0 && !(self.page.is_backward && self.has_more);
        let is_last = self.is_open.1 && (self.page.is_backward || !self.has_more);
        let before_last = count.filter(|_| is_last).map(|count| count.saturating_sub(self.found.len()));
        let mut set = ElementBuilder::new("set", RESULT_SETS);
        if let Some(((first, _), (last, _))) = self.found.first().zip(self.found.last()) {
            set = set.open("first", RESULT_SETS);
            if let Some(position) = is_first.then_some(0).or(before_last) {
                set = set.attr("index", position.to_string());
            }
            set = set.text(first).close().open("last", RESULT_SETS).text(last).close();
        }
        if let Some(count) = count {
            set = set.open("count", RESULT_SETS).text(&count.to_string()).close();
        }
        (self.found, set.build())
    }
}
