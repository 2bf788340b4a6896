//! `docs/command-line.md`: the help as one page of the manual.

use std::path::Path;

use clap::builder::{PossibleValue, StyledStr};
use clap::{Arg, ArgAction, Command};

use super::arguments::{HELP_SECTIONS, program};

const INTRODUCTION: &str = "\
# Command line

This page lists every command of `stentor`, with its arguments and options. It is generated from the help, which
`stentor COMMAND --help` prints. [Operations](operations.md) lists the calls of the API.";

/// After a deliberate change, write the page with `STENTOR_BLESS=1 cargo test -p stentor-server reference`.
#[test]
fn reference_lists_each_command() {
    let page = page();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/command-line.md");
    if std::env::var_os("STENTOR_BLESS").is_some() {
        std::fs::write(&path, &page).expect("written");
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == page, "docs/command-line.md is outdated; STENTOR_BLESS=1 writes it");
}

#[test]
fn help_is_escaped_outside_of_code() {
    assert_eq!(markdown("*.example.org, <a/> and `<b/>*`"), r"\*.example.org, \<a/> and `<b/>*`");
}

/// The whole page. Its parts are blocks of Markdown: headings, paragraphs, tables, lists and code.
fn page() -> String {
    let mut program = program();
    program.build();
    let find = |name: &&str| program.find_subcommand(name).expect("the help lists only commands");

    let mut blocks = vec![INTRODUCTION.to_owned(), "## Options of all commands".to_owned()];
    blocks.extend(program_options(&program));
    blocks.extend(program_notes(&program));
    blocks.push("## All commands".to_owned());
    let mut commands = Vec::new();
    for (heading, names) in HELP_SECTIONS {
        let section: Vec<&Command> = names.iter().map(find).collect();
        blocks.push(format!("### {heading}"));
        blocks.push(command_table(&section));
        commands.extend(section);
    }
    for command in commands {
        add_command(command, "##", &mut blocks);
    }
    blocks.join("\n\n") + "\n"
}

/// The list of the options that every command has.
fn program_options(program: &Command) -> Option<String> {
    argument_list(program.get_arguments().filter(|argument| argument.is_global_set()))
}

/// The end of the program's help, as a heading and a list for each of its parts. A line there has a term and its meaning,
/// with at least two spaces between them.
fn program_notes(program: &Command) -> Vec<String> {
    let mut blocks = Vec::new();
    for note in plain(program.get_after_help()).split("\n\n") {
        let (heading, lines) = note.split_once(":\n").expect("a note has a heading");
        let mut items = Vec::new();
        for line in lines.lines() {
            let (term, meaning) = line.trim().split_once("  ").expect("a line has two columns");
            items.push(format!("- `{term}`: {}", markdown(meaning.trim())));
        }
        blocks.push(format!("## {heading}"));
        blocks.push(items.join("\n"));
    }
    blocks
}

/// Adds the section of a command under a heading of this level, and then those of its subcommands.
fn add_command(command: &Command, level: &str, blocks: &mut Vec<String>) {
    blocks.push(format!("{level} `{}`", full_name(command)));
    let description = markdown(&plain(command.get_long_about().or(command.get_about())));
    for paragraph in description.split("\n\n") {
        blocks.push(format!("{}.", paragraph.trim_end_matches('.')));
    }
    if !command.is_subcommand_required_set() {
        // Not a block of code: the tests of earlier releases run the commands in those.
        let usage = command.clone().render_usage().to_string();
        blocks.push(format!("Usage: `{}`", usage.trim_start_matches("Usage:").trim()));
    }
    blocks.extend(argument_list(command.get_arguments().filter(|argument| is_own(argument))));

    let is_listed = |subcommand: &&Command| subcommand.get_name() != "help";
    let subcommands: Vec<&Command> = command.get_subcommands().filter(is_listed).collect();
    if subcommands.is_empty() {
        // The help of a group only repeats the examples of its commands.
        blocks.extend(examples(command));
    } else {
        blocks.push(command_table(&subcommands));
    }
    for subcommand in subcommands {
        add_command(subcommand, "###", blocks);
    }
}

/// A table with the summary of each command, and a link to its section.
fn command_table(commands: &[&Command]) -> String {
    let mut rows = vec!["| command | what it does |".to_owned(), "|---|---|".to_owned()];
    for command in commands {
        let name = full_name(command);
        let words = name.trim_start_matches("stentor ");
        let anchor = name.replace(' ', "-");
        let summary = markdown(&plain(command.get_about())).replace('|', r"\|");
        rows.push(format!("| [`{words}`](#{anchor}) | {summary} |"));
    }
    rows.join("\n")
}

/// A list of these arguments, with the options last. `None` if there are none.
fn argument_list<'a>(arguments: impl Iterator<Item = &'a Arg>) -> Option<String> {
    let mut arguments: Vec<&Arg> = arguments.collect();
    if arguments.is_empty() {
        return None;
    }
    arguments.sort_by_key(|argument| !argument.is_positional());
    let items: Vec<String> = arguments.into_iter().map(argument_item).collect();
    Some(items.join("\n"))
}

/// The list item of an argument, with its default and its possible values.
fn argument_item(argument: &Arg) -> String {
    let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let help = markdown(&plain(argument.get_long_help().or(argument.get_help())));
    let mut parts = vec![format!("- {short}`{argument}`: {}", help.replace("\n\n", " "))];
    // A flag has the default `false`, which the help does not show.
    if argument.get_action().takes_values() {
        for value in argument.get_default_values() {
            parts.push(format!(" [default: {}]", markdown(&value.to_string_lossy())));
        }
    }
    parts.extend(argument.get_possible_values().iter().map(value_item));
    parts.concat()
}

/// The item of a possible value, on a new line below that of its argument.
fn value_item(value: &PossibleValue) -> String {
    let help = value.get_help().map(|help| format!(": {}", markdown(&help.to_string()))).unwrap_or_default();
    format!("\n  - `{}`{help}", value.get_name())
}

/// The examples at the end of a command's help, as a block of code.
fn examples(command: &Command) -> Option<String> {
    let help = command.get_after_help()?.to_string();
    let lines = help.strip_prefix("Examples:\n").expect("only examples follow a command's help");
    let lines: Vec<&str> = lines.lines().map(str::trim).collect();
    Some(format!("```sh\n{}\n```", lines.join("\n")))
}

/// True for an argument that a command's help shows, and that not every command has.
fn is_own(argument: &Arg) -> bool {
    let is_help = matches!(argument.get_action(), ArgAction::Help);
    !(is_help || argument.is_global_set() || argument.is_hide_set())
}

/// A command as it is typed, such as `stentor user create`.
fn full_name(command: &Command) -> &str {
    command.get_bin_name().expect("the program is built")
}

/// A text of the help without its styles. It is empty if there is none.
fn plain(text: Option<&StyledStr>) -> String {
    text.map(StyledStr::to_string).unwrap_or_default()
}

/// Escapes the characters that Markdown would take for emphasis or HTML. Text between backticks stays as it is.
fn markdown(text: &str) -> String {
    let mut parts = Vec::new();
    for (index, part) in text.split('`').enumerate() {
        let is_code = index % 2 == 1;
        parts.push(if is_code { part.to_owned() } else { part.replace('*', r"\*").replace('<', r"\<") });
    }
    parts.join("`")
}
