//! A component (XEP-0114) that chats with the cluster's users, and is the push service of their phones. Nothing
//! acknowledges its messages, so they may be lost. But they must not be duplicated or reordered.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use super::{ComponentEndpoint, TrafficKind, TrafficPhase, TrafficState, inbox, stanzas};
use crate::chaos::history::{HostingSite, MessageDestination, Millis, RecipientAddress, pause};
use crate::component::log_in;
use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::random::SplitMix64;

/// The time for a login, and the silence after which the component drops its connection.
const SILENCE_TIMEOUT: Millis = 15_000;
/// The component pings the server after this much silence.
const PING_DELAY: Millis = 2_000;

pub(super) async fn run_component(traffic: Rc<TrafficState>, component: ComponentEndpoint, device: usize) {
    let mut rng = SplitMix64::new(traffic.plan.seed, device + 1);
    for address in component.addresses.iter().cycle() {
        let login = log_in(&component.domain, &component.secret, *address);
        let error = match timeout(Duration::from_millis(SILENCE_TIMEOUT), login).await {
            Ok(Ok(link)) => {
                let now = traffic.now();
                let stream = traffic.history.borrow_mut().begin_stream(device, now, now);
                let session =
                    ChaosComponent { traffic: &traffic, domain: &component.domain, device, stream, link };
                let result = session.work(&mut rng).await;
                traffic.history.borrow_mut().end_stream(stream, traffic.now());
                let Err(error) = result else { return };
                error
            }
            Ok(Err(error)) => error,
            Err(_) => ClientError::Timeout(SILENCE_TIMEOUT / 1000),
        };
        traffic.report(device, traffic.phase(), Some(format!("a login ({error})")));
        pause(200).await;
    }
}

struct ChaosComponent<'a> {
    traffic: &'a TrafficState,
    domain: &'a str,
    device: usize,
    stream: usize,
    link: ClientLink,
}

impl ChaosComponent<'_> {
    /// Works until the run ends, or the connection is lost.
    async fn work(mut self, rng: &mut SplitMix64) -> Result<(), ClientError> {
        let traffic = self.traffic;
        let mut last_read = traffic.now();
        let mut next_message = 0;
        let mut has_pinged = false;
        while traffic.phase() != TrafficPhase::Leave {
            self.read()?;
            let now = traffic.now();
            traffic.report(self.device, traffic.phase(), None);
            if now > last_read + SILENCE_TIMEOUT {
                return Err(ClientError::Silent(SILENCE_TIMEOUT / 1000));
            }
            if now > last_read + PING_DELAY && !has_pinged {
                has_pinged = true;
                let from = escape(self.domain);
                let to = escape(&traffic.plan.servers.cluster.domain);
                let ping = format!(
                    "<iq type='get' id='ping' from='{from}' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>"
                );
                self.link.raw_output().extend_from_slice(ping.as_bytes());
            }
            if traffic.phase() == TrafficPhase::Talk
                && traffic.plan.has(TrafficKind::Component)
                && next_message <= now
                && !has_pinged
            {
                next_message = now + rng.within(1..traffic.plan.interval);
                self.write(rng.below(traffic.plan.accounts), now);
            }
            if let Ok(result) = timeout(Duration::from_millis(50), self.link.progress()).await {
                result?;
                last_read = traffic.now();
                has_pinged = false;
            }
        }
        traffic.report(self.device, TrafficPhase::Leave, None);
        Ok(())
    }

    fn write(&mut self, account: usize, now: Millis) {
        let traffic = self.traffic;
        let to = MessageDestination::Chat(RecipientAddress { account, device: None });
        if traffic.topology.account_site(account) == HostingSite::Cluster {
            let number = traffic.history.borrow_mut().record_sent(self.stream, to, now);
            let stanza =
                stanzas::message(traffic, number, Some(traffic.topology.device_jid(self.device)), to);
            self.link.raw_output().extend_from_slice(stanza.unwrap_or_default().as_bytes());
        }
    }

    /// Records the messages and pushes that were received. The link itself responds to pings and push publications.
    fn read(&mut self) -> Result<(), ClientError> {
        let traffic = self.traffic;
        let mut text = String::new();
        while self.link.next_element(&mut text)? {
            if element::name(&text) == "message" {
                inbox::record(traffic, self.stream, &text, |_| None);
            } else if let Some(node) = element::descendant_attribute(&text, "publish", "node")
                && let Some(phone) = node.parse().ok().and_then(|device: usize| traffic.statuses.get(device))
            {
                phone.has_push.set(true);
                traffic.history.borrow_mut().pushes += 1;
            }
        }
        Ok(())
    }
}
