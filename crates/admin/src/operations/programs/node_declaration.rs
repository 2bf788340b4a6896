//! `stentor node set`: one call that makes a node what a backend wants it to be.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::node_model::NodeAffiliation;
use stentor_entity_core::protocol::declarations::UserCreatedPolicy;
use stentor_entity_core::protocol::node_commands::{NodeDeclaration, NodeDeclared};
use stentor_xmpp::{BareJid, Jid};

use super::node_details::{NodeMemberState, member_table};
use super::nodes::{node_entity, node_target, parse_options, send_command};
use crate::inputs::{AnyJid, DomainInput};
use crate::limits::CONCURRENT_PROFILE_READS_MAX;
use crate::operations::messages::room_declaration::audited_people;
use crate::operations::shared::account_lookup;
use crate::operations::shared::room_settings::SettingAssignment;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Create or change a node with its options and people, in one step that can be repeated
///
/// Options and people that are not named stay as they are. A named person gets the rights of the lists that name them,
/// and no others. A new node is private, and its notifications wait for subscribers who are offline. It needs no owner.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetNode {
    /// The node's name
    pub node: String,
    /// An option, such as item_expire=60. `stentor node show` lists the names
    #[arg(value_name = "NAME=VALUE")]
    #[serde(default)]
    pub options: Vec<SettingAssignment>,
    /// The domain, or one of its PubSub services [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// A person who may publish, read, and change or delete the node
    #[arg(long = "owner", value_name = "JID")]
    #[serde(default)]
    pub owners: Vec<AnyJid>,
    /// A person who may publish
    #[arg(long = "publisher", value_name = "JID")]
    #[serde(default)]
    pub publishers: Vec<AnyJid>,
    /// A person who may read the items, and subscribe
    #[arg(long = "member", value_name = "JID")]
    #[serde(default)]
    pub members: Vec<AnyJid>,
    /// A person who may read the items, and is subscribed. With a resource, only that device is
    #[arg(long = "subscriber", value_name = "JID")]
    #[serde(default)]
    pub subscribers: Vec<AnyJid>,
    /// A person who loses all rights and subscriptions. With a resource, only that device's subscription ends
    #[arg(long, value_name = "JID")]
    #[serde(default)]
    pub remove: Vec<AnyJid>,
    /// Remove all people who are not named
    #[arg(long)]
    #[serde(default)]
    pub remove_others: bool,
    /// The action for a node that a user has created, unless that user is named as an owner [default: refuse]
    #[arg(long, value_name = "ACTION")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_user_created: Option<UserNodeAction>,
}

/// The action of `node set` for a node that a user has created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UserNodeAction {
    /// Change only what is named, and warn
    Keep,
    /// Fail, and change nothing
    Refuse,
    /// Delete the node with its items and people, and create it anew
    #[value(alias = "take_over")]
    TakeOver,
}

/// A node after `node set`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeclaredNode {
    /// True if the node did not exist before, or was taken over.
    pub created: bool,
    /// The people who have got rights, in the order of their addresses.
    pub members: Vec<NodeMemberState>,
    /// True if a user had created the node, and is not named as an owner.
    pub user_created: bool,
    /// The ways in which the node may differ from what the caller expects.
    pub warnings: Vec<String>,
}

/// Whether a named person has an account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AccountState {
    /// The account exists, or is one of another server or of a component.
    Usable,
    Missing,
    Erased,
    /// The address is a mere domain, or one that this server cannot reach.
    Impossible,
}

impl AccountState {
    /// The warning for a person in this state who gets the affiliation, or is removed.
    fn warning(self, jid: &BareJid, affiliation: Option<NodeAffiliation>) -> Option<String> {
        Some(match (self, affiliation) {
            (Self::Usable, _) | (Self::Erased, None) => return None,
            (Self::Erased, _) => account_lookup::left_out_warning(jid.as_str()),
            (Self::Missing, None) => format!("{jid} has no account; check the spelling in `remove`"),
            (Self::Missing, _) => {
                format!("{jid} has no account; until it has one, no notification waits for it")
            }
            (Self::Impossible, _) => {
                format!("{jid} is no account that this server can reach; write name@domain")
            }
        })
    }
}

