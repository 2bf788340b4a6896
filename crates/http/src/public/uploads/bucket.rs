//! The uploaded files in a bucket of an S3 server. `files/` has them by name, as in the folder. `owners/` has an empty
//! object for each upload, which names the account, the time and the size. So a list of names is enough to find an
//! account's oldest files. `notes/` has the notes.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use actix_web::body::SizedStream;
use actix_web::http::header::HttpDate;
use actix_web::http::{self, Method};
use actix_web::{HttpRequest, HttpResponse};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use stentor_outbound::StatusCode;
use stentor_outbound::header::{CONTENT_LENGTH, LAST_MODIFIED};
use stentor_transfer::CHUNK_BYTES;

use super::body::UploadBody;
use super::s3::{S3Client, S3Response, body};
use super::storage::{NOTES, StorageFuture, UploadError, UploadStorage, UploadedFile, name_digest, path};
use super::{AccessKeyReader, BucketError, expiry_index, file_names};

/// The request headers that are forwarded to the S3 server.
const FORWARDED_REQUEST_HEADERS: [&str; 5] =
    ["range", "if-match", "if-none-match", "if-modified-since", "if-unmodified-since"];

/// The headers of the S3 server's response that are forwarded to the client.
const FORWARDED_RESPONSE_HEADERS: [&str; 4] = ["accept-ranges", "content-range", "etag", "last-modified"];

/// Stores uploaded files in an S3 bucket.
pub(super) struct BucketStorage {
    pub(super) s3: S3Client,
    pub(super) read_key: Option<AccessKeyReader>,
}

impl UploadStorage for BucketStorage {
    fn store<'a>(&'a self, file: &'a UploadedFile, body: UploadBody) -> StorageFuture<'a, ()> {
        Box::pin(self.store(file, body))
    }

    fn serve<'a>(&'a self, name: &'a str, request: &'a HttpRequest) -> StorageFuture<'a, HttpResponse> {
        Box::pin(self.serve(name, request))
    }

    fn describe<'a>(&'a self, name: &'a str) -> StorageFuture<'a, Option<UploadedFile>> {
        Box::pin(async move {
            let Some(object) = path(name) else { return Ok(None) };
            let response = self.s3.head(&object, &[]).await?;
            if response.status() == StatusCode::NOT_FOUND {
                return Ok(None);
            }
            let response = self.s3.check_status(response).await?;
            let time = response
                .headers()
                .get(LAST_MODIFIED)
                .and_then(|value| value.to_str().ok()?.parse::<HttpDate>().ok());
            let since = |time| SystemTime::from(time).duration_since(SystemTime::UNIX_EPOCH).ok();
            Ok(Some(UploadedFile {
                account: String::new(),
                name: name.to_owned(),
                bytes: content_length(&response).unwrap_or_default(),
                time: time.and_then(since).unwrap_or_default(),
            }))
        })
    }

    fn read<'a>(&'a self, name: &'a str, offset: u64) -> StorageFuture<'a, Vec<u8>> {
        Box::pin(async move {
            let range = format!("bytes={offset}-{}", offset.saturating_add(CHUNK_BYTES as u64 - 1));
            let object = path(name).ok_or(UploadError::NotFound)?;
            let response = self.s3.get(&object, &[("range", range.as_bytes())]).await?;
            match response.status() {
                StatusCode::NOT_FOUND => Err(UploadError::NotFound),
                StatusCode::RANGE_NOT_SATISFIABLE => Ok(Vec::new()),
                _ => {
                    let chunks = body(self.s3.check_status(response).await?).map_ok(Vec::from);
                    chunks.try_concat().await.map_err(|_| UploadError::Interrupted)
                }
            }
        })
    }

    fn account_files<'a>(&'a self, account: &'a str) -> StorageFuture<'a, Vec<UploadedFile>> {
        Box::pin(self.list(owner(account), parse_marker).try_concat())
    }

    fn all_files(&self) -> LocalBoxStream<'_, Result<Vec<UploadedFile>, UploadError>> {
        self.list(OWNERS.to_owned(), parse_marker)
    }

    fn remove<'a>(&'a self, file: &'a UploadedFile) -> StorageFuture<'a, bool> {
        Box::pin(async {
            let is_kept = match path(&file.name) {
                Some(object) => self.s3.remove(&object).await?,
                None => false,
            };
            if file.account.is_empty() {
                self.record_arrival(&file.name).await?;
            } else {
                self.s3.remove(&marker(file)).await?;
            }
            Ok(is_kept)
        })
    }

    fn erase_versions<'a>(
        &'a self,
        account: &'a str,
        unowned: &'a [UploadedFile],
    ) -> StorageFuture<'a, Option<BucketError>> {
        Box::pin(async move {
            match self.remove_account_versions(account, unowned).await {
                // A server without versioning may refuse these requests too.
                Err(refusal @ BucketError::Rejected { .. }) => {
                    Ok(self.s3.check().await.unwrap_or(true).then_some(refusal))
                }
                removed => Ok(removed.map(|()| None)?),
            }
        })
    }

    fn create_note(&self, path: String) -> StorageFuture<'_, ()> {
        Box::pin(async move { Ok(self.s3.create(&format!("{NOTES}/{path}")).await?) })
    }

    fn remove_note(&self, path: String) -> StorageFuture<'_, ()> {
        Box::pin(async move { Ok(self.s3.remove(&format!("{NOTES}/{path}")).await.map(drop)?) })
    }

    fn list_notes(&self, folder: String) -> LocalBoxStream<'_, Result<Vec<String>, UploadError>> {
        let prefix = format!("{NOTES}/{folder}/");
        self.list(prefix.clone(), move |object| object.strip_prefix(&prefix).map(str::to_owned))
    }

    fn refresh(&self) {
        if let Some(key) = self.read_key.as_ref().and_then(|read| (read.0)()) {
            self.s3.replace_key(key);
        }
    }
}

