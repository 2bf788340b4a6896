//! One client enters and leaves a room again and again, while all other clients are in it.

use std::sync::Arc;
use std::time::Instant;

use clap::Args;
use tokio::sync::{OnceCell, watch};

use crate::check::{SequenceTracker, StanzaTag};
use crate::link::{ClientError, ClientLink};
use crate::room::{RoomConfigField, TargetRoom};
use crate::run::{ClientGroup, LoadRun, progress};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::{element, rooms};

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct JoinLoadArgs {
    /// --clients is the number of clients that stay in the room. One more client comes and goes
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Domain of the rooms [default: rooms. and the domain]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
    /// A field of the room's configuration form, and its value. The room's creator submits it
    #[arg(long, value_name = "FIELD=VALUE")]
    configure: Vec<RoomConfigField>,
}

/// The room, and the data that its occupants share.
struct SharedRoom {
    service: String,
    /// The changes to the room's default configuration.
    configuration: Vec<RoomConfigField>,
    room: OnceCell<TargetRoom>,
    /// The number of arrivals and departures of the visitor, and whether there will be no more.
    visits: watch::Sender<(u64, bool)>,
    occupants: u64,
    /// The visitor's account.
    visitor: u32,
}

/// One client: the visitor, or a client that stays in the room.
struct JoinClient {
    shared_room: Arc<SharedRoom>,
    account: u32,
    links: Vec<ClientLink>,
    /// The visitor's arrivals and departures that this client has seen.
    seen: SequenceTracker,
}

impl JoinLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, service, configure: configuration } = self;
        let shared_room = Arc::new(SharedRoom {
            service: rooms::service(service, &common.domain),
            configuration,
            room: OnceCell::new(),
            visits: watch::Sender::new((0, false)),
            occupants: common.clients.into(),
            visitor: common.first + common.clients,
        });
        let join_client = |account| JoinClient {
            shared_room: shared_room.clone(),
            account,
            links: Vec::new(),
            seen: SequenceTracker::default(),
        };
        let groups = (common.first..=shared_room.visitor).map(join_client).collect();
        crate::measure("comings", &common, groups, "presence").await
    }
}

impl SharedRoom {
    /// Enters the room. The first client creates it, and the others wait until it exists.
    async fn enter(&self, run: &LoadRun, link: &mut ClientLink, nick: &str) -> Result<(), ClientError> {
        let mut is_creator = false;
        let create = async {
            let room = TargetRoom(format!("load-{:08x}@{}", run.number, self.service));
            room.enter(link, nick, "").await?;
            if !self.configuration.is_empty() {
                room.configure(link, &self.configuration).await?;
            }
            is_creator = true;
            Ok::<_, ClientError>(room)
        };
        let room = self.room.get_or_try_init(|| create).await?;
        if !is_creator {
            room.enter(link, nick, "").await?;
        }
        Ok(())
    }
}

impl JoinClient {
    /// Enters and leaves again and again, until the time is over.
    async fn visit(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let (Some(room), Some(link)) = (self.shared_room.room.get(), self.links.first_mut()) else {
            return Ok(());
        };
        let mut n = 0;
        let status = |n| StanzaTag { run: run.number, sender: self.account, stream: 0, n }.to_string();
        for _ in 0..run.share(0, 1) {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                break;
            }
            let began = Instant::now();
            // Counted before the stanza is sent. Otherwise, others could see an arrival that does not count as sent
            // yet.
            self.shared_room.visits.send_if_modified(|(visits, _)| {
                *visits = n + 2;
                // The others are only woken at the end.
                false
            });
            RunStats::add(&run.stats.sent, 2);
            let occupants = room.enter(link, "visitor", &status(n)).await?;
            run.stats.latency(began.elapsed());
            RunStats::add(&run.stats.received, occupants);
            RunStats::add(&run.stats.lost, self.shared_room.occupants.saturating_sub(occupants));
            RunStats::add(&run.stats.duplicates, occupants.saturating_sub(self.shared_room.occupants));
            room.leave(link, "visitor", &status(n + 1)).await?;
            n += 2;
        }
        Ok(())
    }

    /// Reads the visitor's presence until everything has arrived.
    async fn watch(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let mut visits = self.shared_room.visits.subscribe();
        let mut text = String::new();
        let mut last_progress = Instant::now();
        loop {
            let (sent, is_over) = *visits.borrow_and_update();
            if is_over && (self.seen.lost(sent) == 0 || last_progress.elapsed() > run.idle_timeout) {
                return Ok(());
            }
            tokio::select! {
                result = progress(&mut self.links) => {
                    result?;
                    last_progress = Instant::now();
                }
                _ = visits.changed(), if !is_over => last_progress = Instant::now(),
                () = tokio::time::sleep(run.idle_timeout), if is_over => {}
            }
            for link in &mut self.links {
                while link.next_element(&mut text)? {
                    check(&text, &mut self.seen, self.shared_room.visits.borrow().0, run);
                }
            }
        }
    }
}

/// Checks a stanza that an occupant has read, if it is the visitor's presence. `sent` is the number of its arrivals
/// and departures so far.
fn check(text: &str, seen: &mut SequenceTracker, sent: u64, run: &LoadRun) {
    RunStats::add(&run.stats.stanzas_read, 1);
    if element::name(text) != "presence" {
        return;
    }
    let status = element::text(text, "status");
    let stanza_tag = status.and_then(StanzaTag::parse).filter(|stanza_tag| stanza_tag.run == run.number);
    if let Some(stanza_tag) = stanza_tag {
        run.stats.record_arrival(seen.record(stanza_tag.n, sent));
    }
}

impl ClientGroup for JoinClient {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let mut link = run.log_in(self.account, Some("load")).await?;
        if self.account != self.shared_room.visitor {
            self.shared_room.enter(run, &mut link, &format!("n{}", self.account)).await?;
        }
        self.links.push(link);
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        if self.account != self.shared_room.visitor {
            return self.watch(run).await;
        }
        let visited = self.visit(run).await;
        self.shared_room.visits.send_modify(|(_, is_over)| *is_over = true);
        visited
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        if self.account != self.shared_room.visitor {
            RunStats::add(&run.stats.lost, self.seen.lost(self.shared_room.visits.borrow().0));
        }
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}
