//! Handles the user's messages to its session.

use super::{Phase, Session, token};
use stentor_engine::{Attachment, ToSession};
use stentor_runtime::{EndReason, Figure};
use stentor_stream::Enabled;
use stentor_xmpp::Condition;

impl Session {
    /// Handles a message of the user.
    pub(super) fn user(&mut self, message: ToSession) {
        if self.phase != Phase::Open {
            return;
        }
        match message {
            ToSession::Outbound { attachment, stanza, entry, waiting } => {
                let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) else {
                    return;
                };
                attached.sent(&stanza, entry, waiting);
                self.outbound += 1;
                self.unreported_bytes += stanza.len();
                self.borrow_output();
                let before = self.output.len();
                self.write_stanza(&stanza);
                self.client_state.wrote(&stanza, self.output.len() - before);
                self.count_sent(&stanza);
            }
            ToSession::Confirmed { attachment, inbound } => {
                if let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) {
                    attached.confirmed(inbound);
                }
            }
            ToSession::Answer { attachment, inbound } => {
                if self.attachment.as_ref().is_some_and(|a| a.number() == attachment) {
                    self.answer(inbound);
                }
            }
            ToSession::Snapshot { attachment, snapshot } => {
                if let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) {
                    attached.note(snapshot);
                }
            }
            ToSession::End(error) => {
                // Mostly the user has removed the attachment already. It has not if it refused an event, or if its
                // gate did.
                self.detach(EndReason::Told);
                self.fail(error);
            }
            ToSession::Attached { attachment, inbound } => self.attached(attachment, inbound),
            ToSession::Reattach => self.attach(),
            message => self.negotiated(message),
        }
    }

    /// Writes a stanza.
    pub(super) fn write_stanza(&mut self, stanza: &[u8]) {
        if let Some(stream) = &mut self.stream {
            stream.stanza(stanza, &mut self.output);
        }
    }

    fn negotiated(&mut self, message: ToSession) {
        let Some(stream) = &mut self.stream else { return };
        let output = &mut self.output;
        if !matches!(message, ToSession::ManagementEnabled { .. })
            && self.asking.take_if(|asking| asking.is_answered_by(&message)).is_none()
        {
            // The request was repeated, and this is a second answer.
            return;
        }
        match message {
            ToSession::Bound { attachment, jid } => {
                stentor_runtime::tally(Figure::Bound, 1);
                stream.bound(&jid, output);
                self.attachment = Some(Attachment::bound(attachment, jid));
                self.after(self.idle(), token::IDLE);
                // With its authentication, the client may have requested more features (XEP-0386).
                self.is_settling = true;
            }
            ToSession::BindRefused(error) => {
                stream.bind_refused(&error, output);
                self.is_settling = true;
            }
            ToSession::Resumed(resumed) => {
                let attached = Attachment::resumed(&resumed);
                stream.resumed(attached.jid(), attached.handled().0, output);
                self.attachment = Some(attached);
                stentor_runtime::tally(Figure::Resumed, 1);
                for copy in &resumed.again {
                    self.write_stanza(&copy.stanza);
                    self.count_sent(&copy.stanza);
                }
                self.excused = self.output.len();
                self.after(self.idle(), token::IDLE);
            }
            ToSession::ResumeFailed { handled } => {
                stentor_runtime::tally(Figure::NotResumed, 1);
                stream.resume_failed(Condition::ItemNotFound, handled.map(|h| h.0), output);
                self.is_settling = true;
            }
            ToSession::ManagementEnabled { resumable, max } => {
                let account = self.attachment.as_ref().map(|attached| attached.jid().to_bare());
                let id = resumable.zip(account);
                let id = id.map(|(id, account)| stentor_xmpp::resumption_id(&account, &id.to_string()));
                let enabled = Enabled { id: id.as_deref(), max: id.as_ref().map(|_| max), location: None };
                stream.management_enabled(&enabled, output);
                self.is_settling = true;
                if let Some(attached) = &mut self.attachment {
                    attached.enabled(resumable);
                }
            }
            _ => {}
        }
    }
}
