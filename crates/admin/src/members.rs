//! Answers the questions of other members.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use stentor_jobs::members::count_here;
pub(crate) use stentor_jobs::members::{Question, count_sessions, loaded};
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;

use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_PAGE};
use crate::monitor::Monitor;

/// The function that answers other members.
pub fn answer_members(
    monitor: Arc<Monitor>,
) -> impl Fn(Administration, Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
    move |administration, question| {
        let monitor = Arc::clone(&monitor);
        Box::pin(async move {
            let answer = match serde_json::from_slice(&question) {
                Ok(Question::Loaded { after, limit }) => {
                    let after = after.and_then(|after| BareJid::parse(&after).ok());
                    let users = administration.loaded(after, limit.min(LOADED_PAGE)).await;
                    serde_json::to_vec(&users.iter().map(BareJid::as_str).collect::<Vec<_>>())
                }
                Ok(Question::Sessions { accounts }) => {
                    let accounts = accounts.iter().take(CONTROL_PAGE_ENTRIES_MAX);
                    let accounts: Option<Vec<_>> = accounts.map(|jid| BareJid::parse(jid).ok()).collect();
                    serde_json::to_vec(&count_here(&administration, &accounts.unwrap_or_default()).await)
                }
                Ok(Question::Report) => serde_json::to_vec(&monitor.report(&administration).await),
                Ok(Question::Domains) => return monitor.jobs.keeper.answer_member().await,
                Ok(Question::Level) => serde_json::to_vec(&administration.follow_level().await.ok()),
                Ok(Question::Certificates) => return monitor.jobs.keystore.answer_member().await,
                Err(_) => return Bytes::new(),
            };
            answer.unwrap_or_default().into()
        })
    }
}
