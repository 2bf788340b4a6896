//! `stentor room subscribers`, `room subscribe` and `room unsubscribe`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::subscriptions::KEEP_NODES_ATTRIBUTE;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, ns};

use super::rooms::require_room_service;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, RoomJid};
use crate::operations::shared::room_members::{UnsubscribedReason, settled_members};
use crate::operations::shared::room_settings::settings;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, CursorPage, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The nodes of MucSub whose events wait for a subscriber who is offline.
const NODES: [&str; 2] = ["urn:xmpp:mucsub:nodes:messages", "urn:xmpp:mucsub:nodes:subject"];

/// List the accounts that receive a room's messages without joining it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRoomSubscribers {
    /// The room's address
    pub room: RoomJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A subscriber of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomSubscriberEntry {
    /// The account's address.
    pub jid: String,
    /// The subscriber's nickname in the room.
    pub nickname: String,
}

impl Operation for ListRoomSubscribers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.subscribers", AdminRole::Read, OperationEffect::Reads);
    type Output = CursorPage<RoomSubscriberEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        require_room_service(context, &self.room)?;
        let request = ElementBuilder::new("subscriptions", ns::MUCSUB).build();
        let list = context.send_iq(EntityKey::Room(self.room.0), IqType::Get, &request).await?;
        let entry = |item: ElementRef<'_>| {
            let jid = item.attribute("jid")?.to_owned();
            Some(RoomSubscriberEntry { jid, nickname: item.attribute("nick")?.to_owned() })
        };
        let all = list.iter().flat_map(Element::children).filter_map(entry);
        Ok(CursorPage::paginate(all, self.after, |subscriber| &subscriber.jid))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row =
            |subscriber: &RoomSubscriberEntry| vec![subscriber.jid.clone(), subscriber.nickname.clone()];
        table(&["ACCOUNT", "NICKNAME"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Subscribe an account to a room's messages, or change its nickname there
///
/// The room handles this like a request from the account: bans, membership and scripts apply. The room's
/// password is not required.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubscribeToRoom {
    /// The room's address
    pub room: RoomJid,
    /// The account's address
    pub jid: AccountJid,
    /// Its nickname in the room [default: the account's name]
    #[arg(long)]
    pub nickname: Option<String>,
}

impl Operation for SubscribeToRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.subscribe", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).with_domain(self.jid.domain()).with_subject(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        require_room_service(context, &self.room)?;
        let nickname = self.nickname.as_deref().or(self.jid.local()).unwrap_or_default();
        let address = self.room.with_resource(nickname.trim());
        let address = address.map_err(|why| ControlError::bad_request(format!("invalid nickname: {why}")))?;
        let mut request = ElementBuilder::new("subscribe", ns::MUCSUB)
            .attr("nick", address.resource())
            .attr(KEEP_NODES_ATTRIBUTE, "true");
        // This also fails for a room that does not exist, which the request would create.
        let settings = settings(context, &self.room).await?;
        if let Some(password) = settings.get("roomsecret").and_then(|setting| setting.values.first()) {
            request = request.attr("password", password);
        }
        for node in NODES {
            request = request.open("event", ns::MUCSUB).attr("node", node).close();
        }
        context.request_as((&self.jid, Some(&self.room)), IqType::Set, &request.build()).await?;
        match settled_members(context, &self.room, vec![self.jid.to_string()]).await?.pop() {
            Some(member) if member.reason == Some(UnsubscribedReason::Pending) => {
                Ok(Done { done: true, warnings: member.warning().into_iter().collect() })
            }
            Some(member) if !member.subscribed => Err(ControlError::refused(member.warning().unwrap_or_else(|| {
                format!("{} has refused the subscription: it has blocked the room, or has too many subscriptions", self.jid)
            }))),
            Some(member) if self.nickname.is_some() && member.nickname != address.resource() => {
                let warning = format!("the room has fixed nicknames, so the account stays {}; use `room set`", member.nickname);
                Ok(Done { done: true, warnings: vec![warning] })
            }
            _ => Done::OK,
        }
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        if done.warnings.is_empty() {
            vec!["the account is subscribed".to_owned()]
        } else {
            done.warnings.clone()
        }
    }
}

/// Unsubscribe an account from a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnsubscribeFromRoom {
    /// The room's address
    pub room: RoomJid,
    /// The account's address
    pub jid: AccountJid,
}

impl Operation for UnsubscribeFromRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.unsubscribe", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).with_audited_account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        require_room_service(context, &self.room)?;
        let request = ElementBuilder::new("unsubscribe", ns::MUCSUB).attr("jid", self.jid.as_str()).build();
        context.send_iq(EntityKey::Room(self.room.0), IqType::Set, &request).await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is not subscribed".to_owned()]
    }
}
