//! XEP-0313 Message Archive Management, version 1.1.3, section 4: filters (4.1), pages (XEP-0059) and results (4.2).
//!
//! Log entries that are not in the archive are skipped, so a page may need several store queries.

use super::xep_0431_fulltext::{FIELDS, FullTextFilter};
use super::{ArchiveQuery, ArchiveResult, ArchiveSource, ArchiveStep, aliases};
use crate::delivery::entry::LogEntry;
use crate::delivery::first_id_at;
use crate::stanza::xep_0059_paging::{RsmRequest, resolve_id, set};
use crate::stanza::xep_0203_delay::parse_timestamp;
use crate::stanza::xep_0297_forwarding::ForwardedMessage;
use core::ops::RangeInclusive;
use std::sync::Arc;
use stentor_engine::{LogId, LogRow, StoreQuery, StoredRecord};
use stentor_xml::{Element, ElementBuilder, ElementRef, escape_attribute};
use stentor_xmpp::{Jid, StanzaCondition, StanzaError, ns};

/// Messages in one page.
const PAGE_MAX: usize = 250;
/// Bytes of messages at which a page ends early. This is far less than a client may leave unacknowledged.
const PAGE_BYTES_MAX: usize = 256 * 1024;
/// Bytes of a query's id. Each result repeats it.
const QUERY_ID_BYTES_MAX: usize = 1_024;
/// Message ids in one query.
const IDS_MAX: usize = 250;
/// The number of entries to read next if the first ones did not fill the page, or if messages are only counted.
const NEXT_BATCH_SIZE: u32 = 100;
/// The minimum number of entries to read for the first page. A page has a count if all results were read for it, so a
/// short archive always has one. The log has no index from which a longer one could be counted (XEP-0059 2.2).
const FIRST_BATCH_MIN: u32 = 32;
/// The maximum number of entries that are read to count messages. If there are more, the response has no count.
const COUNTED_MAX: usize = 10_000;

/// An archive query in progress.
pub struct ArchiveSearch {
    query_id: Option<String>,
    /// The address to search for, and the text by which the log finds it.
    with: Option<Jid>,
    contact: Option<Box<str>>,
    words: FullTextFilter,
    /// For a full-text search: the id of the last entry that was read. The client continues from there.
    cursor: Option<String>,
    /// Only entries between these.
    after: LogId,
    before: LogId,
    /// Only entries with these times. The ids only narrow the search, since they can be ahead of the times.
    times: RangeInclusive<u64>,
    /// Only entries with these ids. If it is empty, the ids do not matter.
    ids: Vec<LogId>,
    /// Ids in the query. The store still has to confirm that these entries exist.
    unverified_ids: Vec<LogId>,
    page: RsmRequest<LogId>,
    /// Entries that are read at once.
    limit: u32,
    is_flipped: bool,
    /// The entries, each with the id that the client gets.
    found: Vec<(LogId, String, ForwardedMessage)>,
    bytes: usize,
    /// If the client asked only for the count: the messages counted so far, and the entries read for that.
    count: usize,
    scanned: usize,
}

