//! The question before a command that cannot be undone.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use rustix::process::{getpgrp, getsid};
use rustix::termios::tcgetpgrp;

use super::{CliError, CliOutput, escaped};
use crate::ControlErrorKind;

/// The terminal of a person who can answer a question.
#[derive(Debug)]
pub struct ConfirmationTerminal(File);

impl ConfirmationTerminal {
    /// `None` if nobody is watching, or the command prints JSON. Standard input plays no part: `xargs` replaces it.
    pub fn open(output: &CliOutput) -> Option<Self> {
        if output.is_json || !io::stderr().is_terminal() {
            return None;
        }
        let terminal = File::options().read(true).write(true).open("/dev/tty").ok()?;
        let foreground = tcgetpgrp(&terminal).ok()?;
        let is_in_foreground = foreground == getpgrp()
            || getsid(None) == Ok(foreground) && is_sudo_in_foreground(foreground.as_raw_pid());
        is_in_foreground.then_some(Self(terminal))
    }

    /// Shows what the command does and its targets, one on each line, and asks whether to continue.
    ///
    /// # Errors
    /// The answer is not yes.
    pub fn confirm(mut self, summary: &str, targets: &[String]) -> Result<(), CliError> {
        const FINAL: &str = "This cannot be undone";
        let summary = summary.trim_end_matches(FINAL).trim_end_matches(['.', ' ']);
        let mut question = format!("{summary}{}\n", if targets.is_empty() { '.' } else { ':' });
        for target in targets {
            question.push_str(&format!("  {}\n", escaped(target)));
        }
        write!(self.0, "{question}{FINAL}. Continue? [y/N] ")?;
        let mut reply = String::new();
        BufReader::new(self.0).read_line(&mut reply)?;
        match reply.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(CliError::new(ControlErrorKind::Refused, "cancelled; nothing was done")),
        }
    }
}

/// The arguments of `command` that were given: first the positional ones, then the options, which can widen them.
pub(super) fn given_arguments(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let mut lines = Vec::new();
    for argument in
        command.get_positionals().chain(command.get_arguments().filter(|one| !one.is_positional()))
    {
        let id = argument.get_id().as_str();
        if matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        for value in matches.get_raw(id).into_iter().flatten().map(|value| value.to_string_lossy()) {
            lines.push(match argument.get_long() {
                None => value.into_owned(),
                Some(option) if argument.get_action().takes_values() => format!("--{option} {value}"),
                Some(option) => format!("--{option}"),
            });
        }
    }
    lines
}

/// True if this session leader is the monitor of a `sudo` that runs in the foreground of its own terminal.
///
/// With `use_pty`, sudo gives a command a new terminal. In a pipeline and under `xargs`, the command starts in the
/// background there, and sudo brings it to the foreground when it reads.
fn is_sudo_in_foreground(leader: i32) -> bool {
    let Some(monitor) = ProcessStatus::read(leader) else { return false };
    monitor.name == "sudo" && ProcessStatus::read(monitor.parent).is_some_and(|sudo| sudo.is_in_foreground)
}

/// Some fields of proc_pid_stat(5).
struct ProcessStatus {
    name: String,
    parent: i32,
    is_in_foreground: bool,
}

impl ProcessStatus {
    fn read(process: i32) -> Option<Self> {
        let line = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
        let (name, fields) = line.split_once('(')?.1.rsplit_once(") ")?;
        let fields: Vec<_> = fields.split(' ').collect();
        let [_state, parent, group, _session, _terminal, foreground, ..] = fields[..] else { return None };
        Some(Self {
            name: name.to_owned(),
            parent: parent.parse().ok()?,
            is_in_foreground: group == foreground,
        })
    }
}
