//! Reports what has become of the people whom an operation has added to a room.

use std::time::Instant;

use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::DisableCause;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{
    DescribeRoomMembers, RoomMemberDescription, RoomMemberDescriptions, SubscriptionObstacle,
    SubscriptionState,
};
use stentor_xmpp::{BareJid, IqType};

use crate::limits::{
    CONCURRENT_PROFILE_READS_MAX, SUBSCRIPTION_POLL_INTERVAL_MAX, SUBSCRIPTION_POLL_INTERVAL_MIN,
    SUBSCRIPTION_WAIT,
};
use crate::{AdminContext, ControlError, OperationResult};

/// A person's state in a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomMemberState {
    /// The person's address.
    pub jid: String,
    /// The person's affiliation.
    pub affiliation: String,
    /// The person's nickname in the room.
    pub nickname: String,
    /// True if the account gets the room's messages without joining it.
    pub subscribed: bool,
    /// Why a member of a room with `subscribemembers` is not subscribed. Otherwise `null`.
    pub reason: Option<UnsubscribedReason>,
}

/// Why a member is not subscribed. Later releases add values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UnsubscribedReason {
    /// The account does not exist yet. It is subscribed when it is created, and gets the messages from now on.
    NoAccount,
    /// The account or a script has not responded yet. The server goes on trying.
    Pending,
    /// The `room_enter` hook refuses the account. It is asked again when the scripts or the account's claims change.
    Refused,
    /// The account is disabled, because the person has left. It is subscribed when it is enabled.
    Left,
    /// The account is suspended. It is subscribed when it is enabled.
    Suspended,
    /// The account is banned from the server. It is subscribed when the ban is lifted.
    Banned,
    /// The room or the account has too many subscriptions. Repeat the call when there is space.
    Full,
    /// The person has unsubscribed, or has blocked the room or the inviter.
    OptedOut,
    /// The person belongs to another tenant or server, and has to join or subscribe.
    Foreign,
}

impl UnsubscribedReason {
    fn from_state(state: SubscriptionState) -> Option<Self> {
        use SubscriptionObstacle::{Banned, Excluded, Full, NoAccount, Outage, Refused, Undecided};
        Some(match state {
            SubscriptionState::Subscribed | SubscriptionState::None => return None,
            SubscriptionState::Unconfirmed | SubscriptionState::Waiting(Undecided | Outage) => Self::Pending,
            SubscriptionState::Waiting(NoAccount) => Self::NoAccount,
            SubscriptionState::Waiting(Refused) => Self::Refused,
            SubscriptionState::Waiting(Banned | Excluded) => Self::Banned,
            SubscriptionState::Waiting(Full) => Self::Full,
            SubscriptionState::Unsubscribed => Self::OptedOut,
            SubscriptionState::Foreign => Self::Foreign,
        })
    }

    fn description(self) -> &'static str {
        match self {
            Self::NoAccount => {
                "the account does not exist yet, and is subscribed when it is created or restored"
            }
            Self::Pending => "the account or a script has not responded yet, and the server goes on trying",
            Self::Refused => "a script refuses the account",
            Self::Left => "the account is disabled, because the person has left",
            Self::Suspended => "the account is suspended",
            Self::Banned => "the account is banned",
            Self::Full => "the room or the account has too many subscriptions",
            Self::OptedOut => "the person has unsubscribed, or has blocked the room",
            Self::Foreign => "the person belongs to another tenant or server",
        }
    }
}

impl RoomMemberState {
    /// The sentence for a member who should be subscribed, and is not.
    pub(crate) fn warning(&self) -> Option<String> {
        Some(format!("{} is not subscribed: {}", self.jid, self.reason?.description()))
    }
}

impl From<RoomMemberDescription> for RoomMemberState {
    fn from(member: RoomMemberDescription) -> Self {
        Self {
            jid: member.jid,
            affiliation: member.affiliation.name().to_owned(),
            nickname: member.nick,
            subscribed: member.subscription == SubscriptionState::Subscribed,
            reason: UnsubscribedReason::from_state(member.subscription),
        }
    }
}

/// The states of these people, once their accounts and the scripts have responded, or after [`SUBSCRIPTION_WAIT`].
pub(crate) async fn settled_members(
    context: &AdminContext,
    room: &BareJid,
    people: Vec<String>,
) -> OperationResult<Vec<RoomMemberState>> {
    if people.is_empty() {
        return Ok(Vec::new());
    }
    let request = DescribeRoomMembers { people }.to_element();
    let is_open = |member: &RoomMemberDescription| {
        matches!(
            member.subscription,
            SubscriptionState::Unconfirmed | SubscriptionState::Waiting(SubscriptionObstacle::Undecided)
        )
    };
    let start = Instant::now();
    let mut pause = SUBSCRIPTION_POLL_INTERVAL_MIN;
    loop {
        let response = context.send_iq(EntityKey::Room(room.clone()), IqType::Get, &request).await?;
        let described = response.and_then(|response| RoomMemberDescriptions::from_element(response.root()));
        let members =
            described.ok_or_else(|| ControlError::unexpected("the room did not describe its members"))?.all;
        if !members.iter().any(is_open) || start.elapsed() >= SUBSCRIPTION_WAIT {
            let members = members.into_iter().map(|member| with_account_state(context, member.into()));
            return stream::iter(members).buffered(CONCURRENT_PROFILE_READS_MAX).try_collect().await;
        }
        tokio::time::sleep(pause).await;
        pause = (2 * pause).min(SUBSCRIPTION_POLL_INTERVAL_MAX);
    }
}

/// Corrects the room's report about a subscriber whose account is banned, disabled or deleted. The room keeps such a
/// subscription for the account's return, but nobody gets its messages now.
async fn with_account_state(
    context: &AdminContext,
    member: RoomMemberState,
) -> OperationResult<RoomMemberState> {
    if !member.subscribed {
        return Ok(member);
    }
    let account = BareJid::parse(&member.jid).map_err(ControlError::internal)?;
    let Some(disabled) = context.disabled_record(&account).await? else { return Ok(member) };
    let reason = match disabled.gravest().cause {
        _ if disabled.deletion.is_some() => UnsubscribedReason::NoAccount,
        DisableCause::Left => UnsubscribedReason::Left,
        DisableCause::Suspended => UnsubscribedReason::Suspended,
        DisableCause::Banned => UnsubscribedReason::Banned,
    };
    Ok(RoomMemberState { subscribed: false, reason: Some(reason), ..member })
}
