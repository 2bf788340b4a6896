//! Runs test stories that are written in another language. A story can ask for operator commands while it runs.

use crate::driver::DEADLINE;
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::process::{Command, Stdio};
use stentor_testkit::process::{Process, last_lines};
use stentor_testkit::server::Stentor;

/// The number of log lines that are shown when a story fails.
const LINES: usize = 60;

/// Runs a story to its end, and returns its output. If the story prints `stentor` and some words, this function runs
/// that command, and sends the result to the story as a line of JSON.
///
/// # Errors
/// The story failed. The error has its output.
pub fn tell(command: &mut Command, server: &Stentor) -> Result<String, String> {
    let fault = |error: std::io::Error| error.to_string();
    let mut log = tempfile::tempfile().map_err(fault)?;
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log.try_clone().map_err(fault)?);
    let mut story = Process::spawn(command).map_err(fault)?;
    let mut input = story.child().stdin.take().ok_or("no standard input")?;
    let output = BufReader::new(story.child().stdout.take().ok_or("no standard output")?);
    let mut told = String::new();
    for line in output.lines().map_while(Result::ok) {
        if let Some(words) = line.strip_prefix("stentor ") {
            let words: Vec<&str> = std::iter::once("--json").chain(words.split(' ')).collect();
            let answer = server.operate(&words)?.replace('\n', " ");
            writeln!(input, "{answer}").map_err(fault)?;
        } else {
            told += &line;
            told.push('\n');
        }
    }
    if story.wait(DEADLINE).is_some_and(|status| status.success()) {
        return Ok(told);
    }
    let mut errors = Vec::new();
    log.rewind().and_then(|()| log.read_to_end(&mut errors)).map_err(fault)?;
    Err(told + &last_lines(&String::from_utf8_lossy(&errors), LINES))
}
