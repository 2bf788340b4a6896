//! Sends the events of one queue: a batch at a time, and each until its receiver accepts it.
//!
//! A batch always begins with the oldest event that is not settled. So first arrivals stay in order, even if two
//! members send for a moment, or one dies between the receiver's answer and the write.

use std::sync::Arc;
use std::time::Duration;

use stentor_engine::{FormatLevel, Key, Reply};
use stentor_entities::scripts::QUEUE;
use stentor_entities::webhooks::backlog::{Batch, Head, Request};
use stentor_entities::webhooks::queue_key;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::endpoint::Failure;
use super::limits::{BATCH_BYTES_MAX, FIGURES_REFRESH, OWNER_CHECK, PAUSES, QUEUE_ANSWER_TIME};
use super::{Endpoints, Webhooks, absent};
use crate::job::{Job, is_in_charge};
use crate::{Answer, Context, ControlError};

/// The job that empties one queue.
pub(super) struct Courier {
    webhooks: Arc<Webhooks>,
    name: String,
    number: u16,
    key: Key,
    /// The attempts that have failed since the last success.
    failures: u32,
    /// The size of the batch that has failed. Its repeat has the same events, and so the same id.
    repeated: Option<u32>,
    /// The metrics have counted the dropped events up to this serial number.
    counted: u64,
    /// The pause after a failure of the receiver, and the reload that ends it early.
    rest: Option<(Duration, watch::Receiver<Endpoints>)>,
}

impl Courier {
    /// Runs the courier of a webhook's queue with this number.
    pub(super) async fn run(context: Context, name: String, number: u16) {
        let Some(key) = queue_key(&name, number) else { return };
        let (job, address) = (format!("webhook {name}, queue {number}"), key.jid().to_string());
        let (webhooks, repeated, rest) = (Arc::clone(&context.webhooks), None, None);
        let courier = Self { webhooks, name, number, key, failures: 0, repeated, counted: 0, rest };
        context.administration.reached_level(FormatLevel::V2).await;
        context.run(&job, Some(&address), courier).await;
    }

    async fn ask(&self, request: Request) -> Option<Reply> {
        timeout(QUEUE_ANSWER_TIME, self.webhooks.administration.ask(self.key.clone(), request.command()))
            .await
            .ok()?
    }

    /// Waits for events, and makes one attempt. `None` if the queue or the store has not answered.
    async fn attempt(&mut self) -> Option<Result<(), String>> {
        match self.ask(Request::Wait).await? {
            Reply::Done => {}
            Reply::NotFound => {
                // The queue has been empty for some seconds.
                self.webhooks.figures.note_backlog(&self.name, self.number, None);
                return Some(Ok(()));
            }
            _ => return None,
        }
        let reloads = self.webhooks.endpoints.subscribe();
        // Each action of a script is settled before the next begins, so a crash repeats at most one.
        let endpoint = self.webhooks.endpoint(&self.name);
        let events_max =
            endpoint.as_ref().map_or(1, |it| u32::try_from(it.config.batch_events_max).unwrap_or(u32::MAX));
        let events_max = self.repeated.unwrap_or(events_max).min(events_max);
        let head = self.look().await?;
        let queries = head.batch_queries(events_max, BATCH_BYTES_MAX);
        let rows = self.webhooks.administration.read(self.key.clone(), queries).await;
        let mut batch = Batch::read(&self.key, &rows, BATCH_BYTES_MAX, Context::now())?;
        absent::remove_stopped(&self.webhooks.administration, &mut batch.events).await?;
        if batch.events.is_empty() {
            return self.settle(&head, &batch).await.map(Ok);
        }
        let delivered = match endpoint {
            Some(endpoint) => endpoint.post(&batch.events).await.map(drop),
            None => {
                let script = self.name.strip_prefix(QUEUE)?;
                self.webhooks.perform(script, &batch.events, self.failures).await.map_err(Failure::of)
            }
        };
        let Failure { reason, retry_after } = match delivered {
            Ok(()) => return self.settle(&head, &batch).await.map(Ok),
            Err(failure) => failure,
        };
        // Each queue would say the same.
        if self.webhooks.figures.note_failure(&self.name) {
            tracing::warn!(webhook = self.name, reason, "could not deliver events; trying again");
        }
        (self.failures, self.repeated) = (self.failures.saturating_add(1), Some(batch.entries.max(1)));
        self.ask(Request::Fail(reason.clone())).await;
        let pause = pause(self.failures, getrandom::u32().unwrap_or_default());
        self.rest = Some((pause.max(retry_after.unwrap_or_default()), reloads));
        Some(Err(reason))
    }

