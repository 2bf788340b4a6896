//! Finds the deletions, erasures, bans and suspensions that the restore of a backup undoes, and words them as commands.
//!
//! It compares the backup with a later one, so it needs no server, and works for each storage engine. The stored state says
//! who is concerned. So a ban that was lifted again is not repeated, and it does not matter how the change was made. The
//! audit log only adds the options of a ban or a deletion, which leave no other trace.

mod sanctions;

use std::collections::BTreeSet;
use std::io::BufRead;

use serde::Serialize;
use stentor_entity_core::HostRules;
use stentor_entity_core::account_model::{DisableCause, DisabledRecord, Disabling};
use stentor_store::RestoreError;

use crate::operations::people::ban::BanAddress;
use crate::operations::people::users::RemoveUser;
use sanctions::{AuditedCall, StoredSanctions};

/// The sanctions in a later backup, which an earlier one is compared with.
pub struct LaterSanctions(StoredSanctions);

/// The arguments of one `stentor` command.
pub type RepeatCommand = Vec<String>;

/// The deletions, bans and suspensions that a restore undoes.
#[derive(Debug, Default, Serialize)]
pub struct UndoneSanctions {
    /// The commands that repeat them. Those that keep somebody out come first.
    pub commands: Vec<RepeatCommand>,
    /// A sentence about each ban that no command of the operator can repeat.
    pub not_repeated: Vec<String>,
}

fn command(words: &str, options: Vec<String>, operands: &[&str]) -> RepeatCommand {
    // An address may begin with a hyphen.
    let separator = operands.iter().any(|operand| operand.starts_with('-')).then_some("--");
    let operands = separator.iter().chain(operands).map(|operand| (*operand).to_owned());
    words.split(' ').map(str::to_owned).chain(options).chain(operands).collect()
}

/// The command for a ban that has this detail in the audit log.
fn ban(address: &str, domain: Option<&str>, detail: &str) -> RepeatCommand {
    let mut options = vec!["--yes".to_owned()];
    options.extend(domain.map(|domain| format!("--domain={domain}")));
    for part in detail.split(", ") {
        if let Some(time) = part.strip_prefix(BanAddress::SINCE_DETAIL) {
            options.push(format!("--since={time}"));
        } else if part == BanAddress::DESTROY_ROOMS_DETAIL {
            options.push("--destroy-rooms".to_owned());
        }
    }
    command("user ban", options, &[address])
}

impl LaterSanctions {
    /// Reads the later backup.
    ///
    /// # Errors
    /// It is invalid, incomplete or damaged.
    pub fn read(backup: impl BufRead) -> Result<Self, RestoreError> {
        StoredSanctions::read(backup, &BTreeSet::new()).map(Self)
    }

    /// Finds what a restore of the earlier backup undoes.
    ///
    /// # Errors
    /// The earlier backup is invalid, incomplete or damaged.
    pub fn undone_by(&self, earlier_backup: impl BufRead) -> Result<UndoneSanctions, RestoreError> {
        let earlier = StoredSanctions::read(earlier_backup, &self.0.subjects())?;
        let comparison = BackupComparison { earlier: &earlier, later: &self.0 };
        let commands = [comparison.disablings(), comparison.deletions(), comparison.room_bans()].concat();
        let mut undone = UndoneSanctions { commands, not_repeated: Vec::new() };
        comparison.add_bans(&mut undone);
        // A ban may have been repeated.
        undone.commands.dedup();
        Ok(undone)
    }
}

struct BackupComparison<'a> {
    earlier: &'a StoredSanctions,
    later: &'a StoredSanctions,
}

