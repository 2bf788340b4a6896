//! Events for webhooks, up to the point where they wait on disk. The crate `admin` sends them.
//! `docs/decisions/0038-webhooks.md` gives the reasons.
//!
//! An account, a room or a node is the *source* of an event. It mails the event to a queue, in the write set of the
//! change itself. Each webhook has [`QUEUES`] queues, and a source always uses the same one.

pub mod backlog;
mod event;
mod queue;
mod settings;

pub use event::{Event, Kind};
pub use settings::{QUEUES, Webhook, queue_key};

pub(crate) use event::{Change, Text, addressed_queue, message_data};
pub(crate) use queue::Queue;
pub(crate) use settings::webhook_of;
