//! The arguments of the commands that need no running server. The others come from the table of operations.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgMatches, Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use stentor_admin::cli::add_commands;
use stentor_admin::inputs::DomainInput;

use super::foreign::redirect;
use super::proxy::ReverseProxy;

/// Stentor, an XMPP server that does not lose messages.
#[derive(Debug, Parser)]
#[command(name = "stentor", version, arg_required_else_help = true, after_help = AFTER_HELP)]
pub struct CliArguments {
    /// The options of all commands.
    #[command(flatten)]
    pub options: GlobalOptions,

    /// The command to run.
    #[command(subcommand)]
    pub command: LocalCommand,
}

/// Removes the carriage returns and the byte-order mark that `xargs` and `$(cat …)` pass on from a list that was saved on
/// Windows. The word for an empty line of such a list is dropped.
pub(super) fn without_windows_marks(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut cleaned = Vec::new();
    for word in words {
        let Some(text) = word.to_str().filter(|text| !text.is_empty()) else {
            cleaned.push(word);
            continue;
        };
        let text = text.trim_start_matches('\u{feff}').replace('\r', "");
        if !text.is_empty() {
            cleaned.push(text.into());
        }
    }
    cleaned
}

/// Parses a command line, which begins with the program's name.
///
/// Defining all commands takes longer than running most of them, so it first tries those that the line mentions. The help
/// and the suggestions for a misspelt command need all of them, and clap returns both as errors.
pub(super) fn parse(words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let mentioned = add_commands(CliArguments::command(), |name| words.iter().any(|word| word == name));
    mentioned
        .try_get_matches_from(words)
        .or_else(|_| program().try_get_matches_from(words).map_err(|error| redirect(error, words)))
}

/// The whole command line: these commands, and those of the operations.
pub(super) fn program() -> clap::Command {
    let program = add_commands(CliArguments::command(), |_| true);
    let line = |name: &&str| {
        let about = program.find_subcommand(name).and_then(clap::Command::get_about);
        format!("  {name:13} {}\n", about.map(ToString::to_string).unwrap_or_default())
    };
    let part = |(heading, names): &(&str, &[&str])| {
        format!("{heading}:\n{}\n", names.iter().map(line).collect::<String>())
    };
    let parts: String = HELP_SECTIONS.iter().map(part).collect();
    program.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{parts}Options:\n{{options}}{{after-help}}"
    ))
}

/// The commands, as the help lists them.
pub(super) const HELP_SECTIONS: &[(&str, &[&str])] = &[
    (
        "The server",
        &[
            "setup", "init", "check", "serve", "status", "overview", "settings", "warnings", "reload",
            "stop", "clock", "cluster",
        ],
    ),
    (
        "People",
        &["user", "sheet", "invitation", "group", "profile", "contact", "block", "device", "session", "ldap"],
    ),
    ("Messages and rooms", &["room", "announce", "welcome", "archive", "chat", "file", "space"]),
    ("Moderation", &["report", "trace", "audit"]),
    ("Domains and other servers", &["domain", "certificate", "s2s", "proxy-config"]),
    ("Access", &["console", "admin", "token", "whoami"]),
    ("Programs", &["message", "stanza", "node", "webhook", "push", "script", "component"]),
    ("Data", &["backup", "backups", "restore", "import", "export", "store"]),
    ("This program", &["completions", "manual", "version"]),
];

/// The options of all commands.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options of all commands")]
pub struct GlobalOptions {
    /// The configuration file [env: STENTOR_CONFIG] [default: ./stentor.toml, then /etc/stentor/stentor.toml]
    // clap does not read the variable. Otherwise usage errors would show the option as required if it is set, and an
    // empty variable would count as a value.
    #[arg(long, short, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Print JSON. Warnings and errors are printed to standard error, as one JSON object per line
    #[arg(long, global = true)]
    pub json: bool,
}

impl GlobalOptions {
    /// The configuration file named by `--config` or `STENTOR_CONFIG`, if any.
    pub fn config(&self) -> Option<PathBuf> {
        let variable = || std::env::var_os("STENTOR_CONFIG").filter(|value| !value.is_empty());
        self.config.clone().or_else(|| variable().map(PathBuf::from))
    }
}

const AFTER_HELP: &str = "\
First steps:
  stentor init example.org                 write a configuration and a certificate into this folder
  stentor serve                            start the server
  stentor user create juliet@example.org   create an account, from another terminal

