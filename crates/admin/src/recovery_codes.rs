//! Recovery codes, each of which replaces the code of an authenticator app once.
//!
//! Each code has a registry record that is named by its digest. Using the code takes the record, so only one of several
//! logins on any members succeeds. A code has 80 random bits, so its digest needs no slow hash.

use data_encoding::BASE32_NOPAD;
use serde::{Deserialize, Serialize};
use stentor_engine::CommandReply;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;

use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, RECOVERY_CODE_COUNT};
use crate::registry::{VERSION, decode};
use crate::tokens::digest;
use crate::{AdminContext, ControlError, OperationResult};

const CODE_BYTES: usize = 10;

#[derive(Serialize, Deserialize)]
struct RecoveryCodeRecord {
    v: u8,
    /// When the second factor was set up. The code is not valid for a later factor, or a later account.
    factor_since: u64,
}

fn record_prefix(jid: &BareJid) -> String {
    format!("recovery-code {}", digest(jid.as_str()))
}

/// The name of a code's record. Case, blanks and hyphens in the code do not matter.
fn record_name(jid: &BareJid, code: &str) -> String {
    let characters: String = code.chars().filter(char::is_ascii_alphanumeric).collect();
    format!("{} {}", record_prefix(jid), digest(&characters.to_ascii_lowercase()))
}

/// A random code, in groups of four characters.
fn new_code() -> OperationResult<String> {
    let mut bytes = [0; CODE_BYTES];
    getrandom::fill(&mut bytes).map_err(ControlError::unexpected)?;
    let characters = BASE32_NOPAD.encode(&bytes).to_ascii_lowercase();
    let groups: Vec<_> = characters.as_bytes().chunks(4).map(String::from_utf8_lossy).collect();
    Ok(groups.join("-"))
}

impl AdminContext {
    /// Replaces the recovery codes of an account, and returns the new ones. They cannot be read again.
    ///
    /// # Errors
    /// The account has no second factor, or the store did not respond.
    pub async fn create_recovery_codes(&self, jid: &BareJid) -> OperationResult<Vec<String>> {
        let factor_since = self.second_factor_since(jid).await?.ok_or_else(|| {
            ControlError::not_found(format!("{jid} has no second factor; set one up in the console first"))
        })?;
        let codes = (0..RECOVERY_CODE_COUNT).map(|_| new_code()).collect::<OperationResult<Vec<_>>>()?;
        let value = serde_json::json!(RecoveryCodeRecord { v: VERSION, factor_since }).to_string();
        let deleted = self.recovery_code_records(jid).await?.into_iter().map(|name| (name, None));
        let written = codes.iter().map(|code| (record_name(jid, code), Some(value.clone())));
        let records = deleted.chain(written).collect();
        self.update_registry(RegistryRequest::Write(records)).await?;
        Ok(codes)
    }

    /// The number of an account's unused recovery codes.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn recovery_codes_left(&self, jid: &BareJid) -> OperationResult<usize> {
        let factor_since = self.second_factor_since(jid).await?;
        let records = self.registry_records(&record_prefix(jid), "", CONTROL_PAGE_ENTRIES_MAX).await?;
        let codes =
            records.iter().filter_map(|record| decode::<RecoveryCodeRecord>(&record.key, &record.value));
        Ok(codes.filter(|code| Some(code.factor_since) == factor_since).count())
    }

    /// Uses up a recovery code of the factor that was set up at `factor_since`. False if there is no such code.
    pub(crate) async fn use_recovery_code(
        &self,
        jid: &BareJid,
        factor_since: u64,
        typed: &str,
    ) -> OperationResult<bool> {
        let name = record_name(jid, typed);
        let record = self.registry_record::<RecoveryCodeRecord>(&name).await?;
        if record.is_none_or(|record| record.factor_since != factor_since) {
            return Ok(false);
        }
        Ok(self.update_registry(RegistryRequest::Take(vec![name])).await? == CommandReply::Done)
    }

    /// The names of the records of an account's recovery codes.
    pub(crate) async fn recovery_code_records(&self, jid: &BareJid) -> OperationResult<Vec<String>> {
        let records = self.registry_records(&record_prefix(jid), "", CONTROL_PAGE_ENTRIES_MAX).await?;
        Ok(records.iter().map(|record| record.key.to_string()).collect())
    }
}
