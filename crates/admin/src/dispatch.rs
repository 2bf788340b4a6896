//! The single entry point of every operation: rights, format level, timeout and audit log.

use futures_util::future::try_join_all;
use serde_json::Value;
use stentor_xmpp::BareJid;
use tokio::time::timeout;

use crate::audit::PendingAudit;
use crate::entry::ErasedOperation;
use crate::limits::WALK_PAGE_SIZE;
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, ControlErrorKind, Operation,
    OperationEffect, OperationEntry, OperationMetadata, OperationResult, OperationTarget, audit,
};

impl AdminContext {
    /// Calls an operation by its name. Once it has begun, it runs to its end even if this future is dropped.
    ///
    /// # Errors
    /// The operation is unknown, the input or the caller is refused, or the operation has failed.
    pub async fn dispatch(&self, caller: &Caller, name: &str, input: Value) -> OperationResult<Value> {
        let entry = OperationEntry::find(name)?;
        let metadata = &entry.metadata;
        caller.require_role(metadata)?;
        let call = (entry.parse)(input)?;
        let target = call.erased_target();
        self.authorize(metadata, caller, &target).await?;
        let context = self.clone();
        let caller = caller.clone();
        let running = tokio::spawn(async move { context.execute(metadata, &caller, call, target).await });
        running.await.map_err(|_| ControlError::failed())?
    }

    /// Calls an operation as [`Self::dispatch`] does, with types instead of JSON.
    ///
    /// # Errors
    /// The input or the caller is refused, or the operation has failed.
    pub async fn call<O: Operation>(&self, caller: &Caller, operation: O) -> OperationResult<O::Output> {
        let input = serde_json::to_value(operation).map_err(ControlError::unexpected)?;
        serde_json::from_value(self.dispatch(caller, O::METADATA.name, input).await?)
            .map_err(ControlError::unexpected)
    }

    /// Checks the caller's domain and rank for an operation's target, and the format level.
    pub(crate) async fn authorize(
        &self,
        metadata: &OperationMetadata,
        caller: &Caller,
        target: &OperationTarget,
    ) -> OperationResult<()> {
        let refused = |error: &ControlError| audit::log_rejection(metadata, caller, error);
        self.check_domain(caller, target).inspect_err(refused)?;
        self.check_level(metadata)?;
        self.check_rank(metadata, caller, target).await.inspect_err(refused)
    }

    fn check_domain(&self, caller: &Caller, target: &OperationTarget) -> OperationResult<()> {
        let Some(own) = &caller.domain else { return Ok(()) };
        let is_own = |domain: &String| domain == own || self.host_of(domain).as_ref() == Some(own);
        if (target.is_filtered || !target.domains.is_empty()) && target.domains.iter().all(is_own) {
            return Ok(());
        }
        Err(ControlError::forbidden(format!(
            "your rights are limited to the domain {own}; ask an administrator of the whole server"
        )))
    }

    /// Checks that the caller has at least the rights of each affected account. Otherwise a domain's administrator
    /// could set the password of a server administrator, or a moderator could lock one out.
    async fn check_rank(
        &self,
        metadata: &OperationMetadata,
        caller: &Caller,
        target: &OperationTarget,
    ) -> OperationResult<()> {
        let is_owner = matches!(&caller.identity, CallerIdentity::Owner(own) if target.subjects.iter().all(|subject| subject == own));
        if metadata.effect == OperationEffect::Reads
            || is_owner
            || caller.has_rights(AdminRole::Administer, None)
        {
            return Ok(());
        }
        // A limited caller changes no account of another domain, and must not learn which of them have a role.
        let is_own = |jid: &&BareJid| caller.domain.as_ref().is_none_or(|own| own == jid.domain());
        for batch in target.subjects.chunks(WALK_PAGE_SIZE) {
            try_join_all(
                batch.iter().filter(is_own).map(|subject| self.require_rights_over(caller, subject)),
            )
            .await?;
        }
        Ok(())
    }

    /// Refuses a caller who has fewer rights than this account.
    ///
    /// # Errors
    /// The account has rights that the caller lacks, or the store has not responded.
    pub async fn require_rights_over(&self, caller: &Caller, subject: &BareJid) -> OperationResult<()> {
        match self.role_grant(subject).await? {
            Some(grant) if !caller.has_rights(grant.role, grant.scope.domain.as_deref()) => {
                Err(ControlError::forbidden(format!(
                    "{subject} has rights that you do not have; ask an administrator who has those rights"
                )))
            }
            _ => Ok(()),
        }
    }

    fn check_level(&self, metadata: &OperationMetadata) -> OperationResult<()> {
        let Some(change) = metadata.waits_for else { return Ok(()) };
        let what = format!("`{}`", metadata.command());
        self.administration.level().require(change, what).map_err(ControlError::not_configured)
    }

    async fn execute(
        &self,
        metadata: &OperationMetadata,
        caller: &Caller,
        operation: Box<dyn ErasedOperation>,
        target: OperationTarget,
    ) -> OperationResult<Value> {
        let audit = PendingAudit::begin(self, metadata, caller, target).await?;
        let revocations = self.revocations.count();
        let result = timeout(metadata.timeout, operation.start(self, caller)).await.unwrap_or_else(|_| {
            let message = format!(
                "the operation timed out after {} seconds and may still complete; check its result \
                 before you try again",
                metadata.timeout.as_secs()
            );
            Err(ControlError::new(ControlErrorKind::TimedOut, message))
        });
        if metadata.effect != OperationEffect::Reads && self.revocations.count() != revocations {
            self.revocations.flush().await;
        }
        if let Some(audit) = audit {
            self.monitor.invalidate_alerts();
            audit.finish(result.as_ref().map(|(_, audited)| audited.clone()).map_err(Clone::clone)).await;
        }
        result.map(|(output, _)| output)
    }
}
