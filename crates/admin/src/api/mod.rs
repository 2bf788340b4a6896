//! The HTTP API: `POST /api/v1/NAME` for each operation of the table, with a token.
//!
//! One handler serves all operations. It checks the token, the rate and the role before it reads the body.

mod concerns;
mod events;
mod lists;
mod openapi;

use std::pin::pin;
use std::sync::LazyLock;

use actix_web::http::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_LENGTH, RETRY_AFTER, WWW_AUTHENTICATE,
};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, web};
use futures_util::FutureExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;

pub use lists::next_cursor;

use crate::limits::HTTP_BODY_TIMEOUT;
use crate::listener::client_address;
use crate::submit::set_default_idempotency_key;
use crate::{AdminContext, Caller, ControlError, OperationEntry, json, read_body};

/// The header that stands for the field `idempotency_key`. If a request has both, the field counts, because some HTTP
/// clients add the header on their own.
const IDEMPOTENCY_HEADER: &str = "Idempotency-Key";

/// An error response.
struct ApiError {
    status: u16,
    kind: Value,
    message: String,
    retry_seconds: Option<u64>,
}

impl ApiError {
    fn new(status: u16, kind: &str, message: impl Into<String>) -> Self {
        Self { status, kind: kind.into(), message: message.into(), retry_seconds: None }
    }

    fn into_response(self) -> HttpResponse {
        let mut response = response_builder(self.status);
        match self.status {
            401 => response.insert_header((WWW_AUTHENTICATE, "Bearer")),
            429 | 503 => response.insert_header((RETRY_AFTER, self.retry_seconds.unwrap_or(1).to_string())),
            _ => &mut response,
        };
        response.json(json!({ "error": self.message, "kind": self.kind }))
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> Self {
        let status = match error.http_status() {
            409 if stentor_runtime::is_planted("CHANGE_AN_API_STATUS") => 422,
            status => status,
        };
        Self {
            status,
            kind: json!(error.kind),
            message: error.to_string(),
            retry_seconds: error.retry_seconds,
        }
    }
}

fn response_builder(status: u16) -> HttpResponseBuilder {
    let mut response =
        HttpResponse::build(StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR));
    response.insert_header((CACHE_CONTROL, "no-store")).insert_header(("X-Content-Type-Options", "nosniff"));
    response
}

pub(crate) fn routes(routes: &mut web::ServiceConfig) {
    routes
        .route("/api/v1/openapi.json", web::to(description))
        .route("/api/v1/{operation}", web::to(operation));
}

/// Responds to a request for an unknown path.
pub(crate) async fn handle_not_found(request: HttpRequest) -> HttpResponse {
    let advice = crate::foreign::advice(request.path());
    let message = format!("no operation has this path; check it against the API's OpenAPI document{advice}");
    ApiError::new(404, "not-found", message).into_response()
}

fn method_not_allowed(allowed: &'static str) -> HttpResponse {
    let message = format!("this path accepts only {allowed}");
    response_builder(405)
        .insert_header((ALLOW, allowed))
        .json(json!({ "error": message, "kind": "bad-request" }))
}

/// Serves the OpenAPI description. It reveals nothing about this server, so it needs no token.
async fn description(request: HttpRequest) -> HttpResponse {
    static TEXT: LazyLock<String> = LazyLock::new(|| openapi::description().to_string());
    match *request.method() {
        Method::GET | Method::HEAD => {
            response_builder(200).content_type("application/json").body(TEXT.as_str())
        }
        _ => method_not_allowed("GET, HEAD"),
    }
}

async fn operation(
    request: HttpRequest,
    body: web::Payload,
    context: web::Data<AdminContext>,
) -> HttpResponse {
    if request.method() != Method::POST {
        return method_not_allowed("POST");
    }
    match run_operation(&request, body, &context).await {
        Ok(output) => response_builder(200).json(output),
        Err(refusal) => refusal.into_response(),
    }
}

