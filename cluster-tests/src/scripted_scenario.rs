//! Runs test scenarios that are written in another language. A scenario can request operator commands while it runs.

use crate::driver::TIMEOUT;
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::process::{Command, Stdio};
use stentor_testkit::process::{ChildProcess, last_lines};
use stentor_testkit::server::{StandaloneServer, TestServer};

/// The number of log lines that are shown when a scenario fails.
const LOG_LINES: usize = 60;

/// Runs a scenario to its end, and returns its output. If the scenario prints `stentor` and some arguments, this
/// function runs that command, and sends the result to the scenario as a line of JSON.
///
/// # Errors
/// The scenario failed. The error has its output.
pub fn run_script(command: &mut Command, server: &StandaloneServer) -> Result<String, String> {
    run(command, |line| operate(server, line))
}

/// Like [`run_script`], but also kills the server and starts it again if the scenario prints `restart`.
///
/// # Errors
/// The scenario failed. The error has its output.
pub fn run_script_with_restarts(
    command: &mut Command,
    server: &mut StandaloneServer,
) -> Result<String, String> {
    run(command, |line| match line {
        "restart" => server.restart().map(|()| Some("null".to_owned())),
        _ => operate(server, line),
    })
}

/// Runs the command in a line of a scenario's output, and returns its result. `None` if the line is no command.
fn operate(server: &StandaloneServer, line: &str) -> Result<Option<String>, String> {
    let Some(words) = line.strip_prefix("stentor ") else { return Ok(None) };
    let words: Vec<&str> = std::iter::once("--json").chain(words.split(' ')).collect();
    Ok(Some(server.run_command(&words)?.replace('\n', " ")))
}

/// Runs a scenario. `respond` gets each line of its output, and returns the response if the line is a request.
fn run(
    command: &mut Command,
    mut respond: impl FnMut(&str) -> Result<Option<String>, String>,
) -> Result<String, String> {
    let fault = |error: std::io::Error| error.to_string();
    let mut log = tempfile::tempfile().map_err(fault)?;
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log.try_clone().map_err(fault)?);
    let mut scenario = ChildProcess::spawn(command).map_err(fault)?;
    let mut input = scenario.child().stdin.take().ok_or("no standard input")?;
    let output = BufReader::new(scenario.child().stdout.take().ok_or("no standard output")?);
    let mut printed = String::new();
    for line in output.lines().map_while(Result::ok) {
        if let Some(response) = respond(&line)? {
            writeln!(input, "{response}").map_err(fault)?;
        } else {
            printed += &line;
            printed.push('\n');
        }
    }
    if scenario.wait(TIMEOUT).is_some_and(|status| status.success()) {
        return Ok(printed);
    }
    let mut errors = Vec::new();
    log.rewind().and_then(|()| log.read_to_end(&mut errors)).map_err(fault)?;
    Err(printed + &last_lines(&String::from_utf8_lossy(&errors), LOG_LINES))
}
