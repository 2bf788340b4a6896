//! The arguments of the command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use stentor_xmpp::{BareJid, Jid};

use super::archives::ArchiveCommand;
use super::devices::ClientCommand;
use super::domains::DomainCommand;
use super::invite::InviteArguments;
use super::proxy::Proxy;
use super::rooms::RoomCommand;

/// Stentor, an XMPP server that does not lose messages.
#[derive(Debug, Parser)]
#[command(name = "stentor", version, arg_required_else_help = true, after_help = AFTER_HELP)]
pub struct Arguments {
    /// The configuration file [env: STENTOR_CONFIG] [default: ./stentor.toml, then /etc/stentor/stentor.toml]
    // clap does not read the variable. Otherwise usage errors would show the option as required if it is set, and an
    // empty variable would count as a value.
    #[arg(long, short, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Print JSON. Warnings and errors are JSON too, one object on each line of the standard error output
    #[arg(long, global = true)]
    pub json: bool,

    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

impl Arguments {
    /// The configuration file, where one is named.
    pub fn config(&self) -> Option<PathBuf> {
        let variable = || std::env::var_os("STENTOR_CONFIG").filter(|value| !value.is_empty());
        self.config.clone().or_else(|| variable().map(PathBuf::from))
    }
}

const AFTER_HELP: &str = "\
First steps:
  stentor init example.org              write a configuration and a certificate into this folder
  stentor serve                         start the server
  stentor user add juliet@example.org   create an account, from another terminal

Exit codes:
  0  done
  1  the command failed; the message says why
  2  the command line has a mistake
  3  the configuration file is missing or has mistakes
  4  no server is running";

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the server until it is stopped
    ///
    /// SIGHUP reloads the configuration. SIGTERM and Ctrl-C stop the server.
    Serve,
    /// Write a configuration, a data folder and self-signed certificates
    ///
    /// The configuration goes to the file that --config names, or to stentor.toml. The rest goes into the same folder.
    Init(InitArguments),
    /// Check the configuration and the certificates it names, and list every mistake
    Check {
        /// What to check instead.
        #[command(subcommand)]
        what: Option<CheckCommand>,
    },
    /// Add, list, close and remove domains
    #[command(subcommand)]
    Domain(DomainCommand),
    /// Create, change and list accounts
    #[command(subcommand)]
    User(UserCommand),
    /// List and end the sessions of connected clients
    #[command(subcommand)]
    Session(SessionCommand),
    /// Export or delete the messages in an account's archive
    #[command(subcommand)]
    Archive(ArchiveCommand),
    /// Invite somebody: print a link and a QR code that create an account
    Invite(InviteArguments),
    /// List an account's devices, and revoke their access
    #[command(subcommand)]
    Client(ClientCommand),
    /// Create, change and list rooms
    #[command(subcommand)]
    Room(RoomCommand),
    /// Show and control the connections with other servers
    #[command(subcommand)]
    S2s(OthersCommand),
    /// Create a cluster's certificates and keys, and show its state
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Write a consistent copy of all data to a file
    Backup {
        /// The file to write, which must not exist yet, or - for the standard output
        #[arg(value_name = "FILE")]
        path: PathBuf,
    },
    /// Create the store from a backup, while no server runs
    ///
    /// The backup may come from a store of another engine. The store's folder must be empty, or not exist.
    Restore {
        /// The file that `stentor backup` wrote, or - for the standard input
        #[arg(value_name = "FILE")]
        path: PathBuf,
    },
    /// Show the state of the running server
    Status,
    /// Reload the running server's configuration, and list what changed
    ///
    /// This also reads the files that the configuration names, even if no setting changed: certificates, keys, revocation
    /// lists and a cluster's gossip keys.
    Reload,
    /// Stop the running server, and wait until it has stopped
    Stop {
        /// Do not wait until the clients have disconnected
        #[arg(long)]
        now: bool,
    },
    /// Print the configuration of a reverse proxy for the public HTTP port
    ///
    /// The server's own configuration must name the proxy: `proxies` under `[web]`.
    ProxyConfig {
        /// The reverse proxy
        proxy: Proxy,
    },
    /// Print a script that completes this program's commands in a shell
    ///
    /// For bash: `stentor completions bash > /etc/bash_completion.d/stentor`
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write this program's manual pages
    Manual {
        /// The folder for the pages. Each command has a file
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
}

/// `stentor check`
#[derive(Debug, Subcommand)]
pub enum CheckCommand {
    /// Connect to the database, and check that it allows the connections that all members need
    Database,
    /// Find out why an account's phones get no push notifications
    Push {
        /// The account's address, such as juliet@example.org
        #[arg(value_parser = account)]
        jid: BareJid,
    },
    /// Check the DNS records and the certificate by which clients and other servers find a domain of the running server
    Dns {
        /// A domain that is served, such as example.org
        #[arg(value_parser = domain)]
        domain: String,
    },
}

/// `stentor user`
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create an account
    Add {
        /// The account's address, such as juliet@example.org
        #[arg(value_parser = account)]
        jid: BareJid,
        /// Where to read its password
        #[command(flatten)]
        password: PasswordArguments,
    },
    /// Change an account's password, and end its sessions
    Passwd {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
        /// Where to read the password
        #[command(flatten)]
        password: PasswordArguments,
    },
    /// Disable an account: end its sessions, and refuse further logins
    ///
    /// The account's data stays. Messages to it wait until you enable it again.
    Disable {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
        /// A text for the account's clients
        #[arg(long)]
        reason: Option<String>,
    },
    /// Enable a disabled account again
    Enable {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
    },
    /// Remove an account with all its data, and end its sessions
    Remove {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
    },
    /// Put two accounts on each other's contact lists, so that each sees when the other is online
    Befriend {
        /// The address of one account
        #[arg(value_parser = account)]
        jid: BareJid,
        /// The address of the other account
        #[arg(value_parser = account)]
        contact: BareJid,
    },
    /// List the accounts
    List {
        /// List only the accounts of this domain
        #[arg(long, value_parser = domain)]
        host: Option<String>,
    },
    /// Show one account
    Show {
        /// The account's address
        #[arg(value_parser = account)]
        jid: BareJid,
    },
}