Exit codes:
  0  done
  1  the command failed; the message says why
  2  the command line has a mistake
  3  the configuration file is missing or has mistakes
  4  no server is running";

/// The commands.
#[derive(Debug, Subcommand)]
pub enum LocalCommand {
    /// Run the server until it is stopped
    ///
    /// SIGHUP reloads the configuration. SIGTERM and Ctrl-C stop the server.
    Serve,
    /// Write a configuration, a data folder and self-signed certificates
    ///
    /// The configuration is written to the file given by --config, or to stentor.toml. Everything else is
    /// written to the same folder.
    Init(InitArguments),
    /// Set this server's domain, and get a trusted certificate that renews automatically
    ///
    /// The command changes the configuration, restarts the installed service, and waits for the certificate.
    /// The domain must resolve to this machine, and port 80 must be reachable and not in use. It is safe to
    /// repeat the command.
    ///
    /// With --calls, it also configures coturn for audio and video calls. Without --agree, it only configures
    /// coturn.
    #[command(after_help = "Examples:\n  stentor setup example.org --agree --email admin@example.org\n  \
                            stentor setup example.org --calls")]
    Setup(SetupArguments),
    /// Check the configuration and its certificates, and list every error
    Check {
        /// The check to run instead.
        #[command(subcommand)]
        what: Option<CheckCommand>,
    },
    /// Create a cluster's certificates and keys, and show its state
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Import the accounts, archives, rooms and files of Prosody, ejabberd or another server
    ///
    /// Stentor must be running. Import once while the old server is still in use, then stop the old server
    /// and repeat the command to import the changes. No messages are sent, and data that was created or used
    /// on this server is not overwritten.
    Import(super::transfer::ImportArguments),
    /// Export all data of an account or a domain as XEP-0227, including uploaded files
    Export(super::transfer::ExportArguments),
    /// Write a consistent copy of all data to a file
    Backup {
        /// The file to write, which must not exist yet, or - for standard output
        #[arg(value_name = "FILE")]
        path: PathBuf,
    },
    /// Create the store from a backup. The server must be stopped
    ///
    /// The backup may come from a different storage engine. The store's folder must be empty, or not exist.
    /// A scheduled backup also restores the uploaded files, and replaces a store that has no accounts.
    /// Later revocations, changed passwords, bans, suspensions and erasures still hold, and are listed.
    Restore {
        /// The folder of a scheduled backup, the file that `stentor backup` wrote, or - for standard input
        #[arg(value_name = "FILE")]
        path: PathBuf,
        /// Go back entirely: also to the passwords, tokens, bans and erased people of the backup
        #[arg(long, conflicts_with = "list_undone")]
        undo_revocations: bool,
        /// Restore nothing. Compare the backup with this later one, and print the commands that repeat the deletions,
        /// erasures, bans and suspensions between them
        #[arg(long, value_name = "LATER")]
        list_undone: Option<PathBuf>,
    },
    /// Test a script, and show the scripts' statistics
    #[command(subcommand)]
    Script(ScriptCommand),
    /// Check the store for damage, upgrade it, or copy the uploads to a bucket
    #[command(subcommand)]
    Store(StoreCommand),
    /// Print the configuration of a reverse proxy for the public HTTP port
    ///
    /// Also list the proxy's address in the server's own configuration, in `proxies` under `[web]`.
    ProxyConfig {
        /// The reverse proxy
        proxy: ReverseProxy,
    },
    /// Print a shell completion script
    ///
    /// For bash: `stentor completions bash > /etc/bash_completion.d/stentor`
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write this program's manual pages
    Manual {
        /// The output folder. Each command gets its own page
        folder: PathBuf,
    },
    /// Show the version of this program
    Version,
}

/// `stentor init`
#[derive(Debug, Args)]
pub struct InitArguments {
    /// The domains to serve: the part of addresses after the @
    #[arg(value_name = "DOMAIN", default_value = "localhost", value_parser = domain)]
    pub domains: Vec<String>,
    /// The folder to write to. It is created if it does not exist [default: the folder of --config, or this folder]
    #[arg(long)]
    pub folder: Option<PathBuf>,
    /// The server's purpose
    #[arg(long = "for", value_name = "USE", value_enum, default_value_t)]
    pub purpose: ServerPurpose,
}

/// The use for which `stentor init` writes a configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ServerPurpose {
    /// People with passwords and standard chat apps
    #[default]
    People,
    /// Your own app, whose backend signs the logins and creates the rooms. It also writes the keys for that backend
    App,
}

