//! XEP-0203 Delayed Delivery, version 2.0: the time at which a delayed message was received.

use jiff::Timestamp;
use jiff::fmt::temporal::{DateTimePrinter, Pieces};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Stanza, ns};

const PRINTER: DateTimePrinter = DateTimePrinter::new().precision(Some(3));

/// Milliseconds since 1970 UTC in the format of XEP-0082. A time beyond the calendar becomes its last one.
pub fn timestamp(unix: u64) -> String {
    PRINTER.timestamp_to_string(&to_timestamp(unix))
}

/// Appends the [`timestamp`].
pub(crate) fn write_timestamp(unix: u64, out: &mut Vec<u8>) {
    // Writing to a `Vec` cannot fail.
    let _ = PRINTER.print_timestamp(&to_timestamp(unix), out);
}

fn to_timestamp(unix: u64) -> Timestamp {
    let millis = i64::try_from(unix).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX)
}

/// Reads a time in the format of XEP-0082. Returns milliseconds since 1970 UTC, rounded down and rounded up. A time
/// before 1970 becomes 1970, and one at the very end of the calendar becomes the last time that a `Timestamp` can have.
pub fn parse_timestamp(text: &str) -> Option<(u64, u64)> {
    let last = || {
        let pieces = Pieces::parse(text).ok()?;
        let is_complete = pieces.time().is_some() && pieces.to_numeric_offset().is_some();
        (is_complete && pieces.date().year() == 9999).then_some(Timestamp::MAX)
    };
    let time = text.parse::<Timestamp>().ok().or_else(last)?;
    let nanoseconds = time.as_nanosecond().max(0).unsigned_abs();
    let down = u64::try_from(nanoseconds / 1_000_000).ok()?;
    Some((down, down + u64::from(nanoseconds % 1_000_000 != 0)))
}

/// Sets the time of a stanza that `by` replays, such as a room's history. It replaces all other delays, because a
/// stanza has only one (section 2).
pub fn stamp(stanza: &mut Stanza, by: &str, unix: u64) {
    if stanza.has_child("delay", ns::DELAY) {
        stanza.remove(|child| child.is("delay", ns::DELAY));
    }
    add(stanza, by, unix);
}

/// Marks a message that `domain` has kept since `unix`, and now passes on. If others have delayed it before, only the
/// earliest of their delays stays, because the stamp is the time of the original sending (section 2).
///
/// A message cannot have been sent after it was received, so a delay later than `unix` is replaced. If the clock of
/// another cluster member has caused it, the new stamp is wrong by no more than the difference of the clocks.
pub fn stamp_in_transit(stanza: &mut Stanza, domain: &str, unix: u64) {
    let earliest = stanza
        .children()
        .filter(|child| child.is("delay", ns::DELAY))
        .map(|child| stanza.element(child))
        .filter(|delay| delay.attribute("from") != Some(domain))
        .filter_map(|delay| {
            let (_, time) = parse_timestamp(delay.attribute("stamp")?)?;
            (time <= unix).then_some((time, delay))
        })
        .min_by_key(|(time, _)| *time);
    match earliest {
        Some((_, delay)) => {
            stanza.remove(|child| child.is("delay", ns::DELAY));
            stanza.push(&delay);
        }
        None => stamp(stanza, domain, unix),
    }
}

/// Adds the time since which `domain` has kept the message, beside the delays of others. Only for a message that gets
/// [`stamp_in_transit`] before it leaves the server.
pub(crate) fn add(stanza: &mut Stanza, domain: &str, unix: u64) {
    strip(stanza, |from| from == domain);
    let delay = ElementBuilder::new("delay", ns::DELAY).attr("from", domain).attr("stamp", timestamp(unix));
    stanza.push(&delay.build());
}

/// Removes the delays that a sender has written in the name of an address of this server. A client may name itself
/// (section 2). Its stamp stays without `from`, because a room would otherwise reveal the address to all occupants.
pub(crate) fn strip_forged(stanza: &mut Stanza, is_ours: impl Fn(&str) -> bool) {
    if !stanza.has_child("delay", ns::DELAY) {
        return;
    }
    let client = stanza.from().filter(|from| from.resource().is_some() && is_ours(from.as_str()));
    let own_stamp = client.and_then(|client| stamp_by(stanza, client.as_str()));
    strip(stanza, is_ours);
    if let Some(own_stamp) = own_stamp {
        stanza.push(&ElementBuilder::new("delay", ns::DELAY).attr("stamp", own_stamp).build());
    }
}

/// The stamp of the first delay with this `from`, if it is a valid time.
fn stamp_by(stanza: &Stanza, from: &str) -> Option<String> {
    let delay = stanza
        .children()
        .filter(|child| child.is("delay", ns::DELAY))
        .map(|child| stanza.element(child))
        .find(|delay| delay.attribute("from") == Some(from))?;
    let stamp = delay.attribute("stamp")?;
    parse_timestamp(stamp).map(|_| stamp.to_owned())
}

/// Removes delays that only this server may write, according to their `from`.
pub fn strip(stanza: &mut Stanza, is_ours: impl Fn(&str) -> bool) {
    if !stanza.has_child("delay", ns::DELAY) {
        return;
    }
    let whole = stanza.clone();
    stanza.remove(|child| {
        child.is("delay", ns::DELAY) && whole.element(child).attribute("from").is_some_and(&is_ours)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_keeps_only_the_stamp_of_its_own_delay() {
        let time = "2001-01-01T00:00:00Z";
        for (from, is_kept) in [("a@h/r", true), ("a@h/other", false), ("a@h", false), ("h", false)] {
            let delay = format!("<delay xmlns='urn:xmpp:delay' from='{from}' stamp='{time}'/>");
            let mut message = Stanza::parse(&format!("<message from='a@h/r'>{delay}</message>")).unwrap();
            strip_forged(&mut message, |_| true);
            let kept = message.child("delay", ns::DELAY);
            let attributes = kept.as_ref().map(|kept| (kept.attribute("from"), kept.attribute("stamp")));
            assert_eq!(attributes, is_kept.then_some((None, Some(time))), "{from}");
        }
    }
}
