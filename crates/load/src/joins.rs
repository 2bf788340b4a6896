//! One client enters and leaves a room again and again, while all other clients are in it.

use std::sync::Arc;
use std::time::Instant;

use clap::Args;
use tokio::sync::{OnceCell, watch};

use crate::check::{Arrivals, Identity};
use crate::common::Common;
use crate::element;
use crate::link::{Link, LinkError};
use crate::room::{Field, Room};
use crate::rooms;
use crate::run::{Group, Run, progress};
use crate::tally::Tally;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// --clients is the number of clients that stay in the room. One more client comes and goes
    #[command(flatten)]
    pub(crate) common: Common,
    /// Domain of the rooms [default: rooms. and the domain]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
    /// A field of the room's configuration form, and its value. The room's creator submits it
    #[arg(long, value_name = "FIELD=VALUE")]
    configure: Vec<Field>,
}

/// The room, and the data that its occupants share.
struct Hall {
    service: String,
    /// The changes to the room's default configuration.
    configuration: Vec<Field>,
    room: OnceCell<Room>,
    /// The number of arrivals and departures of the visitor, and whether there will be no more.
    visits: watch::Sender<(u64, bool)>,
    occupants: u64,
    /// The visitor's account.
    visitor: u32,
}

/// One client: the visitor, or a client that stays in the room.
struct Person {
    hall: Arc<Hall>,
    account: u32,
    links: Vec<Link>,
    /// The visitor's arrivals and departures that this client has seen.
    seen: Arrivals,
}

impl Options {
    pub(crate) async fn play(self) -> Result<bool, String> {
        let Self { common, service, configure: configuration } = self;
        let hall = Arc::new(Hall {
            service: rooms::service(service, &common.domain),
            configuration,
            room: OnceCell::new(),
            visits: watch::Sender::new((0, false)),
            occupants: common.clients.into(),
            visitor: common.first + common.clients,
        });
        let person =
            |account| Person { hall: hall.clone(), account, links: Vec::new(), seen: Arrivals::default() };
        let groups = (common.first..=hall.visitor).map(person).collect();
        crate::measure("comings", &common, groups, "presence").await
    }
}

impl Hall {
    /// Enters the room. The first client creates it, and the others wait until it exists.
    async fn enter(&self, run: &Run, link: &mut Link, nick: &str) -> Result<(), LinkError> {
        let mut is_creator = false;
        let create = async {
            let room = Room(format!("load-{:08x}@{}", run.number, self.service));
            room.enter(link, nick, "").await?;
            if !self.configuration.is_empty() {
                room.configure(link, &self.configuration).await?;
            }
            is_creator = true;
            Ok::<_, LinkError>(room)
        };
        let room = self.room.get_or_try_init(|| create).await?;
        if !is_creator {
            room.enter(link, nick, "").await?;
        }
        Ok(())
    }
}

impl Person {
    /// Enters and leaves again and again, until the time is over.
    async fn visit(&mut self, run: &Run) -> Result<(), LinkError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let (Some(room), Some(link)) = (self.hall.room.get(), self.links.first_mut()) else { return Ok(()) };
        let mut n = 0;
        let status = |n| Identity { run: run.number, sender: self.account, stream: 0, n }.to_string();
        for _ in 0..run.share(0, 1) {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                break;
            }
            let began = Instant::now();
            // Counted before the stanza is sent. Otherwise, others could see an arrival that does not count as sent
            // yet.
            self.hall.visits.send_if_modified(|(visits, _)| {
                *visits = n + 2;
                // The others are only woken at the end.
                false
            });
            Tally::add(&run.tally.sent, 2);
            let occupants = room.enter(link, "visitor", &status(n)).await?;
            run.tally.latency(began.elapsed());
            Tally::add(&run.tally.received, occupants);
            Tally::add(&run.tally.lost, self.hall.occupants.saturating_sub(occupants));
            Tally::add(&run.tally.doubled, occupants.saturating_sub(self.hall.occupants));
            room.leave(link, "visitor", &status(n + 1)).await?;
            n += 2;
        }
        Ok(())
    }

    /// Reads the visitor's presence until everything has arrived.
    async fn watch(&mut self, run: &Run) -> Result<(), LinkError> {
        let mut visits = self.hall.visits.subscribe();
        let (mut text, mut last_progress) = (String::new(), Instant::now());
        loop {
            let (sent, is_over) = *visits.borrow_and_update();
            if is_over && (self.seen.lost(sent) == 0 || last_progress.elapsed() > run.patience) {
                return Ok(());
            }
            tokio::select! {
                result = progress(&mut self.links) => {
                    result?;
                    last_progress = Instant::now();
                }
                _ = visits.changed(), if !is_over => last_progress = Instant::now(),
                () = tokio::time::sleep(run.patience), if is_over => {}
            }
            for link in &mut self.links {
                while link.next_element(&mut text)? {
                    check(&text, &mut self.seen, self.hall.visits.borrow().0, run);
                }
            }
        }
    }
}

/// Checks a stanza that an occupant has read, if it is the visitor's presence. `sent` is the number of his arrivals
/// and departures so far.
fn check(text: &str, seen: &mut Arrivals, sent: u64, run: &Run) {
    Tally::add(&run.tally.stanzas_read, 1);
    let status = element::text(text, "status").filter(|_| element::name(text) == "presence");
    let identity = status.and_then(Identity::parse).filter(|identity| identity.run == run.number);
    if let Some(identity) = identity {
        run.tally.arrival(seen.note(identity.n, sent));
    }
}

impl Group for Person {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        let mut link = run.log_in(self.account, Some("load")).await?;
        if self.account != self.hall.visitor {
            self.hall.enter(run, &mut link, &format!("n{}", self.account)).await?;
        }
        self.links.push(link);
        Ok(())
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        if self.account != self.hall.visitor {
            return self.watch(run).await;
        }
        let visited = self.visit(run).await;
        self.hall.visits.send_modify(|(_, is_over)| *is_over = true);
        visited
    }

    fn settle_accounts(&mut self, run: &Run) {
        if self.account != self.hall.visitor {
            Tally::add(&run.tally.lost, self.seen.lost(self.hall.visits.borrow().0));
        }
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.links
    }
}
