//! Handles the user's messages to its session.

use super::{ConnectionPhase, Session, token};
use stentor_engine::{SessionAttachment, StreamEnd, ToSession};
use stentor_runtime::RuntimeCounter;
use stentor_stream::SmEnabledResponse;
use stentor_xmpp::StanzaCondition;

impl Session {
    /// Handles a message of the user.
    pub(super) fn on_user_message(&mut self, message: ToSession) {
        if self.phase != ConnectionPhase::Open {
            return;
        }
        match message {
            ToSession::Outbound { attachment, stanza, entry, waiting } => {
                let Some(attached) =
                    self.attachment.as_mut().filter(|attached| attached.number() == attachment)
                else {
                    return;
                };
                attached.on_sent(&stanza, entry, waiting, stentor_runtime::now().unix);
                self.outbound += 1;
                self.unreported_bytes += stanza.len();
                self.borrow_output();
                let before = self.output.len();
                self.write_stanza(&stanza);
                self.client_state.record_stanza(&stanza, self.output.len() - before);
                self.count_sent(&stanza);
            }
            ToSession::Confirmed { attachment, inbound } => {
                if let Some(attached) =
                    self.attachment.as_mut().filter(|attached| attached.number() == attachment)
                {
                    attached.confirmed(inbound);
                }
            }
            ToSession::AckResponse { attachment, inbound } => {
                if self.attachment.as_ref().is_some_and(|attached| attached.number() == attachment) {
                    self.on_handled_count(inbound);
                }
            }
            ToSession::Snapshot { attachment, snapshot } => {
                if let Some(attached) =
                    self.attachment.as_mut().filter(|attached| attached.number() == attachment)
                {
                    attached.set_snapshot(snapshot);
                }
            }
            ToSession::End(error) => {
                // Usually the user entity has already removed the attachment. It has not if it or its gate refused an
                // event.
                self.detach(StreamEnd::Dismissed);
                self.fail(error);
            }
            ToSession::Attached { attachment, .. } => self.on_attached(attachment),
            ToSession::Reattach => self.attach(),
            message => self.on_negotiation_result(message),
        }
    }

    /// Writes a stanza.
    pub(super) fn write_stanza(&mut self, stanza: &[u8]) {
        if let Some(stream) = &mut self.stream {
            stream.send_stanza(stanza, &mut self.output);
        }
    }

    fn on_negotiation_result(&mut self, message: ToSession) {
        let Some(stream) = &mut self.stream else { return };
        let output = &mut self.output;
        if !matches!(message, ToSession::ManagementEnabled { .. }) {
            if !self.pending_request.as_ref().is_some_and(|request| request.is_answered_by(&message)) {
                // The request was retried, and this is a duplicate response.
                return;
            }
            self.pending_request = None;
        }
        match message {
            ToSession::Bound { attachment, jid } => {
                stentor_runtime::increment(RuntimeCounter::Bound, 1);
                stream.on_bound(&jid, output);
                self.attachment = Some(SessionAttachment::bound(attachment, jid));
                self.set_timer(self.idle_timeout(), token::IDLE);
                // With its authentication, the client may have requested more features (XEP-0386).
                self.needs_poll = true;
            }
            ToSession::BindRejected(error) => {
                stream.on_bind_rejected(&error, output);
                self.needs_poll = true;
            }
            ToSession::Resumed(resumed) => {
                let attached = SessionAttachment::resumed(&resumed, stentor_runtime::now().unix);
                stream.on_resumed(attached.jid(), attached.handled().0, output);
                self.attachment = Some(attached);
                stentor_runtime::increment(RuntimeCounter::Resumed, 1);
                for copy in &resumed.resend {
                    self.write_stanza(&copy.stanza);
                    self.count_sent(&copy.stanza);
                }
                self.resent_bytes = self.output.len();
                self.set_timer(self.idle_timeout(), token::IDLE);
            }
            ToSession::ResumeFailed { handled } => {
                stentor_runtime::increment(RuntimeCounter::NotResumed, 1);
                stream.on_resume_failed(StanzaCondition::ItemNotFound, handled.map(|h| h.0), output);
                self.needs_poll = true;
            }
            ToSession::ManagementEnabled { resumable, max } => {
                let account = self.attachment.as_ref().map(|attached| attached.jid().to_bare());
                let id = resumable.zip(account);
                let id = id.map(|(id, account)| stentor_xmpp::resumption_id(&account, &id.to_string()));
                let enabled =
                    SmEnabledResponse { id: id.as_deref(), max: id.as_ref().map(|_| max), location: None };
                stream.on_sm_enabled(&enabled, output);
                self.needs_poll = true;
                if let Some(attached) = &mut self.attachment {
                    attached.on_enabled(resumable);
                }
            }
            _ => {}
        }
    }
}