impl BucketStorage {
    async fn store(&self, file: &UploadedFile, mut body: UploadBody) -> Result<(), UploadError> {
        let object = path(&file.name).ok_or(UploadError::AlreadyExists)?;
        // Attempts at two members at the same time can both succeed. Only the owner of the slot can make them.
        let existing = self.s3.head(&object, &[]).await?;
        if existing.status() != StatusCode::NOT_FOUND {
            self.s3.check_status(existing).await?;
            return Err(UploadError::AlreadyExists);
        }
        // In this order, every file can be found by its owner.
        self.record_owner(file).await?;
        let stored = self.s3.store(&object, file.bytes, &mut body).await;
        let may_exist = match &stored {
            Ok(()) => true,
            Err(UploadError::Bucket(BucketError::Unavailable { .. })) => body.is_complete(),
            Err(_) => false,
        };
        if !may_exist {
            // If this fails, the upload counts until it expires.
            let _ = self.s3.remove(&marker(file)).await;
        }
        stored
    }

    /// Makes a file one of its account's files.
    pub(super) async fn record_owner(&self, file: &UploadedFile) -> Result<(), BucketError> {
        self.s3.create(&marker(file)).await
    }

    /// Records that a file of the former folder has been in the bucket. A cluster member without that folder deletes the
    /// file only here, and a later copy of the folder must not bring it back.
    pub(super) async fn record_arrival(&self, name: &str) -> Result<(), BucketError> {
        self.s3.create(&arrival_note(name)).await
    }

    /// True if a file of the former folder has been in the bucket, and is gone.
    pub(super) async fn was_deleted(&self, name: &str) -> Result<bool, UploadError> {
        let note = self.s3.head(&arrival_note(name), &[]).await?;
        if note.status() == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        self.s3.check_status(note).await?;
        Ok(self.describe(name).await?.is_none())
    }

    /// The old versions of markers also name the files that were deleted earlier. So the markers go last.
    async fn remove_account_versions(
        &self,
        account: &str,
        unowned: &[UploadedFile],
    ) -> Result<(), BucketError> {
        let markers = self.s3.list_versions(&owner(account), |_| true).await?;
        let owned = markers.iter().filter_map(|version| parse_marker(&version.object));
        let files = owned.chain(unowned.iter().cloned());
        for object in files.filter_map(|file| path(&file.name)).collect::<BTreeSet<_>>() {
            self.s3.remove_versions_of(&object).await?;
        }
        let names = format!("{NOTES}/{}/", file_names::account_folder(account));
        self.s3.remove_versions(self.s3.list_versions(&names, |_| true).await?).await?;
        let hours = format!("{NOTES}/{}/", expiry_index::folder(expiry_index::domain(account)));
        let is_own = |object: &str| {
            object
                .strip_prefix(&hours)
                .and_then(expiry_index::read)
                .is_some_and(|(_, owner)| owner == account)
        };
        self.s3.remove_versions(self.s3.list_versions(&hours, is_own).await?).await?;
        self.s3.remove_versions(markers).await
    }

