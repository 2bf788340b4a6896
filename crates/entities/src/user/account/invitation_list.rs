//! Operators list and revoke the invitations of a host. They name an invitation by an id, since the host does not know
//! its token.

use super::invitation_records::{self as records, Invitation, List};
use crate::chores::{Invitations, Invited};
use crate::user::chores::with;
use crate::user::iq::{Answer, Next, Reply};
use stentor_engine::Rows;

/// The most invitations in a page, and in an order to revoke them.
const PAGE_MAX: u32 = 1_000;

impl Invitation {
    fn listed(&self) -> Invited {
        let text = |text: &Option<Box<str>>| text.as_deref().map(str::to_owned);
        Invited { id: self.id(), name: text(&self.name), contact: text(&self.contact), ends: self.ends }
    }
}

/// A page of the invitations that have not expired. Those of earlier versions are migrated first.
pub(crate) fn list_invitations(now: u64, contact: Option<String>, after: Option<String>, max: u32) -> Answer {
    let limit = max.clamp(1, PAGE_MAX);
    let list = contact.as_deref().map_or(List::Expiry, List::Contact);
    let queries = vec![list.query_valid(now, after.as_deref(), limit + 1), records::query_old()];
    let next: Next = Box::new(move |_, request, rows, effects| {
        if records::migrate(rows.last(), effects) {
            return list_invitations(request.now.unix, contact, after, limit);
        }
        let list = contact.as_deref().map_or(List::Expiry, List::Contact);
        let mut found = list.read(rows.first());
        let has_more = found.len() > limit as usize;
        found.truncate(limit as usize);
        let next = found.last().filter(|_| has_more).map(|last| list.position(last));
        with(&Invitations { entries: found.iter().map(Invitation::listed).collect(), next })
    });
    Ok(Reply::Ask(queries, next))
}

/// Removes the invitations with these ids.
pub(crate) fn revoke_invitations(ids: Vec<String>) -> Answer {
    let named = ids.iter().take(PAGE_MAX as usize).filter_map(|id| Invitation::query_id(id));
    let queries = named.chain([records::query_old()]).collect();
    let next: Next = Box::new(move |_, _, mut rows, effects| {
        if records::migrate(rows.pop().as_ref(), effects) {
            return revoke_invitations(ids);
        }
        let first = |rows: &Rows| match rows {
            Rows::Records(records) => crate::stored::read::<Invitation>(&records.first()?.value),
            _ => None,
        };
        let found: Vec<Invitation> = rows.iter().filter_map(first).collect();
        found.iter().for_each(|invitation| invitation.remove(effects));
        with(&Invitations { entries: found.iter().map(Invitation::listed).collect(), next: None })
    });
    Ok(Reply::Ask(queries, next))
}
