//! Where a new password comes from: an option, the standard input, or the terminal without echo.

use std::fmt::Display;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use stentor_files::text_reader;
use stentor_runtime::PASSWORD_LENGTH_RECOMMENDED;
use stentor_xmpp::{BareJid, prepare_password};

use super::output::{CliError, CliOutput};
use crate::ControlErrorKind;
use crate::inputs::PasswordInput;

/// The longest line that is read. A password has at most 4,096 bytes and a token 16,384, so one that was cut here is refused anyway.
const LINE_BYTES_MAX: u64 = 32_768;

/// Ctrl-C, if the terminal sends no signal for it.
const INTERRUPT: u8 = 3;

/// The password for `jid`.
pub(super) fn read(
    arguments: &PasswordInput,
    jid: &impl Display,
    output: &CliOutput,
) -> Result<PasswordInput, CliError> {
    let stdin = io::stdin();
    let password = if let Some(password) = &arguments.password {
        output.print_warning(
            "--password is visible to other users in the process list, and is saved in the shell's \
                 history; omit it to be prompted for the password",
            None,
        );
        password.clone()
    } else if arguments.password_stdin || !stdin.is_terminal() {
        line(&mut BufReader::new(text_reader(stdin.lock())))?
    } else {
        prompt_twice(jid)?
    };
    prepare_password(&password).map_err(|error| refused(error.to_string()))?;
    if password.chars().count() < PASSWORD_LENGTH_RECOMMENDED {
        let text =
            format!("a password of fewer than {PASSWORD_LENGTH_RECOMMENDED} characters is easy to guess");
        output.print_warning(&text, None);
    }
    Ok(PasswordInput::new(password))
}

/// A password or token that is only tried, so it may break the rules for new ones. It may be missing.
pub(super) fn read_unvalidated(arguments: &PasswordInput, jid: &BareJid) -> Result<PasswordInput, CliError> {
    let stdin = io::stdin();
    let password = if arguments.password_stdin {
        Some(line(&mut BufReader::new(text_reader(stdin.lock())))?)
    } else if arguments.is_missing() && stdin.is_terminal() {
        Some(prompt_hidden(
            &format!("Password or token of {jid} (leave empty to skip): "),
            read_optional_line,
        )?)
        .filter(|password| !password.is_empty())
    } else {
        arguments.password.clone()
    };
    Ok(PasswordInput { password, password_stdin: false })
}

fn refused(why: impl Into<String>) -> CliError {
    CliError::new(ControlErrorKind::Refused, why)
}

fn prompt_twice(jid: &impl Display) -> Result<String, CliError> {
    let first = prompt_hidden(&format!("Password for {jid}: "), line)?;
    let second = prompt_hidden("Repeat it: ", line)?;
    if first == second {
        Ok(first)
    } else {
        Err(refused("the two passwords differ; enter the same password twice"))
    }
}

fn prompt_hidden(
    prompt: &str,
    read: fn(&mut io::StdinLock<'static>) -> Result<String, CliError>,
) -> Result<String, CliError> {
    // This comes before the prompt, since it discards everything that was typed so far.
    let echo_guard = NoEchoGuard::new();
    eprint!("{prompt}");
    io::stderr().flush()?;
    let password = read(&mut io::stdin().lock());
    drop(echo_guard);
    eprintln!();
    password
}

/// The first line, which must not be empty.
fn line(input: &mut impl BufRead) -> Result<String, CliError> {
    let text = "no password was given: type one, or pass it on standard input with --password-stdin";
    let line = read_optional_line(input)?;
    if line.is_empty() { Err(refused(text)) } else { Ok(line) }
}

/// The first line, without its end.
fn read_optional_line(input: &mut impl BufRead) -> Result<String, CliError> {
    let mut input = input.take(LINE_BYTES_MAX);
    let mut line = Vec::new();
    loop {
        let read = input.fill_buf()?;
        let end = read.iter().position(|byte| [b'\n', INTERRUPT].contains(byte));
        let length = end.map_or(read.len(), |end| end + 1);
        let is_last = end.is_some() || read.is_empty();
        line.extend_from_slice(read.get(..length).unwrap_or_default());
        input.consume(length);
        if is_last {
            break;
        }
    }
    if line.ends_with(&[INTERRUPT]) {
        return Err(refused("interrupted"));
    }
    let line = String::from_utf8(line).map_err(|_| refused("the password must be valid UTF-8"))?;
    let line = line.trim_suffix('\n').trim_suffix('\r');
    Ok(line.to_owned())
}

/// The terminal without echo. Signals are off too, since a program that Ctrl-C kills would leave the terminal without
/// echo. Ctrl-C ends the line instead, as Enter does.
struct NoEchoGuard {
    saved_termios: Option<Termios>,
}

impl NoEchoGuard {
    fn new() -> Self {
        let saved_termios = tcgetattr(io::stdin()).ok();
        if let Some(saved_termios) = &saved_termios {
            let mut silent = saved_termios.clone();
            silent.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
            silent.special_codes[SpecialCodeIndex::VEOL] = INTERRUPT;
            // If echo cannot be switched off, the password is visible, but the prompt still works.
            let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &silent);
        }
        Self { saved_termios }
    }
}

impl Drop for NoEchoGuard {
    fn drop(&mut self) {
        if let Some(saved_termios) = &self.saved_termios {
            // If this fails, echo was not switched off either.
            let _ = tcsetattr(io::stdin(), OptionalActions::Flush, saved_termios);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_the_first_line() {
        let check = |input: &[u8], expected: Option<&str>| {
            assert_eq!(line(&mut &*input).ok().as_deref(), expected, "{input:?}");
        };
        check(b"secret\n", Some("secret"));
        check(b"secret", Some("secret"));
        check(b"sec ret \r\nmore\n", Some("sec ret "));
        check(b"", None);
        check(b"\n", None);
        check(b"\xff\n", None);
        check(b"sec\x03ret\n", None);
        let long = vec![b'x'; 40_000];
        assert!(prepare_password(&line(&mut &*long).expect("the beginning of it")).is_err());
    }
}
