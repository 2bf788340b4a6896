//! The requests that an operator or a backend sends straight to a node. They need no rights at the node.

use super::ServiceNode;
use super::responses::NodeResponse;
use stentor_engine::{CommandReply, Effects, EntityCommand, EntityEvent, Now, RequestId, StoreWrite};
use stentor_entity_core::admin_tasks::erasure::ErasureResult;
use stentor_entity_core::admin_tasks::{AdminCommand, response_payload};
use stentor_entity_core::erasure;
use stentor_entity_core::node_model::PubSubError;
use stentor_entity_core::protocol::node_commands::{
    DescribeNode, ListNodeItems, NodeCommand, NodeDescription, NodeItemIds, NodePerson,
};
use stentor_entity_core::protocol::operators::DirectRequest;
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::stanza::response::{IqResponse, IqResult, reply_to};
use stentor_entity_core::stanza::xep_0059_paging::{count_fitting, entry_size};
use stentor_entity_core::transfer::handle_request;
use stentor_xmpp::{BareJid, Stanza};

impl ServiceNode {
    /// Handles a request of the operator or of a backend.
    pub(super) fn handle_direct_request(
        &mut self,
        now: Now,
        request_id: RequestId,
        request: Stanza,
        effects: &mut Effects,
    ) {
        let payload = request.payload();
        let direct_request = DirectRequest::decode(payload.as_ref());
        let command = NodeCommand::decode(payload.as_ref());
        let is_submission = matches!(direct_request, Some(DirectRequest::StanzaSubmission(_)));
        if self.is_rechecking() && (is_submission || command.is_some()) {
            let event = EntityEvent::Command(request_id, EntityCommand::Request(request));
            return self.park_for_recheck(event, effects);
        }
        if let Some(command) = command {
            let result = self.execute(now, command, effects);
            return match reply_to(&request, result) {
                Some(reply) => {
                    self.send_after_reports(now, NodeResponse::Operator(request_id, reply), effects)
                }
                None => effects.reply(request_id, CommandReply::Failed),
            };
        }
        let reply = match direct_request {
            Some(DirectRequest::EraseEntity(_)) => self.erase(now, &request, effects),
            Some(DirectRequest::StanzaSubmission(submission)) => {
                self.handle_submission(now, &request, submission, effects)
            }
            Some(DirectRequest::ImportBatch(batch)) => handle_request(self, now, &request, &batch, effects),
            None => match AdminCommand::from_stanza(&request) {
                Some(AdminCommand::Erase(erasure)) => {
                    self.withdraw_remote_notifications(now, &erasure.person, effects);
                    self.retract_all_by(now, &erasure.person, effects);
                    let payload = response_payload(&ErasureResult::default());
                    CommandReply::Response(request.result_reply(Some(&payload)))
                }
                _ => CommandReply::NotFound,
            },
            _ => CommandReply::NotFound,
        };
        effects.reply(request_id, reply);
    }

    fn execute(&mut self, now: Now, command: NodeCommand, effects: &mut Effects) -> IqResult {
        let payload = match command {
            NodeCommand::NodeDeclaration(declaration) => {
                self.declare(now, &declaration, effects)?.to_element()
            }
            _ if self.creation.is_none() => return Err(PubSubError::NodeNotFound.into()),
            NodeCommand::DescribeNode(request) => self.describe(&request).to_element(),
            NodeCommand::ListNodeItems(request) => self.list_items(&request).to_element(),
            NodeCommand::DeleteNode(_) => {
                self.delete(now, None, effects);
                return Ok(IqResponse::Empty);
            }
        };
        Ok(IqResponse::Payload(payload))
    }

    fn describe(&self, request: &DescribeNode) -> NodeDescription {
        let mut users = self.related_users();
        users.retain(|who| Some(who.as_str()) > request.after.as_deref());
        let creation = self.creation.as_ref();
        let creator = creation.map(|creation| creation.by.to_string());
        NodeDescription {
            created_at: creation.map_or(0, |creation| creation.at),
            creator: creator.filter(|creator| creator != self.service.as_str()),
            owners: self.owners().map(str::to_owned).collect(),
            options: self.node.config.to_values(),
            items: self.items.len(),
            people: users.iter().take(request.limit).map(|who| self.describe_person(who)).collect(),
            has_more: users.len() > request.limit,
        }
    }

    /// A person's affiliation and subscriptions.
    pub(super) fn describe_person(&self, who: &BareJid) -> NodePerson {
        let (approved, pending): (Vec<_>, Vec<_>) =
            self.subscribers.for_user(who).partition(|(_, subscription)| subscription.is_approved);
        NodePerson {
            jid: who.to_string(),
            affiliation: self.node.affiliation(who.as_str()),
            subscriptions: approved.iter().map(|(jid, _)| jid.to_string()).collect(),
            pending_subscriptions: pending.iter().map(|(jid, _)| jid.to_string()).collect(),
        }
    }

    fn list_items(&self, request: &ListNodeItems) -> NodeItemIds {
        let period = request.since.unwrap_or(0)..request.until.unwrap_or(u64::MAX);
        // Times need not rise with positions, as after an import or a change of the clock. So each header is checked.
        let older = self.items.before(request.before.unwrap_or(u64::MAX)).rev();
        let mut older = older.filter(|(_, header)| period.contains(&header.at));
        let sizes =
            older.clone().take(request.limit).map(|(_, header)| entry_size(&[&header.id]) + header.size);
        let page: Vec<_> = older.by_ref().take(count_fitting(sizes).max(1)).collect();
        let next = older.next().and(page.last()).map(|(position, _)| *position);
        NodeItemIds { ids: page.iter().map(|(_, header)| header.id.to_string()).collect(), next }
    }

    /// Handles a request of [`erasure`]. The node ends when its notifications have arrived.
    fn erase(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> CommandReply {
        if let Some(reply) = erasure::handle_request(&self.hosts, self.service.domain(), request, effects) {
            return reply;
        }
        if !self.delivery.is_idle() {
            return CommandReply::Exists;
        }
        effects.write(StoreWrite::Erase);
        self.receipts = None;
        self.delivery = self.delivery.reset();
        if self.creation.is_none() {
            self.delivery.preserve_tail(effects);
            return CommandReply::Done;
        }
        self.delete(now, None, effects);
        CommandReply::Exists
    }
}
