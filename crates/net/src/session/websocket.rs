//! The WebSocket of a session (RFC 7395): how it ends, and its pings.

use super::{ConnectionPhase, Session, token};
use crate::limits::WEBSOCKET_PING_INTERVAL;
use std::time::Duration;
use stentor_engine::StreamEnd;
use stentor_stream::limits::CLOSE_TIMEOUT;
use stentor_stream::rfc_6455::WebSocketCloseCode;

impl Session {
    /// The silence after which the client is checked.
    pub(super) fn idle_timeout(&self) -> Duration {
        match self.websocket {
            // RFC 7395 3.8: white space must not be used to keep the connection alive.
            Some(_) => self.limits.idle_timeout.min(WEBSOCKET_PING_INTERVAL),
            None => self.limits.idle_timeout,
        }
    }

    /// True if the client has closed its WebSocket, or violated its protocol.
    pub(super) fn is_websocket_closed(&self) -> bool {
        self.websocket.as_ref().is_some_and(|websocket| websocket.is_closed())
    }

    /// Ends the session after the client has closed its WebSocket. Earlier input is handled first.
    pub(super) fn check_websocket(&mut self) {
        let is_due = self.is_websocket_closed() && self.input.is_empty() && !self.needs_poll;
        if !is_due || self.phase != ConnectionPhase::Open || self.is_eof {
            return;
        }
        if self.is_closing {
            // The client has closed its stream before. The server's stream is closed after the user's response.
            self.is_eof = true;
            return;
        }
        // RFC 7395 3.6: a stream that was not closed can be resumed. This happens when a page is reloaded.
        self.detach(StreamEnd::Lost);
        self.phase = ConnectionPhase::Flushing;
        self.set_timer(CLOSE_TIMEOUT, token::CLOSE);
    }

    /// Writes the Close frame at the end of the last output.
    pub(super) fn close_websocket(&mut self) {
        if self.phase == ConnectionPhase::Flushing
            && let Some(websocket) = &mut self.websocket
        {
            websocket.write_close(WebSocketCloseCode::Normal, &mut self.output);
        }
    }
}
