//! Ends the sessions of people whom their provider has disabled. Each member does so for the accounts that it serves, so
//! the cost follows the number of people who are online. An outage ends no session.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use stentor_engine::{Command, Key, Reply};
use stentor_logins::{Jwt, Provider, Standing, Steps};
use stentor_xmpp::BareJid;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::login::lapsed_before;
use super::{Gate, Outcome, Owner, ProviderTable, Providers};
use crate::Context;
use crate::limits::{ALL_DISABLED_MIN, RECHECK_FAILURES_MAX, RECHECK_PAGE, RECHECKED_AT_ONCE};

impl Providers {
    /// Runs until the future is dropped. A reload begins new rounds.
    pub async fn run(context: Context) {
        let mut tables = context.providers.table.subscribe();
        loop {
            let table = Arc::clone(&tables.borrow_and_update());
            tokio::select! {
                () = rounds(&context, &table) => {}
                // The sender exists as long as the context.
                _ = tables.changed() => {}
            }
        }
    }

    /// The loaded accounts of these providers. They include all that have a session here.
    async fn loaded(&self, owners: &[Owner]) -> HashMap<Owner, Vec<BareJid>> {
        let mut found: HashMap<_, _> = owners.iter().map(|owner| (owner.clone(), Vec::new())).collect();
        let (hosts, mut after) = (self.administration.hosts(), None);
        loop {
            let page = self.administration.loaded(after.take(), RECHECK_PAGE).await;
            after = page.last().filter(|_| page.len() == RECHECK_PAGE).cloned();
            for jid in page.into_iter().filter(|jid| jid.local().is_some() && !stentor_xmpp::is_guest(jid)) {
                let owner = hosts.domains.host(jid.domain()).map(|served| Owner::of(served.host));
                if let Some(accounts) = owner.and_then(|owner| found.get_mut(&owner)) {
                    accounts.push(jid);
                }
            }
            if after.is_none() {
                return found;
            }
        }
    }

    /// Also true if a stream waits to be resumed, or if the account does not answer.
    async fn has_sessions(&self, jid: &BareJid) -> bool {
        match self.administration.ask(Key::User(jid.clone()), Command::Sessions).await {
            Some(Reply::Sessions(sessions)) => !sessions.is_empty(),
            reply => reply != Some(Reply::NotFound),
        }
    }

    /// Nobody can ask the issuer of tokens about a person. But it gives no new token to one whom it has disabled.
    async fn end_lapsed(&self, jwt: &Jwt, accounts: Vec<BareJid>) -> Result<(), String> {
        // While the issuer is down, nobody could get a new token.
        jwt.refresh(&mut Steps::default()).await.map_err(|why| why.0)?;
        let before = lapsed_before(jwt);
        let lapse = |jid: BareJid| async move {
            if self.has_sessions(&jid).await { self.lapse(&jid, before).await } else { Ok(()) }
        };
        let results = stream::iter(accounts).map(lapse).buffer_unordered(RECHECKED_AT_ONCE);
        results.fold(Ok(()), |all, one| async { all.and(one) }).await.map_err(|error| error.message)
    }

    /// Asks about each account that has a session. Half of the calls stay free for logins.
    async fn ask_about_each(&self, gate: &Gate, accounts: Vec<BareJid>) -> Result<(), String> {
        let ask = |jid: BareJid| async move {
            let (user, mut steps) = (jid.local()?, Steps::default());
            self.has_sessions(&jid).await.then_some(())?;
            let standing = gate.standing(user, jid.domain(), &mut steps).await;
            Some((jid, standing))
        };
        let at_once = (gate.calls_max / 2).clamp(1, RECHECKED_AT_ONCE);
        let mut answers = stream::iter(accounts).map(ask).buffer_unordered(at_once);
        let (mut disabled, mut has_enabled, mut failures, mut result) = (Vec::new(), false, 0, Ok(()));
        while failures < RECHECK_FAILURES_MAX
            && let Some(answer) = answers.next().await
        {
            let Some((jid, standing)) = answer else { continue };
            failures = if standing.is_ok() { 0 } else { failures + 1 };
            match standing {
                Ok(Standing::Enabled(person)) => {
                    has_enabled = true;
                    // This notices a name that has passed to another person.
                    result = result.and(self.admit(&jid, &person).await.map(drop).map_err(|it| it.message));
                }
                Ok(Standing::Disabled(reason)) => disabled.push((jid, reason)),
                Ok(Standing::Unknown) => {}
                Err(why) => result = Err(why.0),
            }
        }
        drop(answers);
        if !has_enabled && disabled.len() >= ALL_DISABLED_MIN {
            return Err(format!(
                "the service knows none of {} people, so it may have lost its data",
                disabled.len()
            ));
        }
        for (jid, reason) in disabled {
            result = result.and(self.suspend(&jid, &reason).await.map_err(|error| error.message));
        }
        result
    }
}

/// Begins a round for each provider whose time has come, and whose last round has ended. It never returns.
async fn rounds(context: &Context, table: &ProviderTable) {
    let begun = Instant::now();
    let mut waiting: HashMap<Owner, Instant> = table.0.keys().map(|owner| (owner.clone(), begun)).collect();
    let (mut running, mut owners) = (JoinSet::new(), HashMap::new());
    loop {
        let next = waiting.values().min().copied();
        tokio::select! {
            () = sleep_until(next.unwrap_or(begun)), if next.is_some() => {
                let now = Instant::now();
                let due: Vec<_> = waiting.extract_if(|_, at| *at <= now).map(|(owner, _)| owner).collect();
                for (owner, accounts) in context.providers.loaded(&due).await {
                    let Some(gate) = table.0.get(&owner) else { continue };
                    let task = running.spawn(round(context.clone(), owner.clone(), Arc::clone(gate), accounts));
                    owners.insert(task.id(), (owner, now + gate.recheck));
                }
            }
            Some(ended) = running.join_next_with_id() => {
                waiting.extend(owners.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id)));
            }
            else => std::future::pending().await,
        }
    }
}

async fn round(context: Context, owner: Owner, gate: Arc<Gate>, accounts: Vec<BareJid>) {
    let providers = &context.providers;
    let result = match &gate.provider {
        Provider::Jwt(jwt) => providers.end_lapsed(jwt, accounts).await,
        Provider::Http(_) => providers.ask_about_each(&gate, accounts).await,
    };
    providers.count(if result.is_ok() { Outcome::Rechecked } else { Outcome::RecheckFailed });
    if let Err(reason) = result {
        tracing::warn!(
            provider = owner.name(),
            reason,
            "could not find out whom a login provider has disabled"
        );
    }
}
