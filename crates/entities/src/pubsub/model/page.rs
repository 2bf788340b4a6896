//! Selects the items of an answer (XEP-0060 6.5): by their ids, or as a page (XEP-0059).

use super::Refusal;
use crate::stanza::xep_0059_paging::{self as paging, Page};
use std::collections::HashSet;
use stentor_xml::{Element, Node as Xml};
use stentor_xmpp::Condition;

/// Bytes of items in one answer. This is limited because a client with too many unacknowledged bytes loses its stream.
pub(crate) const ANSWER_BYTES_MAX: usize = 512 * 1024;
/// Items that a request can name. Each is a question to the store.
const NAMED_MAX: usize = 10_000;

/// What a request asks for, if it names no items.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    /// Only so many of the last items.
    pub newest: Option<usize>,
    /// The requested page.
    pub set: Option<Xml<'a>>,
    /// The most items in one answer.
    pub max: usize,
}

/// The ids of the items in an element, each once.
pub(crate) fn named(verb: Xml<'_>) -> Result<Vec<Box<str>>, Refusal> {
    let mut seen = HashSet::new();
    let ids = verb.children().filter_map(|item| item.attribute("id")).filter(|id| seen.insert(*id));
    let ids: Vec<Box<str>> = ids.map(Into::into).collect();
    if ids.len() > NAMED_MAX { Err(Refusal::TooManyNamed(NAMED_MAX)) } else { Ok(ids) }
}

/// The ids of the items on the requested page, oldest first, and the description of the page. Without a requested page,
/// these are the last items, and the description is there if the answer lacks some (6.5.4).
///
/// `all` has the position, the id and the size in the answer of each item, oldest first. `place` finds the position of an
/// id.
pub(crate) fn select<'a>(
    wanted: Wanted<'_>,
    all: impl DoubleEndedIterator<Item = (u64, &'a str, usize)> + ExactSizeIterator,
    place: impl Fn(&str) -> Option<u64>,
) -> Result<(Vec<Box<str>>, Option<Element>), Condition> {
    let page = Page::parse(wanted.set, wanted.max, |id| place(id).ok_or(Condition::ItemNotFound))?;
    let (count, newest) = (all.len(), wanted.newest.filter(|max| *max > 0));
    let most = newest.unwrap_or(wanted.max).min(page.max);
    let mut bytes = 0;
    let fits = |(.., size): &(u64, &str, usize)| {
        let is_first = bytes == 0;
        bytes += size.max(&1);
        is_first || bytes <= ANSWER_BYTES_MAX
    };
    let within = all.filter(|(place, ..)| {
        page.after.is_none_or(|after| *place > after) && page.before.is_none_or(|before| *place < before)
    });
    let mut ids: Vec<Box<str>>;
    if wanted.set.is_none() || page.is_backward {
        ids = within.rev().take(most).take_while(fits).map(|(_, id, _)| id.into()).collect();
        ids.reverse();
    } else {
        ids = within.take(most).take_while(fits).map(|(_, id, _)| id.into()).collect();
    }
    if wanted.set.is_none() && (ids.len() == count || Some(ids.len()) == newest) {
        return Ok((ids, None));
    }
    let edges = ids.first().zip(ids.last()).map(|(first, last)| (first.to_string(), last.to_string()));
    Ok((ids, Some(paging::set(edges, Some(count)))))
}
