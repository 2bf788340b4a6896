//! Parts of stanzas that all kinds of entity read and write.

pub(crate) mod limit;
pub(crate) mod mucsub;
pub(crate) mod notification_filter;
pub(crate) mod response;
pub(crate) mod rfc_6121_subscriptions;
pub mod xep_0004_forms;
pub(crate) mod xep_0045_status;
pub(crate) mod xep_0059_paging;
pub(crate) mod xep_0115_caps;
pub(crate) mod xep_0203_delay;
pub(crate) mod xep_0297_forwarding;
pub(crate) mod xep_0334_hints;
pub(crate) mod xep_0359_stanza_ids;
pub(crate) mod xep_0452_mentions;
