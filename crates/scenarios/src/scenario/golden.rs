//! Compares a scenario's output with the files in `tests/golden/`. `STENTOR_BLESS=1` writes them.
//!
//! - `formats.txt` has one example of each internal element and each record, with the test that makes it. Members of
//!   the previous release read these bytes, so a change needs a format level.
//! - `effects.txt` has a digest of the ordered effects of some scenarios. `STENTOR_EFFECTS=FOLDER` writes them out, to
//!   compare two commits.

use sha2::{Digest, Sha256};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{LazyLock, Mutex, PoisonError};
use stentor_engine::{
    CommandReply, EntityEvent, EntityKey, OutgoingEffect, ShellOutput, StoreWrite, WriteSet,
};
use stentor_xmpp::Stanza;

/// The maximum number of effects recorded per scenario. Longer scenarios only repeat themselves.
const EFFECTS_MAX: usize = 2_000;

/// The scenarios whose effects are pinned. Backends and phones see their order, but no response to a client shows it.
const PINNED: [&str; 4] = ["webhooks::", "listeners::push::", "listeners::sleeping::", "listeners::groups::"];

static FORMATS: LazyLock<GoldenFile> = LazyLock::new(|| GoldenFile::read("formats.txt"));
static EFFECTS: LazyLock<GoldenFile> = LazyLock::new(|| GoldenFile::read("effects.txt"));

thread_local! {
    /// The number of scenarios that this thread's test has finished.
    static SCENARIOS: Cell<usize> = const { Cell::new(0) };
}

/// A file whose lines have a name, a tab and a value.
struct GoldenFile(String, Mutex<BTreeMap<String, String>>);

impl GoldenFile {
    fn read(name: &str) -> Self {
        let path = format!("{}/tests/golden/{name}", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let lines = text.lines().filter_map(|line| line.split_once('\t'));
        Self(path, Mutex::new(lines.map(|(name, value)| (name.into(), value.into())).collect()))
    }

    /// Compares a value with the line of this name. Skips the check if `is_meant` rejects the stored value.
    fn check(&self, name: &str, value: String, is_meant: impl Fn(&str) -> bool) {
        let mut lines = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let known = lines.get(name);
        if known.is_some_and(|known| *known == value || !is_meant(known)) {
            return;
        }
        let is_blessed = std::env::var_os("STENTOR_BLESS").is_some();
        assert!(is_blessed, "{name} differs from {}:\n  {known:?}\n  {value:?}", self.0);
        lines.insert(name.into(), value);
        let text: Vec<String> = lines.iter().map(|(name, value)| format!("{name}\t{value}\n")).collect();
        std::fs::write(&self.0, text.concat()).unwrap();
    }
}

/// Records the effects and formats that a scenario produces.
#[derive(Default)]
pub(super) struct GoldenRecorder {
    effects: String,
    count: usize,
    /// The first example of each format.
    formats: BTreeMap<String, String>,
}

impl GoldenRecorder {
    pub(super) fn record(&mut self, key: &EntityKey, output: &ShellOutput) {
        self.count += 1;
        if self.count > EFFECTS_MAX {
            return;
        }
        match output {
            // The token of a timer never leaves its entity.
            ShellOutput::Timer(after, _) => writeln!(self.effects, "{} timer {after}", key.jid()).unwrap(),
            // `offer_role` is set by the shell, so it is not an effect of the entity.
            ShellOutput::Write(WriteSet { owner, epoch, ticket, writes, .. }) => {
                let fields =
                    format!("owner: {owner:?}, epoch: {epoch:?}, ticket: {ticket}, writes: {writes:?}");
                writeln!(self.effects, "{} Write(WriteSet {{ {fields} }})", key.jid()).unwrap();
            }
            output => writeln!(self.effects, "{} {output:?}", key.jid()).unwrap(),
        }
        match output {
            ShellOutput::Write(set) => {
                for write in set.writes.iter() {
                    self.record_write(key, write);
                }
            }
            ShellOutput::Send(OutgoingEffect::Event(_, EntityEvent::Forward(forward))) => {
                self.record_stanza(&forward.stanza)
            }
            ShellOutput::Send(
                OutgoingEffect::Event(_, EntityEvent::Relay(stanza))
                | OutgoingEffect::Reply(_, CommandReply::Response(stanza)),
            ) => {
                self.record_stanza(stanza);
            }
            _ => {}
        }
    }

    fn record_stanza(&mut self, stanza: &Stanza) {
        for child in stanza.children().filter(|child| child.namespace.starts_with("urn:stentor:")) {
            let element = stanza.element(child);
            let names = element.root().attributes().map(|attribute| attribute.name);
            let names: Vec<&str> =
                names.chain(element.children().take(1).map(|nested| nested.name())).collect();
            self.add(format!("{} {} {}", child.namespace, child.name, names.join(",")), &stanza.to_bytes());
        }
    }

    fn record_write(&mut self, key: &EntityKey, write: &StoreWrite) {
        let owner = format!("{key:?}");
        let owner = owner.split('(').next().unwrap();
        match write {
            StoreWrite::Put { collection, key, value, .. } => {
                let is_single = ["state", "room", "account"].contains(&collection.0);
                let name = if is_single { key.split([' ', ':', '/']).next().unwrap_or_default() } else { "" };
                self.add(format!("{owner} record {} {name}", collection.0), value);
            }
            StoreWrite::Append(entry) => {
                let head = String::from_utf8_lossy(&entry.value);
                let names = head
                    .split('>')
                    .next()
                    .unwrap()
                    .split(' ')
                    .filter_map(|attribute| attribute.split_once('='));
                let names: Vec<&str> = names.map(|(name, _)| name).collect();
                self.add(format!("{owner} entry {}", names.join(",")), &entry.value);
            }
            _ => {}
        }
    }

    fn add(&mut self, name: String, bytes: &[u8]) {
        if bytes.len() <= 2_000 {
            let text = || String::from_utf8_lossy(bytes).replace('\n', "\\n");
            self.formats.entry(name.trim_end().to_owned()).or_insert_with(text);
        }
    }
}

impl Drop for GoldenRecorder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        let thread = std::thread::current();
        // The folder is left out, so that a file of tests can move.
        let mut path = thread.name().unwrap().rsplit("::");
        let test = path.next().unwrap();
        let file = path.next().unwrap_or_default();
        let scenario = format!("{file}::{test} {}", SCENARIOS.replace(SCENARIOS.get() + 1));
        if let Some(folder) = std::env::var_os("STENTOR_EFFECTS") {
            std::fs::write(std::path::Path::new(&folder).join(&scenario), &self.effects).unwrap();
        }
        let by = format!("{scenario}\t");
        for (name, bytes) in &self.formats {
            FORMATS.check(name, format!("{by}{bytes}"), |known| known.starts_with(&by));
        }
        if PINNED.iter().any(|subject| thread.name().unwrap().starts_with(subject)) {
            let digest = data_encoding::HEXLOWER.encode(&Sha256::digest(&self.effects));
            EFFECTS.check(&scenario, format!("{digest:.16}"), |_| true);
        }
    }
}