impl SetNode {
    fn policy(&self) -> UserCreatedPolicy {
        match self.if_user_created {
            Some(UserNodeAction::Keep) => UserCreatedPolicy::Keep,
            None | Some(UserNodeAction::Refuse) => UserCreatedPolicy::Refuse,
            Some(UserNodeAction::TakeOver) => UserCreatedPolicy::TakeOver,
        }
    }

    /// The affiliation of each person who gets rights.
    fn affiliations(&self) -> BTreeMap<BareJid, NodeAffiliation> {
        let readers = self.members.iter().chain(&self.subscribers);
        let mut all: BTreeMap<_, _> = readers.map(|jid| (jid.to_bare(), NodeAffiliation::Member)).collect();
        for jid in &self.publishers {
            let affiliation = all.entry(jid.to_bare()).or_insert(NodeAffiliation::PublishOnly);
            if *affiliation == NodeAffiliation::Member {
                *affiliation = NodeAffiliation::Publisher;
            }
        }
        all.extend(self.owners.iter().map(|jid| (jid.to_bare(), NodeAffiliation::Owner)));
        all
    }

    /// The affiliations for the node. Warns of each address that may be mistyped, also among those to remove, and of each
    /// person whom a sealed domain keeps from the node.
    async fn admitted_people(
        &self,
        context: &AdminContext,
        caller: &Caller,
        node: &EntityKey,
        warnings: &mut Vec<String>,
    ) -> OperationResult<BTreeMap<String, Option<NodeAffiliation>>> {
        let admitted = self.affiliations().into_iter().map(|(jid, affiliation)| (jid, Some(affiliation)));
        let removed = self.remove.iter().filter(|jid| caller.has_rights(AdminRole::Read, Some(jid.domain())));
        let named: Vec<_> = admitted.chain(removed.map(|jid| (jid.to_bare(), None))).collect();
        let addresses: Vec<BareJid> = named.iter().map(|(jid, _)| jid.clone()).collect();
        let lookups = addresses.into_iter().map(|jid| account_state(context, caller, jid));
        let states: Vec<AccountState> =
            stream::iter(lookups).buffered(CONCURRENT_PROFILE_READS_MAX).try_collect().await?;
        let mut people = BTreeMap::new();
        for ((jid, affiliation), state) in named.into_iter().zip(states) {
            warnings.extend(state.warning(&jid, affiliation));
            if affiliation.is_some() && state != AccountState::Erased {
                if context.hosts().are_sealed_apart(jid.domain(), node.jid().domain()) {
                    warnings.push(format!(
                        "{jid} can neither use this node nor get its notifications, because one of their domains is \
                         sealed; pass `host` to set a node of {}",
                        jid.domain()
                    ));
                }
                people.insert(jid.to_string(), affiliation);
            }
        }
        Ok(people)
    }
}

