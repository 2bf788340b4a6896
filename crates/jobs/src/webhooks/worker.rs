//! Sends the events of one queue: a batch at a time, and each until its receiver accepts it.
//!
//! A batch always begins with the oldest event that is not settled. So first deliveries stay in order, even if two
//! members send for a moment, or one dies between the receiver's response and the write.

use std::sync::Arc;
use std::time::Duration;

use stentor_engine::{CommandReply, EntityKey, FormatChange};
use stentor_entity_core::scripts::QUEUE_PREFIX;
use stentor_entity_core::webhooks::backlog::{QueueHead, WebhookBatch, WebhookQueueRequest};
use stentor_entity_core::webhooks::queue_key;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::endpoint::WebhookError;
use super::limits::{
    BATCH_BYTES_MAX, METRICS_REFRESH_INTERVAL, OWNER_CHECK_INTERVAL, QUEUE_RESPONSE_TIMEOUT, RETRY_BACKOFF,
};
use super::{WebhookDispatcher, WebhookEndpoints, absent_members};
use crate::health::HealthAlert;
use crate::job::{Job, is_in_charge};
use crate::{ControlError, ControlResult, JobContext};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_jobs::webhooks::courier";

/// The job that empties one queue.
pub(super) struct WebhookWorker {
    webhooks: Arc<WebhookDispatcher>,
    name: String,
    queue_number: u16,
    key: EntityKey,
    /// The attempts that have failed since the last success.
    failures: u32,
    /// The size of the batch that has failed. Its retry has the same events, and so the same id.
    retry_batch_size: Option<u32>,
    /// The metrics have counted the dropped events up to this serial number.
    counted_drops: u64,
    /// The pause after a failure of the receiver, and the reload that ends it early.
    backoff: Option<(Duration, watch::Receiver<WebhookEndpoints>)>,
}

impl WebhookWorker {
    /// Runs the worker for a webhook's queue with this number.
    pub(super) async fn run(context: JobContext, name: String, queue_number: u16) {
        let Some(key) = queue_key(&name, queue_number) else { return };
        let job = format!("webhook {name}, queue {queue_number}");
        let address = key.jid().to_string();
        let webhooks = Arc::clone(&context.webhooks);
        let retry_batch_size = None;
        let backoff = None;
        let worker = Self {
            webhooks,
            name,
            queue_number,
            key,
            failures: 0,
            retry_batch_size,
            counted_drops: 0,
            backoff,
        };
        context.run_job(&job, Some(&address), worker).await;
    }

    async fn send_request(&self, request: WebhookQueueRequest) -> Option<CommandReply> {
        timeout(
            QUEUE_RESPONSE_TIMEOUT,
            self.webhooks.administration.request(self.key.clone(), request.command()),
        )
        .await
        .ok()?
    }

    /// Waits for events, and makes one attempt. `None` if the queue or the store has not responded.
    async fn attempt(&mut self) -> Option<Result<(), String>> {
        match self.send_request(WebhookQueueRequest::Wait).await? {
            CommandReply::Done => {}
            CommandReply::NotFound => {
                // The queue has been empty for some seconds.
                self.webhooks.metrics.record_backlog(&self.name, self.queue_number, None);
                return Some(Ok(()));
            }
            _ => return None,
        }
        let reloads = self.webhooks.endpoints.subscribe();
        // Each action of a script is settled before the next begins, so a crash repeats at most one.
        let endpoint = self.webhooks.endpoint(&self.name);
        let events_max = endpoint
            .as_ref()
            .map_or(1, |endpoint| u32::try_from(endpoint.config.batch_events_max).unwrap_or(u32::MAX));
        let events_max = self.retry_batch_size.unwrap_or(events_max).min(events_max);
        let head = self.read_head().await?;
        let queries = head.batch_queries(events_max, BATCH_BYTES_MAX);
        let rows = self.webhooks.administration.read(self.key.clone(), queries).await;
        let mut batch = WebhookBatch::from_rows(&self.key, &rows, BATCH_BYTES_MAX, JobContext::now())?;
        absent_members::remove_disabled_accounts(&self.webhooks.administration, &mut batch.events).await?;
        if batch.events.is_empty() {
            return self.settle(&head, &batch).await.map(Ok);
        }
        let delivered = match endpoint {
            Some(endpoint) => endpoint.post(&batch.events).await.map(drop),
            None => {
                let script = self.name.strip_prefix(QUEUE_PREFIX)?;
                self.webhooks
                    .execute_actions(script, &batch.events, self.failures)
                    .await
                    .map_err(WebhookError::new)
            }
        };
        let WebhookError { reason, retry_after } = match delivered {
            Ok(()) => return self.settle(&head, &batch).await.map(Ok),
            Err(webhook_error) => webhook_error,
        };
        // Throttled per webhook, since all of its queues would log the same failure.
        if self.webhooks.metrics.record_failure(&self.name) {
            tracing::warn!(
                target: LOG_TARGET, webhook = self.name, reason,
                "could not deliver events; retrying. If this continues, check the receiver with `stentor \
                 webhook test`"
            );
        }
        self.failures = self.failures.saturating_add(1);
        self.retry_batch_size = Some(batch.entries.max(1));
        self.send_request(WebhookQueueRequest::Fail(reason.clone())).await;
        let pause = pause(self.failures, getrandom::u32().unwrap_or_default());
        let pause = pause.max(retry_after.unwrap_or_default());
        if self.records_progress() {
            self.send_request(WebhookQueueRequest::RetryIn(pause.as_millis() as u64)).await;
        }
        self.backoff = Some((pause, reloads));
        Some(Err(reason))
    }

