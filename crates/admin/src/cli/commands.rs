//! A command for each operation of the table.

use clap::{ArgMatches, Command};

use super::{Failure, Terminal};
use crate::operations::GROUPS;
use crate::{Entry, OPERATIONS};

/// Adds the commands of the table to the program's own. A group that the program has already is extended.
pub fn add_commands(program: Command) -> Command {
    let entries = OPERATIONS.iter().filter(|entry| entry.about.part_of.is_none());
    entries.fold(program, |program, entry| add(program, entry, 0))
}

/// Adds the words of an operation's name from the byte `from` on.
fn add(mut parent: Command, entry: &'static Entry, from: usize) -> Command {
    let rest = entry.about.name.get(from..).unwrap_or_default();
    let Some((word, _)) = rest.split_once('.') else {
        return parent.subcommand((entry.arguments)(Command::new(rest)));
    };
    let end = from + word.len();
    if parent.find_subcommand(word).is_none() {
        let about = GROUPS.iter().find(|(name, _)| Some(*name) == entry.about.name.get(..end));
        let group = Command::new(word).about(about.map(|(_, about)| *about).unwrap_or_default());
        parent = parent.subcommand(group.subcommand_required(true).arg_required_else_help(true));
    }
    if let Some(group) = parent.find_subcommand_mut(word) {
        *group = add(std::mem::take(group), entry, end + 1);
    }
    parent
}

/// The operation that a command line names, with its arguments.
#[derive(Debug)]
pub struct Chosen<'a>(&'static Entry, &'a ArgMatches);

impl<'a> Chosen<'a> {
    /// `None` if the command is one of the program's own.
    pub fn find(mut matches: &'a ArgMatches) -> Option<Self> {
        let mut words = Vec::new();
        while let Some((word, below)) = matches.subcommand() {
            words.push(word);
            matches = below;
        }
        let entry = Entry::named(&words.join(".")).ok().filter(|entry| entry.about.part_of.is_none())?;
        Some(Self(entry, matches))
    }

    /// Runs the command.
    ///
    /// # Errors
    /// It has failed.
    pub fn run(self, terminal: &mut Terminal) -> Result<(), Failure> {
        (self.0.command)(self.1, terminal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_has_one_name_and_a_help() {
        add_commands(Command::new("stentor")).debug_assert();
        for entry in OPERATIONS {
            let name = entry.about.name;
            assert_eq!(OPERATIONS.iter().filter(|other| other.about.name == name).count(), 1, "{name}");
            assert!(!entry.summary().is_empty(), "{name}");
            assert!(entry.fields().iter().all(|field| !field.description.is_empty()), "{name}");
        }
    }
}
