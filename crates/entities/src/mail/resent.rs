//! Recognises messages that a client sends again on another stream, because it never learned that they were accepted.
//! The comparison uses recipient, origin-id (XEP-0359) and payload, for one day.
//!
//! Each message has a mark, which is a hash. While the message is in the log, its entry has the mark. The write that
//! removes the entry stores the mark in a record (`docs/decisions/0015-marks-of-sent-messages.md`).

use super::Mail;
use crate::seldom::Empty;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt;
use stentor_engine::{Collection, Effects, Now, Record};
use stentor_xmpp::{Jid, Stanza, ns};

/// Records with marks. Each has several.
pub(crate) const SENT: Collection = Collection("sent");
/// Milliseconds of an hour. The marks of one hour are stored together.
const HOUR: u64 = 3_600 * 1_000;
/// Hours for which marks are kept, besides the current one.
const HOURS: u64 = 24;
/// Marks of one account. If it sends more messages in a day, the oldest marks are forgotten. A message without its
/// mark is delivered twice if it is sent again.
const MARKS_MAX: usize = 16_384;
/// Marks in one record. The record is written again with every few marks.
const RECORD_MARKS: usize = 64;
/// The number of messages of one account that are remembered because an error came after they had arrived. They are
/// kept only in memory.
const REFUSED_MAX: usize = 64;
/// Records of one account: the full ones, and one for each hour that is not full.
const RECORDS_MAX: usize = MARKS_MAX / RECORD_MARKS + HOURS as usize + 1;

/// A hash that identifies a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Mark(u64);

/// Messages that were accepted in the last day.
#[derive(Debug, Default)]
pub(crate) struct Accepted {
    /// Their marks, oldest first. The queue never grows beyond its limit of 128 KiB.
    marks: VecDeque<u64>,
    /// The number of marks in each hour, oldest first.
    hours: VecDeque<(u64, usize)>,
    /// The records, oldest first: the hour, and the number within that hour.
    records: VecDeque<(u64, u32)>,
    /// The marks in the last record.
    open: Vec<u64>,
    /// The marks of errors that came later ([`refusal`]).
    refused: VecDeque<Mark>,
}

impl Empty for Accepted {
    const EMPTY: &'static Self = &Self {
        marks: VecDeque::new(),
        hours: VecDeque::new(),
        records: VecDeque::new(),
        open: Vec::new(),
        refused: VecDeque::new(),
    };
}

#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    /// Hashes in hexadecimal, 16 digits each.
    marks: String,
}

impl Mark {
    /// Reads what `Display` wrote.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self)
    }

    /// A hash (FNV-1a) of everything that a client repeats when it sends a message again. `None` without an
    /// origin-id. Users who make two of their own messages collide lose only their own message.
    pub(crate) fn of(stanza: &Stanza) -> Option<Self> {
        stanza.children().find(|child| child.is("origin-id", ns::STANZA_IDS))?;
        let to = stanza.to().map_or("", Jid::as_str);
        let header = [to, stanza.message_type().name().unwrap_or_default(), stanza.id().unwrap_or_default()];
        let payload =
            stanza.children().filter(|child| !child.is("delay", ns::DELAY)).map(|child| child.bytes);
        Some(Self::of_texts(header.into_iter().chain(payload)))
    }

    /// A mark of these texts, computed with FNV-1a.
    pub(crate) fn of_texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([0xff]));
        Self(bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        }))
    }
}

/// The mark that a message and its error have in common: the other address, and the id.
pub(crate) fn exchange(other: Option<&Jid>, id: Option<&str>) -> Option<Mark> {
    Some(Mark::of_texts([other?.bare(), id?]))
}

