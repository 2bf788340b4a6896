//! The step of `stentor restore` that keeps the revocations which are newer than the backup.

use std::path::Path;

use stentor_admin::cli::{CliError, CliOutput};
use stentor_admin::revocations::{RestorePlan, RevocationJournal};
use stentor_auth::ServerSecret;
use stentor_config::Config;
use stentor_engine::FormatChange;

use super::restore::{self, chown_like, unavailable};

/// Stores in the restored store what the server has to repeat at its start. Returns a sentence about each revocation.
pub(super) fn keep(
    config: &Config,
    backup: &Path,
    undoes_revocations: bool,
    output: &CliOutput,
) -> Result<Vec<String>, CliError> {
    // Without a secret no server has run here, and there is no journal.
    let secret = restore::stored_secret(config)?.map_or([0; 32], |secret| secret.0);
    let mut journal = RevocationJournal::new(ServerSecret::new(secret), &config.data);
    let folders: Vec<&Path> = config.backup_folder().into_iter().chain(backup.parent()).collect();
    let origin = backup.file_name().unwrap_or_default().to_string_lossy();
    let store = restore::open(config)?;
    let written = actix_rt::System::new().block_on(async {
        let mut plan = RestorePlan::new(&store, &journal, &folders).await?;
        if undoes_revocations {
            plan.keep_nothing();
        }
        plan.write_to(&store, &origin).await.map(|()| plan)
    });
    let level = store.format().level();
    store.close();
    if config.store.embedded().is_some() {
        // Opening the store creates new files.
        chown_like(&config.store.path, &config.data)?;
    }
    let plan = written.map_err(|error| unavailable(&error))?;
    if !level.map_err(|error| unavailable(&error))?.allows(FormatChange::RevocationLog) {
        output.print_warning(
            "this backup is from before the upgrade to 0.6.0 was finished. Deletions, erasures, bans and suspensions \
             that an earlier version has made since are undone. If you have a later backup, `stentor restore BACKUP \
             --list-undone LATER` lists the commands that repeat them",
            None,
        );
    }
    for problem in &plan.warnings {
        output.print_warning(&format!("some revocations may not be kept: {problem}"), None);
    }
    // The entries may be from a copy. Without a data folder, nobody has said which user is to own one.
    if config.data.is_dir() {
        plan.save_entries(&mut journal).map_err(|error| CliError::for_file(&journal.path(), &error))?;
        chown_like(&journal.path(), &config.data)?;
    }
    Ok(plan.kept())
}

/// The result of a restore for people: its `summary`, and what it has kept.
pub(super) fn lines(summary: String, kept: &[String]) -> Vec<String> {
    let mut lines = vec![summary];
    if !kept.is_empty() {
        lines.push("kept from after the backup:".to_owned());
        lines.extend(kept.iter().map(|sentence| format!("  {sentence}")));
    }
    lines
}
