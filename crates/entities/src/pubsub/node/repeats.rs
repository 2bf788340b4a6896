//! Recognises repeated publications of the last minutes. A publisher gets no answer if its server dies, and then
//! sends its request again. Items are stored with the marks of their requests, so this also works if the node itself
//! was lost. If the publisher has chosen the item's id, the item is found by it, and nothing is remembered here.

use crate::mail::Mark;
use crate::user::REMEMBERED;
use std::collections::{HashMap, VecDeque};
use stentor_engine::Now;

/// The number of publications that are remembered. The oldest are removed first.
const MARKS_MAX: usize = 10_000;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    /// The times and ids of published items, by the marks of their requests. The id is `None` if a request published no
    /// item.
    items: HashMap<Mark, (u64, Option<Box<str>>)>,
    /// The times of the publications, in milliseconds since 1970 UTC, the oldest first.
    order: VecDeque<(u64, Mark)>,
}

impl Repeats {
    /// Remembers a publication: its time, the mark of its request, and the item, if there was one.
    pub(super) fn add(&mut self, at: u64, mark: Mark, item: Option<&str>) {
        self.items.insert(mark, (at, item.map(Into::into)));
        self.order.push_back((at, mark));
        if self.order.len() > MARKS_MAX {
            self.drop_oldest();
        }
    }

    /// The result of an earlier request with the same mark, if it is still remembered and came after `answered`.
    pub(super) fn find(&mut self, now: Now, mark: Mark, answered: u64) -> Option<Option<Box<str>>> {
        while self.order.front().is_some_and(|(at, _)| !is_recent(now, *at)) {
            self.drop_oldest();
        }
        self.items.get(&mark).filter(|(at, _)| *at > answered).map(|(_, item)| item.clone())
    }

    fn drop_oldest(&mut self) {
        // A later request may have the same mark.
        if let Some((at, mark)) = self.order.pop_front()
            && self.items.get(&mark).is_some_and(|(last, _)| *last <= at)
        {
            self.items.remove(&mark);
        }
    }
}

/// True if a publication at this time is still remembered.
pub(super) fn is_recent(now: Now, at: u64) -> bool {
    at + REMEMBERED > now.unix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publications_are_remembered_for_minutes() {
        let (mut repeats, now) = (Repeats::default(), |unix| Now { monotonic: 0, unix });
        let [a, b] = ["a", "b"].map(|text| Mark::of_texts([text]));
        repeats.add(1_000, a, Some("item"));
        repeats.add(2_000, b, None);
        assert_eq!(repeats.find(now(3_000), a, 0), Some(Some("item".into())));
        assert_eq!(repeats.find(now(3_000), a, 1_000), None, "its answer has arrived");
        assert_eq!((repeats.find(now(121_000), a, 0), repeats.find(now(121_000), b, 0)), (None, Some(None)));
        // A new publication with the same mark is remembered for its own time.
        repeats.add(121_500, b, Some("new"));
        assert_eq!(repeats.find(now(123_000), b, 2_000), Some(Some("new".into())));
        for number in 0..2 * MARKS_MAX {
            repeats.add(130_000, Mark::of_texts([number.to_string().as_str()]), None);
        }
        assert_eq!((repeats.order.len(), repeats.items.len()), (MARKS_MAX, MARKS_MAX));
    }
}
