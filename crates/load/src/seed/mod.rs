//! The `seed` command: writes a large data set as a backup, which `stentor restore` loads into any store.

mod accounts;
mod backup;
mod credentials;
mod nodes;
mod rooms;

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;

use backup::SeedBackupWriter;
use credentials::SeedKeyHash;

/// The time between two messages of an archive, in milliseconds.
const MESSAGE_INTERVAL: u64 = 1_000;
/// The texts of messages. None needs escaping in XML.
const TEXTS: [&str; 4] = [
    "Are you there?",
    "The train is late again, so do not wait for me with dinner.",
    "I have read the draft. The second part is good, but the first needs an example, and the figures are of last year.",
    "Thanks, see you tomorrow!",
];

/// The command line options of this command.
#[derive(Debug, Args)]
pub(crate) struct SeedArgs {
    /// The file to write, which must not exist yet. - is the standard output
    file: PathBuf,
    /// The XMPP domain of the accounts. Rooms are at rooms.DOMAIN, and nodes at pubsub.DOMAIN
    #[arg(long, value_parser = domain)]
    domain: String,
    /// Number of accounts: load0, load1, and so on
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    accounts: u32,
    /// Only this number of accounts, the first ones, have contacts and an archive [default: all]
    #[arg(long, value_name = "ACCOUNTS")]
    active: Option<u32>,
    /// Contacts of each active account, in the groups that `prepare-rosters` makes
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(0..=1_000))]
    contacts: u32,
    /// Messages in the archive of each active account and room. An active node has as many items, but at most 10
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(0..=100_000_000))]
    messages: u32,
    /// Number of public rooms: room0, room1, and so on. There is an active one for every ten active accounts
    #[arg(long, default_value_t = 0)]
    rooms: u32,
    /// Number of open nodes: node0, node1, and so on. There is an active one for every ten active accounts
    #[arg(long, default_value_t = 0)]
    nodes: u32,
    /// Add the account `large`, with this number of messages in its archive
    #[arg(long, value_name = "MESSAGES", value_parser = clap::value_parser!(u32).range(0..=1_000_000_000))]
    large: Option<u32>,
    /// The password of all accounts. Give the same --password to the other commands
    #[arg(long, default_value = "secret", value_parser = password)]
    password: String,
    /// The SCRAM mechanisms for which the accounts have keys
    #[arg(long, value_enum, value_delimiter = ',', default_value = "sha-1,sha-256,sha-512")]
    keys: Vec<SeedKeyHash>,
    /// The format level of the restored store. Earlier releases of Stentor need a lower one
    #[arg(long, value_name = "LEVEL", default_value_t = 8, value_parser = clap::value_parser!(u32).range(2..=8))]
    format_level: u32,
    /// Print no progress
    #[arg(long)]
    quiet: bool,
}

/// Validates the domain, which is written into addresses, XML and JSON without escaping.
fn domain(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_domain = text.split('.').all(is_label);
    is_domain.then(|| text.to_ascii_lowercase()).ok_or("only ASCII letters, digits, - and . are allowed")
}

/// Validates the password. It must be one that SASLprep leaves unchanged.
fn password(text: &str) -> Result<String, &'static str> {
    if text.contains("{}") {
        return Err("all accounts have the same password, so {} is not possible");
    }
    let is_plain = !text.is_empty() && text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    is_plain.then(|| text.to_owned()).ok_or("it must be printable ASCII, and not empty")
}

impl SeedArgs {
    pub(crate) fn run(&self) -> Result<bool, String> {
        let written = self.output().and_then(|output| self.write(output));
        written.map(|()| true).map_err(|error| format!("{}: {error}", self.file.display()))
    }

    fn output(&self) -> io::Result<Box<dyn Write>> {
        if self.file == Path::new("-") {
            return Ok(Box::new(io::stdout().lock()));
        }
        Ok(Box::new(File::options().write(true).create_new(true).mode(0o600).open(&self.file)?))
    }

    fn write(&self, output: impl Write) -> io::Result<()> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).map_err(io::Error::other)?;
        let plan = SeedPlan { options: self, now: since.as_secs() * 1_000 };
        let mut backup = SeedBackupWriter::begin(output, self.format_level, self.quiet)?;
        nodes::write(&plan, &mut backup)?;
        rooms::write(&plan, &mut backup)?;
        rooms::write_authors_record(&plan, &mut backup)?;
        nodes::write_directory(&plan, &mut backup)?;
        rooms::write_directory(&plan, &mut backup)?;
        accounts::write(&plan, &mut backup)?;
        backup.finish()
    }
}

/// The data set: its sizes, names and times.
struct SeedPlan<'a> {
    options: &'a SeedArgs,
    /// Milliseconds since 1970. All messages are older.
    now: u64,
}

impl SeedPlan<'_> {
    /// The address of an account. Numbers beyond the last account wrap around to the first.
    fn account(&self, number: u32) -> String {
        format!("load{}@{}", number % self.options.accounts, self.options.domain)
    }

    fn active_accounts(&self) -> u32 {
        self.options.active.unwrap_or(u32::MAX).min(self.options.accounts)
    }

    /// The number of messages of the room or the node with this number.
    fn messages_of_service(&self, number: u32) -> u32 {
        if number < self.active_accounts().div_ceil(10) { self.options.messages } else { 0 }
    }

    /// The number, the time and the text of each message of an archive, the oldest first.
    fn messages(&self, count: u32) -> impl Iterator<Item = (u32, u64, &'static str)> + use<> {
        let now = self.now;
        let message = move |(n, text)| (n, now.saturating_sub(u64::from(count - n) * MESSAGE_INTERVAL), text);
        (0..count).zip(TEXTS.into_iter().cycle()).map(message)
    }
}
