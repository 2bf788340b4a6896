//! Uploads of files (XEP-0363): who may upload what, and where the files are kept.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use stentor_admin::operations::server::UploadStatus;
use stentor_config::Config;
use stentor_http::{Kind, Metric, ReadKey, RemovedAccounts, SlotCheck, UploadPlace, UploadSettings};
use stentor_jobs::domains::last_removal;
use stentor_runtime::Administration;
use stentor_upload::SlotKey;
use stentor_xmpp::BareJid;

use super::error::{Unusable, unusable};
use super::served::Table;

/// The uploaded files of all hosts. `None` if no host or profile allows uploads. If a single host has turned them off, its
/// existing files stay until they expire.
pub(crate) fn settings(
    config: &Config,
    key: SlotKey,
    administration: &Administration,
) -> Result<Option<UploadSettings>, Unusable> {
    if !config.has_uploads() {
        return Ok(None);
    }
    let bucket = config.s3.open().map_err(|why| unusable(Path::new("s3.credentials_file"), why))?;
    let place = bucket.map_or_else(|| UploadPlace::Folder(config.web.uploads.clone()), UploadPlace::Bucket);
    place.prepare().map_err(|error| unusable(&config.web.uploads, error))?;
    let s3 = config.s3.clone();
    let read_key = ReadKey(Arc::new(move || Some(s3.open().ok()??.key)));
    Ok(Some(UploadSettings {
        place,
        key,
        domains: Arc::new(Table(administration.clone())),
        bytes_max: Some(config.web.uploads_bytes_max).filter(|bytes| *bytes > 0),
        reserve_bytes: config.web.disk_reserve_bytes,
        space: Arc::clone(&administration.hosts().upload_space),
        removed: removed_accounts(administration.clone()),
        slots: slot_check(administration.clone()),
        read_key: config.s3.credentials_file.is_some().then_some(read_key),
    }))
}

fn removed_accounts(administration: Administration) -> RemovedAccounts {
    RemovedAccounts(Arc::new(move |account| {
        let (administration, account) = (administration.clone(), BareJid::parse(account).ok());
        Box::pin(async move {
            let account = account?;
            let with_domain = last_removal(&administration, account.domain()).await.ok().flatten();
            administration.removed_until(account).await.max(with_domain).map(Duration::from_millis)
        })
    }))
}

/// A slot may also be that of a component, which has no account. While the store is away, slots hold.
fn slot_check(administration: Administration) -> SlotCheck {
    SlotCheck(Arc::new(move |account, given| {
        let (administration, account) = (administration.clone(), BareJid::parse(account));
        Box::pin(async move {
            let Ok(account) = account else { return true };
            administration.permits(&account).await.is_none_or(|it| !it.standing.exists || it.holds(given))
        })
    }))
}

/// The space for uploads, as metrics.
pub(super) fn metrics(administration: &Administration) -> Vec<Metric> {
    let Some(UploadStatus { used_bytes, free_bytes }) = UploadStatus::of(administration) else {
        return Vec::new();
    };
    let refused = administration.hosts().upload_space.refused() as f64;
    let refused =
        Metric::gauge("stentor_uploads_refused_total", "Files for which there was no room", refused);
    let mut metrics = vec![
        Metric::gauge("stentor_uploads_used_bytes", "The size of all uploaded files", used_bytes as f64),
        Metric { kind: Kind::Counter, ..refused },
    ];
    let free =
        |bytes| Metric::gauge("stentor_uploads_free_bytes", "The space for further files", bytes as f64);
    metrics.extend(free_bytes.map(free));
    metrics
}
