//! Ends the sessions of people whom their provider has disabled. Each member does so for the accounts that it serves, so
//! the cost follows the number of people who are online. An outage ends no session.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use stentor_engine::{Command, Key, Reply};
use stentor_logins::{Jwt, Provider, Standing, Steps};
use stentor_xmpp::{BareJid, is_guest};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::login::lapsed_before;
use super::{Gate, Outcome, Owner, Providers};
use crate::job::Job;
use crate::limits::{
    ALL_DISABLED_MIN, RECHECK_FAILURES_MAX, RECHECK_LISTING_TIME, RECHECK_PAGE, RECHECKED_AT_ONCE,
};
use crate::{Answer, Context, ControlError};

/// The job that asks one provider about its people.
struct Recheck {
    context: Context,
    owner: Owner,
    gate: Arc<Gate>,
    /// The beginning of the next round.
    due: Instant,
}

impl Context {
    /// Keeps a job running for each provider. A reload begins new rounds.
    pub(crate) async fn recheck_logins(&self) {
        let mut tables = self.providers.table.subscribe();
        let start = |(owner, gate): (&Owner, &Arc<Gate>)| {
            let (context, name) = (self.clone(), format!("logins of {}", owner.name()));
            let (owner, gate) = (owner.clone(), Arc::clone(gate));
            let job = Recheck { context: self.clone(), owner, gate, due: Instant::now() };
            async move { context.run(&name, None, job).await }
        };
        loop {
            let _running: JoinSet<()> = tables.borrow_and_update().0.iter().map(start).collect();
            // The sender exists as long as the context.
            let _ = tables.changed().await;
        }
    }
}

impl Providers {
    /// The loaded accounts of a provider. They include all that have a session here. Providers that are due together
    /// share one listing.
    async fn loaded(&self, owner: &Owner) -> Vec<BareJid> {
        let mut listing = self.listing.lock().await;
        let (listed, found) = &mut *listing;
        if listed.elapsed() > RECHECK_LISTING_TIME || !found.contains_key(owner) {
            *found = self.table.borrow().0.keys().map(|owner| (owner.clone(), Vec::new())).collect();
            let (hosts, mut after, mut has_more) = (self.administration.hosts(), None, true);
            while has_more {
                let page = self.administration.loaded(after, RECHECK_PAGE).await;
                (after, has_more) = (page.last().cloned(), page.len() == RECHECK_PAGE);
                for jid in page.into_iter().filter(|jid| jid.local().is_some() && !is_guest(jid)) {
                    let owner = hosts.domains.host(jid.domain()).map(|served| Owner::of(served.host));
                    if let Some(accounts) = owner.and_then(|owner| found.get_mut(&owner)) {
                        accounts.push(jid);
                    }
                }
            }
            *listed = Instant::now();
        }
        found.remove(owner).unwrap_or_default()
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

impl Job for Recheck {
    async fn round(&mut self) -> Answer<Duration> {
        self.due = Instant::now() + self.gate.recheck;
        let Self { context, owner, gate, due } = &*self;
        let providers = &context.providers;
        let result = match &gate.provider {
            Provider::Ldap(ldap) => super::ldap::follow(context, owner, ldap).await,
            Provider::Jwt(jwt) => providers.end_lapsed(jwt, providers.loaded(owner).await).await,
            Provider::Http(_) => providers.ask_about_each(gate, providers.loaded(owner).await).await,
        };
        providers.count(if result.is_ok() { Outcome::Rechecked } else { Outcome::RecheckFailed });
        result.map(|()| *due - Instant::now()).map_err(ControlError::unavailable)
    }

    fn failed(&self, error: &ControlError, _: bool) -> Duration {
        let (provider, reason) = (self.owner.name(), &error.message);
        tracing::warn!(provider, reason, "could not find out whom a login provider has disabled");
        self.due - Instant::now()
    }
}
