//! A component (XEP-0114) that chats with the people of the cluster, and is the push service of their phones. Nothing
//! acknowledges its messages, so they may be lost. But they must not be doubled or change their order.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use sha1::{Digest, Sha1};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Component, Kind, Phase, Traffic, inbox, stanzas};
use crate::chaos::history::{Address, Millis, Recipient, Site, pause};
use crate::chaos::random::Random;
use crate::element::{self, escape};
use crate::link::{Link, LinkError};
use crate::target::expect;
use crate::transport::Io;

/// The time for a login, and the silence after which the component drops its connection.
const PATIENCE: Millis = 15_000;
/// After this silence it pings the server.
const PING_AFTER: Millis = 2_000;

pub(super) async fn live(traffic: Rc<Traffic>, component: Component, device: usize) {
    let mut random = Random::new(traffic.plan.seed, device + 1);
    for address in component.addresses.iter().cycle() {
        let error = match timeout(Duration::from_millis(PATIENCE), log_in(&component, *address)).await {
            Ok(Ok(link)) => {
                let stream = traffic.history.borrow_mut().begin_stream(device, traffic.now());
                let session = Session { traffic: &traffic, domain: &component.domain, device, stream, link };
                let result = session.work(&mut random).await;
                traffic.history.borrow_mut().end_stream(stream, traffic.now());
                let Err(error) = result else { return };
                error
            }
            Ok(Err(error)) => error,
            Err(_) => LinkError::Timeout(PATIENCE / 1000),
        };
        traffic.report(device, traffic.phase(), Some(format!("a login ({error})")));
        pause(200).await;
    }
}

async fn log_in(component: &Component, address: SocketAddr) -> Result<Link, LinkError> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let (mut link, mut text) = (Link::new(Io::Plain(socket)), String::new());
    link.is_component = true;
    let header = format!(
        "<stream:stream xmlns='jabber:component:accept' xmlns:stream='http://etherx.jabber.org/streams' to='{}'>",
        escape(&component.domain)
    );
    link.raw().extend_from_slice(header.as_bytes());
    let id = loop {
        link.progress().await?;
        link.next_element(&mut text)?;
        if let Some(id) = link.stream_id.take() {
            break id;
        }
    };
    let proof = Sha1::digest(format!("{id}{}", component.secret));
    let proof: String = proof.iter().map(|byte| format!("{byte:02x}")).collect();
    link.raw().extend_from_slice(format!("<handshake>{proof}</handshake>").as_bytes());
    expect(&mut link, "the component's handshake", "handshake", &mut text).await?;
    Ok(link)
}

struct Session<'a> {
    traffic: &'a Traffic,
    domain: &'a str,
    device: usize,
    stream: usize,
    link: Link,
}

impl Session<'_> {
    /// Works until the run ends, or the connection is lost.
    async fn work(mut self, random: &mut Random) -> Result<(), LinkError> {
        let traffic = self.traffic;
        let (mut last_read, mut next_message, mut has_pinged) = (traffic.now(), 0, false);
        while traffic.phase() != Phase::Leave {
            self.read()?;
            let now = traffic.now();
            traffic.report(self.device, traffic.phase(), None);
            if now > last_read + PATIENCE {
                return Err(LinkError::Silent(PATIENCE / 1000));
            }
            if now > last_read + PING_AFTER && !std::mem::replace(&mut has_pinged, true) {
                let (from, to) = (escape(self.domain), escape(&traffic.plan.servers.cluster.domain));
                let ping = format!(
                    "<iq type='get' id='ping' from='{from}' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>"
                );
                self.link.raw().extend_from_slice(ping.as_bytes());
            }
            if traffic.phase() == Phase::Talk
                && traffic.plan.has(Kind::Component)
                && next_message <= now
                && !has_pinged
            {
                next_message = now + random.within(1..traffic.plan.interval);
                self.write(random.below(traffic.plan.accounts), now);
            }
            if let Ok(result) = timeout(Duration::from_millis(50), self.link.progress()).await {
                result?;
                (last_read, has_pinged) = (traffic.now(), false);
            }
        }
        traffic.report(self.device, Phase::Leave, None);
        Ok(())
    }

    fn write(&mut self, account: usize, now: Millis) {
        let (traffic, to) = (self.traffic, Address::Chat(Recipient { account, device: None }));
        if traffic.cast.account_site(account) == Site::Cluster {
            let number = traffic.history.borrow_mut().send(self.stream, to, now);
            let stanza = stanzas::message(traffic, number, Some(traffic.cast.device_jid(self.device)), to);
            self.link.raw().extend_from_slice(stanza.unwrap_or_default().as_bytes());
        }
    }

    /// The link itself answers pings and the publications of push.
    fn read(&mut self) -> Result<(), LinkError> {
        let (traffic, mut text) = (self.traffic, String::new());
        while self.link.next_element(&mut text)? {
            if element::name(&text) == "message" {
                inbox::record(traffic, self.stream, &text, |_| None);
            } else if let Some(node) = element::attribute_of(&text, "publish", "node")
                && let Some(phone) = node.parse().ok().and_then(|device: usize| traffic.statuses.get(device))
            {
                phone.has_push.set(true);
                traffic.history.borrow_mut().pushes += 1;
            }
        }
        Ok(())
    }
}