    async fn settle(&mut self, head: &Head, batch: &Batch) -> Option<()> {
        let (figures, (_, serial)) = (&self.webhooks.figures, batch.last);
        if figures.note_delivered(&self.name, batch.events.len() as u64) {
            tracing::info!(webhook = self.name, "events are delivered again");
        }
        if serial >= head.last() {
            figures.note_backlog(&self.name, self.number, None);
        }
        (self.failures, self.repeated) = (0, None);
        (self.ask(batch.settle()).await? == Reply::Done).then_some(())
    }

    /// Reads the beginning of the queue, and notes it for the metrics.
    async fn look(&mut self) -> Option<Head> {
        let head = Head::read(&self.webhooks.administration.read(self.key.clone(), Head::queries()).await)?;
        let figures = &self.webhooks.figures;
        figures.note_backlog(&self.name, self.number, Some(&head));
        let dropped = head.dropped().min(head.passed().saturating_sub(self.counted));
        self.counted = head.passed();
        if dropped > 0 && figures.note_dropped(&self.name, dropped) {
            tracing::warn!(webhook = self.name, "the backlog is full, so its oldest events are dropped");
        }
        Some(head)
    }

    /// Keeps the metrics of a waiting queue fresh, as long as this member owns it.
    async fn watch_backlog(&mut self) {
        while is_in_charge(&self.webhooks.administration, self.key.jid().as_str()).await {
            self.look().await;
            sleep(FIGURES_REFRESH).await;
        }
    }
}

impl Job for Courier {
    async fn round(&mut self) -> Answer<Duration> {
        self.rest = None;
        let attempt = self.attempt().await.ok_or("the queue or the store has not answered".to_owned());
        attempt.flatten().map(|()| Duration::ZERO).map_err(ControlError::unavailable)
    }

    async fn stand_by(&mut self) -> Answer<Duration> {
        (self.failures, self.repeated, self.rest) = (0, None, None);
        self.webhooks.figures.note_backlog(&self.name, self.number, None);
        Ok(OWNER_CHECK)
    }

    fn failed(&self, _: &ControlError, _: bool) -> Duration {
        self.rest.as_ref().map_or(OWNER_CHECK, |(pause, _)| *pause)
    }

    async fn woken(&mut self) {
        let Some((_, mut reloads)) = self.rest.take() else { return std::future::pending().await };
        tokio::select! {
            () = self.watch_backlog() => {}
            _ = reloads.changed() => {}
        }
    }
}

/// The pause after so many failures. `random` takes up to a quarter off, so that the queues do not return together.
fn pause(failures: u32, random: u32) -> Duration {
    PAUSES.pause(failures.saturating_sub(1)).mul_f64(1.0 - f64::from(random) / f64::from(u32::MAX) / 4.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_its_limit() {
        let seconds = [1, 2, 3, 6, 7, u32::MAX].map(|failures| pause(failures, 0).as_secs_f64());
        assert_eq!(seconds, [0.5, 1.0, 2.0, 16.0, 30.0, 30.0]);
        assert_eq!(pause(6, u32::MAX), Duration::from_secs(12));
    }
}
