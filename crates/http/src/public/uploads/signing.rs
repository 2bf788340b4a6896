//! Requests to an S3 server, signed with AWS Signature Version 4 (Amazon S3 API Reference, "Signature Calculations for
//! the Authorization Header: Transferring Payload in a Single Chunk"), and the lists in its responses.

use std::fmt;
use std::time::Duration;

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use roxmltree::Document;
use sha2::{Digest, Sha256};
use stentor_upload::percent_encode;
use zeroize::Zeroizing;

/// Replaces the body's hash if the body is not signed.
const UNSIGNED: &str = "UNSIGNED-PAYLOAD";

/// A bucket of an S3 server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Bucket {
    /// The server's address, without a path: `https://s3.example.org`.
    pub endpoint: String,
    /// The bucket's name, which needs no escape in a path.
    pub name: String,
    /// The server's region.
    pub region: String,
    /// The key that may read and write the bucket.
    pub key: S3AccessKey,
    /// True if the bucket's name precedes the server's host name. Otherwise it begins the path.
    pub is_virtual_host: bool,
    /// True if each deletion also deletes the object's old versions.
    pub deletes_versions: bool,
}

/// An access key.
#[derive(Clone, PartialEq, Eq)]
pub struct S3AccessKey {
    /// Its public name.
    pub id: String,
    /// Its secret.
    pub secret: Zeroizing<String>,
    /// The session token of a temporary key.
    pub token: Option<Zeroizing<String>>,
}

impl fmt::Debug for S3AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessKey")
    }
}

/// A request's URL and its headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SignedRequest {
    /// The URL.
    pub(super) url: String,
    /// The names and values of the headers.
    pub(super) headers: Vec<(&'static str, String)>,
}

impl S3Bucket {
    /// The address to which requests go, without a path.
    pub(super) fn origin(&self) -> String {
        match self.is_virtual_host {
            true => self.endpoint.replacen("://", &format!("://{}.", self.name), 1),
            false => self.endpoint.clone(),
        }
    }

    /// Signs a request for an object, or for the bucket itself if `object` is empty. The object's name needs no escape
    /// in a path. `parameters` are sorted by name.
    pub(super) fn sign(
        &self,
        method: &str,
        object: &str,
        parameters: &[(&str, &str)],
        has_body: bool,
        now: Duration,
    ) -> SignedRequest {
        let origin = self.origin();
        let host = origin.split_once("://").map_or(&*origin, |(_, host)| host);
        let path =
            if self.is_virtual_host { format!("/{object}") } else { format!("/{}/{object}", self.name) };
        let parameters = parameters.iter().map(|(name, value)| format!("{name}={}", percent_encode(value)));
        let query = parameters.collect::<Vec<_>>().join("&");
        let body = if has_body { UNSIGNED.to_owned() } else { HEXLOWER.encode(&Sha256::digest(b"")) };
        let time = time(now);
        let mut headers = vec![
            ("host", host.to_owned()),
            ("x-amz-content-sha256", body.clone()),
            ("x-amz-date", time.clone()),
        ];
        headers.extend(self.key.token.as_ref().map(|token| ("x-amz-security-token", token.to_string())));
        headers.push(("authorization", self.authorization(&[method, &path, &query], &headers, &body, &time)));
        let separator = if query.is_empty() { "" } else { "?" };
        SignedRequest { url: format!("{origin}{path}{separator}{query}"), headers }
    }

    /// The header `Authorization` of a request with this method, path and query. `headers` are sorted by name.
    fn authorization(
        &self,
        request: &[&str; 3],
        headers: &[(&str, String)],
        body: &str,
        time: &str,
    ) -> String {
        let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let headers: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let request = format!("{}\n{headers}\n{names}\n{body}", request.join("\n"));
        let day = time.split('T').next().unwrap_or_default();
        let scope = format!("{day}/{}/s3/aws4_request", self.region);
        let text =
            format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", HEXLOWER.encode(&Sha256::digest(request)));
        let secret = Zeroizing::new([b"AWS4", self.key.secret.as_bytes()].concat());
        let key = scope.split('/').fold(secret, |key, part| sign(&key, part));
        let signature = HEXLOWER.encode(&sign(&key, &text));
        format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
            self.key.id
        )
    }
}

/// A part of a list of objects (`ListObjectsV2`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ObjectListPage {
    /// The names of the objects, sorted.
    pub(super) objects: Vec<String>,
    /// The value of the parameter `continuation-token` that gets the next page. `None`: this is the last one.
    pub(super) next: Option<String>,
}

