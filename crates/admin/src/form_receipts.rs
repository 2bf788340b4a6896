//! Carries out each form of a web page once, on whichever members its submissions arrive
//! (`docs/decisions/0060-forms.md`).
//!
//! The first request inserts a receipt into the registry. If the form succeeds, its response is stored beside the receipt,
//! and further requests get that response. If it fails, the receipt is deleted, so the form can be sent again.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use actix_web::HttpResponse;
use actix_web::body::{BoxBody, MessageBody as _};
use actix_web::http::StatusCode;
use data_encoding::{BASE64, HEXLOWER};
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_engine::{CommandReply, FormatChange};
use stentor_entity_core::registry::RegistryRequest;
use stentor_http::LocalFuture;
use stentor_http::forms::{FormHandler, FormNotice, FormReceipts, FormResult, FormSubmission};
use stentor_jobs::sealing::SealingKey;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::limits::{
    EXPIRED_FORMS_BATCH_SIZE, FORM_POLL_INTERVAL, FORM_RECEIPT_TTL, FORM_RESPONSE_BYTES_MAX,
    FORM_RESPONSE_TTL, FORM_WAIT_TIMEOUT,
};
use crate::registry::VERSION;
use crate::{AdminContext, ControlError};

const RECEIPT: &str = "form-receipt";
const RESPONSE: &str = "form-response";
/// The kind of the records that order the other two by their expiry. The name ends with that of the other record.
const EXPIRY: &str = "form-expiry";

/// A write to the registry: the name of a record, and its value or `None` to delete it.
type RecordWrite = (String, Option<String>);

/// The receipts for the public port, which opens before the server has its context.
pub struct RegistryFormReceipts(pub Arc<OnceLock<AdminContext>>);

impl FormReceipts for RegistryFormReceipts {
    fn handle_once(
        &self,
        submission: Option<FormSubmission>,
        handler: FormHandler,
    ) -> LocalFuture<'_, FormResult> {
        Box::pin(async move {
            let context = self.0.get().ok_or(FormNotice::Unavailable)?;
            context.handle_form_once(submission, handler).await
        })
    }
}

#[derive(Serialize, Deserialize)]
struct ReceiptRecord {
    v: u8,
    /// When the form has succeeded, in milliseconds since 1970 UTC. `None` while it runs.
    done_at: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct ResponseRecord {
    v: u8,
    /// The nonce and the encrypted [`FormResponse`], in base64.
    sealed: String,
}

/// A copy of the response to a form.
#[derive(Serialize, Deserialize)]
struct FormResponse {
    status: u16,
    headers: Vec<(String, String)>,
    body: String,
}

impl FormResponse {
    /// Returns the response and its copy. A download is streamed, and has no copy.
    fn copy(response: HttpResponse) -> (HttpResponse, Option<Self>) {
        let (head, body) = response.into_parts();
        let bytes = match body.try_into_bytes() {
            Ok(bytes) => bytes,
            Err(stream) => return (head.set_body(stream), None),
        };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let copy = Self {
            status: head.status().as_u16(),
            headers: head
                .headers()
                .iter()
                .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
                .collect(),
            body: text(&bytes),
        };
        (head.set_body(BoxBody::new(bytes)), Some(copy))
    }

    fn key(submission: &FormSubmission) -> SealingKey {
        SealingKey::new(&submission.derive_key(RESPONSE))
    }

    /// Compresses and encrypts the response. `None` if it is too large.
    fn seal(&self, submission: &FormSubmission) -> Option<ResponseRecord> {
        let compressed = zstd::bulk::compress(&serde_json::to_vec(self).ok()?, 1).ok()?;
        if compressed.len() > FORM_RESPONSE_BYTES_MAX {
            return None;
        }
        let sealed = Self::key(submission).seal(&compressed, &[])?;
        Some(ResponseRecord { v: VERSION, sealed: BASE64.encode(&sealed) })
    }

    /// Decrypts a stored response. `None` if it is damaged.
    fn open(record: &ResponseRecord, submission: &FormSubmission) -> Option<HttpResponse> {
        let sealed = BASE64.decode(record.sealed.as_bytes()).ok()?;
        let compressed = Self::key(submission).open(&sealed, &[])?;
        let Self { status, headers, body } =
            serde_json::from_slice(&zstd::decode_all(&compressed[..]).ok()?).ok()?;
        let mut response = HttpResponse::build(StatusCode::from_u16(status).ok()?);
        for header in headers {
            response.append_header(header);
        }
        Some(response.body(body))
    }
}

/// The name of a submission's record of this kind.
fn record_name(kind: &str, submission: &FormSubmission) -> String {
    format!("{kind} {}", HEXLOWER.encode(&submission.derive_key(RECEIPT)[..]))
}

fn receipt(submission: &FormSubmission, done_at: Option<u64>) -> RecordWrite {
    (record_name(RECEIPT, submission), Some(json!(ReceiptRecord { v: VERSION, done_at }).to_string()))
}

/// The write that makes the record `name` expire, `ttl` after the time `from`.
fn expiry(name: &str, from: u64, ttl: Duration) -> RecordWrite {
    let ends = from + ttl.as_millis() as u64;
    (format!("{EXPIRY} {ends:020} {name}"), Some(json!({ "v": VERSION }).to_string()))
}

fn unavailable(_: ControlError) -> FormNotice {
    FormNotice::Unavailable
}

impl AdminContext {
    /// Runs `handler` to its end, also if this future is dropped. If the submission has already succeeded, returns that
    /// response instead. Without a submission, `handler` always runs.
    ///
    /// # Errors
    /// The notice that takes the place of the form's response.
    pub async fn handle_form_once(
        &self,
        submission: Option<FormSubmission>,
        handler: FormHandler,
    ) -> FormResult {
        let (sender, receiver) = oneshot::channel();
        let context = self.clone();
        // A browser closes the connection of its first request when it sends the second.
        actix_web::rt::spawn(async move {
            match submission {
                Some(submission) => {
                    context.handle_submission(&submission, handler, sender).await;
                }
                None => drop(sender.send(Ok(handler.await))),
            }
        });
        receiver.await.unwrap_or(Err(FormNotice::Unavailable))
    }

