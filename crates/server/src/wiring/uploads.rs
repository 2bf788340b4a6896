//! Uploads of files (XEP-0363): who may upload what, and where the files are kept.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use stentor_admin::operations::server::status::UploadStatus;
use stentor_config::Config;
use stentor_http::{
    AccessKeyReader, Metric, MetricKind, RemovedAccountLookup, UploadExpiryTime, UploadLocation,
    UploadSettings, UploadSlotCheck,
};
use stentor_jobs::JobContext;
use stentor_jobs::domains::last_removal;
use stentor_runtime::RuntimeHandle;
use stentor_upload::UploadSigningKey;
use stentor_xmpp::BareJid;

use super::error::{UnusableFileError, unusable_file};
use super::served::LiveDomainTable;

/// The uploaded files of all hosts. `None` if no host or profile allows uploads. If a single host has turned them off, its
/// existing files stay until they expire.
pub(crate) fn settings(
    config: &Config,
    key: UploadSigningKey,
    runtime_handle: &RuntimeHandle,
) -> Result<Option<UploadSettings>, UnusableFileError> {
    if !config.has_uploads() {
        return Ok(None);
    }
    let bucket = config.s3.open().map_err(|why| unusable_file(Path::new("s3.credentials_file"), why))?;
    let former_folder = bucket.is_some().then(|| config.web.uploads.clone());
    let location =
        bucket.map_or_else(|| UploadLocation::Folder(config.web.uploads.clone()), UploadLocation::Bucket);
    location.prepare().map_err(|error| unusable_file(&config.web.uploads, error))?;
    let s3 = config.s3.clone();
    let read_key = AccessKeyReader(Arc::new(move || Some(s3.open().ok()??.key)));
    Ok(Some(UploadSettings {
        location,
        former_folder,
        key,
        domains: Arc::new(LiveDomainTable(runtime_handle.clone())),
        bytes_max: Some(config.web.uploads_bytes_max).filter(|bytes| *bytes > 0),
        reserve_bytes: config.web.disk_reserve_bytes,
        space: Arc::clone(&runtime_handle.hosts().upload_space),
        removed: removed_accounts(runtime_handle.clone()),
        slots: slot_check(runtime_handle.clone()),
        expiry_time: expiry_time(runtime_handle.clone()),
        read_key: config.s3.credentials_file.is_some().then_some(read_key),
    }))
}

fn expiry_time(runtime_handle: RuntimeHandle) -> UploadExpiryTime {
    UploadExpiryTime(Arc::new(move || {
        Duration::from_millis(runtime_handle.hosts().expiry_time(JobContext::now()))
    }))
}

fn removed_accounts(runtime_handle: RuntimeHandle) -> RemovedAccountLookup {
    RemovedAccountLookup(Arc::new(move |account| {
        let runtime_handle = runtime_handle.clone();
        let account = BareJid::parse(account).ok();
        Box::pin(async move {
            let account = account?;
            let with_domain = last_removal(&runtime_handle, account.domain()).await.ok().flatten();
            runtime_handle.removed_until(account).await.max(with_domain).map(Duration::from_millis)
        })
    }))
}

/// Builds the check of upload slots. A slot may also belong to a component, which has no account. While the store
/// is unavailable, slots stay valid.
fn slot_check(runtime_handle: RuntimeHandle) -> UploadSlotCheck {
    UploadSlotCheck(Arc::new(move |slot| {
        let runtime_handle = runtime_handle.clone();
        let slot = slot.clone();
        Box::pin(async move {
            let Ok(account) = BareJid::parse(&slot.account) else { return true };
            runtime_handle
                .permits(&account)
                .await
                .is_none_or(|permits| !permits.status.exists || permits.is_slot_valid(&slot))
        })
    }))
}

/// The space for uploads, as metrics.
pub(super) fn metrics(runtime_handle: &RuntimeHandle) -> Vec<Metric> {
    let Some(UploadStatus { used_bytes, free_bytes }) = UploadStatus::collect(runtime_handle) else {
        return Vec::new();
    };
    let hosts = runtime_handle.hosts();
    let counter = |name, help, count: u64| Metric {
        kind: MetricKind::Counter,
        ..Metric::gauge(name, help, count as f64)
    };
    let mut metrics = vec![
        Metric::gauge("stentor_uploads_used_bytes", "The size of all uploaded files", used_bytes as f64),
        counter(
            "stentor_uploads_refused_total",
            "Uploads that were refused for lack of space",
            hosts.upload_space.rejected(),
        ),
        counter(
            "stentor_uploads_failed_total",
            "Uploads that the disk or the bucket did not take",
            hosts.upload_space.failed(),
        ),
    ];
    let free =
        |bytes| Metric::gauge("stentor_uploads_free_bytes", "The remaining space for uploads", bytes as f64);
    metrics.extend(free_bytes.map(free));
    metrics
}