impl ArchiveSearch {
    /// 4.1: parses the query, and returns the store queries for its first entries. Each id in the query must exist.
    pub(super) fn parse(
        payload: &Element,
        archive: &impl ArchiveSource,
        aliases: &[StoredRecord],
    ) -> Result<(Self, Vec<StoreQuery>), StanzaError> {
        let alias =
            |id: &str| aliases.iter().find(|record| &*record.key == id).and_then(aliases::parse_entry_id);
        let known =
            |id: &str| archive.ids().decode(id).or_else(|| alias(id)).ok_or(StanzaCondition::ItemNotFound);
        let rsm_request = RsmRequest::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, known)?;
        let query_id = payload.attribute("queryid");
        if query_id.is_some_and(|id| id.len() > QUERY_ID_BYTES_MAX) {
            let text = format!("The queryid can have at most {QUERY_ID_BYTES_MAX} bytes.");
            return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
        }
        let mut search = Self {
            query_id: query_id.map(Into::into),
            with: None,
            contact: None,
            words: FullTextFilter::default(),
            cursor: None,
            after: archive.hidden_until(),
            before: LogId::END,
            times: 0..=u64::MAX,
            ids: Vec::new(),
            unverified_ids: rsm_request.after.into_iter().chain(rsm_request.before).collect(),
            is_flipped: payload.child("flip-page", ns::ARCHIVE).is_some(),
            found: Vec::new(),
            bytes: 0,
            count: 0,
            scanned: 0,
            // One more than fits shows whether this is the last page.
            limit: if rsm_request.max == 0 {
                NEXT_BATCH_SIZE
            } else {
                u32::try_from(rsm_request.max + 1).unwrap_or(u32::MAX)
            },
            page: rsm_request,
        };
        let form = payload.child("x", ns::DATA_FORMS);
        for field in
            form.into_iter().flat_map(ElementRef::children).filter(|child| child.is("field", ns::DATA_FORMS))
        {
            let values: Vec<String> =
                field.children().filter(|v| v.is("value", ns::DATA_FORMS)).map(ElementRef::text).collect();
            search.apply_filter(field.attribute("var").unwrap_or_default(), &values, known)?;
        }
        if search.is_first_page() {
            search.limit = search.limit.max(FIRST_BATCH_MIN);
        }
        search.limit = search.words.batch_size(search.limit);
        if let Some(with) = &search.with {
            search.contact = archive.contact(with)?;
        }
        let earliest = LogId(first_id_at(*search.times.start()).0.saturating_sub(1));
        let latest = first_id_at(search.times.end().saturating_add(archive.max_id_skew() + 1));
        search.after = search.after.max(earliest).max(search.page.after.unwrap_or_default());
        search.before = search.before.min(latest).min(search.page.before.unwrap_or(LogId::END));
        let one = |id: &LogId| StoreQuery::LogBetween {
            contact: None,
            after: LogId(id.0.saturating_sub(1)),
            before: id.next(),
            is_backward: false,
            limit: 1,
        };
        let mut queries: Vec<StoreQuery> = search.unverified_ids.iter().map(one).collect();
        if search.ids.is_empty() {
            queries.push(search.query());
        }
        Ok((search, queries))
    }

    fn apply_filter(
        &mut self,
        name: &str,
        values: &[String],
        known: impl Fn(&str) -> Result<LogId, StanzaCondition>,
    ) -> Result<(), StanzaError> {
        let value = values.first().map_or("", |value| value.trim());
        let time = || parse_timestamp(value).ok_or(StanzaCondition::BadRequest);
        match name {
            // A client may submit the whole form, with the fields that it has not filled in.
            "with" | "start" | "end" | "after-id" | "before-id" if values.is_empty() => {}
            "with" => self.with = Some(Jid::parse(value).map_err(|_| StanzaCondition::JidMalformed)?),
            // 4.1.2: the times themselves are included.
            "start" => {
                let (_, from) = time()?;
                self.times = from..=*self.times.end();
            }
            "end" => {
                let (until, _) = time()?;
                self.times = *self.times.start()..=until;
            }
            "after-id" | "before-id" => {
                let id = resolve_id(values.first().map_or("", String::as_str), known)?;
                self.unverified_ids.push(id);
                match name {
                    "after-id" => self.after = self.after.max(id),
                    _ => self.before = self.before.min(id),
                }
            }
            "ids" if values.len() > IDS_MAX => {
                let text =
                    format!("A query can specify at most {IDS_MAX} messages. Split it into several queries.");
                return Err(StanzaError::from(StanzaCondition::PolicyViolation).with_text(text));
            }
            "ids" => {
                self.ids = values.iter().map(|id| resolve_id(id, &known)).collect::<Result<_, _>>()?;
                self.unverified_ids.extend(&self.ids);
            }
            _ if FIELDS.contains(&name) => {
                let refused = |text| StanzaError::from(StanzaCondition::PolicyViolation).with_text(text);
                self.words = FullTextFilter::parse(value).map_err(refused)?;
            }
            // An account's archive has no messages of rooms, so the option changes nothing.
            "FORM_TYPE" | "include-groupchat" => {}
            // 4.1.5.
            _ => return Err(StanzaCondition::FeatureNotImplemented.into()),
        }
        Ok(())
    }

    /// True if the page begins at one end of the results.
    fn is_first_page(&self) -> bool {
        self.page.after.is_none() && self.page.before.is_none()
    }

    /// The store query for the next entries.
    fn query(&self) -> StoreQuery {
        let contact = self.contact.clone();
        let is_backward = self.page.is_backward;
        StoreQuery::LogBetween {
            contact,
            after: self.after,
            before: self.before,
            is_backward,
            limit: self.limit,
        }
    }

    /// Continues with the results from the store. They begin with the entry of each id in the query.
    pub(super) fn resume(
        mut self: Box<Self>,
        archive: &impl ArchiveSource,
        pages: Vec<Vec<LogRow>>,
    ) -> Result<ArchiveStep, StanzaError> {
        let mut pages = pages.into_iter();
        let mut of_ids = Vec::new();
        for id in std::mem::take(&mut self.unverified_ids) {
            let is_there = |row: &LogRow| match self.ids.contains(&id) {
                true => archive.message(row, None).is_some(),
                false => archive.is_position(row),
            };
            let row = match pages.next().unwrap_or_default().pop().filter(is_there) {
                Some(row) => row,
                None if archive.may_be_deleted(id) && !self.ids.contains(&id) => continue,
                None => return Err(StanzaCondition::ItemNotFound.into()),
            };
            if self.ids.contains(&id) && self.after < id && id < self.before {
                of_ids.push(row);
            }
        }
        if self.ids.is_empty() {
            let rows = pages.next().unwrap_or_default();
            let is_end = rows.len() < self.limit as usize;
            return Ok(self.add_rows(archive, &rows, is_end));
        }
        of_ids.sort_unstable_by_key(|row| row.id);
        of_ids.dedup_by_key(|row| row.id);
        if self.page.is_backward {
            of_ids.reverse();
        }
        Ok(self.add_rows(archive, &of_ids, true))
    }

    /// Adds entries to the page, and then queries more or responds. `is_end`: there are no more entries.
    fn add_rows(
        mut self: Box<Self>,
        archive: &impl ArchiveSource,
        rows: &[LogRow],
        is_end: bool,
    ) -> ArchiveStep {
        let with = self.with.take();
        let times = self.times.clone();
        let mut words = std::mem::take(&mut self.words);
        let message = |row: &LogRow| {
            let at = LogEntry::time(&row.value);
            if !times.contains(&at) || !words.may_match(row) {
                return None;
            }
            Some((archive.message(row, with.as_ref()).filter(|message| words.matches(message))?, at))
        };
        if self.page.max == 0 {
            self.count += rows.iter().filter_map(message).count();
            self.scanned += rows.len();
            if is_end || self.scanned >= COUNTED_MAX {
                let fin = fin(is_end && self.count == 0, set(None, is_end.then_some(self.count)));
                return ArchiveStep::Respond(Vec::new(), fin);
            }
        }
        let wanted: &[LogRow] = if self.page.max == 0 { &[] } else { rows };
        self.found.reserve(wanted.len().min(self.page.max));
        let mut unread = wanted.iter();
        while let Some(row) = unread.next() {
            let Some((stanza, at)) = message(row) else { continue };
            if self.found.len() >= self.page.max || self.bytes >= PAGE_BYTES_MAX {
                let remaining = is_end.then(|| 1 + unread.filter_map(message).count());
                return self.respond(remaining);
            }
            let forwarded = ForwardedMessage::new(&stanza, Some(at));
            self.bytes += forwarded.size();
            self.found.push((row.id, aliases::public_id(row, archive.ids()), forwarded));
        }
        if is_end {
            return self.respond(Some(0));
        }
        let Some(last) = rows.last() else { return self.respond(Some(0)) };
        if !words.is_empty() && !words.consume_budget(rows) {
            if self.page.max == 0 {
                return self.respond(None);
            }
            let position = rows.iter().rfind(|row| archive.is_position(row));
            self.cursor = position.map(|row| aliases::public_id(row, archive.ids()));
            if self.cursor.is_some() {
                return self.respond(None);
            }
        }
        match self.page.is_backward {
            true => self.before = last.id,
            false => self.after = last.id,
        }
        self.limit = words.batch_size(NEXT_BATCH_SIZE);
        self.with = with;
        self.words = words;
        let query = self.words.throttle(self.query());
        ArchiveStep::Query(ArchiveQuery::Search(self), vec![query])
    }

    /// 4.2, 4.3: the messages for the client, and then the result of the query. `remaining` is the number of messages
    /// behind the page, if it is known.
    fn respond(self: Box<Self>, remaining: Option<usize>) -> ArchiveStep {
        let is_complete = remaining == Some(0);
        let count =
            if self.is_first_page() { remaining.map(|remaining| self.found.len() + remaining) } else { None };
        let Self { mut found, page, is_flipped, query_id, cursor, .. } = *self;
        if page.is_backward {
            found.reverse();
        }
        let first = found.first().map(|(_, name, _)| name.clone()).or(cursor.clone());
        let last = found.last().map(|(_, name, _)| name.clone()).or(cursor.clone());
        let edges = if page.is_backward { cursor.or(first).zip(last) } else { first.zip(cursor.or(last)) };
        if is_flipped {
            found.reverse();
        }
        let mut tag_start = format!("<result xmlns='{}", ns::ARCHIVE);
        if let Some(query_id) = query_id {
            tag_start.push_str("' queryid='");
            escape_attribute(&query_id, &mut tag_start);
        }
        tag_start.push_str("' id='");
        let tag_start = Arc::<str>::from(tag_start);
        let result = |(id, name, forwarded): (LogId, String, ForwardedMessage)| {
            let mut public_id = String::with_capacity(name.len());
            escape_attribute(&name, &mut public_id);
            ArchiveResult { id, tag_start: Arc::clone(&tag_start), public_id, forwarded }
        };
        ArchiveStep::Respond(found.into_iter().map(result).collect(), fin(is_complete, set(edges, count)))
    }
}