/// `stentor setup`
#[derive(Debug, Args)]
pub struct SetupArguments {
    /// The part of addresses after the @
    #[arg(value_parser = domain)]
    pub domain: String,
    /// Agree to the CA's terms of service. For Let's Encrypt, see letsencrypt.org/repository
    #[arg(long, required_unless_present = "calls")]
    pub agree: bool,
    /// A contact email address for the CA
    #[arg(long, value_name = "ADDRESS")]
    pub email: Option<String>,
    /// The CA's ACME directory URL [default: the configured URL, otherwise Let's Encrypt]
    #[arg(long, value_name = "URL")]
    pub directory: Option<String>,
    /// Configure coturn on this machine as the STUN and TURN server for calls
    #[arg(long)]
    pub calls: bool,
    /// The public IP address of this machine, or its name in dynamic DNS, if it is behind NAT. Clients send the media of relayed calls there
    #[arg(long, value_name = "ADDRESS", requires = "calls")]
    pub public_ip: Option<super::public_address::PublicAddress>,
    /// The address to which NAT forwards the public one [default: the address of the default route's interface]
    #[arg(long, value_name = "ADDRESS", requires = "public_ip")]
    pub private_ip: Option<std::net::IpAddr>,
    /// The configuration file of coturn
    #[arg(long, value_name = "FILE", requires = "calls", default_value = super::setup::INSTALLED_COTURN_CONFIG)]
    pub coturn_config: PathBuf,
}

/// `stentor check`
#[derive(Debug, Subcommand)]
pub enum CheckCommand {
    /// Connect to the database, and check that it allows the connections that all cluster members need
    Database,
    /// Send a packet between two relays of each TURN server, and query each STUN server
    Calls,
}

/// `stentor script`
#[derive(Debug, Subcommand)]
pub enum ScriptCommand {
    /// Call a hook of a script, and print its verdict and its effects
    ///
    /// This needs no running server, and changes nothing. In the simulated event, Juliet writes to Romeo, or
    /// is in the room "ball".
    Try(super::script::ScriptTryArguments),
}

/// `stentor store`
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Read the whole store, quarantine damaged blocks, and report what is lost
    ///
    /// The server may be running. The command fails if it finds damage, or if the store's folder `damaged`
    /// lists earlier damage.
    Check,
    /// Raise the store of a stopped cluster to the format level that this version needs
    ///
    /// Use it if a cluster skips a release, or has not finished its last upgrade. Stop all cluster members first. Only
    /// this release and the previous one can run afterwards. A single server does this by itself when it starts.
    Upgrade {
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Copy the uploaded files from their folder into the S3 bucket, with their owners and names
    ///
    /// It changes nothing in the folder. Run it again after an interruption: files that the bucket has are not sent
    /// again.
    CopyUploads,
}

/// `stentor cluster`
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Create a new cluster's certificate authority (CA), its gossip key, and a certificate for each cluster
    /// member
    Init {
        /// The folder to write to. It is created if it does not exist
        folder: PathBuf,
        /// The name of a cluster member. Repeat the option for each one
        #[arg(long = "member", value_name = "NAME", value_parser = member)]
        members: Vec<String>,
    },
    /// Create or renew the certificate of a cluster member
    Certificate {
        /// The cluster member's name
        #[arg(value_parser = member)]
        name: String,
        /// The CA's folder, with the files authority.crt and authority.key from `stentor cluster init`
        #[arg(long, value_name = "FOLDER")]
        authority: PathBuf,
        /// Write to this folder instead of the CA's folder. It is created if it does not exist
        #[arg(long, value_name = "FOLDER")]
        folder: Option<PathBuf>,
        /// Replace the cluster member's certificate and key, if they exist
        #[arg(long)]
        replace: bool,
    },
    /// Print a new gossip key
    ///
    /// To rotate the key of a running cluster, complete each of these steps on all cluster members before the
    /// next step: append the new key to the file and reload, move it to the first line and reload, remove the
    /// old key and reload.
    Key {
        /// Write the key to this file, which must not exist yet
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
}

fn member(text: &str) -> Result<String, String> {
    if text == "authority" || !stentor_config::is_label(text) {
        return Err(
            "a cluster member's name must consist of 1 to 63 lower-case letters, digits and -, must not \
             begin or end with -, and must not be \"authority\""
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

fn domain(text: &str) -> Result<String, String> {
    text.parse().map(|DomainInput(domain)| domain)
}
