//! `stentor restore --list-undone`: a shell script that repeats the deletions and bans which a restore would undo.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use stentor_admin::backups::decompressed;
use stentor_admin::cli::{CliError, CliOutput, plural, write};
use stentor_admin::undone::{LaterSanctions, RepeatCommand};
use stentor_files::text_reader;

use super::restore::restore_failure;
use super::restore_folder;

/// Prints the commands that repeat what the backup at `later` has, and the one at `earlier` lacks.
pub(super) fn run(earlier: &Path, later: &Path, output: &CliOutput) -> Result<(), CliError> {
    let sanctions =
        LaterSanctions::read(open(later)?).map_err(|error| restore_failure(error, later, "", None))?;
    let undone =
        sanctions.undone_by(open(earlier)?).map_err(|error| restore_failure(error, earlier, "", None))?;
    if output.is_json {
        return output.print(&undone, |_| Vec::new());
    }
    let mut lines =
        vec![format!("# {} to run after the restore\n", plural(undone.commands.len(), "command"))];
    lines.extend(undone.commands.iter().map(shell_line));
    for sentence in &undone.not_repeated {
        output.print_warning(sentence, None);
    }
    write(lines.iter().map(String::as_bytes))
}

/// Opens the file of `stentor backup`, or the store in the folder of a scheduled backup.
fn open(path: &Path) -> Result<impl BufRead, CliError> {
    let file = if path.is_dir() { restore_folder::open(path)?.store_file() } else { path.to_owned() };
    let input =
        File::open(&file).and_then(decompressed).map_err(|error| CliError::for_file(&file, &error))?;
    Ok(BufReader::new(text_reader(input)))
}

/// A command as a line for `sh`. Addresses and reasons are people's texts, so they are quoted. A reason loses its control
/// characters, which could hide a command from the reader.
fn shell_line(command: &RepeatCommand) -> String {
    let quoted = |word: &String| {
        let is_plain =
            word.chars().all(|character| character.is_ascii_alphanumeric() || "@.-_=:".contains(character));
        if is_plain {
            word.clone()
        } else {
            format!("'{}'", word.replace(char::is_control, " ").replace('\'', r"'\''"))
        }
    };
    format!("stentor {}\n", command.iter().map(quoted).collect::<Vec<_>>().join(" "))
}
