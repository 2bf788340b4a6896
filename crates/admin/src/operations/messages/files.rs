//! `stentor file`: lists and deletes uploaded files, in a folder or in a bucket.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::admin_tasks::format_timestamp;
use stentor_http::{UploadAdmin, UploadAdminError, UploadedFile, stored_file_name};
use stentor_xmpp::BareJid;

use super::space::size;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, text_input};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::revocations::Revocation;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage,
};

/// The name of an uploaded file. A link is read as the name in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadName(pub(crate) String);

impl FromStr for UploadName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let mut names = text.rsplit("/upload/").filter_map(|rest| rest.split('/').next());
        names
            .find(|name| name.len() == 32 && is_url_safe(name))
            .or_else(|| imported_slot(text))
            .map(|slot| Self(stored_file_name(slot)))
            .ok_or("specify the file's URL, or its 32-character id")
    }
}

fn is_url_safe(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// The random part of the URL that an imported file had at its old server: `SCHEME://HOST/PATH/RANDOM/NAME`.
fn imported_slot(url: &str) -> Option<&str> {
    let (_, location) = url.split(['?', '#']).next()?.split_once("://")?;
    let segments: Vec<&str> = location.split('/').collect();
    match segments.as_slice() {
        [_host, _path, .., slot, _name] if slot.len() >= 8 && is_url_safe(slot) => Some(*slot),
        _ => None,
    }
}

impl fmt::Display for UploadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

text_input!(UploadName, "FileName", "upload", "0123456789abcdefghijklmnopqrstuv");

/// The uploaded files.
pub(crate) fn uploaded_files(context: &AdminContext) -> OperationResult<&UploadAdmin> {
    let message = "file uploads are unavailable, because this server has no web port: set web.listen, or check \
         the log for why the port could not be opened";
    context.files.as_ref().ok_or_else(|| ControlError::not_configured(message))
}

/// Deletes an account's files since a time, or only counts them. Returns their number and size.
pub(crate) async fn delete_since(
    context: &AdminContext,
    account: &BareJid,
    since: Duration,
    is_dry_run: bool,
) -> OperationResult<(u64, u64)> {
    let Ok(files) = uploaded_files(context) else { return Ok((0, 0)) };
    let found = match is_dry_run {
        true => files.list(account.to_string()).await,
        false => files.delete_since(account.to_string(), since).await,
    };
    let found = found.or_else(|error| {
        if matches!(error, UploadAdminError::Disabled) { Ok(Vec::new()) } else { Err(error) }
    })?;
    if !is_dry_run {
        for file in &found {
            context.revocations.record(Revocation::File { name: file.name.clone() });
        }
    }
    let meant = found.iter().filter(|file| file.time >= since);
    Ok(meant.fold((0, 0), |(count, bytes), file| (count + 1, bytes + file.bytes)))
}

/// An uploaded file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileEntry {
    /// The part of the file's URL after `/upload/`. Anybody who knows it can download the file.
    pub name: String,
    /// The original file name, if known.
    #[serde(default)]
    pub file_name: Option<String>,
    /// The account that uploaded the file. It is empty for a file that was copied into the storage by hand.
    pub account: String,
    /// The file's size in bytes.
    pub bytes: u64,
    /// When the file was uploaded.
    pub time: String,
    /// True if the file was deleted, but its bucket keeps it as an old version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_version_kept: bool,
}

impl From<UploadedFile> for FileEntry {
    fn from(UploadedFile { account, name, bytes, time }: UploadedFile) -> Self {
        Self {
            name,
            file_name: None,
            account,
            bytes,
            time: format_timestamp(time.as_millis() as u64),
            is_version_kept: false,
        }
    }
}

/// List the files that an account has uploaded
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListFiles {
    /// The account's address
    pub jid: AccountJid,
    /// The last name of the previous page
    #[arg(skip)]
    pub after: Option<UploadName>,
}