impl ObjectListPage {
    /// Parses a response. `None` if it is not an object list.
    pub(super) fn parse(response: &str) -> Option<Self> {
        let document = Document::parse(response).ok()?;
        let root = document.root_element();
        if root.tag_name().name() != "ListBucketResult" {
            return None;
        }
        let texts = |name| {
            let named = root.descendants().filter(move |element| element.tag_name().name() == name);
            named.filter_map(|element| element.text())
        };
        let next = texts("NextContinuationToken").next().map(str::to_owned);
        Some(Self { objects: texts("Key").map(str::to_owned).collect(), next })
    }
}

/// A time as in `20130524T000000Z`.
fn time(now: Duration) -> String {
    let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).strftime("%Y%m%dT%H%M%SZ").to_string()
}

fn sign(key: &[u8], text: &str) -> Zeroizing<Vec<u8>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(text.as_bytes());
    Zeroizing::new(mac.finalize().into_bytes().to_vec())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::public) fn bucket() -> S3Bucket {
        let key = S3AccessKey {
            id: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret: Zeroizing::new("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned()),
            token: None,
        };
        S3Bucket {
            endpoint: "https://s3.example.org:3900".to_owned(),
            name: "files".to_owned(),
            region: "us-east-1".to_owned(),
            key,
            is_virtual_host: false,
            deletes_versions: false,
        }
    }

    /// The example "GET Bucket (List Objects)" of the specification.
    #[test]
    fn signature_is_that_of_the_specification() {
        let request = ["GET", "/", "max-keys=2&prefix=J"];
        let body = HEXLOWER.encode(&Sha256::digest(b""));
        let time = time(Duration::from_secs(1_369_353_600));
        let host = "examplebucket.s3.amazonaws.com".to_owned();
        let headers = [("host", host), ("x-amz-content-sha256", body.clone()), ("x-amz-date", time.clone())];
        assert_eq!(
            bucket().authorization(&request, &headers, &body, &time),
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, \
             SignedHeaders=host;x-amz-content-sha256;x-amz-date, \
             Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"
        );
    }

    #[test]
    fn request_has_the_signed_address() {
        let signed =
            bucket().sign("GET", "", &[("list-type", "2"), ("prefix", "a/b c")], false, Duration::ZERO);
        assert_eq!(signed.url, "https://s3.example.org:3900/files/?list-type=2&prefix=a%2Fb%20c");
        assert_eq!(signed.headers[0], ("host", "s3.example.org:3900".to_owned()));
        let signed = bucket().sign("PUT", "a/b", &[], true, Duration::ZERO);
        assert_eq!(signed.url, "https://s3.example.org:3900/files/a/b");
        assert_eq!(signed.headers[1].1, UNSIGNED);
        let signed =
            S3Bucket { is_virtual_host: true, ..bucket() }.sign("GET", "a/b", &[], false, Duration::ZERO);
        assert_eq!(signed.url, "https://files.s3.example.org:3900/a/b");
        assert_eq!(signed.headers[0].1, "files.s3.example.org:3900");
        assert!(!format!("{:?}", bucket()).contains("wJalr"), "the secret is not shown");
    }

    #[test]
    fn session_token_is_sent_and_signed() {
        let mut bucket = bucket();
        bucket.key.token = Some("to/ken=".to_owned().into());
        let signed = bucket.sign("GET", "a", &[], false, Duration::ZERO);
        assert_eq!(signed.headers[3], ("x-amz-security-token", "to/ken=".to_owned()));
        assert!(signed.headers[4].1.contains("x-amz-date;x-amz-security-token, "), "{signed:?}");
    }

    #[test]
    fn responses_are_parsed() {
        let list = "<?xml version='1.0'?><ListBucketResult xmlns='http://s3.amazonaws.com/doc/2006-03-01/'>\
                    <Contents><Key>a/1</Key><Size>3</Size></Contents><Contents><Key>a/&amp;</Key></Contents>";
        let end = "<NextContinuationToken>t/=</NextContinuationToken></ListBucketResult>";
        let objects = vec!["a/1".to_owned(), "a/&".to_owned()];
        let page = ObjectListPage { objects, next: Some("t/=".to_owned()) };
        assert_eq!(ObjectListPage::parse(&format!("{list}{end}")), Some(page));
        assert_eq!(ObjectListPage::parse("<ListBucketResult/>"), Some(ObjectListPage::default()));
        assert_eq!(ObjectListPage::parse("<html/>"), None);
        assert_eq!(ObjectListPage::parse(list), None, "it broke off");
    }
}
