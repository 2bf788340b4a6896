//! The errors of an S3 server, by the codes in the Amazon S3 API Reference ("Error Responses").

use roxmltree::Document;
use stentor_outbound::StatusCode;

use super::signing::S3Bucket;

/// Characters of a server's message that are passed on.
const MESSAGE_CHARS_MAX: usize = 300;

/// The code for a request whose body has paused. Amazon waits for about 20 seconds.
const REQUEST_TIMEOUT: &str = "RequestTimeout";

/// The codes after which Amazon advises another attempt, whatever the status is.
const TEMPORARY_CODES: [&str; 6] =
    [REQUEST_TIMEOUT, "OperationAborted", "InternalError", "ServiceUnavailable", "SlowDown", "Throttling"];

/// Why a request to an S3 server failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BucketError {
    /// The server is unreachable, did not respond in time, or has an error. It may have carried out the request.
    #[error(
        "cannot use the S3 server {endpoint}: {why}. Check s3.endpoint, and that this machine can reach it"
    )]
    Unavailable {
        /// The server's address.
        endpoint: String,
        /// The error, or the server's response.
        why: String,
    },
    /// The server did not carry out the request.
    #[error("the S3 server {endpoint} refuses access to the bucket {bucket:?}: {why}; {advice}")]
    Rejected {
        /// The server's address.
        endpoint: String,
        /// The bucket's name.
        bucket: String,
        /// The HTTP status, and the error code and the message if there are any.
        why: String,
        /// The remedy, for the operator.
        advice: &'static str,
    },
    /// The bucket is in another region. The server did not carry out the request.
    #[error("the bucket {bucket:?} is in the region {region}: set s3.region and s3.endpoint to that region")]
    WrongRegion {
        /// The bucket's name.
        bucket: String,
        /// The bucket's region.
        region: String,
    },
}

/// A response that is no success.
#[derive(Clone, Debug)]
pub(super) struct S3Refusal {
    status: StatusCode,
    /// Such as `NoSuchBucket`. The response to `HEAD` has none.
    code: String,
    message: String,
    /// The region that the server expects.
    region: Option<String>,
}

impl S3Refusal {
    /// `region` is the value of the header `x-amz-bucket-region`.
    pub(super) fn parse(status: StatusCode, region: Option<&str>, body: &str) -> Self {
        let document = Document::parse(body).ok();
        let text = |name: &str| {
            let element =
                document.as_ref()?.descendants().find(|element| element.tag_name().name() == name)?;
            element.text().map(single_line)
        };
        Self {
            status,
            code: text("Code").unwrap_or_default(),
            message: text("Message").unwrap_or_default(),
            region: region.map(single_line).or_else(|| text("Region")),
        }
    }

    /// A response with this status that cannot be used, for this reason.
    pub(super) fn unexpected(status: StatusCode, message: &str) -> Self {
        Self { status, code: String::new(), message: message.to_owned(), region: None }
    }

    /// True if the same request may succeed in a moment.
    pub(super) fn is_temporary(&self) -> bool {
        TEMPORARY_CODES.contains(&&*self.code)
            || self.is_idle_timeout()
            || self.status == StatusCode::TOO_MANY_REQUESTS
            || self.status.is_server_error() && self.status != StatusCode::NOT_IMPLEMENTED
    }

    /// True if the server has given up waiting for the body.
    pub(super) fn is_idle_timeout(&self) -> bool {
        self.code == REQUEST_TIMEOUT || self.status == StatusCode::REQUEST_TIMEOUT
    }

    pub(super) fn into_error(self, bucket: &S3Bucket) -> BucketError {
        // Amazon responds with 301 at the wrong endpoint, and with 400 to a signature for the wrong region. MinIO names
        // its region in each error.
        let is_about_region = matches!(&*self.code, "" | "AuthorizationHeaderMalformed");
        if let Some(region) = &self.region
            && (self.status.is_redirection()
                || self.status == StatusCode::BAD_REQUEST && is_about_region && *region != bucket.region)
        {
            return BucketError::WrongRegion { bucket: bucket.name.clone(), region: region.clone() };
        }
        let status = self.status.to_string();
        let parts = [&*status, &self.code, self.message.trim_end_matches('.')];
        let why = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ");
        let endpoint = bucket.origin();
        if self.is_temporary() {
            return BucketError::Unavailable { endpoint, why };
        }
        BucketError::Rejected { endpoint, bucket: bucket.name.clone(), why, advice: self.advice() }
    }

    fn advice(&self) -> &'static str {
        // Amazon has no quotas. Some other servers have a code for them, and Garage has only a message.
        let is_full = [&self.code, &self.message].iter().any(|text| text.to_lowercase().contains("quota"));
        match &*self.code {
            _ if is_full => "raise the bucket's quota, or delete files",
            "NoSuchBucket" => "create the bucket, or correct s3.bucket",
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "ExpiredToken" => {
                "check the access key in s3.credentials_file"
            }
            "RequestTimeTooSkewed" => "set this machine's clock",
            "AuthorizationHeaderMalformed" => "check s3.region",
            "EntityTooLarge" => "lower file_bytes_max in [host.upload]",
            _ if self.status == StatusCode::FORBIDDEN && self.message.to_lowercase().contains("virtual") => {
                "set s3.virtual_host = true"
            }
            "" if self.message.is_empty() => "run `stentor check` for the cause",
            _ if matches!(self.status, StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED) => {
                "check the access key and its permissions"
            }
            _ => "check the settings under [s3]",
        }
    }
}

/// A server's text, as it can appear in a log or a terminal.
fn single_line(text: &str) -> String {
    let mut line: String = text.trim().chars().take(MESSAGE_CHARS_MAX).collect();
    if line.len() < text.trim().len() {
        line.push('…');
    }
    line.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::super::signing::tests::bucket;
    use super::*;

    #[test]
    fn code_decides_about_the_retry_and_the_advice() {
        for (status, code, more, is_temporary, expected) in [
            (400, "RequestTimeout", "", true, "400 Bad Request, RequestTimeout"),
            (409, "OperationAborted", "", true, "cannot use"),
            (502, "", "", true, "502 Bad Gateway. Check"),
            (501, "NotImplemented", "", false, "the settings under [s3]"),
            (
                400,
                "XMinioAdminBucketQuotaExceeded",
                "<Region>far</Region>",
                false,
                "raise the bucket's quota",
            ),
            (
                403,
                "AccessDenied",
                "<Message>Bucket size quota is reached</Message>",
                false,
                "is reached; raise",
            ),
            (403, "AccessDenied", "<Message>No\nway.</Message>", false, "No way; check the access key"),
            (403, "RequestTimeTooSkewed", "", false, "clock"),
            (403, "", "", false, "403 Forbidden; run `stentor check`"),
            (403, "Forbidden", "<Message>Use a virtual host.</Message>", false, "s3.virtual_host"),
            (400, "AuthorizationHeaderMalformed", "<Region>garage</Region>", false, "in the region garage"),
            (400, "AuthorizationHeaderMalformed", "", false, "check s3.region"),
        ] {
            let body = format!("<Error><Code>{code}</Code>{more}</Error>");
            let refusal = S3Refusal::parse(StatusCode::from_u16(status).unwrap(), None, &body);
            assert_eq!(refusal.is_temporary(), is_temporary, "{body}");
            let text = refusal.into_error(&bucket()).to_string();
            assert!(text.contains(expected), "{text}");
        }
    }
}
