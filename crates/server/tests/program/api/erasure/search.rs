//! Searches the store and the uploads for the marker.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::Value;

use super::ApiFixture;

/// Everything that identifies the person begins with this.
const MARKER: &str = "zqx";

/// A record, a log entry, or the last id of a log.
#[derive(Debug)]
pub(super) struct StoredRow {
    pub owner: String,
    /// Empty unless it is a record.
    pub collection: String,
    pub key: String,
    /// All its fields, and what they contain in base64.
    pub text: String,
}

impl StoredRow {
    /// True if the row has the marker only in these words.
    pub(super) fn has_only(&self, words: &[&str]) -> bool {
        !has_marker(&words.iter().fold(self.text.clone(), |text, word| text.replace(word, "")))
    }
}

/// True if a word of the story is in the text. Random ids can contain the marker alone.
pub(super) fn has_marker(text: &str) -> bool {
    let mut words =
        super::STORED.iter().map(|(word, _)| *word).chain(["zqxnick", "zqxsilent", "zqxfile", "zqxcontent"]);
    let text = text.to_lowercase();
    text.contains(MARKER) && words.any(|word| text.contains(&word.to_lowercase()))
}

/// The text, followed by those of its parts that have the marker in base64.
fn with_decoded(text: &str) -> String {
    let mut all = text.to_owned();
    for (engine, signs) in [(STANDARD, "+/="), (URL_SAFE_NO_PAD, "-_")] {
        for part in text.split(|char: char| !char.is_ascii_alphanumeric() && !signs.contains(char)) {
            let decoded = String::from_utf8_lossy(&engine.decode(part).unwrap_or_default()).into_owned();
            if has_marker(&decoded) {
                all += &format!(" {decoded}");
            }
        }
    }
    all
}

/// The rows that have the marker in a new backup. A backup has each row of the engine with its key and its contact,
/// and decompresses the entries.
pub(super) fn marked_rows(api: &ApiFixture) -> Vec<StoredRow> {
    let path = api.server.folder().join("searched");
    api.run("backup searched");
    let backup = fs::read_to_string(&path).unwrap();
    fs::remove_file(path).unwrap();
    let mut rows = Vec::new();
    for line in backup.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let Some(row) = ["record", "entry", "tail"].iter().find_map(|kind| line[kind].as_object()) else {
            continue;
        };
        let field = |name: &str| row.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        let text = with_decoded(&row.values().filter_map(Value::as_str).collect::<Vec<_>>().join(" "));
        if has_marker(&text) {
            rows.push(StoredRow {
                owner: field("owner"),
                collection: field("collection"),
                key: field("key"),
                text,
            });
        }
    }
    rows
}

/// The uploads and their folders that have the marker in their path or their content.
pub(super) fn marked_files(api: &ApiFixture) -> Vec<String> {
    let mut found = Vec::new();
    search_folder(&api.server.folder().join("data/uploads"), &mut found);
    found
}

fn search_folder(folder: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let content = fs::read(&path).unwrap_or_default();
        let text = with_decoded(&format!("{} {}", path.display(), String::from_utf8_lossy(&content)));
        if has_marker(&text) {
            found.push(text);
        }
        if path.is_dir() {
            search_folder(&path, found);
        }
    }
}
