//! The parts that all operations on a list of accounts share.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::audit::list_addresses;
use crate::cli::{CliError, plural};
use crate::inputs::AccountJid;
use crate::limits::CONCURRENT_ACCOUNT_CHANGES_MAX;
use crate::{Caller, CallerIdentity, ControlError, ControlErrorKind, OperationResult, OperationTarget};

/// The result of an operation on a list of accounts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AccountBatchReport {
    /// The number of accounts that are now as requested.
    pub changed: usize,
    /// The accounts that were left as they are.
    pub skipped: Vec<SkippedAccount>,
    /// Consequences that the caller may not expect.
    pub warnings: Vec<String>,
}

/// An account that an operation has left as it is.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SkippedAccount {
    /// The account's address.
    pub jid: String,
    /// The reason.
    pub reason: String,
}

impl AccountBatchReport {
    /// The report for people. `verb` says what was done, such as `disabled`.
    pub(crate) fn lines(&self, verb: &str) -> Vec<String> {
        let mut lines = vec![format!("{verb} {}", plural(self.changed, "account"))];
        lines.extend(
            self.skipped.iter().map(|account| format!("skipped {}: {}", account.jid, account.reason)),
        );
        lines.extend(self.warnings.iter().cloned());
        lines
    }

    /// The end of a command, which fails if an account was skipped.
    pub(crate) fn exit_status(&self) -> Result<(), CliError> {
        match self.skipped.len() {
            0 => Ok(()),
            count => {
                Err(CliError::new(ControlErrorKind::Refused, format!("skipped {}", plural(count, "account"))))
            }
        }
    }
}

/// The target of an operation on these accounts.
pub(crate) fn accounts_target(accounts: &[AccountJid]) -> OperationTarget {
    if let [only] = accounts {
        return OperationTarget::account(only);
    }
    let domains: BTreeSet<&str> = accounts.iter().map(|account| account.domain()).collect();
    let addresses: Vec<&str> = accounts.iter().map(|account| account.as_str()).collect();
    let target = domains.into_iter().fold(OperationTarget::server(), OperationTarget::with_domain);
    target.with_subjects(accounts.iter().map(|account| &account.0)).detail(list_addresses(&addresses))
}

/// The accounts of an operation, which takes them through one or more steps.
pub(crate) struct AccountBatch<'a> {
    caller: &'a Caller,
    /// The accounts that have passed all steps so far, each once.
    pub(crate) accounts: Vec<AccountJid>,
    skipped: Vec<(AccountJid, ControlError)>,
}

impl<'a> AccountBatch<'a> {
    /// Skips the caller's own account among several, so that nobody is locked out by selecting everybody.
    pub(crate) fn new(caller: &'a Caller, mut accounts: Vec<AccountJid>) -> OperationResult<Self> {
        if accounts.is_empty() {
            return Err(ControlError::bad_request("specify at least one account"));
        }
        accounts.sort_by(|one, other| one.as_str().cmp(other.as_str()));
        accounts.dedup();
        let mut skipped = Vec::new();
        if let CallerIdentity::Account(own) = &caller.identity
            && accounts.len() > 1
            && let Some(index) = accounts.iter().position(|account| account.0 == *own)
        {
            skipped.push((accounts.remove(index), ControlError::refused("it is your own account")));
        }
        Ok(Self { caller, accounts, skipped })
    }

    /// Runs a step for each account, and returns its outputs. An account that is refused is skipped from then on.
    ///
    /// # Errors
    /// The server or the store has failed.
    pub(crate) async fn step<T, F: Future<Output = OperationResult<T>>>(
        &mut self,
        step: impl Fn(AccountJid) -> F,
    ) -> OperationResult<Vec<T>> {
        let all = std::mem::take(&mut self.accounts);
        let mut outputs = Vec::new();
        for batch in all.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
            let running: Vec<F> = batch.iter().cloned().map(&step).collect();
            for (account, result) in batch.iter().zip(join_all(running).await) {
                match result {
                    Ok(output) => {
                        outputs.push(output);
                        self.accounts.push(account.clone());
                    }
                    Err(error) if error.http_status() < 500 => self.skipped.push((account.clone(), error)),
                    Err(error) => {
                        let message = format!(
                            "{account}: {error}. Repeat the request to finish the remaining accounts"
                        );
                        return Err(ControlError { message, ..error });
                    }
                }
            }
            self.caller.report_progress(format!("{} of {}", outputs.len(), plural(all.len(), "account")));
        }
        Ok(outputs)
    }

    /// The report. If the only account was refused, that is the operation's error.
    pub(crate) fn finish(self, warnings: Vec<String>) -> OperationResult<AccountBatchReport> {
        if let ([], [(_, error)]) = (self.accounts.as_slice(), self.skipped.as_slice()) {
            return Err(error.clone());
        }
        let skipped = self.skipped.into_iter();
        Ok(AccountBatchReport {
            changed: self.accounts.len(),
            skipped: skipped
                .map(|(jid, error)| SkippedAccount { jid: jid.to_string(), reason: error.message })
                .collect(),
            warnings,
        })
    }
}
