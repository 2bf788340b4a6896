//! Events for webhooks, up to the point where they wait on disk. The crate `admin` sends them.
//! `docs/decisions/0038-webhooks.md` gives the reasons.
//!
//! An account, a room or a node is the *source* of an event. It sends the event to a queue by reliable delivery, in the
//! write set of the change itself. Each webhook has [`QUEUE_COUNT`] queues, and a source always uses the same one.

pub mod backlog;
mod event;
mod queue;
mod settings;

pub use event::{EventDraft, EventText, WebhookEvent, WebhookEventKind, message_data, refusal_data};
pub use settings::{QUEUE_COUNT, Webhook, queue_key, webhook_name};

pub(crate) use event::target_queue;
pub use queue::WebhookQueue;
