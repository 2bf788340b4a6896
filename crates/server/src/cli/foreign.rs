//! Tips for an operator who types a command of prosodyctl or ejabberdctl, or the API's name of an operation or a field.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use stentor_admin::OPERATIONS;
use stentor_admin::cli::command_name;
use stentor_admin::foreign::equivalent;
use stentor_admin::inputs::DomainInput;

/// Replaces the tip of a usage error. By spelling, `restart` would lead to `restore`.
pub(super) fn redirect(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let typed = |kind| match error.get(kind) {
        Some(ContextValue::String(typed)) => Some(typed.as_str()),
        _ => None,
    };
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand => typed(ContextKind::InvalidSubcommand)
            .and_then(|word| operation_tip(word, words).or_else(|| command_tip(word))),
        ErrorKind::UnknownArgument => typed(ContextKind::InvalidArg)
            .and_then(|word| address_tip(word, words).or_else(|| domain_tip(word, words))),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Leads from the name of an operation, such as `user add`, to its command. `unknown` is one word of that name.
fn operation_tip(unknown: &str, words: &[OsString]) -> Option<String> {
    let is_typed = |name: &&str| {
        let is_complete = name.split('.').all(|part| words.iter().any(|word| word == part));
        let is_renamed = command_name(name) != name.replace('.', " ");
        is_complete && is_renamed && name.split('.').any(|part| part == unknown)
    };
    let operation = OPERATIONS.iter().map(|entry| entry.metadata.name).find(is_typed)?;
    Some(format!("the command is 'stentor {}'", command_name(operation)))
}

/// Leads from `--host`, or from a domain without its option, to `--domain` if the command has that option.
fn domain_tip(unexpected: &str, words: &[OsString]) -> Option<String> {
    let program = super::arguments::program();
    let mut command = &program;
    for word in words.iter().skip(1) {
        command = command.find_subcommand(word).unwrap_or(command);
    }
    if !command.get_arguments().any(|argument| argument.get_long() == Some("domain")) {
        return None;
    }
    if unexpected == "--host" {
        return Some("the option is '--domain'".to_owned());
    }
    let is_bare_domain = command.get_positionals().next().is_none() && is_domain(unexpected);
    is_bare_domain.then(|| format!("write the domain as '--domain {unexpected}'"))
}

fn is_domain(word: &str) -> bool {
    (word.contains('.') || word == "localhost") && word.parse::<DomainInput>().is_ok()
}

fn command_tip(typed: &str) -> Option<String> {
    let tip = match typed {
        "start" => {
            "to start the installed service, run 'systemctl start stentor'; otherwise run 'stentor serve'"
        }
        "restart" => "to restart the installed service, run 'systemctl restart stentor'",
        "dump" => "to copy all data, run 'stentor backup'",
        _ => {
            return Some(format!(
                "the command here is 'stentor {}'",
                command_name(equivalent(typed)?.metadata.name)
            ));
        }
    };
    Some(tip.to_owned())
}

/// ejabberdctl takes the name and the domain of an address as two words. `unexpected` may be the second.
fn address_tip(unexpected: &str, words: &[OsString]) -> Option<String> {
    let at = words.iter().rposition(|word| word == unexpected)?;
    let [command, name] = words.get(..at)?.last_chunk()?.each_ref().map(|word| word.to_string_lossy());
    let has_address = words.iter().any(|word| word.to_string_lossy().contains('@'));
    let program = super::arguments::program();
    let takes_address = |subcommand: &clap::Command| {
        let first = subcommand.get_positionals().next().and_then(clap::Arg::get_value_names);
        first.is_some_and(|names| names.iter().any(|name| name == "JID" || name == "ROOM"))
    };
    let group = words.iter().find_map(|word| program.find_subcommand(word))?;
    let is_split =
        is_domain(unexpected) && !has_address && group.find_subcommand(&*command).is_some_and(takes_address);
    is_split.then(|| format!("write the address as one word: '{name}@{unexpected}'"))
}
