//! Tips for an operator who types a command of prosodyctl or ejabberdctl, or its arguments.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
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
        ErrorKind::InvalidSubcommand => typed(ContextKind::InvalidSubcommand).and_then(command_tip),
        ErrorKind::UnknownArgument => {
            typed(ContextKind::InvalidArg).and_then(|word| address_tip(word, words))
        }
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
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
    let is_domain =
        (unexpected.contains('.') || unexpected == "localhost") && unexpected.parse::<DomainInput>().is_ok();
    let program = super::arguments::program();
    let takes_address = |subcommand: &clap::Command| {
        let first = subcommand.get_positionals().next().and_then(clap::Arg::get_value_names);
        first.is_some_and(|names| names.iter().any(|name| name == "JID" || name == "ROOM"))
    };
    let group = words.iter().find_map(|word| program.find_subcommand(word))?;
    let is_split = is_domain && !has_address && group.find_subcommand(&*command).is_some_and(takes_address);
    is_split.then(|| format!("write the address as one word: '{name}@{unexpected}'"))
}
