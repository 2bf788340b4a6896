//! A command for each operation of the table.

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::confirmation::{ConfirmationTerminal, given_arguments};
use super::vocabulary::{EXAMPLES, RENAMED, command_path};
use super::{CliError, CliErrorKind, CliSession};
use crate::inputs::TypedAddress;
use crate::operations::GROUPS;
use crate::operations::people::user_list;
use crate::{OPERATIONS, OperationEffect, OperationEntry};

const YES: &str = "yes";

/// Adds the commands of the table whose first word `is_wanted` to the program's own. A group that the program has
/// already is extended.
pub fn add_commands(mut program: Command, is_wanted: impl Fn(&str) -> bool) -> Command {
    for entry in OPERATIONS.iter().filter(|entry| entry.metadata.part_of.is_none()) {
        let path = command_path(entry.metadata.name);
        if path.split('.').next().is_some_and(&is_wanted) {
            program = add(program, entry, path, 0);
        }
    }
    program
}

/// Adds the words of `name` from the byte `from` on.
fn add(mut parent: Command, entry: &'static OperationEntry, name: &'static str, from: usize) -> Command {
    let rest = name.get(from..).unwrap_or_default();
    let Some((word, _)) = rest.split_once('.') else {
        return parent.subcommand(with_examples(command(entry, rest), name));
    };
    let path = name.get(..from + word.len()).unwrap_or_default();
    if parent.find_subcommand(word).is_none() {
        let about = GROUPS.iter().find(|(name, _)| *name == path).map(|(_, about)| *about);
        let group = with_examples(Command::new(word), path).about(about.unwrap_or_default());
        parent = parent.subcommand(group.subcommand_required(true).arg_required_else_help(true));
    }
    if let Some(group) = parent.find_subcommand_mut(word) {
        *group = add(std::mem::take(group), entry, name, path.len() + 1);
    }
    parent
}

fn command(entry: &OperationEntry, word: &'static str) -> Command {
    let command = (entry.arguments)(Command::new(word)).mut_args(|argument| match argument.get_long() {
        Some("host") => argument.long("domain").value_name("DOMAIN"),
        _ => argument,
    });
    let yes =
        Arg::new(YES).long(YES).short('y').action(ArgAction::SetTrue).help("Do not ask for confirmation");
    command.args((entry.metadata.effect == OperationEffect::Destroys).then_some(yes))
}

fn with_examples(command: Command, name: &str) -> Command {
    let words = name.replace('.', " ") + " ";
    let own: String = EXAMPLES
        .iter()
        .filter(|example| example.starts_with(&words))
        .map(|example| format!("\n  stentor {example}"))
        .collect();
    if own.is_empty() { command } else { command.after_help(format!("Examples:{own}")) }
}

/// The operation that a command line names, with its arguments.
#[derive(Debug)]
pub struct ParsedCommand<'a> {
    entry: &'static OperationEntry,
    matches: &'a ArgMatches,
}

impl<'a> ParsedCommand<'a> {
    /// `None` if the command is one of the program's own.
    pub fn find(mut matches: &'a ArgMatches) -> Option<Self> {
        let mut words = Vec::new();
        while let Some((word, below)) = matches.subcommand() {
            words.push(word);
            matches = below;
        }
        let name = words.join(".");
        let operation =
            RENAMED.iter().find(|(_, path)| *path == name).map_or(&*name, |(operation, _)| operation);
        let entry = OperationEntry::find(operation).ok().filter(|entry| entry.metadata.part_of.is_none())?;
        Some(Self { entry, matches })
    }

    /// Runs the command.
    ///
    /// # Errors
    /// It has failed.
    pub fn run(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.reject_ambiguous_names(cli_session)?;
        let is_set = |flag| matches!(self.matches.try_get_one(flag), Ok(Some(true)));
        let is_final = self.entry.metadata.effect == OperationEffect::Destroys && !is_set("dry_run");
        if is_final
            && !is_set(YES)
            && let Some(terminal) = ConfirmationTerminal::open(&cli_session.output)
        {
            cli_session.connect()?;
            let targets = given_arguments(&command(self.entry, self.entry.metadata.name), self.matches);
            terminal.confirm(&self.entry.summary(), &targets)?;
        }
        (self.entry.command)(self.matches, cli_session)
    }

    /// Refuses a word that would be taken for a domain, but is the name of an account. Unlike a form, a command has no
    /// domain with which to complete the name.
    fn reject_ambiguous_names(&self, cli_session: &mut CliSession) -> Result<(), CliError> {
        for field in self.entry.fields() {
            let texts = self.matches.try_get_raw(&field.name).ok().flatten().into_iter().flatten();
            for text in texts.filter_map(|text| text.to_str()) {
                let TypedAddress::NameOrDomain(word) = TypedAddress::read(text, &field.format) else {
                    continue;
                };
                let prefix = Some(format!("{word}@"));
                let accounts = cli_session.call(&user_list::ListUsers {
                    prefix,
                    limit: Some(1),
                    ..user_list::ListUsers::default()
                })?;
                if let Some(account) = accounts.entries.first() {
                    let message = format!(
                        "{word} is the name of an account: write {} for the account, or \"{word}.\" for a domain",
                        account.jid
                    );
                    return Err(CliError::with_kind(CliErrorKind::Usage, message));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_has_one_name_and_a_help() {
        add_commands(Command::new("stentor"), |_| true).debug_assert();
        for entry in OPERATIONS {
            let name = entry.metadata.name;
            assert_eq!(OPERATIONS.iter().filter(|other| other.metadata.name == name).count(), 1, "{name}");
            assert!(!entry.summary().is_empty(), "{name}");
            assert!(entry.fields().iter().all(|field| !field.description.is_empty()), "{name}");
        }
    }
}
