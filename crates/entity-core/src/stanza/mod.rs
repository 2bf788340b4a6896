//! Parts of stanzas that all kinds of entity read and write.

pub mod limit;
pub mod message_kind;
pub mod mucsub;
pub mod notification_filter;
pub mod response;
pub mod rfc_6121_subscriptions;
pub mod xep_0004_forms;
pub mod xep_0045_status;
pub mod xep_0059_paging;
pub mod xep_0115_caps;
pub mod xep_0203_delay;
pub mod xep_0297_forwarding;
pub mod xep_0334_hints;
pub mod xep_0359_stanza_ids;
pub mod xep_0452_mentions;
