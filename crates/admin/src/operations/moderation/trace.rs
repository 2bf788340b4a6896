//! `stentor trace`: the delivery state of the messages between two addresses. It never shows their text.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::trace::{
    self, DeliveryStage, MESSAGES_MAX, MessageTrace, TraceView, WATCH_MINUTES,
};
use stentor_entity_core::admin_tasks::{AdminCommand, format_timestamp};
use stentor_xmpp::BareJid;

use crate::inputs::AccountOrDomainJid;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

const DEFAULT_LIMIT: u16 = 20;

/// Show the delivery state of the latest messages between two addresses, without their text
///
/// For the next 15 minutes, the server also records when their messages are pushed and delivered, including
/// messages that are not stored. If the result does not explain a problem, ask the user to try again, and
/// repeat the trace.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TraceMessages {
    /// An account of this server
    pub jid: AccountOrDomainJid,
    /// The other party in the conversation: an account, a room, or an address on another server
    pub other: AccountOrDomainJid,
    /// The number of messages
    #[arg(long, default_value_t = DEFAULT_LIMIT, value_parser = clap::value_parser!(u16).range(1..=i64::from(MESSAGES_MAX)))]
    #[serde(default = "last")]
    #[schemars(range(min = 1, max = MESSAGES_MAX))]
    pub limit: u16,
}

fn last() -> u16 {
    DEFAULT_LIMIT
}

/// The last messages between two addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Traced")]
pub struct TraceReport {
    /// The messages, oldest first.
    pub messages: Vec<TracedMessage>,
    /// True if there may be older messages.
    pub has_older: bool,
    /// Facts about both sides that explain what happens to their messages now.
    pub notes: Vec<String>,
}

/// The delivery history of one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TracedMessage {
    /// The sender.
    pub from: String,
    /// The recipient.
    pub to: String,
    /// The id that the sender's client gave it.
    pub id: Option<String>,
    /// The message's last step: `waiting`, `delivered` or `refused`.
    pub state: String,
    /// The message's steps, in order.
    pub steps: Vec<TracedStep>,
}

/// A step in the delivery of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TracedStep {
    /// `accepted`, `stored`, `pushed`, `waiting`, `delivered` or `refused`.
    pub step: String,
    /// When it happened, if that is known.
    pub time: Option<String>,
    /// The reason, or a detail.
    pub reason: Option<String>,
}

impl Operation for TraceMessages {
    const METADATA: OperationMetadata =
        OperationMetadata::new("trace", AdminRole::Moderate, OperationEffect::Discloses).long_running();
    type Output = TraceReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.other.to_string())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<TraceReport> {
        let one = &*self.jid;
        let other = &*self.other;
        let limit = u32::from(self.limit);
        if one == other || !(1..=MESSAGES_MAX).contains(&limit) {
            return Err(ControlError::refused(format!(
                "a trace needs two different addresses, and a limit of 1 to {MESSAGES_MAX} messages"
            )));
        }
        let views = [
            view(context, caller, one, other, limit).await?,
            view(context, caller, other, one, limit).await?,
        ];
        let [first, second] = views.each_ref().map(Option::as_ref);
        if first.or(second).is_none() {
            return Err(ControlError::not_found(format!(
                "neither {one} nor {other} is an account or a room of this server; specify at least \
                     one local address"
            )));
        }
        let (traces, has_older) = trace::merge(first, second, limit as usize);
        let notes = views.into_iter().flatten().flat_map(|view| view.obstacle.into_iter().chain(view.notes));
        let messages = traces.into_iter().map(|message_trace| self.message(message_trace)).collect();
        Ok(TraceReport { messages, has_older, notes: notes.collect() })
    }

    fn format_output(&self, trace_report: &TraceReport) -> Vec<String> {
        let mut lines =
            Vec::from_iter(trace_report.has_older.then(|| "(there may be older messages)".to_owned()));
        for TracedMessage { from, to, id, state, steps } in &trace_report.messages {
            let id: String = id.iter().map(|id| format!(", id {id}")).collect();
            lines.push(format!("{from} to {to}{id}: {state}"));
            for TracedStep { step, time, reason } in steps {
                let time = time.as_deref().unwrap_or("-");
                let reason = reason.as_deref().unwrap_or_default();
                lines.push(format!("  {step:9}  {time:24}  {reason}").trim_end().to_owned());
            }
        }
        lines.extend(
            trace_report
                .messages
                .is_empty()
                .then(|| "no messages between these addresses were found".to_owned()),
        );
        lines.extend(trace_report.notes.iter().map(|note| format!("note: {note}")));
        lines.push(format!(
            "For the next {WATCH_MINUTES} minutes, the time of every delivery step is recorded."
        ));
        lines
    }
}

impl TraceMessages {
    fn message(&self, message_trace: MessageTrace) -> TracedMessage {
        let (from, to) =
            if message_trace.is_from_first { (&self.jid, &self.other) } else { (&self.other, &self.jid) };
        let step = |step: trace::TraceStep| TracedStep {
            step: name(step.stage).to_owned(),
            time: step.at.map(format_timestamp),
            reason: step.reason,
        };
        let steps: Vec<TracedStep> = message_trace.steps.into_iter().map(step).collect();
        let state = steps.last().map(|last| last.step.clone()).unwrap_or_default();
        TracedMessage { from: from.to_string(), to: to.to_string(), id: message_trace.id, state, steps }
    }
}

fn name(stage: DeliveryStage) -> &'static str {
    match stage {
        DeliveryStage::Accepted => "accepted",
        DeliveryStage::Stored => "stored",
        DeliveryStage::Pushed => "pushed",
        DeliveryStage::Waiting => "waiting",
        DeliveryStage::Delivered => "delivered",
        DeliveryStage::Refused => "refused",
    }
}

/// Returns the trace as `own` sees it. `None` if `own` is not an account or room of this server, or is outside the
/// caller's domain.
async fn view(
    context: &AdminContext,
    caller: &Caller,
    own: &BareJid,
    peer: &BareJid,
    limit: u32,
) -> OperationResult<Option<TraceView>> {
    let is_allowed = caller.domain.is_none() || caller.domain == context.host_of(own.domain());
    if !is_allowed {
        return Ok(None);
    }
    let (owner, noun) = match context.hosts().entity_of(&own.to_jid()) {
        Some(owner @ EntityKey::User(_)) => (owner, "account"),
        Some(owner @ EntityKey::Room(_)) => (owner, "room"),
        _ => return Ok(None),
    };
    let view = context
        .run_task(&owner, AdminCommand::Trace(trace::TraceCommand { peer: peer.to_string(), limit }))
        .await?;
    Ok(Some(view.unwrap_or_else(|| TraceView::nonexistent(format!("there is no {noun} {own}")))))
}
