//! Requests in an account's name. The account handles them like those of its clients, so the same rules apply.

use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::OnBehalfRequest;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

use crate::{AdminContext, ControlError, OperationResult, node_errors};

impl AdminContext {
    /// Sends a request, and returns its result or its error.
    pub(crate) async fn send_iq_as(&self, account: &BareJid, request: &Stanza) -> OperationResult<Stanza> {
        let bytes = request.to_bytes();
        let bytes_max = self.config().limits.stanza_bytes_max;
        if bytes.len() as u64 > bytes_max {
            return Err(ControlError::refused(format!(
                "the stanza is too large: the limit is {bytes_max} bytes; send a smaller one"
            )));
        }
        let request = OnBehalfRequest { xml: String::from_utf8_lossy(&bytes).into_owned() };
        match self.send_command(account, EntityCommand::Request(request.to_iq())).await? {
            CommandReply::Response(result) => Ok(result),
            _ => Err(ControlError::failed()),
        }
    }

    /// Sends a request to the account itself, or to `to`. Returns the payload of the result.
    pub(crate) async fn request_as(
        &self,
        (account, to): (&BareJid, Option<&BareJid>),
        kind: IqType,
        payload: &Element,
    ) -> OperationResult<Option<Element>> {
        let request = Stanza::iq(kind, "operator").with_to(to.unwrap_or(account).to_jid()).with(payload);
        let result = self.send_iq_as(account, &request).await?;
        let Some(error) = result.error() else { return Ok(result.payload()) };
        let to = to.unwrap_or(account);
        // XEP-0191 3.3: this error comes from the account itself.
        if error.application.as_deref().is_some_and(|element| element.contains(ns::BLOCKING_ERRORS)) {
            return Err(ControlError::refused(format!("{account} has blocked {to}")));
        }
        if self.hosts().is_pubsub_service(to.as_str()) {
            return Err(node_errors::to_node_error(&error));
        }
        let named = || format!("{to} refused the request: {}", error.condition.name());
        Err(ControlError::from_stanza_error(&error, error.text.clone().unwrap_or_else(named)))
    }
}
