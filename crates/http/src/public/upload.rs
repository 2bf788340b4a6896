//! `/upload`: files of users (XEP-0363 1.2.0, 7 to 9). The entities give out the upload slots, and this module checks
//! and uses them.

use actix_web::http::StatusCode;
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName,
    HeaderValue,
};
use actix_web::{HttpMessage as _, HttpRequest, HttpResponse, guard, web};

use super::routes::{OPTIONS, cors_response, preflight};
use super::uploads::{UploadError, UploadManager};

/// The types that browsers may display, by file extension. None of them can contain scripts. All other files are
/// downloaded.
const INLINE_TYPES: &[(&str, &str)] = &[
    ("3gp", "video/3gpp"),
    ("aac", "audio/aac"),
    ("amr", "audio/amr"),
    ("avif", "image/avif"),
    ("bmp", "image/bmp"),
    ("caf", "audio/x-caf"),
    ("flac", "audio/flac"),
    ("gif", "image/gif"),
    ("heic", "image/heic"),
    ("heif", "image/heif"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("m4a", "audio/mp4"),
    ("m4v", "video/mp4"),
    ("mkv", "video/x-matroska"),
    ("mov", "video/quicktime"),
    ("mp3", "audio/mpeg"),
    ("mp4", "video/mp4"),
    ("oga", "audio/ogg"),
    ("ogg", "audio/ogg"),
    ("opus", "audio/ogg"),
    ("png", "image/png"),
    ("txt", "text/plain; charset=utf-8"),
    ("wav", "audio/wav"),
    ("webm", "video/webm"),
    ("webp", "image/webp"),
];

/// Types that browsers download, but apps must know to offer a program for the file.
const DOWNLOAD_TYPES: &[(&str, &str)] =
    &[("pdf", "application/pdf"), ("vcf", "text/vcard"), ("zip", "application/zip")];

/// XEP-0363 9.1: no file can run scripts, even if one of the types above should allow them.
const POLICY: &str = "default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'; \
                      frame-ancestors 'none'; sandbox";

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let resource = web::resource("/upload/{name}/{file}");
    app.service(
        resource
            .route(web::put().to(put))
            .route(web::get().to(get))
            .route(web::head().to(get))
            .route(web::method(OPTIONS).to(|| async { preflight("GET, HEAD, PUT") })),
    );
}

/// The addresses that imported files had at their old server. All end in a random part and the file's name, and no
/// route of this server has such a part. So this comes after all other routes.
pub(super) fn legacy_routes(app: &mut web::ServiceConfig) {
    let resource = web::resource("/{path:.+}/{name:[A-Za-z0-9_-]{8,}}/{file}")
        .guard(guard::Any(guard::Get()).or(guard::Head()));
    app.service(resource.to(
        |request: HttpRequest,
         path: web::Path<(String, String, String)>,
         upload_manager: Option<web::Data<UploadManager>>| {
            let (_, name, file) = path.into_inner();
            get(request, web::Path::from((name, file)), upload_manager)
        },
    ));
}

#[derive(serde::Deserialize)]
struct UploadQuery {
    slot: String,
}

async fn put(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    upload_query: Option<web::Query<UploadQuery>>,
    upload_manager: Option<web::Data<UploadManager>>,
    body: web::Payload,
) -> HttpResponse {
    let (name, file_name) = path.into_inner();
    let Some(upload_manager) = upload_manager else {
        return reject(StatusCode::NOT_FOUND, "File uploads are not enabled on this server.");
    };
    let Some(slot) =
        upload_query.and_then(|upload_query| upload_manager.verify_ticket(&upload_query.slot, &name))
    else {
        return reject(
            StatusCode::FORBIDDEN,
            "This upload slot is invalid or has expired. Request a new slot.",
        );
    };
    // XEP-0363 7: "MUST reject the file upload if the Content-Length does not match the size of the slot request".
    let length =
        request.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    // A chunked upload has no such header. Its bytes are counted, like those of all files.
    let is_chunked = length.is_none() && request.chunked().unwrap_or(false);
    if length != Some(slot.bytes) && !is_chunked {
        return reject(
            StatusCode::BAD_REQUEST,
            "Content-Length does not match the size in the upload slot request.",
        );
    }
    // As a separate task, the upload cleans up after itself even if its connection ends.
    let stored =
        actix_web::rt::spawn(async move { upload_manager.store(slot, name, &file_name, body).await });
    match stored.await.unwrap_or(Err(UploadError::Interrupted)) {
        Ok(()) => cors_response(StatusCode::CREATED).finish(),
        Err(error) => error_response(
            &error,
            "could not store an upload; run `stentor check` to test the upload storage",
        ),
    }
}

async fn get(
    request: HttpRequest,
    path: web::Path<(String, String)>,
    upload_manager: Option<web::Data<UploadManager>>,
) -> HttpResponse {
    let (name, file) = path.into_inner();
    let served = match &upload_manager {
        Some(upload_manager) => upload_manager.serve(&name, &request).await,
        None => Err(UploadError::NotFound),
    };
    let mut response = match served {
        Ok(response) => response,
        Err(error) => {
            return error_response(
                &error,
                "could not read an uploaded file; run `stentor check` to test the upload storage",
            );
        }
    };
    let extension =
        file.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase()).unwrap_or_default();
    let find_type = |types: &[(&str, &'static str)]| {
        types.iter().find(|(known, _)| *known == extension).map(|(_, media_type)| *media_type)
    };
    let (media_type, disposition) = match find_type(INLINE_TYPES) {
        Some(media_type) => (media_type, "inline"),
        None => (find_type(DOWNLOAD_TYPES).unwrap_or("application/octet-stream"), "attachment"),
    };
    let headers = response.headers_mut();
    for (name, value) in cors_response(StatusCode::OK).finish().headers() {
        headers.insert(name.clone(), value.clone());
    }
    for (name, value) in [
        (CONTENT_TYPE, media_type),
        (CONTENT_DISPOSITION, disposition),
        (CONTENT_SECURITY_POLICY, POLICY),
        // The content behind a name never changes, but the file can expire or be deleted at any time.
        (CACHE_CONTROL, "public, max-age=3600, immutable"),
        (HeaderName::from_static("cross-origin-resource-policy"), "cross-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// The response to a request that failed. Server errors are logged.
fn error_response(error: &UploadError, event: &'static str) -> HttpResponse {
    let (status, reason) = error.status_and_text();
    if matches!(error, UploadError::Disk(_) | UploadError::Bucket(_)) {
        tracing::error!(error = %error, "{event}");
    }
    reject(status, reason)
}

fn reject(status: StatusCode, reason: &'static str) -> HttpResponse {
    cors_response(status).content_type("text/plain; charset=utf-8").body(format!("{reason}\n"))
}