/// The mark of an error for a message that had arrived: the other address, and the id.
pub(super) fn refusal(other: Option<&Jid>, id: Option<&str>) -> Option<Mark> {
    Some(Mark::of_texts(["refused", other?.bare(), id?]))
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Mail {
    /// Restores the marks from the records of [`SENT`].
    pub(crate) fn recover_marks(&mut self, records: &[Record]) {
        if !records.is_empty() {
            self.accepted.recover(records);
        }
    }

    /// Restores the mark of a message in the log. `at` is when the message was accepted, in milliseconds since 1970
    /// UTC.
    pub(crate) fn recover_mark(&mut self, at: u64, mark: Mark) {
        self.accepted.add(at, mark);
    }
}

impl Accepted {
    /// True if a message with this mark was accepted in the last day.
    pub(crate) fn has(&self, now: Now, mark: Mark) -> bool {
        let since = (now.unix / HOUR).saturating_sub(HOURS);
        let over: usize =
            self.hours.iter().take_while(|(hour, _)| *hour < since).map(|(_, count)| count).sum();
        self.marks.iter().skip(over).any(|other| *other == mark.0)
    }

    /// Remembers an accepted message. `at` is in milliseconds since 1970 UTC.
    pub(crate) fn add(&mut self, at: u64, mark: Mark) {
        self.add_to(at / HOUR, mark.0);
    }

    fn add_to(&mut self, hour: u64, mark: u64) {
        while self.hours.front().is_some_and(|(oldest, _)| *oldest + HOURS < hour)
            || self.marks.len() >= MARKS_MAX
        {
            self.drop_oldest();
        }
        self.marks.push_back(mark);
        // Hours never go back, even if the clock does.
        match self.hours.back_mut() {
            Some((last, count)) if *last >= hour => *count += 1,
            _ => self.hours.push_back((hour, 1)),
        }
    }

    fn drop_oldest(&mut self) {
        self.marks.pop_front();
        match self.hours.front_mut() {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.hours.pop_front()),
        }
    }

    /// Notes an error for a message that had already arrived.
    pub(crate) fn refused_later(&mut self, error: &Stanza) {
        let Some(refused) = refusal(error.from(), error.id()) else { return };
        if self.refused.len() >= REFUSED_MAX {
            self.refused.pop_front();
        }
        self.refused.push_back(refused);
    }

    /// True if an error came for this message after it had arrived. It may then be sent again, once for each error.
    pub(crate) fn take_refused(&mut self, stanza: &Stanza) -> bool {
        let Some(refused) = refusal(stanza.to(), stanza.id()) else { return false };
        let at = self.refused.iter().position(|other| *other == refused);
        let is_known = at.and_then(|at| self.refused.remove(at)).is_some();
        // After the entity was loaded again, only the record shows it.
        self.take(refused) || is_known
    }

    /// Forgets a message that was refused in the end, so that it may be sent again.
    pub(crate) fn forget(&mut self, mark: Mark) {
        while self.take(mark) {}
    }

    /// Removes the oldest entry with this mark. Returns whether there was one.
    pub(super) fn take(&mut self, mark: Mark) -> bool {
        let Some(at) = self.marks.iter().position(|other| *other == mark.0) else { return false };
        self.marks.remove(at);
        let mut before = 0;
        let of_hour = self.hours.iter().position(|(_, count)| {
            before += count;
            at < before
        });
        let Some(hour) = of_hour else { return true };
        match self.hours.get_mut(hour) {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.hours.remove(hour)),
        }
        true
    }

    /// Restores the marks from the records. A record that cannot be read is ignored. Outdated records are deleted
    /// with the next write.
    pub(crate) fn recover(&mut self, records: &[Record]) {
        for record in records {
            let Some(name) = parse(&record.key) else { continue };
            let stored = stored::read::<Stored>(&record.value);
            let marks = stored.map(|stored| stored.marks).unwrap_or_default();
            let digits = marks.as_bytes().chunks(16).filter_map(|digits| std::str::from_utf8(digits).ok());
            self.open = digits.filter_map(|digits| u64::from_str_radix(digits, 16).ok()).collect();
            self.records.push_back(name);
            for mark in self.open.clone() {
                self.add_to(name.0, mark);
            }
        }
    }

    /// Stores the marks of messages that leave the log.
    pub(crate) fn record(&mut self, now: Now, marks: &[Mark], effects: &mut Effects) {
        let Some(last) = marks.len().checked_sub(1) else { return };
        for (index, mark) in marks.iter().enumerate() {
            let hour = self.records.back().map_or(0, |(hour, _)| *hour).max(now.unix / HOUR);
            match self.records.back() {
                Some((open, _)) if *open == hour && self.open.len() < RECORD_MARKS => {}
                before => {
                    let number = before.filter(|(open, _)| *open == hour).map_or(0, |(_, number)| number + 1);
                    self.records.push_back((hour, number));
                    self.open.clear();
                }
            }
            self.open.push(mark.0);
            if index == last || self.open.len() >= RECORD_MARKS {
                self.put(effects);
            }
        }
        let since = (now.unix / HOUR).saturating_sub(HOURS);
        while self.records.len() > RECORDS_MAX || self.records.front().is_some_and(|(hour, _)| *hour < since)
        {
            let Some((hour, number)) = self.records.pop_front() else { return };
            effects.delete(SENT, name(hour, number));
        }
    }

    fn put(&self, effects: &mut Effects) {
        let Some((hour, number)) = self.records.back() else { return };
        let marks = self.open.iter().map(|mark| format!("{mark:016x}")).collect();
        effects.put(SENT, name(*hour, *number), stored::write(&Stored { v: 1, marks }));
    }
}

