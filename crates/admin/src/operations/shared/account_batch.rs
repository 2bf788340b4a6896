//! The parts that all operations on a list of accounts share.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::audit::list_addresses;
use crate::cli::plural;
use crate::inputs::AccountJid;
use crate::limits::{BATCH_REASON_BYTES_MAX, CONCURRENT_ACCOUNT_CHANGES_MAX};
use crate::{Caller, CallerIdentity, ControlError, OperationResult, OperationTarget};

/// The result of an operation on a list of accounts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AccountBatchReport {
    /// The number of accounts that were changed.
    pub changed: usize,
    /// The number of invited people whose invitations were changed too. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invited: Option<usize>,
    /// The number of accounts that already were as requested.
    #[serde(default)]
    pub unchanged: usize,
    /// The accounts that could not be changed.
    pub skipped: Vec<SkippedAccount>,
    /// Consequences that the caller may not expect.
    pub warnings: Vec<String>,
}

/// An account that an operation could not change.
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
        let invited = match self.invited {
            Some(1) => " and 1 invited person".to_owned(),
            Some(count) => format!(" and {count} invited people"),
            None => String::new(),
        };
        let changed = format!("{verb} {}{invited}", plural(self.changed, "account"));
        let mut lines = vec![with_unchanged(changed, self.unchanged)];
        lines.extend(
            self.skipped.iter().map(|account| format!("skipped {}: {}", account.jid, account.reason)),
        );
        lines.extend(self.warnings.iter().cloned());
        lines
    }

    /// The failure of the operation, if it has skipped an account.
    pub(crate) fn failure(&self) -> Option<ControlError> {
        let count = self.skipped.len();
        (count > 0).then(|| ControlError::refused(format!("skipped {}", plural(count, "account"))))
    }
}

/// Adds the number of things that needed no change to the line that counts the changed ones.
pub(crate) fn with_unchanged(line: String, unchanged: usize) -> String {
    if unchanged == 0 { line } else { format!("{line}; {unchanged} needed no change") }
}

/// Checks the reason for a list of accounts. The input may be large, but each account stores the reason.
pub(crate) fn validate_reason(reason: Option<&str>) -> OperationResult<()> {
    if reason.is_some_and(|reason| reason.len() > BATCH_REASON_BYTES_MAX) {
        return Err(ControlError::bad_request(format!(
            "the reason can have at most {BATCH_REASON_BYTES_MAX} bytes"
        )));
    }
    Ok(())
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
    /// The number of those that already were as requested.
    pub(crate) unchanged: usize,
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
        Ok(Self { caller, accounts, unchanged: 0, skipped })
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
                        return Err(error.with_message(message));
                    }
                }
            }
            self.caller.report_progress(format!("{} of {}", outputs.len(), plural(all.len(), "account")));
        }
        Ok(outputs)
    }

    /// Runs the last [step](Self::step), which returns false for an account that already was as requested.
    ///
    /// # Errors
    /// The server or the store has failed.
    pub(crate) async fn change<F: Future<Output = OperationResult<bool>>>(
        &mut self,
        step: impl Fn(AccountJid) -> F,
    ) -> OperationResult<()> {
        self.unchanged = self.step(step).await?.into_iter().filter(|is_changed| !is_changed).count();
        Ok(())
    }

    /// The report. If the only account was refused, that is the operation's error.
    pub(crate) fn finish(self, warnings: Vec<String>) -> OperationResult<AccountBatchReport> {
        if let ([], [(_, error)]) = (self.accounts.as_slice(), self.skipped.as_slice()) {
            return Err(error.clone());
        }
        let skipped = self.skipped.into_iter();
        Ok(AccountBatchReport {
            changed: self.accounts.len() - self.unchanged,
            unchanged: self.unchanged,
            invited: None,
            skipped: skipped
                .map(|(jid, error)| SkippedAccount { jid: jid.to_string(), reason: error.to_string() })
                .collect(),
            warnings,
        })
    }
}
