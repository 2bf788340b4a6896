//! Nodes of a publish-subscribe service (XEP-0060) with publishers and subscribers.

use std::io::Write;
use std::sync::Arc;

use clap::Args;
use tokio::sync::Mutex;

use crate::check::StanzaTag;
use crate::cli::RateArgs;
use crate::element;
use crate::fanout::{FanoutChannel, FanoutGroup, SendRate};
use crate::link::{ClientError, ClientLink};
use crate::mesh::ContactMesh;
use crate::run::LoadRun;
use crate::shared_options::CommonArgs;

/// The maximum number of requests of one client that are in flight while it creates nodes and subscribes.
const REQUESTS_IN_FLIGHT_MAX: u32 = 50;
/// Follows the identity in each item, so that an item is as long as a chat message.
const FILLER: &str = " 21.5 degrees, 40 percent humidity, 1013 hectopascals, and the wind is from the west";

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct NodeLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    #[command(flatten)]
    pace: RateArgs,
    /// Clients in each group. All of them subscribe to the group's nodes
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    subscribers: u32,
    /// Nodes of each group. The items are published to them in turn
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    nodes: u32,
    /// Domain of the service [default: pubsub. and the domain]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

/// The nodes of a group. All its clients have subscribed to them.
struct NodeFanout {
    service: String,
    /// The prefix of the nodes' names.
    prefix: String,
    count: u32,
    /// Only one client at a time creates nodes, because some servers refuse parallel requests.
    create_lock: Arc<Mutex<()>>,
}

impl NodeLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, pace, subscribers, nodes, service } = self;
        let groups = common.clients.div_ceil(subscribers);
        let send_rate = SendRate { window: pace.window, interval: pace.interval(groups), senders: groups };
        let service = service.unwrap_or_else(|| format!("pubsub.{}", common.domain));
        let create_lock = Arc::new(Mutex::new(()));
        let group = |(index, mesh): (u32, ContactMesh)| {
            let service = service.clone();
            let create_lock = create_lock.clone();
            let channel = NodeFanout { service, prefix: String::new(), count: nodes, create_lock };
            FanoutGroup::new(channel, mesh, send_rate, index)
        };
        let meshes = ContactMesh::split(common.first, common.clients, subscribers - 1);
        let groups = (0..).zip(meshes).map(group).collect();
        crate::measure("nodes", &common, groups, "notification").await
    }
}

impl NodeFanout {
    /// Sends the same request for each node.
    async fn request_each(
        &self,
        link: &mut ClientLink,
        stage: &'static str,
        verb: impl Fn(&str) -> String,
    ) -> Result<(), ClientError> {
        let mut sent = 0;
        let mut completed = 0;
        let mut text = String::new();
        while completed < self.count {
            while sent < self.count && sent - completed < REQUESTS_IN_FLIGHT_MAX {
                let verb = verb(&format!("{}{sent}", self.prefix));
                let _ = write!(
                    link.begin_stanza(),
                    "<iq type='set' id='node{sent}' to='{}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}\
                     </pubsub></iq>",
                    self.service
                );
                link.end_stanza();
                sent += 1;
            }
            link.read_element(&mut text).await?;
            let is_response = element::attribute(&text, "id").is_some_and(|id| id.starts_with("node"));
            if !is_response {
                continue;
            }
            match element::attribute(&text, "type") {
                Some("result") => completed += 1,
                Some("error") => return Err(ClientError::Rejected { stage, response: text }),
                _ => {}
            }
        }
        Ok(())
    }
}

impl FanoutChannel for NodeFanout {
    const REACHES_SENDER: bool = true;

    fn senders(&self, _clients: u32) -> u32 {
        1
    }

    fn streams(&self) -> u32 {
        self.count
    }

    async fn set_up(&mut self, mesh: &mut ContactMesh, run: &LoadRun) -> Result<(), ClientError> {
        self.prefix = format!("load-{:08x}-{}-", run.number, mesh.first);
        // Only the newest readings are of interest, so a node keeps few of them.
        let configuration = "<configure><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>\
                             <value>http://jabber.org/protocol/pubsub#node_config</value></field>\
                             <field var='pubsub#max_items'><value>10</value></field></x></configure>";
        for account in mesh.accounts() {
            let mut link = run.log_in(account, Some("load")).await?;
            link.begin_stanza().extend_from_slice(b"<presence/>");
            link.end_stanza();
            if account == mesh.first {
                let _lock = self.create_lock.lock().await;
                let create = |node: &str| format!("<create node='{node}'/>{configuration}");
                self.request_each(&mut link, "creating nodes", create).await?;
            }
            let jid = run.target.bare_jid(account);
            let subscribe = |node: &str| format!("<subscribe node='{node}' jid='{jid}'/>");
            self.request_each(&mut link, "subscribing", subscribe).await?;
            mesh.links.push(link);
        }
        Ok(())
    }

    fn write(&self, stanza_tag: StanzaTag, out: &mut Vec<u8>) {
        let Self { service, prefix, .. } = self;
        let StanzaTag { stream, n, .. } = stanza_tag;
        let _ = write!(
            out,
            "<iq type='set' id='{stanza_tag}' to='{service}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
             <publish node='{prefix}{stream}'><item id='{n}'><reading xmlns='urn:example:load'>{stanza_tag}{FILLER}\
             </reading></item></publish></pubsub></iq>"
        );
    }

    fn identity(text: &str) -> Option<StanzaTag> {
        if element::name(text) != "message" {
            return None;
        }
        let reading = element::text(text, "reading")?;
        reading.strip_suffix(FILLER).and_then(StanzaTag::parse)
    }
}
