//! Client-to-server stream negotiation (RFC 6120 4 to 7, XEP-0077 3.1, XEP-0198 1.6.3, XEP-0440 1.0.0,
//! XEP-0478 0.2.0), over TCP or a WebSocket (RFC 7395): bytes in, actions out.
//!
//! [`ClientStream`] is one client's stream as a state machine. It does no I/O, has no clock, and draws randomness from
//! where its caller says. The caller is a session with a socket; its loop is
//!
//! ```text
//! let mut input = bytes_read.as_slice();
//! loop {
//!     match stream.receive(&mut input, &mut output) {
//!         Progress::Action(action) => self.act(action),  // Each is documented at `Action`.
//!         Progress::More | Progress::Wait => break,      // Read on; or keep `input` until the answer is given.
//!         Progress::Ended => return self.flush_and_disconnect(),
//!     }
//! }
//! ```
//!
//! - **Back-pressure.** `receive` stops at each action. A caller that does not call it again, holds the client.
//! - **Answers.** An action that is a question is answered by the method named in its documentation, at any later
//!   time; then `receive` is called again. Until then it answers [`ClientStreamProgress::Wait`] and reads nothing.
//! - **TLS.** At [`ClientStreamAction::StartTls`] the input is emptied: what came in clear after `<starttls/>` is never acted on.
//!   The caller drops what it has read of the socket itself.
//! - **Stanzas** are sent by the caller, with [`ClientStream::send_stanza`] into the same output. It counts them: each
//!   [`ClientStreamAction::Stanza`] and each [`ClientStreamAction::HandledByStream`] is one received (XEP-0198 4), from [`ClientStreamAction::EnableSm`] on.
//! - **Time.** [`ClientStream::deadline`] names what the clock is to watch, [`limits`] has the times.
//! - **The end.** The client's comes as [`ClientStreamAction::Closed`], to be answered with [`ClientStream::close`]. Ours is `close`
//!   or [`ClientStream::fail`]. After [`ClientStreamProgress::Ended`] the output is flushed and the connection closed.
//! - **Rate.** [`ByteRateLimiter`] says after each read how long not to read again.
//!
//! SASL2, Bind 2 and tokens (XEP-0388, XEP-0386, XEP-0484) are here. Streams between servers are in [`server`].
//! Compression (XEP-0138) is refused for good.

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