async fn run_operation(
    request: &HttpRequest,
    body: web::Payload,
    context: &AdminContext,
) -> Result<Value, ApiError> {
    let caller = authenticate(request, context).await?;
    let name = request.match_info().query("operation");
    let paged = name.strip_suffix(lists::PAGE_SUFFIX).and_then(|name| OperationEntry::find(name).ok());
    let paged = paged.filter(|entry| entry.returns_array());
    let entry = paged.map_or_else(|| OperationEntry::find(name), Ok)?;
    caller.require_role(&entry.metadata)?;
    let caller = context.admit(caller)?;
    let input = authorized_input(request, body, entry, &caller, context).await?;
    refuse_parameters_in_query(request.query_string(), entry, &input)?;
    let context = context.clone();
    // The operation continues if the client disconnects.
    let task = tokio::spawn(async move { context.dispatch(&caller, entry.metadata.name, input).await });
    let output = task.await.map_err(|_| ControlError::failed())??;
    let mut output = if paged.is_some() { json!({ "entries": output }) } else { output };
    lists::add_paging_keys(&mut output);
    concerns::add_parts(&mut output);
    Ok(output)
}

async fn authenticate(request: &HttpRequest, context: &AdminContext) -> Result<Caller, ApiError> {
    let caller = context.authenticate_token(bearer_token(request)?, client_address(request, context)).await?;
    caller.ok_or_else(invalid_token_error)
}

fn bearer_token(request: &HttpRequest) -> Result<&str, ApiError> {
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = header
        .and_then(|value| value.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
    let Some((_, text)) = bearer else {
        let message =
            "send an API token in the header `Authorization: Bearer`; `stentor token create` creates one";
        return Err(ApiError::new(401, "unauthorized", message));
    };
    Ok(text.trim())
}

fn invalid_token_error() -> ApiError {
    let message = "the token is wrong, has expired, or was revoked; `stentor token create` creates a new one";
    ApiError::new(401, "unauthorized", message)
}

/// Reads the input. If the body has not arrived yet, checks afterwards that the token was not revoked meanwhile.
async fn authorized_input(
    request: &HttpRequest,
    body: web::Payload,
    entry: &OperationEntry,
    caller: &Caller,
    context: &AdminContext,
) -> Result<Value, ApiError> {
    let mut reading = pin!(input(request, body, entry, caller));
    if let Some(result) = reading.as_mut().now_or_never() {
        return result;
    }
    let fields = reading.await?;
    context.caller_for_secret(bearer_token(request)?).await?.ok_or_else(invalid_token_error)?;
    Ok(fields)
}

/// Refuses a query string that names a parameter of the operation, which would run without it: `?dry_run=true` would
/// make real changes. Other keys are ignored, because clients and proxies add their own, and so are copies of the
/// values in the body.
fn refuse_parameters_in_query(
    query: &str,
    entry: &OperationEntry,
    input: &Value,
) -> Result<(), ControlError> {
    if query.is_empty() {
        return Ok(());
    }
    let schema = entry.input_schema();
    let Some(parameters) = schema.get("properties").and_then(Value::as_object) else { return Ok(()) };
    for (key, value) in form_urlencoded::parse(query.as_bytes()) {
        // The command line spells the same parameter with hyphens.
        let name = key.replace('-', "_");
        let is_copy = input
            .get(&name)
            .is_some_and(|given| given.as_str().map_or(given.to_string(), str::to_owned) == value);
        if parameters.contains_key(&name) && !is_copy {
            return Err(ControlError::bad_request(format!(
                "the API does not read parameters from the query string; send `{name}` in the JSON body"
            )));
        }
    }
    Ok(())
}

async fn input(
    request: &HttpRequest,
    body: web::Payload,
    entry: &OperationEntry,
    caller: &Caller,
) -> Result<Value, ApiError> {
    let header = |name| request.headers().get(name);
    let bytes_max = entry.metadata.input_bytes_max;
    let too_large = || {
        ApiError::new(
            413,
            "too-large",
            format!("the request body is too large: this operation accepts at most {bytes_max} bytes"),
        )
    };
    let length = header(CONTENT_LENGTH.as_str()).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    if length.is_some_and(|length| length > bytes_max as u64) {
        return Err(too_large());
    }
    let bytes = timeout(HTTP_BODY_TIMEOUT, read_body(body, bytes_max, Some(caller))).await;
    let bytes = bytes.map_err(|_| {
        ApiError::new(408, "timed-out", "timed out waiting for the request body; send the request again")
    })?;
    let mut fields = json::read(&bytes?.ok_or_else(too_large)?)?;
    if entry.accepts_idempotency_key()
        && let Some(key) = header(IDEMPOTENCY_HEADER)
    {
        let key = key
            .to_str()
            .map_err(|_| ControlError::bad_request("an idempotency key in a header must be ASCII"))?;
        set_default_idempotency_key(&mut fields, key);
    }
    Ok(fields.into())
}
