//! The one way into every operation: rights, format level, time limit and audit log.

use futures_util::future::try_join_all;
use serde_json::Value;
use stentor_xmpp::BareJid;
use tokio::time::timeout;

use crate::audit::Audit;
use crate::entry::Call;
use crate::limits::WALK_PAGE;
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Entry, Identity, Operation, Role,
    Target, audit,
};

impl Context {
    /// Calls an operation by its name. Once it has begun, it runs to its end even if this future is dropped.
    ///
    /// # Errors
    /// The operation is unknown, the input or the caller is refused, or the operation has failed.
    pub async fn dispatch(&self, caller: &Caller, name: &str, input: Value) -> Answer<Value> {
        let entry = Entry::named(name)?;
        let about = &entry.about;
        let refused = |error: &ControlError| audit::log_refusal(about, caller, error);
        caller.expect_role(about)?;
        let call = (entry.parse)(input)?;
        let target = call.touches();
        self.check_domain(caller, &target).inspect_err(refused)?;
        self.check_level(about)?;
        self.check_rank(about, caller, &target).await.inspect_err(refused)?;
        let (context, caller) = (self.clone(), caller.clone());
        let running = tokio::spawn(async move { context.carry_out(about, &caller, call, target).await });
        running.await.map_err(|_| ControlError::failed())?
    }

    /// Calls an operation as [`Self::dispatch`] does, with types instead of JSON.
    ///
    /// # Errors
    /// The same.
    pub async fn call<O: Operation>(&self, caller: &Caller, operation: O) -> Answer<O::Output> {
        let input = serde_json::to_value(operation).map_err(ControlError::fault)?;
        serde_json::from_value(self.dispatch(caller, O::ABOUT.name, input).await?)
            .map_err(ControlError::fault)
    }

    fn check_domain(&self, caller: &Caller, target: &Target) -> Answer<()> {
        let Some(own) = &caller.domain else { return Ok(()) };
        let is_own = |domain: &String| domain == own || self.host_of(domain).as_ref() == Some(own);
        if (target.is_filtered || !target.domains.is_empty()) && target.domains.iter().all(is_own) {
            return Ok(());
        }
        Err(ControlError::forbidden(format!("your rights are limited to the domain {own}")))
    }

    /// Otherwise a domain's administrator could set the password of the server's, or a moderator lock one out.
    async fn check_rank(&self, about: &About, caller: &Caller, target: &Target) -> Answer<()> {
        let is_owner =
            matches!(&caller.identity, Identity::Owner(own) if target.subjects.iter().all(|it| it == own));
        if about.effect == Effect::Reads || is_owner || caller.covers(Role::Administer, None) {
            return Ok(());
        }
        // A limited caller changes no account of another domain, and must not learn which of them have a role.
        let is_own = |jid: &&BareJid| caller.domain.as_ref().is_none_or(|own| own == jid.domain());
        for some in target.subjects.chunks(WALK_PAGE) {
            try_join_all(some.iter().filter(is_own).map(|subject| self.expect_covered(caller, subject)))
                .await?;
        }
        Ok(())
    }

    async fn expect_covered(&self, caller: &Caller, subject: &BareJid) -> Answer<()> {
        match self.grant_of(subject).await? {
            Some(grant) if !caller.covers(grant.role, grant.domain.as_deref()) => {
                Err(ControlError::forbidden(format!("{subject} has rights that you do not have")))
            }
            _ => Ok(()),
        }
    }

    fn check_level(&self, about: &About) -> Answer<()> {
        let what = format!("`{}`", about.command());
        let needed = stentor_engine::FormatLevel::new(about.level);
        self.administration.level().require(needed, what).map_err(ControlError::not_configured)
    }

    async fn carry_out(
        &self,
        about: &About,
        caller: &Caller,
        call: Box<dyn Call>,
        target: Target,
    ) -> Answer<Value> {
        let audit = Audit::begin(self, about, caller, target).await?;
        let answer = timeout(about.time_limit, call.start(self, caller)).await.unwrap_or_else(|_| {
            let message = format!("not done after {} seconds", about.time_limit.as_secs());
            Err(ControlError::new(ControlErrorKind::TimedOut, message))
        });
        if let Some(audit) = audit {
            self.monitor.forget();
            audit.end(answer.as_ref().map(|(_, created)| created.clone()).map_err(Clone::clone)).await;
        }
        answer.map(|(output, _)| output)
    }
}
