//! Groups of clients that have each other on their rosters, and the `prepare-rosters` command that makes them
//! contacts.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use crate::element;
use crate::link::{ClientError, ClientLink};
use crate::run::{ClientGroup, LoadRun, progress};
use crate::stats::RunStats;
use crate::target::expect_result;

const ROSTER_GET: &[u8] = b"<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>";

/// The accounts `first` to `first + size - 1`. Each is a contact of all others.
pub(crate) struct ContactMesh {
    pub(crate) first: u32,
    pub(crate) size: u32,
    pub(crate) links: Vec<ClientLink>,
}

impl ContactMesh {
    /// Splits `accounts` accounts into meshes in which each account has `contacts` contacts. The last mesh may be
    /// smaller.
    pub(crate) fn split(first: u32, accounts: u32, contacts: u32) -> impl Iterator<Item = Self> {
        let size = contacts.saturating_add(1);
        (0..accounts.div_ceil(size)).map(move |number| Self {
            first: first + number * size,
            size: size.min(accounts - number * size),
            links: Vec::new(),
        })
    }

    pub(crate) fn accounts(&self) -> impl Iterator<Item = u32> + use<> {
        self.first..self.first + self.size
    }

    /// Logs all clients in. Like usual clients, they fetch the roster before they send presence.
    pub(crate) async fn log_in(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for account in self.accounts() {
            let mut link = run.log_in(account, Some("load")).await?;
            let contacts = contacts(&mut link).await?.len();
            if contacts + 1 < usize::try_from(self.size).unwrap_or(usize::MAX) {
                let response = format!(
                    "{} has {contacts} contacts of {}: run `prepare-rosters` with the same numbers first",
                    link.jid,
                    self.size - 1
                );
                return Err(ClientError::Rejected { stage: "roster", response });
            }
            link.begin_stanza().extend_from_slice(b"<presence/>");
            link.end_stanza();
            link.request_final_ack();
            self.links.push(link);
        }
        Ok(())
    }
}

/// Fetches the roster and returns the bare JIDs of the contacts with mutual subscription.
pub(crate) async fn contacts(link: &mut ClientLink) -> Result<Vec<String>, ClientError> {
    let mut text = String::new();
    link.begin_stanza().extend_from_slice(ROSTER_GET);
    link.end_stanza();
    expect_result(link, "roster", &mut text).await?;
    Ok(mutual_contacts(&text).map(str::to_owned).collect())
}

/// The JIDs of the contacts with mutual subscription in a roster result or push.
fn mutual_contacts(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            rest = element::descendant(rest, "item")?;
            if element::attribute(rest, "subscription") == Some("both") {
                return element::attribute(rest, "jid");
            }
        }
    })
}

/// A mesh whose members still have to subscribe to each other (RFC 6121 3).
pub(crate) struct RosterSetup {
    mesh: ContactMesh,
    /// For each member, the contacts that are still missing on its roster.
    missing: Vec<BTreeSet<String>>,
}

impl RosterSetup {
    pub(crate) fn new(mesh: ContactMesh) -> Self {
        Self { mesh, missing: Vec::new() }
    }

    fn send_subscribes(&mut self) {
        for (link, missing) in self.mesh.links.iter_mut().zip(&self.missing) {
            for contact in missing {
                let _ = write!(link.begin_stanza(), "<presence type='subscribe' to='{contact}'/>");
                link.end_stanza();
            }
        }
    }

    /// Fetches the rosters again, in case a roster push was missed.
    fn refetch_rosters(&mut self) {
        for link in &mut self.mesh.links {
            link.begin_stanza().extend_from_slice(ROSTER_GET);
            link.end_stanza();
        }
    }

    fn receive(&mut self, text: &mut String) -> Result<(), ClientError> {
        for (link, missing) in self.mesh.links.iter_mut().zip(&mut self.missing) {
            while link.next_element(text)? {
                on_subscription_stanza(link, missing, text);
            }
        }
        Ok(())
    }
}

fn on_subscription_stanza(link: &mut ClientLink, missing: &mut BTreeSet<String>, text: &str) {
    match (element::name(text), element::attribute(text, "type"), element::attribute(text, "from")) {
        ("presence", Some("subscribe"), Some(from)) => {
            let _ = write!(link.begin_stanza(), "<presence type='subscribed' to='{from}'/>");
            link.end_stanza();
        }
        ("iq", Some("set" | "result"), _) => {
            for contact in mutual_contacts(text) {
                missing.remove(contact);
            }
        }
        _ => {}
    }
}

impl ClientGroup for RosterSetup {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let mut text = String::new();
        for account in self.mesh.accounts() {
            let mut link = run.log_in(account, Some("load")).await?;
            link.begin_stanza().extend_from_slice(ROSTER_GET);
            expect_result(&mut link, "roster", &mut text).await?;
            let others = self.mesh.accounts().filter(|other| *other != account);
            let mut missing: BTreeSet<String> = others.map(|other| run.target.bare_jid(other)).collect();
            for contact in mutual_contacts(&text) {
                missing.remove(contact);
            }
            link.begin_stanza().extend_from_slice(b"<presence/>");
            link.end_stanza();
            self.mesh.links.push(link);
            self.missing.push(missing);
        }
        // The subscriptions are made here and not in `work`: the meshes need not start together, and thousands of
        // connections at once would only be slower.
        self.subscribe_all(run).await?;
        for link in &mut self.mesh.links {
            let _ = tokio::time::timeout(Duration::from_secs(5), link.close()).await;
        }
        self.mesh.links.clear();
        Ok(())
    }

    async fn work(&mut self, _run: &LoadRun) -> Result<(), ClientError> {
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.mesh.links
    }
}

impl RosterSetup {
    async fn subscribe_all(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let began = Instant::now();
        let mut text = String::new();
        self.send_subscribes();
        loop {
            let missing: usize = self.missing.iter().map(BTreeSet::len).sum();
            if missing == 0 {
                RunStats::add(&run.stats.received, u64::from(self.mesh.size));
                return Ok(());
            }
            if began.elapsed() > run.idle_timeout * 6 {
                let response = format!("{missing} contacts are still missing; run this again");
                return Err(ClientError::Rejected { stage: "subscriptions", response });
            }
            match tokio::time::timeout(Duration::from_secs(2), progress(&mut self.mesh.links)).await {
                Ok(result) => {
                    result?;
                    self.receive(&mut text)?;
                }
                Err(_) => {
                    self.refetch_rosters();
                    self.send_subscribes();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meshes_cover_the_accounts() {
        let split = |accounts| {
            ContactMesh::split(5, accounts, 10).map(|mesh| (mesh.first, mesh.size)).collect::<Vec<_>>()
        };
        assert_eq!(split(0), []);
        assert_eq!(split(11), [(5, 11)]);
        assert_eq!(split(25), [(5, 11), (16, 11), (27, 3)]);
    }

    #[test]
    fn mutual_contacts_are_read_from_rosters() {
        let roster = "<iq><query><item jid='a@x' subscription='both'/><item jid='b@x' subscription='to'/>\
                      <item subscription=\"both\" jid=\"c@x\"><group>g</group></item></query></iq>";
        assert_eq!(mutual_contacts(roster).collect::<Vec<_>>(), ["a@x", "c@x"]);
    }
}