impl Operation for SetNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.set", AdminRole::Administer, OperationEffect::Changes).large_input();
    type Output = DeclaredNode;

    fn target(&self) -> OperationTarget {
        let mut parts = vec![self.node.clone()];
        parts.extend(self.options.iter().map(|option| option.name.clone()));
        let named = self.affiliations().into_iter().map(|(jid, rank)| format!("{} {jid}", rank.name()));
        parts.extend(audited_people(named.chain(self.remove.iter().map(|jid| format!("none {jid}")))));
        parts.extend(self.remove_others.then(|| "remove others".to_owned()));
        parts.extend((self.policy() == UserCreatedPolicy::TakeOver).then(|| "take over".to_owned()));
        node_target(self.host.as_ref(), &parts.join(", "))
    }

    fn validate(&self) -> OperationResult<()> {
        let mut accounts = [&self.owners, &self.publishers, &self.members].into_iter().flatten();
        if let Some(device) = accounts.find(|jid| !jid.is_bare()) {
            return Err(ControlError::bad_request(format!(
                "{device} is one device, but rights belong to accounts; only `subscribers` and `remove` can name a device"
            )));
        }
        let affiliations = self.affiliations();
        let is_named = |jid: &Jid| match jid.is_bare() {
            true => affiliations.contains_key(&jid.to_bare()),
            false => self.subscribers.iter().any(|subscriber| subscriber.as_str() == jid.as_str()),
        };
        match self.remove.iter().find(|jid| is_named(jid)) {
            Some(jid) => {
                Err(ControlError::bad_request(format!("{jid} is both named and removed; choose one")))
            }
            None => Ok(()),
        }
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<DeclaredNode> {
        let node = node_entity(context, caller, self.host.as_ref(), &self.node)?;
        let (options, mut warnings) = parse_options(&self.options)?;
        let mut people = self.admitted_people(context, caller, &node, &mut warnings).await?;
        let subscribers = self.subscribers.iter().filter(|jid| people.contains_key(jid.bare()));
        let subscribers = subscribers.map(|jid| Jid::to_string(jid)).collect();
        let (removed, removed_devices): (Vec<_>, Vec<_>) = self.remove.iter().partition(|jid| jid.is_bare());
        people.extend(removed.iter().map(|jid| (jid.to_string(), None)));
        let declaration = NodeDeclaration {
            options,
            people,
            subscribers,
            removed_devices: removed_devices.iter().map(|jid| jid.to_string()).collect(),
            removes_others: self.remove_others,
            if_user_created: self.policy(),
        };
        let named_options = declaration.options.keys().cloned().collect::<Vec<_>>();
        let declared = send_command(context, &node, declaration).await?;
        warnings.extend(node_warnings(&named_options, &declared));
        Ok(DeclaredNode {
            created: declared.is_created,
            members: declared.people.into_iter().map(NodeMemberState::from).collect(),
            user_created: declared.user_creator.is_some(),
            warnings,
        })
    }

    fn format_output(&self, node: &DeclaredNode) -> Vec<String> {
        let mut lines = vec![if node.created { "the node is created" } else { "the node is set" }.to_owned()];
        lines.extend(member_table(&node.members));
        lines.extend(node.warnings.iter().map(|warning| format!("warning: {warning}")));
        lines
    }
}

/// The warnings that people whom the caller has not named may use the node, or that an option has no effect.
fn node_warnings(named_options: &[String], declared: &NodeDeclared) -> Vec<String> {
    let value =
        |name: &str| declared.options.get(name).and_then(|values| values.first()).map_or("", String::as_str);
    let mut warnings = Vec::new();
    if let Some(creator) = &declared.user_creator
        && !declared.is_created
    {
        warnings
            .push(format!("{creator} has created this node, and has chosen its other people and options"));
    }
    for (option, private, what) in
        [("access_model", "whitelist", "read"), ("publish_model", "publishers", "publish")]
    {
        if value(option) != private && !named_options.iter().any(|name| name == option) {
            warnings.push(format!(
                "people who are not named may {what}; set {option}={private}, or {option}={} if that is intended",
                value(option)
            ));
        }
    }
    for option in ["wake_subscribers", "report_outcomes"] {
        if value(option) == "1" && value("notification_type") != "normal" {
            warnings.push(format!("{option} has no effect without notification_type=normal"));
        }
    }
    warnings
}

/// Looks up a named person. A limited caller must learn nothing about the accounts of another domain. A backend that
/// repeats its list must not bring back an erased person, whose rights the next owner of the name would inherit.
async fn account_state(
    context: &AdminContext,
    caller: &Caller,
    jid: BareJid,
) -> OperationResult<AccountState> {
    let hosts = context.hosts();
    match hosts.entity_of(&jid.to_jid()) {
        Some(EntityKey::User(_)) => {}
        Some(EntityKey::Domain(_))
            if jid.local().is_some() || hosts.components.contains_key(jid.domain()) =>
        {
            return Ok(AccountState::Usable);
        }
        _ => return Ok(AccountState::Impossible),
    }
    if !caller.has_rights(AdminRole::Read, Some(jid.domain())) {
        return Err(ControlError::forbidden(format!(
            "{jid} belongs to another domain than yours; ask an administrator of the whole server"
        )));
    }
    if context.permits(&jid).await?.status.exists {
        return Ok(AccountState::Usable);
    }
    Ok(if account_lookup::may_be_erased(context, &jid).await? {
        AccountState::Erased
    } else {
        AccountState::Missing
    })
}
