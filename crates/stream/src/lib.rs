//! Client-to-server stream negotiation (RFC 6120 4 to 7, XEP-0077 3.1, XEP-0198 1.6.3, XEP-0440 1.0.0,
//! XEP-0478 0.2.0), over TCP or a WebSocket (RFC 7395): bytes in, actions out.
//!
//! [`ClientStream`] is one client's stream as a state machine. It does no I/O, has no clock, and takes randomness from
//! a source that the caller provides. The caller is a session with a socket. Its loop is:
//!
//! ```text
//! let mut input = bytes_read.as_slice();
//! loop {
//!     match stream.receive(&mut input, &mut output) {
//!         // Each action is documented at `ClientStreamAction`.
//!         ClientStreamProgress::Action(action) => self.handle_action(action),
//!         // Read more, or keep `input` until the response is given.
//!         ClientStreamProgress::More | ClientStreamProgress::Wait => break,
//!         ClientStreamProgress::Ended => return self.flush_and_disconnect(),
//!     }
//! }
//! ```
//!
//! - **Back-pressure.** `receive` stops at each action. A caller that does not call it again pauses the client.
//! - **Responses.** If an action needs a response, its documentation names the method for it. The caller calls that
//!   method at any later time, and then `receive` again. Until then, `receive` returns [`ClientStreamProgress::Wait`]
//!   and reads nothing.
//! - **TLS.** At [`ClientStreamAction::StartTls`] the input is emptied: cleartext after `<starttls/>` is never
//!   processed. The caller itself drops the bytes that it has read from the socket.
//! - **Stanzas** are sent by the caller, with [`ClientStream::send_stanza`] into the same output. The caller also
//!   counts them: from [`ClientStreamAction::EnableSm`] on, each [`ClientStreamAction::Stanza`] and each
//!   [`ClientStreamAction::HandledByStream`] is one received stanza (XEP-0198 4).
//! - **Time.** [`ClientStream::deadline`] returns the deadline to enforce, and [`limits`] has the timeouts.
//! - **Closing.** If the client closes its stream, the caller gets [`ClientStreamAction::Closed`], and responds with
//!   [`ClientStream::close`]. The server ends its stream with `close` or [`ClientStream::fail`]. After
//!   [`ClientStreamProgress::Ended`], the caller flushes the output and closes the connection.
//! - **Rate.** After each read, [`ByteRateLimiter`] returns how long to pause reading.
//!
//! This crate also implements SASL2, Bind 2 and tokens (XEP-0388, XEP-0386, XEP-0484). Streams between servers are in
//! [`server`]. Compression (XEP-0138) is deliberately never supported.
//!
//! The state of a negotiation stage exists only during that stage. Only `framing.rs` knows the difference between TCP
//! and WebSocket.

mod action;
mod authentication;
mod binding;
mod bound;
mod client;
mod features;
mod framing;
mod header;
pub mod limits;
mod rate;
pub mod rfc_6455;
pub mod server;
mod settings;
mod stage;
mod xep_0198;
mod xep_0388;
mod xep_0484;

pub use action::{ClientStreamAction, ClientStreamProgress, PostponeReason, StreamDeadline};
pub use client::{ClientStream, EntropySource};
pub use rate::ByteRateLimiter;
pub use settings::{ClientStreamSettings, ConnectionKind, TlsInfo, VirtualHost, VirtualHostSource};
pub use xep_0198::SmEnabledResponse;
pub use xep_0484::{ClientLogin, TokenLookup};
