//! `stentor node`: the nodes at the PubSub service of an account's domain. Each operation acts in that account's name.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::xep_0004_forms::{self as forms, Field};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, IqType, ns};

use super::room_settings::Change;
use super::sending::expect_text;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::Account;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Listing, Operation, Role, Target};

/// Create a node. The account becomes its owner
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The owner's address
    pub jid: Account,
    /// The node's name
    pub node: String,
    /// An option, such as max_items=100
    #[arg(value_name = "NAME=VALUE")]
    #[serde(default)]
    pub options: Vec<Change>,
}

impl Operation for Create {
    const ABOUT: About = About::new("node.create", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        self.options.iter().try_for_each(|option| expect_text(&option.to_string()))?;
        let default = ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open("default", ns::PUBSUB_OWNER);
        let default = ask(context, &self.jid, IqType::Get, default).await?;
        let known: Vec<_> =
            listed(&default).flat_map(Node::children).filter_map(|it| it.attribute("var")).collect();
        let field = |option: &'_ Change| {
            let name = known.iter().find(|known| known.strip_prefix("pubsub#") == Some(&option.name));
            name.copied()
                .ok_or_else(|| ControlError::refused(format!("a node has no option {}", option.name)))
        };
        let names = self.options.iter().map(field).collect::<Answer<Vec<_>>>()?;
        let fields = names.into_iter().zip(&self.options);
        let fields = fields.map(|(name, it)| Field { name, values: vec![&it.value], ..Field::default() });
        let form = forms::write("submit", &format!("{}#node_config", ns::PUBSUB), fields);
        let create = verb(ns::PUBSUB, "create", &self.node)?.close().open("configure", ns::PUBSUB);
        ask(context, &self.jid, IqType::Set, create.child(form.root())).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the node is created".to_owned()]
    }
}

/// Delete a node with its items and subscriptions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Delete {
    /// The owner's address
    pub jid: Account,
    /// The node's name
    pub node: String,
}

impl Operation for Delete {
    const ABOUT: About = About::new("node.delete", Role::Administer, Effect::Destroys).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        ask(context, &self.jid, IqType::Set, verb(ns::PUBSUB_OWNER, "delete", &self.node)?)
            .await
            .and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the node is deleted".to_owned()]
    }
}

/// List the nodes that an account owns, belongs to, or is subscribed to
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The account's address
    pub jid: Account,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A node, and the place of one account in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeEntry {
    /// Its name.
    pub node: String,
    /// The account's affiliation, such as `owner`.
    pub affiliation: Option<String>,
    /// `subscribed`, or `pending` while an owner has not agreed.
    pub subscription: Option<String>,
}

impl Operation for List {
    const ABOUT: About = About::new("node.list", Role::Administer, Effect::Reads).level(3);
    type Output = Listing<NodeEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let mut nodes = std::collections::BTreeMap::<String, NodeEntry>::new();
        for kind in ["affiliations", "subscriptions"] {
            let request = ElementBuilder::new("pubsub", ns::PUBSUB).open(kind, ns::PUBSUB);
            for it in listed(&ask(context, &self.jid, IqType::Get, request).await?) {
                let node = it.attribute("node").unwrap_or_default().to_owned();
                let entry = nodes.entry(node.clone()).or_insert(NodeEntry { node, ..NodeEntry::default() });
                let field =
                    if kind == "affiliations" { &mut entry.affiliation } else { &mut entry.subscription };
                *field = it.attribute(it.name()).map(str::to_owned);
            }
        }
        Ok(Listing::cut(nodes.into_values(), self.after, |it| &it.node))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |it: &NodeEntry| {
            let shown =
                [&it.affiliation, &it.subscription].map(|text| text.as_deref().unwrap_or("-").to_owned());
            [it.node.clone()].into_iter().chain(shown).collect()
        };
        table(&["NODE", "AFFILIATION", "SUBSCRIPTION"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}

/// Subscribe an account to a node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Subscribe {
    /// The subscriber's address
    pub jid: Account,
    /// The node's name
    pub node: String,
}

/// The state of a new subscription.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Subscribed {
    /// True if an owner of the node has to agree.
    pub is_pending: bool,
}

impl Operation for Subscribe {
    const ABOUT: About = About::new("node.subscribe", Role::Administer, Effect::Changes).level(3);
    type Output = Subscribed;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Subscribed> {
        let subscribe = verb(ns::PUBSUB, "subscribe", &self.node)?.attr("jid", self.jid.as_str());
        let answer = ask(context, &self.jid, IqType::Set, subscribe).await?;
        let mut states = answer.iter().flat_map(Element::children).map(|it| it.attribute("subscription"));
        Ok(Subscribed { is_pending: states.any(|state| state == Some("pending")) })
    }

    fn lines(&self, it: &Subscribed) -> Vec<String> {
        vec![if it.is_pending { "an owner has to agree" } else { "the account is subscribed" }.to_owned()]
    }
}

/// End an account's subscription to a node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unsubscribe {
    /// The subscriber's address
    pub jid: Account,
    /// The node's name
    pub node: String,
}

impl Operation for Unsubscribe {
    const ABOUT: About = About::new("node.unsubscribe", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let unsubscribe = verb(ns::PUBSUB, "unsubscribe", &self.node)?.attr("jid", self.jid.as_str());
        ask(context, &self.jid, IqType::Set, unsubscribe).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the subscription has ended".to_owned()]
    }
}

/// The address of the PubSub service of a domain.
pub(super) fn service(context: &Context, domain: &str) -> Answer<BareJid> {
    let service = context.hosts().nodes_of(domain).and_then(|service| BareJid::parse(service).ok());
    service.ok_or_else(|| ControlError::not_found(format!("{domain} has no nodes here")))
}

fn verb(namespace: &str, name: &str, node: &str) -> Answer<ElementBuilder> {
    expect_text(node)?;
    Ok(ElementBuilder::new("pubsub", namespace).open(name, namespace).attr("node", node))
}

async fn ask(
    context: &Context,
    account: &BareJid,
    kind: IqType,
    payload: ElementBuilder,
) -> Answer<Option<Element>> {
    context.request_as((account, Some(&service(context, account.domain())?)), kind, &payload.build()).await
}

/// The elements inside the verb of an answer.
fn listed(answer: &Option<Element>) -> impl Iterator<Item = Node<'_>> {
    answer.iter().flat_map(Element::children).take(1).flat_map(Node::children)
}
