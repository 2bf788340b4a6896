//! Writes Stentor's backup format: a JSON object in each line, and the hash of all lines at the end.

use std::fmt::Write as _;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Serialize;
use serde_json::json;
use sha2::{Digest, Sha256};

const BUFFER_BYTES: usize = 1 << 20;
/// The time between two progress lines in a log. On a terminal, the line changes every second.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The id of a log entry is its time in milliseconds, followed by a counter of this many bits.
const COUNTER_BITS: u32 = 10;

/// An account (`u`), a room (`r`), a node (`n`) or a service (`s`), with its address.
#[derive(Clone, Copy)]
pub(super) struct SeedOwner<'a>(pub(super) char, pub(super) &'a str);

/// An archived message.
pub(super) struct SeedMessage {
    /// Milliseconds since 1970.
    pub(super) at: u64,
    pub(super) contact: String,
    /// The attributes that describe the message's direction, such as `way='out'`.
    pub(super) direction: String,
    pub(super) message: String,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum SeedBackupLine<'a> {
    StentorExport(u32),
    Secret { owner: &'a str, base64: &'a str },
    Record { kind: char, owner: &'a str, collection: &'a str, key: &'a str, version: u64, value: &'a str },
    Entry { kind: char, owner: &'a str, id: u64, contact: &'a str, value: &'a str },
    Tail { kind: char, owner: &'a str, id: u64 },
    End { rows: u64, sha256: &'a str },
}

/// A backup that is being written.
pub(super) struct SeedBackupWriter<W: Write> {
    output: BufWriter<W>,
    hash: Sha256,
    line: Vec<u8>,
    rows: u64,
    /// When progress was last shown. `None` if none is shown.
    last_progress: Option<Instant>,
}

impl<W: Write> SeedBackupWriter<W> {
    /// Begins a backup whose restore gives a store of this format level.
    pub(super) fn begin(output: W, format_level: u32, is_quiet: bool) -> io::Result<Self> {
        let output = BufWriter::with_capacity(BUFFER_BYTES, output);
        let last_progress = (!is_quiet).then(Instant::now);
        let mut backup = Self { output, hash: Sha256::new(), line: Vec::new(), rows: 0, last_progress };
        let version = format_level + 1;
        backup.write(&SeedBackupLine::StentorExport(version))?;
        backup.write(&SeedBackupLine::Secret { owner: "", base64: &BASE64.encode(random::<32>()?) })?;
        Ok(backup)
    }

    pub(super) fn write_record(
        &mut self,
        of: SeedOwner,
        collection: &str,
        key: &str,
        value: &str,
    ) -> io::Result<()> {
        let SeedOwner(kind, owner) = of;
        self.write_row(&SeedBackupLine::Record { kind, owner, collection, key, version: 1, value })
    }

    /// Writes an archive, all of whose messages were delivered.
    pub(super) fn write_archive(
        &mut self,
        of: SeedOwner,
        entries: impl Iterator<Item = SeedMessage>,
    ) -> io::Result<()> {
        let SeedOwner(kind, owner) = of;
        let mut last = None;
        for SeedMessage { at, contact, direction, message } in entries {
            let value = format!(
                "<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='{at}' {direction} archive='1'>\
                 {message}</log:entry>"
            );
            let id = at << COUNTER_BITS;
            last = Some(id);
            self.write_row(&SeedBackupLine::Entry { kind, owner, id, contact: &contact, value: &value })?;
        }
        let Some(id) = last else { return Ok(()) };
        self.write_record(of, "log", "open", &format!(r#"{{"v":1,"runs":[[{},{}]]}}"#, id + 1, i64::MAX))?;
        self.write_record(of, "log", "quiet", r#"{"v":1}"#)?;
        self.write_id_key(of)?;
        self.write_row(&SeedBackupLine::Tail { kind, owner, id })
    }

    /// Writes the key of an archive's public IDs. Without it, the server knows none of the IDs that it shows.
    fn write_id_key(&mut self, of: SeedOwner) -> io::Result<()> {
        let SeedOwner(kind, _) = of;
        let collection = if kind == 'r' { "room" } else { "state" };
        let key = [hex(&random::<16>()?), hex(&random::<16>()?)];
        self.write_record(of, collection, "ids", &json!({ "v": 1, "key": key }).to_string())
    }

    /// Writes the state of a service's directory: it has `count` public rooms or nodes, and all indexes are built.
    pub(super) fn write_directory(&mut self, of: SeedOwner, count: u32) -> io::Result<()> {
        let state = format!(r#"{{"v":1,"all":{count},"public":{count},"is_built":true,"built_to":null}}"#);
        self.write_record(of, "directory", "state", &state)
    }

    /// Shows that `done` of `all` are written, if the last progress line is old enough.
    pub(super) fn progress(&mut self, what: &str, done: u32, all: u32) {
        let Some(last_progress) =
            self.last_progress.as_mut().filter(|last_progress| last_progress.elapsed().as_secs() > 0)
        else {
            return;
        };
        let is_terminal = io::stderr().is_terminal();
        if is_terminal || last_progress.elapsed() > PROGRESS_INTERVAL {
            *last_progress = Instant::now();
            let (begin, end) = if is_terminal { ("\x1b[K", "\r") } else { ("", "\n") };
            let _ = write!(io::stderr(), "{begin}seed: {done} of {all} {what}, {} rows{end}", self.rows);
        }
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        let sha256 = hex(&self.hash.clone().finalize());
        self.write(&SeedBackupLine::End { rows: self.rows, sha256: &sha256 })?;
        self.output.flush()?;
        if self.last_progress.is_some() {
            let begin = if io::stderr().is_terminal() { "\x1b[K" } else { "" };
            let _ = writeln!(io::stderr(), "{begin}seed: {} rows", self.rows);
        }
        Ok(())
    }

    fn write_row(&mut self, line: &SeedBackupLine) -> io::Result<()> {
        self.rows += 1;
        self.write(line)
    }

    fn write(&mut self, line: &SeedBackupLine) -> io::Result<()> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, line)?;
        self.line.push(b'\n');
        self.hash.update(&self.line);
        self.output.write_all(&self.line)
    }
}

pub(super) fn random<const BYTES: usize>() -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}