    async fn settle(&mut self, head: &QueueHead, batch: &WebhookBatch) -> Option<()> {
        let metrics = &self.webhooks.metrics;
        let (id, serial) = batch.last;
        if metrics.record_delivered(&self.name, batch.events.len() as u64) {
            tracing::info!(target: LOG_TARGET, webhook = self.name, "event delivery has recovered");
        }
        if serial >= head.last_serial() {
            metrics.record_backlog(&self.name, self.queue_number, None);
        }
        self.failures = 0;
        self.retry_batch_size = None;
        let request = if batch.dropped > 0 && self.records_progress() {
            WebhookQueueRequest::SettleWithDrops(id, serial, batch.dropped)
        } else {
            batch.settle_request()
        };
        (self.send_request(request).await? == CommandReply::Done).then_some(())
    }

    fn records_progress(&self) -> bool {
        self.webhooks.administration.level().allows(FormatChange::WebhookProgress)
    }

    /// Reads the head of the queue, and records it in the metrics.
    async fn read_head(&mut self) -> Option<QueueHead> {
        let head = QueueHead::from_rows(
            &self.webhooks.administration.read(self.key.clone(), QueueHead::queries()).await,
        )?;
        let metrics = &self.webhooks.metrics;
        metrics.record_backlog(&self.name, self.queue_number, Some(&head));
        let dropped = head.dropped_count().min(head.last_removed_serial().saturating_sub(self.counted_drops));
        self.counted_drops = head.last_removed_serial();
        if dropped > 0 && metrics.record_dropped(&self.name, dropped) {
            tracing::warn!(
                target: LOG_TARGET, webhook = self.name,
                "the backlog is full, so its oldest events are dropped; repair the webhook's receiver, or \
                 raise backlog_bytes_max"
            );
        }
        Some(head)
    }

    /// Keeps the metrics of a waiting queue fresh, as long as this member owns it.
    async fn watch_backlog(&mut self) {
        while is_in_charge(&self.webhooks.administration, self.key.jid().as_str()).await {
            self.read_head().await;
            sleep(METRICS_REFRESH_INTERVAL).await;
        }
    }
}

impl Job for WebhookWorker {
    /// A webhook has a job for each of its queues, and one alert for them all.
    fn alert(_: &str, _: &ControlError) -> Option<HealthAlert> {
        None
    }

    async fn run_round(&mut self) -> ControlResult<Duration> {
        self.backoff = None;
        let attempt = self.attempt().await.ok_or("the queue or the store did not respond".to_owned());
        attempt.flatten().map(|()| Duration::ZERO).map_err(ControlError::unavailable)
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        self.failures = 0;
        self.retry_batch_size = None;
        self.backoff = None;
        self.webhooks.metrics.record_backlog(&self.name, self.queue_number, None);
        Ok(OWNER_CHECK_INTERVAL)
    }

    fn on_failure(&self, _: &ControlError, _: bool) -> Duration {
        self.backoff.as_ref().map_or(OWNER_CHECK_INTERVAL, |(pause, _)| *pause)
    }

    async fn wait_for_wakeup(&mut self) {
        let Some((_, mut reloads)) = self.backoff.take() else { return std::future::pending().await };
        tokio::select! {
            () = self.watch_backlog() => {}
            _ = reloads.changed() => {}
        }
    }
}

/// The retry delay after `failures` failures. `random` takes up to a quarter off, so queues do not retry together.
fn pause(failures: u32, random: u32) -> Duration {
    RETRY_BACKOFF
        .delay(failures.saturating_sub(1))
        .mul_f64(1.0 - f64::from(random) / f64::from(u32::MAX) / 4.0)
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
