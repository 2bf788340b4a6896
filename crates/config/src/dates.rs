//! The dates of certificates: whether one is not valid yet, has expired, or will soon.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The earliest warning about a certificate's expiry, in seconds before it.
const WARNING_SECONDS_MAX: i64 = 14 * 86_400;

/// The problem with a certificate's dates: it is not valid yet, has expired, or will soon.
pub(super) fn validity_problem(
    path: &Path,
    certificate: &X509Certificate<'_>,
    now: SystemTime,
) -> Option<String> {
    let validity = certificate.validity();
    let begins = validity.not_before;
    let ends = validity.not_after;
    let file = path.display();
    if seconds(now) < begins.timestamp() {
        Some(format!("{file} is not valid before {begins}"))
    } else if seconds(now) > ends.timestamp() {
        Some(format!("{file} expired on {ends}: clients and other servers refuse it, so renew it"))
    } else {
        is_renewal_overdue(certificate, now).then(|| format!("{file} expires on {ends}"))
    }
}

/// Renewals begin in the last third of a certificate's life. In the last sixth, they have failed for some time.
fn is_renewal_overdue(certificate: &X509Certificate<'_>, now: SystemTime) -> bool {
    let validity = certificate.validity();
    let begins = validity.not_before.timestamp();
    let ends = validity.not_after.timestamp();
    ends.saturating_sub(seconds(now)) < WARNING_SECONDS_MAX.min(ends.saturating_sub(begins) / 6)
}

/// True if a certificate has expired, or will so soon that an operator must be warned.
pub fn is_expiring(certificate: &CertificateDer<'_>, now: SystemTime) -> bool {
    X509Certificate::from_der(certificate).is_ok_and(|(_, certificate)| is_renewal_overdue(&certificate, now))
}

/// True if a certificate names itself as its issuer.
pub fn is_self_signed(certificate: &CertificateDer<'_>) -> bool {
    X509Certificate::from_der(certificate)
        .is_ok_and(|(_, certificate)| certificate.issuer().as_raw() == certificate.subject().as_raw())
}

/// The seconds until a certificate from the file at `path` expires, and the problem with its dates, if there is one.
pub fn expiry(
    path: &Path,
    certificate: &CertificateDer<'_>,
    now: SystemTime,
) -> Option<(i64, Option<String>)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let left = certificate.validity().not_after.timestamp().saturating_sub(seconds(now));
    Some((left, validity_problem(path, &certificate, now)))
}

/// The time in seconds since 1970, as certificates count it.
pub(super) fn seconds(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn warning_period_scales_with_lifetime() {
        let hours = |count: u64| Duration::from_secs(count * 3_600);
        for (days, warning_hours) in [(6, 24), (45, 180), (90, 14 * 24), (398, 14 * 24)] {
            let mut parameters = rcgen::CertificateParams::default();
            parameters.not_before = rcgen::date_time_ymd(1970, 1, 1);
            parameters.not_after = parameters.not_before + hours(24 * days);
            let certificate = parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            let is_warned = |left| is_expiring(certificate.der(), UNIX_EPOCH + hours(24 * days - left));
            assert!(!is_warned(warning_hours) && is_warned(warning_hours - 1), "{days} days");
        }
    }
}