/// Where a password comes from. Asked for on the terminal where nothing is said.
#[derive(Debug, Args)]
pub struct PasswordArguments {
    /// The password. Other users can see it in the list of processes, and the shell's history keeps it
    #[arg(long, conflicts_with = "password_stdin")]
    pub password: Option<String>,
    /// Read the password from the first line of the standard input
    #[arg(long)]
    pub password_stdin: bool,
}

/// `stentor session`
#[derive(Debug, Subcommand)]
pub enum SessionCommand {
    /// List the sessions
    List {
        /// List only the sessions of this account
        #[arg(long, value_parser = account, value_name = "JID")]
        user: Option<BareJid>,
    },
    /// End one session (juliet@example.org/phone), or all sessions of an account (juliet@example.org)
    Kick {
        /// The session's or the account's address
        #[arg(value_parser = account_or_session)]
        jid: Jid,
        /// A text for the client
        #[arg(long)]
        reason: Option<String>,
    },
}

/// `stentor s2s`
#[derive(Debug, Subcommand)]
pub enum OthersCommand {
    /// List the connections with other servers (in a cluster, those of this member)
    List,
    /// Try to connect to another server, and show each step's result
    Check {
        /// The server's domain, such as example.org
        #[arg(value_parser = domain)]
        domain: String,
    },
    /// Show what waits for another domain, and why
    Show {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
    },
    /// Connect to another domain now, without waiting for the next attempt
    Connect {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
    },
    /// Close the connections with another domain. Waiting messages open a new one
    Close {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
    },
}

/// `stentor cluster`
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Create a new cluster's certificate authority, its gossip key, and a certificate for each member
    Init {
        /// The folder to write to. It is created if it does not exist
        folder: PathBuf,
        /// A member's name. Repeat the option for each member
        #[arg(long = "member", value_name = "NAME", value_parser = member)]
        members: Vec<String>,
    },
    /// Create a certificate for a new member, or renew a member's certificate
    Certificate {
        /// The member's name
        #[arg(value_parser = member)]
        name: String,
        /// The folder with authority.crt and authority.key, such as `stentor cluster init` creates
        #[arg(long, value_name = "FOLDER")]
        authority: PathBuf,
        /// Write to this folder, and not to that of the authority. It is created if it does not exist
        #[arg(long, value_name = "FOLDER")]
        folder: Option<PathBuf>,
        /// Replace the member's certificate and key, if they exist
        #[arg(long)]
        replace: bool,
    },
    /// Print a new gossip key
    ///
    /// To change the key of a running cluster, do each of these steps on all members before the next step: append the new
    /// key to the file and reload, move it to the first line and reload, remove the old key and reload.
    Key {
        /// Write the key to this file, which must not exist yet
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Show the cluster's state as this member sees it
    Status,
    /// List the members
    Members,
    /// Show which member serves an account or a room
    Locate {
        /// The address, such as juliet@example.org
        #[arg(value_parser = account)]
        jid: BareJid,
    },
    /// Show how many slots each member has (with --json, which ones)
    Slots,
    /// Move this member's accounts to the others, stop it, and wait until it has stopped
    Drain,
}

fn member(text: &str) -> Result<String, String> {
    if text == "authority" || !stentor_config::is_label(text) {
        return Err("a member's name has 1 to 63 lower-case letters, digits and -, with no - at either end, and is not \
                    \"authority\""
            .to_owned());
    }
    Ok(text.to_owned())
}

pub(super) fn account(text: &str) -> Result<BareJid, String> {
    if text.contains('/') {
        return Err("write an account as name@domain, without a resource".to_owned());
    }
    let jid = BareJid::parse(text).map_err(|error| error.to_string())?;
    if jid.local().is_none() {
        return Err("an account is written name@domain".to_owned());
    }
    Ok(jid)
}

fn account_or_session(text: &str) -> Result<Jid, String> {
    let jid = Jid::parse(text).map_err(|error| error.to_string())?;
    if jid.local().is_none() {
        return Err(
            "write one session as name@domain/resource, or all of an account as name@domain".to_owned()
        );
    }
    Ok(jid)
}

pub(super) fn domain(text: &str) -> Result<String, String> {
    if text.contains('/') {
        return Err("a domain contains no /".to_owned());
    }
    let jid = BareJid::parse(text).map_err(|error| error.to_string())?;
    if jid.local().is_some() {
        return Err("a domain contains no @".to_owned());
    }
    // RFC 1035 2.3.4 limits the length of a label in the form that DNS uses.
    let ascii = idna::domain_to_ascii(jid.domain()).unwrap_or_else(|_| jid.domain().to_owned());
    if !jid.domain().starts_with('[') && ascii.split('.').any(|label| label.len() > 63) {
        return Err("each part of a domain has at most 63 bytes".to_owned());
    }
    Ok(jid.domain().to_owned())
}