/// The name of a record. Names sort in the order of the records.
fn name(hour: u64, number: u32) -> String {
    format!("{hour:020}-{number:010}")
}

fn parse(name: &str) -> Option<(u64, u32)> {
    let (hour, number) = name.split_once('-')?;
    Some((hour.parse().ok()?, number.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{Collection, Write};

    fn at(hours: u64) -> Now {
        Now { monotonic: 0, unix: hours * HOUR }
    }

    fn mark(number: u64) -> Mark {
        Mark(number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// The records after these effects.
    fn apply(records: &mut Vec<Record>, effects: &Effects) {
        for write in effects.writes() {
            match write {
                Write::Put { collection: Collection("sent"), key, value, .. } => {
                    records.retain(|record| record.key != *key);
                    records.push(Record { key: key.clone(), version: 1, value: value.clone() });
                }
                Write::Delete { key, .. } => records.retain(|record| record.key != *key),
                other => panic!("{other:?}"),
            }
        }
        records.sort_by(|one, other| one.key.cmp(&other.key));
    }

    /// The stored marks equal those in memory, whatever the clock does, and however many are added at once. They last
    /// for a day, up to the limit.
    #[test]
    fn records_restore_remembered_messages() {
        let steps: &[&[u64]] = &[&[0, 1], &[100, 90, 101], &[u64::MAX / HOUR, 3], &[5, 5, 5, 29, 30]];
        for (hours, batch, count) in
            [(steps[0], 1, 200), (steps[1], 16, 300), (steps[2], 64, 100), (steps[3], 7, 90)]
        {
            let (mut accepted, mut records, mut sent) = (Accepted::default(), Vec::new(), 0);
            for hour in hours {
                for _ in 0..count {
                    let marks: Vec<Mark> = (sent..sent + batch).map(mark).collect();
                    sent += batch;
                    let mut effects = Effects::new();
                    marks.iter().for_each(|mark| accepted.add(at(*hour).unix, *mark));
                    accepted.record(at(*hour), &marks, &mut effects);
                    apply(&mut records, &effects);
                }
                let mut loaded = Accepted::default();
                loaded.recover(&records);
                for number in sent.saturating_sub(count * batch)..sent {
                    assert!(accepted.has(at(*hour), mark(number)), "{hours:?}: {number}");
                    assert!(loaded.has(at(*hour), mark(number)), "{hours:?}: {number} on record");
                }
                assert!(!accepted.has(at(*hour), mark(sent)));
                assert_eq!((loaded.records, loaded.open), (accepted.records.clone(), accepted.open.clone()));
            }
        }
    }

    #[test]
    fn oldest_records_are_deleted() {
        let (mut accepted, mut records) = (Accepted::default(), Vec::new());
        let sent = 3 * MARKS_MAX as u64;
        for first in (0..sent).step_by(16) {
            let mut effects = Effects::new();
            let marks: Vec<Mark> = (first..first + 16).map(mark).collect();
            marks.iter().for_each(|mark| accepted.add(at(1).unix, *mark));
            accepted.record(at(1), &marks, &mut effects);
            apply(&mut records, &effects);
            assert!(accepted.marks.len() <= MARKS_MAX && records.len() <= RECORDS_MAX);
            assert!(accepted.marks.capacity() <= MARKS_MAX, "{} are kept", accepted.marks.capacity());
        }
        let has = |accepted: &Accepted, back: usize| accepted.has(at(1), mark(sent - back as u64));
        assert_eq!((has(&accepted, MARKS_MAX), has(&accepted, MARKS_MAX + 1)), (true, false));
        let mut loaded = Accepted::default();
        loaded.recover(&records);
        assert!(has(&loaded, MARKS_MAX));
        // After a day, only the last mark is left.
        let mut effects = Effects::new();
        accepted.add(at(26).unix, mark(sent));
        accepted.record(at(26), &[mark(sent)], &mut effects);
        apply(&mut records, &effects);
        assert_eq!((accepted.marks.len(), records.len()), (1, 1));
        accepted.forget(mark(sent));
        assert!(!accepted.has(at(26), mark(sent)) && accepted.marks.is_empty() && accepted.hours.is_empty());
    }
}
