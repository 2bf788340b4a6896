//! Keeps the last warnings and errors of the log in memory, for `stentor warnings`.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;

use stentor_admin::operations::server::process::LogWarning;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::limits::{WARNING_CHARS_MAX, WARNINGS_MAX};

/// A layer of the log. Its clones share the lines.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecentWarnings(Arc<Mutex<VecDeque<LogWarning>>>);

impl RecentWarnings {
    pub(crate) fn newest_first(&self) -> Vec<LogWarning> {
        self.0.lock().iter().cloned().collect()
    }
}

impl<S: Subscriber> Layer<S> for RecentWarnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        if level > Level::WARN {
            return;
        }
        let mut message = String::new();
        let mut details = Vec::new();
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "message" => message = format!("{value:?}"),
            name => details.push(format!("{name}={value:?}")),
        });
        let [message, details] =
            [message, details.join(" ")].map(|text| text.chars().take(WARNING_CHARS_MAX).collect());
        let time = stentor_admin::AdminContext::timestamp(stentor_admin::AdminContext::now());
        let mut lines = self.0.lock();
        lines.truncate(WARNINGS_MAX - 1);
        lines.push_front(LogWarning { time, is_error: level == Level::ERROR, message, details });
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn only_the_last_warnings_are_kept() {
        let recent = RecentWarnings::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(recent.clone()), || {
            for number in 0..=WARNINGS_MAX {
                tracing::warn!(number, "a warning");
            }
            tracing::error!(long = "x".repeat(2 * WARNING_CHARS_MAX), "an error");
            tracing::info!("no warning");
        });
        let kept = recent.newest_first();
        assert_eq!(
            (kept.len(), kept[0].is_error, kept[0].details.len()),
            (WARNINGS_MAX, true, WARNING_CHARS_MAX)
        );
        assert_eq!((&*kept[1].message, &*kept[1].details), ("a warning", &*format!("number={WARNINGS_MAX}")));
    }
}