    /// The result of a submission that has arrived before. `None` if it is new, or has failed. Waits while it runs.
    pub async fn earlier_form_result(&self, submission: &FormSubmission) -> Option<FormResult> {
        self.wait_for_response(submission, Instant::now() + FORM_WAIT_TIMEOUT).await.transpose()
    }

    async fn handle_submission(
        &self,
        submission: &FormSubmission,
        handler: FormHandler,
        sender: oneshot::Sender<FormResult>,
    ) {
        let started_at = Self::now();
        if let Some(result) = self.claim(submission, started_at).await.transpose() {
            return drop(sender.send(result));
        }
        let (response, copy) = FormResponse::copy(handler.await);
        let status = response.status();
        // The browser does not wait for the receipt. Only a repeated request does.
        drop(sender.send(Ok(response)));
        let writes = match copy {
            // The operation may still complete, so the receipt keeps it from running again.
            _ if status == StatusCode::GATEWAY_TIMEOUT => return,
            Some(copy) if status.is_success() || status.is_redirection() => success_writes(submission, &copy),
            _ => {
                let name = record_name(RECEIPT, submission);
                vec![(expiry(&name, started_at, FORM_RECEIPT_TTL).0, None), (name, None)]
            }
        };
        if let Err(error) = self.update_registry(RegistryRequest::Write(writes)).await {
            tracing::warn!(%error, "could not store the result of a form; check the database if this continues");
        }
    }

    /// Inserts the receipt of a new submission, and returns `None`. For one that has succeeded, returns its response.
    async fn claim(&self, submission: &FormSubmission, now: u64) -> Result<Option<HttpResponse>, FormNotice> {
        let deadline = Instant::now() + FORM_WAIT_TIMEOUT;
        loop {
            if let Some(response) = self.wait_for_response(submission, deadline).await? {
                return Ok(Some(response));
            }
            if !self.quotas.rate_limits.admit_form(submission.address, Instant::now()) {
                return Err(FormNotice::Busy);
            }
            let name = record_name(RECEIPT, submission);
            let mut writes = vec![receipt(submission, None), expiry(&name, now, FORM_RECEIPT_TTL)];
            writes.extend(self.expired_form_records().await?.into_iter().map(|name| (name, None)));
            if self.update_registry(self.insertion(writes)).await.map_err(unavailable)? == CommandReply::Done
            {
                return Ok(None);
            }
            sleep(FORM_POLL_INTERVAL).await;
        }
    }

    /// The request that inserts a receipt. While a member of 0.5.0 may have the registry, it is a plain write, so two
    /// requests within one commit both run. That release ignores the records.
    fn insertion(&self, writes: Vec<RecordWrite>) -> RegistryRequest {
        if self.cluster.is_some() && !self.administration.level().allows(FormatChange::FormReceipts) {
            return RegistryRequest::Write(writes);
        }
        RegistryRequest::Insert(writes)
    }

    /// The response to a submission that has succeeded. `None` if it has no receipt. Waits while it runs.
    async fn wait_for_response(
        &self,
        submission: &FormSubmission,
        deadline: Instant,
    ) -> Result<Option<HttpResponse>, FormNotice> {
        let name = record_name(RECEIPT, submission);
        let done_at = loop {
            match self.registry_record(&name).await.map_err(unavailable)? {
                None => return Ok(None),
                Some(ReceiptRecord { done_at: Some(done_at), .. }) => break done_at,
                Some(_) if Instant::now() >= deadline => return Err(FormNotice::Unfinished),
                Some(_) => sleep(FORM_POLL_INTERVAL).await,
            }
        };
        if Self::now().saturating_sub(done_at) > FORM_RESPONSE_TTL.as_millis() as u64 {
            return Err(FormNotice::Done);
        }
        let record = self.registry_record(&record_name(RESPONSE, submission)).await.map_err(unavailable)?;
        record.and_then(|record| FormResponse::open(&record, submission)).map(Some).ok_or(FormNotice::Done)
    }

    /// The names of the oldest records that have expired.
    async fn expired_form_records(&self) -> Result<Vec<String>, FormNotice> {
        let oldest =
            self.registry_records(EXPIRY, "", EXPIRED_FORMS_BATCH_SIZE).await.map_err(unavailable)?;
        let first_valid = format!("{EXPIRY} {:020}", self.expiry_time());
        let mut names = Vec::new();
        for record in oldest.iter().take_while(|record| *record.key < *first_valid) {
            names.extend(record.key.splitn(3, ' ').nth(2).map(str::to_owned));
            names.push(record.key.to_string());
        }
        Ok(names)
    }
}

/// The writes that record the success of a submission, with its response.
fn success_writes(submission: &FormSubmission, response: &FormResponse) -> Vec<RecordWrite> {
    let now = AdminContext::now();
    let mut writes = vec![receipt(submission, Some(now))];
    if let Some(record) = response.seal(submission) {
        let name = record_name(RESPONSE, submission);
        writes.push(expiry(&name, now, FORM_RESPONSE_TTL));
        writes.push((name, Some(json!(record).to_string())));
    }
    writes
}