impl Operation for ListFiles {
    const METADATA: OperationMetadata =
        OperationMetadata::new("file.list", AdminRole::Administer, OperationEffect::Discloses);
    type Output = ResultPage<FileEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        context.require_served(self.jid.domain())?;
        let mut files = uploaded_files(context)?.list(self.jid.to_string()).await?;
        files.retain(|file| self.after.as_ref().is_none_or(|after| file.name > after.0));
        files.sort_by(|one, other| one.name.cmp(&other.name));
        let has_more = files.len() > CONTROL_PAGE_ENTRIES_MAX;
        let mut names = uploaded_files(context)?.file_names(self.jid.to_string()).await?;
        let entry = |file: UploadedFile| FileEntry { file_name: names.remove(&file.name), ..file.into() };
        Ok(ResultPage::new(files.into_iter().take(CONTROL_PAGE_ENTRIES_MAX).map(entry).collect(), has_more))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let mut rows: Vec<_> = page
            .entries
            .iter()
            .map(|file| {
                vec![
                    file.time.clone(),
                    file.name.clone(),
                    size(file.bytes),
                    file.file_name.clone().unwrap_or_default(),
                ]
            })
            .collect();
        rows.sort();
        table(&["UPLOADED", "ID", "SIZE", "FILE NAME"], &rows)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, |list, last| list.after = last.name.parse().ok())
    }
}

/// Delete one uploaded file, and show who uploaded it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteFile {
    /// The file's URL, or its 32-character id
    #[arg(allow_hyphen_values = true)]
    pub file: UploadName,
    /// Delete the file only if this account uploaded it
    #[arg(long)]
    pub account: Option<AccountJid>,
}

impl Operation for DeleteFile {
    const METADATA: OperationMetadata =
        OperationMetadata::new("file.delete", AdminRole::Moderate, OperationEffect::Destroys).long_running();
    type Output = FileEntry;

    /// The whole name would let a reader of the audit log download a file that was not deleted.
    fn target(&self) -> OperationTarget {
        let target =
            self.account.as_deref().map_or_else(|| OperationTarget::filtered(None), OperationTarget::account);
        target.detail(format!("{:.8}", self.file.0))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<FileEntry> {
        let name = self.file.0;
        let account = self.account.map(|account| account.to_string());
        let whose: String = account.iter().map(|account| format!(" of {account}")).collect();
        let mut deleted =
            uploaded_files(context)?.delete(name.clone(), account, caller.domain.clone()).await?;
        if !deleted.files.is_empty() {
            context.revocations.record(Revocation::File { name });
        }
        let entry =
            |file: UploadedFile| FileEntry { is_version_kept: deleted.are_versions_kept, ..file.into() };
        deleted.files.pop().map(entry).ok_or_else(|| {
            ControlError::not_found(format!(
                "there is no such file{whose}; it may have expired or been deleted"
            ))
        })
    }

    fn format_output(
        &self,
        FileEntry { account, bytes, time, is_version_kept, .. }: &FileEntry,
    ) -> Vec<String> {
        let account = if account.is_empty() { "an unknown account" } else { account };
        let mut lines =
            vec![format!("deleted a file of {}, which {account} uploaded at {time}", size(*bytes))];
        if *is_version_kept {
            lines
                .push("the bucket keeps it as an old version; see the setting s3.delete_versions".to_owned());
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_read_as_names() {
        let name = "-123456789abcdefghijklmnopqrst_v";
        let check = |text: &str, is_found: bool| {
            assert_eq!(
                text.replace("NAME", name).parse().ok(),
                is_found.then(|| UploadName(name.to_owned())),
                "{text}"
            );
        };
        check("NAME", true);
        check("https://example.org:5443/upload/NAME/cat.jpg", true);
        check("aesgcm://example.org/chat/upload/NAME/upload/a.jpg#0123", true);
        for text in ["", "NAMEx", "../NAME", "https://example.org/NAME/a.jpg"] {
            check(text, false);
        }
    }

    #[test]
    fn old_links_are_read_as_the_names_of_imported_files() {
        for link in [
            "https://upload.example.org/file_share/old-random/a.png",
            "aesgcm://example.org:5443/upload/juliet/old-random/a.png#0123",
        ] {
            assert_eq!(link.parse(), Ok(UploadName(stored_file_name("old-random"))), "{link}");
        }
    }
}
