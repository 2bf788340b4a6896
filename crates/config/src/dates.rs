//! The dates of certificates: whether one is not valid yet, has expired, or will soon.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

/// If a certificate expires within this time, there is a warning.
const ENDS_SOON: Duration = Duration::from_secs(14 * 86_400);

/// The problem with a certificate's dates: it is not valid yet, has expired, or will soon.
pub(super) fn wrong_dates(path: &Path, certificate: &X509Certificate<'_>, now: SystemTime) -> Option<String> {
    let validity = certificate.validity();
    let (begins, ends) = (validity.not_before, validity.not_after);
    let file = path.display();
    if seconds(now) < begins.timestamp() {
        Some(format!("{file} is not valid before {begins}"))
    } else if seconds(now) > ends.timestamp() {
        Some(format!("{file} expired on {ends}: clients and other servers refuse it"))
    } else {
        (seconds(now + ENDS_SOON) > ends.timestamp()).then(|| format!("{file} expires on {ends}"))
    }
}

/// The seconds until a certificate from the file at `path` expires, and the problem with its dates, if there is one.
pub fn expiry(
    path: &Path,
    certificate: &CertificateDer<'_>,
    now: SystemTime,
) -> Option<(i64, Option<String>)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let left = certificate.validity().not_after.timestamp().saturating_sub(seconds(now));
    Some((left, wrong_dates(path, &certificate, now)))
}

/// The time in the unit of certificates.
pub(super) fn seconds(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}