impl BackupComparison<'_> {
    /// True if the account that had this address in the earlier backup was deleted since.
    fn is_deleted_since(&self, address: &str) -> bool {
        self.later
            .removals
            .get(address)
            .is_some_and(|removal| self.earlier.removals.get(address) != Some(removal))
    }

    /// The records in the later backup of the disabled accounts that the earlier one has too.
    fn disabled_accounts(&self) -> impl Iterator<Item = (&String, &DisabledRecord)> {
        let is_same_account =
            |address: &str| self.earlier.accounts.contains(address) && !self.is_deleted_since(address);
        self.later.disabled.iter().filter(move |(address, _)| is_same_account(address))
    }

    /// A login provider disables its accounts again by itself.
    fn disablings(&self) -> Vec<RepeatCommand> {
        let mut commands = Vec::new();
        for (address, record) in self.disabled_accounts() {
            let earlier = self.earlier.disabled.get(address);
            for Disabling { cause, reason, by, .. } in record.disablings() {
                if by.is_none() && earlier.is_none_or(|earlier| !earlier.has_cause(*cause)) {
                    let mut options = vec![format!("--cause={}", cause.name())];
                    options.extend(reason.as_ref().map(|reason| format!("--reason={reason}")));
                    commands.push(command("user disable", options, &[address]));
                }
            }
            if record.deletion.is_some() && earlier.is_none_or(|earlier| earlier.deletion.is_none()) {
                commands.push(command("user trash", Vec::new(), &[address]));
            }
        }
        commands
    }

    fn deletions(&self) -> Vec<RepeatCommand> {
        let mut commands = Vec::new();
        for address in self.later.removals.keys().chain(self.later.deletions.keys()).collect::<BTreeSet<_>>()
        {
            let deletions = self.calls_since(self.later.deletions.get(address));
            let details: Vec<&str> = deletions.map(|deletion| deletion.detail.as_str()).collect();
            let has_account = self.earlier.accounts.contains(address);
            let is_known = has_account
                || self.earlier.removals.contains_key(address)
                || self.earlier.invited.contains(address);
            let option = if details.contains(&RemoveUser::EVERYWHERE_DETAIL) && is_known {
                Some("--everywhere")
            } else if has_account && self.is_deleted_since(address) {
                details.contains(&RemoveUser::ROOM_MESSAGES_DETAIL).then_some("--room-messages")
            } else {
                continue;
            };
            let options = ["--yes"].into_iter().chain(option).map(str::to_owned).collect();
            commands.push(command("user delete", options, &[address]));
        }
        commands
    }

    /// Those of these calls that the earlier backup does not have.
    fn calls_since<'a>(&self, calls: Option<&'a Vec<AuditedCall>>) -> impl Iterator<Item = &'a AuditedCall> {
        calls.into_iter().flatten().filter(|call| self.earlier.is_before(call))
    }

    /// Adds the bans that the later backup still has. Each removes again what its address had sent.
    fn add_bans(&self, undone: &mut UndoneSanctions) {
        for (address, record) in self.disabled_accounts() {
            if record.has_cause(DisableCause::Banned) {
                let calls = self.calls_since(self.later.ban_commands.get(address));
                undone.commands.extend(calls.map(|call| ban(address, call.domain.as_deref(), &call.detail)));
            }
        }
        for (scope, address) in self.later.bans.difference(&self.earlier.bans) {
            let domain = Some(scope.as_str()).filter(|scope| *scope != HostRules::ALL);
            // The operator's ban would disable that account.
            if self.earlier.accounts.contains(address) {
                undone
                    .not_repeated
                    .push(format!("a moderator of {scope} has banned {address}, and has to do that again"));
                continue;
            }
            let calls = self.calls_since(self.later.ban_commands.get(address));
            let mut details: Vec<&str> = calls
                .filter(|call| call.domain.as_deref() == domain)
                .map(|call| call.detail.as_str())
                .collect();
            if details.is_empty() {
                details.push("");
            }
            undone.commands.extend(details.into_iter().map(|detail| ban(address, domain, detail)));
        }
    }

    fn room_bans(&self) -> Vec<RepeatCommand> {
        let new = self.later.outcasts.difference(&self.earlier.outcasts);
        new.filter(|(room, _)| self.earlier.rooms.contains(room))
            .map(|(room, person)| command("room affiliate", Vec::new(), &[room, person, "outcast"]))
            .collect()
    }
}
