//! Removes what a banned person has sent to this account, and what a banned account still has to send.

use super::{address, with};
use crate::chores::purge::{Purge, Purged, Withheld, next_after};
use crate::mail::entry::{Entry, Way};
use crate::stored::ROWS_MAX;
use crate::user::User;
use crate::user::contacts::{SubscriptionType, copied_sender};
use crate::user::iq::{Answer, Reply, Request};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, LogId, LogRow, Now, Query, Rows};
use stentor_xmpp::{BareJid, Condition, Jid, Kind, Stanza};

/// Removes a portion of the archived messages. The first portion also has all that wait.
pub(super) fn remove(order: Purge) -> Answer {
    let sender = address(&order.sender)?;
    let mut queries = vec![order.query(Some(&sender), order.start())];
    queries.extend(order.before.is_none().then_some(Query::LogOpen { limit: ROWS_MAX }));
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        let (archived, open) = match &rows[..] {
            [Rows::Log(archived)] => (archived, &[][..]),
            [Rows::Log(archived), Rows::Log(open)] => (archived, &open[..]),
            _ => return Err(Condition::InternalServerError.into()),
        };
        with(&user.purge(request.now, &order, &sender, (archived, open), effects))
    };
    Ok(Reply::Ask(queries, Box::new(next)))
}

impl User {
    fn purge(
        &mut self,
        now: Now,
        order: &Purge,
        sender: &BareJid,
        (archived, open): (&[LogRow], &[LogRow]),
        effects: &mut Effects,
    ) -> Purged {
        let is_sender = |from: &Jid| from.bare() == sender.as_str();
        let is_spam = |row: &&LogRow| {
            Entry::parse(&row.value).is_ok_and(|Entry { at, way, stanza, .. }| {
                let is_message = matches!(way, Way::In(_)) && !stanza.is_error();
                is_message && at >= order.since && stanza.from().is_some_and(is_sender)
            })
        };
        let spam =
            |rows: &[LogRow]| rows.iter().filter(is_spam).map(|row| row.id).collect::<BTreeSet<LogId>>();
        let undelivered: BTreeSet<LogId> = self.inbox.undelivered().collect();
        let (kept, open) = (spam(archived), spam(open));
        let has_request =
            |user: &Self| user.roster.get(sender).is_some_and(|item| item.more.request.is_some());
        let purged = Purged {
            waiting: open.intersection(&undelivered).count() as u64,
            archived: kept.difference(&undelivered).count() as u64,
            requests: u64::from(order.before.is_none() && has_request(self)),
            is_sole_owner: false,
            next: next_after(archived),
        };
        if order.is_dry {
            return purged;
        }
        for id in open.intersection(&undelivered).chain(&kept).copied() {
            self.inbox.forget(id);
            effects.remove(id);
        }
        if purged.waiting > 0 {
            self.withdraw_unacknowledged(|_, it| it.kind() == Kind::Message && is_from(it, sender), effects);
        }
        if let Some(item) = self.roster.get(sender).filter(|_| purged.requests > 0).map(|item| item.own()) {
            // RFC 6121 3.3.3: as if the sender had withdrawn the request.
            let change = item.subscription.inbound(SubscriptionType::Unsubscribe);
            self.move_to(now, item, change.subscription, change.push, effects);
        }
        purged
    }

    /// Drops the account's messages since this time that wait for other servers. Their sender gets no error.
    pub(super) fn withhold(&mut self, now: Now, since: u64, is_dry: bool, effects: &mut Effects) -> Withheld {
        let (mut dropped, mut domains, mut under_way) = (Vec::new(), BTreeSet::new(), 0);
        for sending in self.mail.sending().filter(|sending| sending.refusal.is_none()) {
            let is_of_client = sending.stanza.from().is_some_and(|from| !from.is_bare());
            match sending.target {
                Key::Domain(domain) if is_of_client && sending.at >= since => {
                    dropped.push(sending.id);
                    domains.insert(domain.to_string());
                }
                Key::Domain(_) => {}
                _ => under_way += 1,
            }
        }
        if !is_dry {
            self.settled.extend(dropped.iter().filter_map(|id| self.mail.withdraw(*id)));
            self.write_settled(now, effects);
        }
        Withheld { dropped: dropped.len() as u64, domains, under_way }
    }
}

/// True if a message is from this person, or is a copy of such a message.
fn is_from(message: &Stanza, sender: &BareJid) -> bool {
    let copied = copied_sender(message);
    message.from().into_iter().chain(&copied).any(|from| from.bare() == sender.as_str())
}
