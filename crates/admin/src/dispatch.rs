//! The one way into every operation: rights, format level, time limit and audit log.

use serde_json::Value;
use tokio::time::timeout;

use crate::entry::Call;
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Entry, Identity, Operation,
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
        check_role(about, caller).inspect_err(refused)?;
        let call = (entry.parse)(input).map_err(ControlError::bad_request)?;
        let target = call.touches();
        self.check_domain(caller, &target).inspect_err(refused)?;
        self.check_level(about)?;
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

    fn check_level(&self, about: &About) -> Answer<()> {
        let (needed, level) = (about.level, self.level());
        if needed <= level {
            return Ok(());
        }
        Err(ControlError::not_configured(format!(
            "`{}` needs format level {needed}, but the data still has level {level}: finish the upgrade first",
            about.command()
        )))
    }

    async fn carry_out(
        &self,
        about: &About,
        caller: &Caller,
        call: Box<dyn Call>,
        target: Target,
    ) -> Answer<Value> {
        let is_local = caller.identity == Identity::Operator;
        let is_audited = about.effect != Effect::Reads && !(is_local && target.is_continued);
        let answer = timeout(about.time_limit, call.start(self, caller)).await.unwrap_or_else(|_| {
            let message = format!("not done after {} seconds", about.time_limit.as_secs());
            Err(ControlError::new(ControlErrorKind::TimedOut, message))
        });
        if is_audited {
            audit::log(about, caller, &target, answer.as_ref().map(|(_, created)| created.as_deref()));
        }
        answer.map(|(output, _)| output)
    }
}

fn check_role(about: &About, caller: &Caller) -> Answer<()> {
    if caller.may_call(about) {
        return Ok(());
    }
    let (command, needed, role) = (about.command(), about.role, caller.role);
    Err(ControlError::forbidden(match about.is_local {
        true => format!("`{command}` works only on the server's own machine"),
        false => format!("`{command}` needs the role {needed}, but you have the role {role}"),
    }))
}
