//! The command line.

use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::shared_options::{CommonArgs, SecondsArg, interval};
use crate::target::ResumptionPolicy;
use crate::{
    archive, audience, chaos, day, delay, directory, failover, joins, nodes, occupants, offline_messages,
    reconnect, rooms, seed,
};

/// Puts an XMPP server under load and checks that it loses nothing.
///
/// Many clients log in over TLS. They chat, write in rooms, publish, change their presence, log in and out, or just
/// stay connected. Each message is checked on arrival. The report counts messages that were lost, duplicated, out of
/// order or changed. With --server-pid, on the server's own machine, it also has the server's CPU time per operation
/// and its memory per session.
///
/// It works with any XMPP server. The accounts must exist. `prepare` creates them if the server allows in-band
/// registration, and `prepare-rosters` makes them contacts of each other.
///
/// A first try, with a server on this machine for the domain example.org:
///
///   stentor-load prepare --domain example.org --connect 127.0.0.1:5222 --insecure --clients 20
///
///   stentor-load chat --domain example.org --connect 127.0.0.1:5222 --insecure --clients 20 --seconds 10
///
/// One process uses one core. If that is not enough, start several, each with its own --first.
///
/// The exit code is 0 on success, 1 if something was lost, wrong or refused, and 2 for a usage
/// error.
#[derive(Debug, Parser)]
#[command(name = "stentor-load", version, max_term_width = 110)]
pub(crate) struct LoadCli {
    #[command(subcommand)]
    pub(crate) command: LoadCommand,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum LoadCommand {
    #[command(flatten)]
    Scenario(Box<ScenarioCommand>),
    /// Mixed traffic while servers, database and network fail, and a verdict on what the clients saw
    ///
    /// Without --domain, it starts a cluster with its database and a second server on this machine, and causes the
    /// faults. With --domain, it runs the same traffic against your cluster, and you cause the faults.
    ///
    /// The exit code is 0 if the promise held, 1 if it did not or the run proves nothing, and 2 if the run could not
    /// be made.
    Chaos(Box<chaos::ChaosArgs>),
    /// Writes accounts, contacts, archives, rooms and nodes as a backup of Stentor
    ///
    /// `stentor restore` creates a store from the backup, with any engine. No server is needed for that:
    ///
    ///   stentor-load seed --domain example.org --accounts 1000000 --active 10000 --rooms 1000 - | stentor restore -
    ///
    /// All accounts have the same password, so use the store only for tests.
    Seed(seed::SeedArgs),
    /// The proxy before the database in `scripts/scale`
    #[command(hide = true)]
    Delay(delay::DelayProxyArgs),
    /// The proxies of `scripts/cluster partition`
    #[command(hide = true)]
    Partitions(chaos::PartitionProxyArgs),
}

/// The subcommands that put one kind of load on a running server.
#[derive(Debug, Subcommand)]
pub(crate) enum ScenarioCommand {
    /// Users with a phone and a laptop go through a day, in compressed time
    ///
    /// Phones sleep, resume their streams, log in again and catch up from the archive. Users send encrypted messages
    /// with receipts and read markers, write in a group, and change their presence and avatar. The report has the
    /// server's CPU time for each user and day. An operation is a message that reached one device.
    ///
    /// --clients is the number of users, and is rounded down to a multiple of 11. Their rosters must be prepared with
    /// 10 contacts (see prepare-rosters). The server needs stream management, carbons, PEP, rooms, and archives for
    /// accounts and rooms.
    Day(day::DayArgs),
    /// Pairs of clients send each other messages
    ///
    /// Client 0 chats with client 1, client 2 with client 3, and so on. Both send. An operation is a delivered
    /// message.
    Chat {
        #[command(flatten)]
        common: CommonArgs,
        #[command(flatten)]
        pace: RateArgs,
        /// Bytes of text in a message
        #[arg(long, default_value_t = 100)]
        body_bytes: usize,
        /// Address messages to the contact's full JID instead of the bare one
        #[arg(long)]
        to_full_jid: bool,
        /// With --rate, each client sends at random moments (a Poisson process) instead of at even intervals
        #[arg(long, requires = "rate")]
        independent: bool,
        #[command(flatten)]
        elsewhere: RemoteDomainArgs,
    },
    /// Contacts change their presence
    ///
    /// The clients' rosters must be prepared (see prepare-rosters). An operation is a presence that reached one
    /// contact.
    Presence {
        #[command(flatten)]
        common: CommonArgs,
        #[command(flatten)]
        pace: RateArgs,
        #[command(flatten)]
        rosters: RosterArgs,
    },
    /// Pairs of clients chat while you stop or cut off a member of the cluster
    ///
    /// The clients use stream management. A client that loses its connection connects to the next server of
    /// --connect. There it resumes its stream, or sends again the messages that the server has not received. At the
    /// end each message must have arrived once. The report shows how the clients came back and how long that took. An
    /// operation is a delivered message.
    Failover {
        #[command(flatten)]
        common: CommonArgs,
        #[command(flatten)]
        coming_back: FailoverArgs,
    },
    /// Clients log in and out, again and again
    ///
    /// An operation is a login: connection, TLS handshake without resumption, SASL and resource binding. --clients
    /// accounts do so at the same time. The keys of each password are computed once, before the measurement.
    Login {
        #[command(flatten)]
        common: CommonArgs,
        /// Logins per second, across all clients together [default: as fast as possible]
        #[arg(long)]
        rate: Option<f64>,
        /// Number of accounts that the clients use in turn. With more accounts than logins, the server must load each
        /// one from its store [default: one for each client]
        #[arg(long)]
        accounts: Option<u32>,
    },
    /// Clients log in, send presence and stay silent, for --seconds
    ///
    /// The report shows the server's memory per session. The clients' rosters must be prepared (see prepare-rosters).
    Idle {
        #[command(flatten)]
        common: CommonArgs,
        #[command(flatten)]
        rosters: RosterArgs,
    },
    /// Clients chat in rooms (XEP-0045)
    ///
    /// Each client is in one room, and writes again and again, unless --senders leaves it out. An operation is a
    /// message delivered to an occupant. The sender also counts as one.
    Rooms(rooms::RoomLoadArgs),
    /// One client enters and leaves a room again and again, while all others are in it
    ///
    /// An operation is one presence stanza that results from this. The others get the presence of that client, and it
    /// gets theirs.
    Comings(joins::JoinLoadArgs),
    /// Clients enter rooms and stay silent, for --seconds
    ///
    /// The report has the server's memory per occupant, which is its growth while they enter. An operation is an
    /// occupant of a room.
    Occupants(occupants::OccupantLoadArgs),
    /// Clients publish items at nodes, and the subscribers are notified (XEP-0060)
    ///
    /// The first client of each group creates the group's nodes, and all clients of the group subscribe to them. An
    /// operation is a delivered notification.
    Nodes(nodes::NodeLoadArgs),
    /// Clients enter one room or subscribe to one node, and wait for what somebody else sends there
    ///
    /// Each message or item must have an element `numbered`, whose text counts from 0. A subscriber that loses its
    /// connection comes back at the next server of --connect. An operation is a delivery.
    Audience(audience::AudienceArgs),
    /// Clients read their archives (XEP-0313), forwards and backwards
    ///
    /// Pairs of clients fill the archives first: one of them writes to the other. An operation is a page.
    Archive(archive::ArchiveLoadArgs),
    /// Clients read the list of a service's rooms or nodes (XEP-0030), page by page
    ///
    /// At the end of the list they begin again. An operation is a full page.
    Directory(directory::DirectoryLoadArgs),
    /// Clients lose their connection and resume their stream, again and again
    ///
    /// They use a single request (XEP-0388, XEP-0484) if the server offers that, or else a login and XEP-0198. The
    /// report says how often a client waits for the server from the TLS handshake to the resumed stream. An operation
    /// is a resumption.
    Reconnect(reconnect::ReconnectArgs),
    /// Each client logs in, sends one message, and leaves. Then nothing happens, for --seconds
    ///
    /// This shows the cost of messages that are queued for a recipient, such as a server that is down. An operation is
    /// an accepted message. The server's CPU time is measured only while nothing happens.
    Letters(offline_messages::OfflineLoadArgs),
    /// Creates the accounts by in-band registration (XEP-0077)
    Prepare {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Makes the accounts contacts of each other, in groups of --contacts + 1
    PrepareRosters {
        #[command(flatten)]
        common: CommonArgs,
        #[command(flatten)]
        rosters: RosterArgs,
    },
}

/// The options for the speed of sending.
#[derive(Debug, Args)]
pub(crate) struct RateArgs {
    /// Messages or presence changes per second, across all clients together [default: as fast as the window allows]
    #[arg(long)]
    rate: Option<f64>,
    /// Number of messages or presence changes of one client that may be in flight at the same time
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) window: u64,
}

impl RateArgs {
    /// The time between two operations of one sender, if `parts` senders share the rate.
    pub(crate) fn interval(&self, parts: u32) -> Option<Duration> {
        interval(self.rate, parts)
    }
}

/// The place of the second client of each pair.
#[derive(Debug, Args)]
pub(crate) struct RemoteDomainArgs {
    /// Domain of another server for the second client of each pair. Then only the first client writes
    #[arg(long, value_name = "DOMAIN", requires = "to_connect")]
    pub(crate) to_domain: Option<String>,
    /// Host or address, and port, to which those clients connect
    #[arg(long, value_name = "HOST:PORT", requires = "to_domain")]
    pub(crate) to_connect: Option<String>,
}

/// The options for clients that lose their connection.
#[derive(Debug, Args)]
pub(crate) struct FailoverArgs {
    /// Messages per second, across all clients together
    #[arg(long, default_value_t = 300.0)]
    rate: f64,
    /// Number of messages of one client that may be unacknowledged at the same time
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    window: u32,
    /// One in CLIENTS clients stays away after it loses its connection, until its contacts were informed or --away
    /// has passed. 0: none does. If CLIENTS and the number of members have a common divisor, only some members have
    /// such clients
    #[arg(long, default_value_t = 0, value_name = "CLIENTS")]
    stay_away: u32,
    /// Longest time in seconds that these clients stay away
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    away: SecondsArg,
    /// Seconds for which the streams of these clients can be resumed. Then the server informs their contacts
    #[arg(long, default_value_t = 5, value_name = "SECONDS")]
    resume_away: u32,
    /// Seconds for which the streams of all other clients can be resumed
    #[arg(long, default_value_t = 300, value_name = "SECONDS")]
    resume: u32,
    /// Chat until the standard input ends, but not longer than --seconds
    #[arg(long)]
    pub(crate) until_eof: bool,
    /// Send messages without an origin ID (XEP-0359), by which a server can recognise a message that is sent again.
    /// Then the count of handled stanzas that the server reports must be exact
    #[arg(long)]
    no_origin_ids: bool,
    /// Seconds after which an attempt to reconnect times out
    #[arg(long, default_value = "10", value_name = "SECONDS")]
    attempt: SecondsArg,
    /// Seconds of failed attempts after which a client gives up
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    give_up: SecondsArg,
    /// Seconds without a response to an acknowledgement request after which a client drops its connection
    #[arg(long, default_value = "15", value_name = "SECONDS")]
    silence: SecondsArg,
}

impl FailoverArgs {
    pub(crate) fn reconnect_policy(&self) -> failover::ReconnectPolicy {
        failover::ReconnectPolicy {
            resumption: self.resumption(),
            away_max: self.away.0,
            attempt_timeout: self.attempt.0,
            give_up_timeout: self.give_up.0,
            silence_timeout: self.silence.0,
        }
    }

