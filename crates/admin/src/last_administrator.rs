//! Keeps operations from taking away the last account that can administer the whole server.
//!
//! Only an active account with an unlimited role counts. Tokens do not, because nobody may remember one.

use stentor_xmpp::BareJid;
use tokio::sync::MutexGuard;

use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{AdminContext, Caller, CallerIdentity, ControlError, OperationResult};

/// The accounts whose access or role an operation ends.
#[derive(Clone, Copy)]
pub(crate) enum AffectedAccounts<'a> {
    Account(&'a BareJid),
    Domain(&'a str),
}

impl AffectedAccounts<'_> {
    fn contains(self, jid: &BareJid) -> bool {
        match self {
            Self::Account(account) => account == jid,
            Self::Domain(domain) => domain == jid.domain(),
        }
    }
}

impl AdminContext {
    /// Refuses an operation that would leave the server without an administrator, unless it is forced. The operator
    /// at the command line is exempt, because they can appoint another at any time, and their scripts must keep working.
    ///
    /// The caller holds the returned guard until its change is done. The guard orders the operations of this member only.
    pub(crate) async fn protect_last_administrator(
        &self,
        caller: &Caller,
        affected: AffectedAccounts<'_>,
        is_forced: bool,
    ) -> OperationResult<Option<MutexGuard<'_, ()>>> {
        if is_forced || caller.identity == CallerIdentity::Operator {
            return Ok(None);
        }
        let administrator = match affected {
            AffectedAccounts::Account(jid) => self.is_server_administrator(jid).await?.then(|| jid.clone()),
            AffectedAccounts::Domain(domain) => self.find_server_administrator(Some(domain), None).await?,
        };
        let Some(administrator) = administrator else { return Ok(None) };
        let guard = self.quotas.administrators_lock.lock().await;
        if self.find_server_administrator(None, Some(affected)).await?.is_none() {
            return Err(ControlError::refused(format!(
                "{administrator} is the last administrator of this server; give another account the role administer \
                 first, or use the option force"
            )));
        }
        Ok(Some(guard))
    }

    async fn is_server_administrator(&self, jid: &BareJid) -> OperationResult<bool> {
        let is_unlimited = self.role_grant(jid).await?.is_some_and(|grant| grant.is_unlimited());
        Ok(is_unlimited && self.active_generation(jid).await?.is_some())
    }

    /// Finds an administrator of the whole server among the accounts of one domain, or of all domains.
    async fn find_server_administrator(
        &self,
        domain: Option<&str>,
        except: Option<AffectedAccounts<'_>>,
    ) -> OperationResult<Option<BareJid>> {
        let mut after = None;
        loop {
            let mut page = self.administrators(domain, after.as_ref(), CONTROL_PAGE_ENTRIES_MAX).await?;
            for jid in &page {
                let is_excluded = except.is_some_and(|affected| affected.contains(jid));
                if !is_excluded && self.is_server_administrator(jid).await? {
                    return Ok(Some(jid.clone()));
                }
            }
            if page.len() < CONTROL_PAGE_ENTRIES_MAX {
                return Ok(None);
            }
            after = page.pop();
        }
    }
}
