//! `stentor manual`: the help as pages of `man`.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;

use clap::builder::Resettable;
use clap_mangen::roff::{Roff, roman};
use stentor_admin::cli::{CliError, CliOutput};

use super::arguments::program;

/// Writes a page for the program and one for each command.
pub(super) fn run(folder: &Path, output: &CliOutput) -> Result<(), CliError> {
    let page = folder.join("stentor.1");
    write_pages(folder, &page).map_err(|error| CliError::for_file(folder, &error))?;
    let data = serde_json::json!({ "folder": folder.display().to_string() });
    output.print(&data, |_| vec![format!("written: {} and a page for each command", page.display())])
}

fn write_pages(folder: &Path, page: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    let command = program();
    let notes = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    clap_mangen::generate_to(command.after_help(Resettable::Reset), folder)?;
    // The notes are examples and a table. `man` would join their lines into one paragraph.
    let mut roff = Roff::new();
    roff.control("SH", ["NOTES"]).control("nf", []);
    for line in notes.lines() {
        roff.text([roman(line)]);
    }
    roff.control("fi", []);
    OpenOptions::new().append(true).open(page)?.write_all(roff.render().as_bytes())
}