fn fin(is_complete: bool, set: Element) -> Element {
    let fin = ElementBuilder::new("fin", ns::ARCHIVE);
    let fin = if is_complete { fin.attr("complete", "true") } else { fin };
    fin.child(set.root()).build()
}

/// 4.1.5: the fields of the form.
pub(super) fn query_form() -> Element {
    let query = ElementBuilder::new("query", ns::ARCHIVE).open("x", ns::DATA_FORMS).attr("type", "form");
    let field = |form: ElementBuilder, kind: &str, name: &str| {
        form.open("field", ns::DATA_FORMS).attr("type", kind).attr("var", name)
    };
    let form =
        field(query, "hidden", "FORM_TYPE").open("value", ns::DATA_FORMS).text(ns::ARCHIVE).close().close();
    let singles = [
        ("jid-single", "with"),
        ("text-single", "start"),
        ("text-single", "end"),
        ("text-single", "before-id"),
        ("text-single", "after-id"),
        ("boolean", "include-groupchat"),
        ("text-single", FIELDS[0]),
    ];
    let form = singles.into_iter().fold(form, |form, (kind, name)| field(form, kind, name).close());
    let validate =
        field(form, "list-multi", "ids").open("validate", ns::VALIDATE).attr("datatype", "xs:string");
    validate.open("open", ns::VALIDATE).close().close().close().close().build()
}