    async fn serve(&self, name: &str, request: &HttpRequest) -> Result<HttpResponse, UploadError> {
        let object = path(name).ok_or(UploadError::NotFound)?;
        let headers = request.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let headers: Vec<_> = headers.filter(|(name, _)| FORWARDED_REQUEST_HEADERS.contains(name)).collect();
        let s3_response = match *request.method() {
            Method::HEAD => self.s3.head(&object, &headers).await?,
            _ => self.s3.get(&object, &headers).await?,
        };
        let status = s3_response.status();
        // actix-web uses its own version of the HTTP types.
        let forwarded_status =
            http::StatusCode::from_u16(status.as_u16()).unwrap_or(http::StatusCode::BAD_GATEWAY);
        let mut response = HttpResponse::build(forwarded_status);
        for name in FORWARDED_RESPONSE_HEADERS {
            if let Some(value) = s3_response.headers().get(name) {
                response.insert_header((name, value.as_bytes()));
            }
        }
        let length = content_length(&s3_response);
        match status {
            StatusCode::NOT_FOUND => Err(UploadError::NotFound),
            StatusCode::NOT_MODIFIED
            | StatusCode::PRECONDITION_FAILED
            | StatusCode::RANGE_NOT_SATISFIABLE => Ok(response.finish()),
            _ => {
                let s3_response = self.s3.check_status(s3_response).await?;
                Ok(match length {
                    Some(length) => response.body(SizedStream::new(length, body(s3_response))),
                    None => response.streaming(body(s3_response)),
                })
            }
        }
    }

    /// Lists the objects whose names begin with `prefix`, page by page, and parses each name with `read`. The list ends
    /// at the first error.
    fn list<T: 'static>(
        &self,
        prefix: String,
        read: impl Fn(&str) -> Option<T> + 'static,
    ) -> LocalBoxStream<'_, Result<Vec<T>, UploadError>> {
        let pages = stream::try_unfold(Some((prefix, None::<String>)), move |cursor| async move {
            let Some((prefix, next)) = cursor else { return Ok(None) };
            let page = self.s3.list(&prefix, next.as_deref()).await?;
            Ok(Some((page.objects, page.next.map(|next| (prefix, Some(next))))))
        });
        pages.map_ok(move |objects| objects.iter().filter_map(|object| read(object)).collect()).boxed_local()
    }
}

fn content_length(response: &S3Response) -> Option<u64> {
    response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

const OWNERS: &str = "owners/";

/// The prefix of the object names of an account's uploads.
fn owner(account: &str) -> String {
    format!("{OWNERS}{}/", URL_SAFE_NO_PAD.encode(account))
}

/// The name of the empty object for an upload. It has the time in nanoseconds, so a second attempt has another name.
fn marker(file: &UploadedFile) -> String {
    let UploadedFile { account, name, bytes, time } = file;
    format!("{}{:020}-{bytes}-{name}", owner(account), time.as_nanos())
}

fn arrival_note(name: &str) -> String {
    format!("{NOTES}/arrived/{}", name_digest(name))
}

/// Parses the name of an object. `None` if it is not a marker.
fn parse_marker(object: &str) -> Option<UploadedFile> {
    let (account, upload) = object.strip_prefix(OWNERS)?.split_once('/')?;
    let account = String::from_utf8(URL_SAFE_NO_PAD.decode(account).ok()?).ok()?;
    let mut parts = upload.splitn(3, '-');
    let time = Duration::from_nanos(parts.next()?.parse().ok()?);
    let bytes = parts.next()?.parse().ok()?;
    Some(UploadedFile { account, name: parts.next()?.to_owned(), bytes, time })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_name_encodes_the_upload_metadata() {
        let file = UploadedFile {
            account: "d'artagnan/ü@example.org".to_owned(),
            name: "a-b_c".to_owned(),
            bytes: 23,
            time: Duration::new(1_790_000_000, 7),
        };
        let object = marker(&file);
        let needs_no_escape = |byte: u8| byte.is_ascii_alphanumeric() || b"-_/".contains(&byte);
        assert!(object.bytes().all(needs_no_escape), "{object}");
        assert!(object.ends_with("/01790000000000000007-23-a-b_c"), "{object}");
        assert_eq!(parse_marker(&object), Some(file));
        for other in ["files/ab/abc", "owners/", "owners/YQ/abc", "owners/YQ/1-x-abc", "owners/?/1-1-abc"] {
            assert_eq!(parse_marker(other), None, "{other}");
        }
    }
}