    pub(crate) fn resumption(&self) -> ResumptionPolicy {
        ResumptionPolicy { seconds: self.resume, stay_away: self.stay_away, away_seconds: self.resume_away }
    }

    /// Returns how `clients` clients chat.
    ///
    /// # Errors
    /// A message if the rate is not above 0.
    pub(crate) fn chat_params(&self, clients: u32) -> Result<failover::FailoverChatParams, String> {
        let interval = interval(Some(self.rate), clients).ok_or("--rate must be above 0")?;
        let window = self.window;
        let has_origin_ids = !self.no_origin_ids;
        Ok(failover::FailoverChatParams { window, interval, clients, has_origin_ids })
    }
}

/// The option for the clients' rosters.
#[derive(Debug, Args)]
pub(crate) struct RosterArgs {
    /// Contacts of each client
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) contacts: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        use clap::CommandFactory;
        LoadCli::command().debug_assert();
    }

    #[test]
    fn exactly_one_trust_option_is_required() {
        let error = LoadCli::try_parse_from(["stentor-load", "chat", "--domain", "localhost"]);
        let output = error.expect_err("nobody is trusted").to_string();
        assert!(output.contains("<--insecure|--ca <FILE>>"), "{output}");
        let both = ["stentor-load", "chat", "--domain", "localhost", "--insecure", "--ca", "x"];
        assert!(LoadCli::try_parse_from(both).is_err());
    }
}
