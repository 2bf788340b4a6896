//! Requests to the groups of a host, for operations and for sessions that use an invitation.

use crate::Administration;
use stentor_engine::{Key, Rows};
use stentor_entities::groups::{self, Change, Edit, Person, Verdict, account_query, created_in};
use stentor_xmpp::BareJid;

/// Attempts to join a group. Its entity may be moving to another member.
const ATTEMPTS_MAX: usize = 3;

impl Administration {
    /// An account as a member of a group. `Ok(None)` if it does not exist.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn person(&self, account: &BareJid) -> Result<Option<Person>, &'static str> {
        let rows = self.read(Key::User(account.clone()), account_query()).await;
        if !matches!(rows[..], [Rows::Record(_), Rows::Record(_)]) {
            return Err("the store did not answer; try again");
        }
        let person = |(local, created): (&str, u64)| Person { local: local.to_owned(), created, name: None };
        Ok(account.local().zip(created_in(&rows)).map(person))
    }

    /// Adds an account to a group of its host, as an invitation names it. Returns false if that was refused, or has failed.
    pub async fn join_group(&self, account: &BareJid, group: &str) -> bool {
        let (id, created) = group.split_once('/').map_or((group, None), |(id, it)| (id, it.parse().ok()));
        for _ in 0..ATTEMPTS_MAX {
            let Ok(Some(person)) = self.person(account).await else { continue };
            let change =
                Change { id: id.to_owned(), is_directory: false, created, edit: Edit::Add(vec![person]) };
            let reply = self.ask(groups::key(account), change.command()).await;
            if let Some(verdict) = reply.as_ref().and_then(Verdict::of) {
                return matches!(verdict, Verdict::Stored(_));
            }
        }
        false
    }
}
