//! The HTTP API: `POST /api/v1/NAME` for each operation of the table, with a token.
//!
//! One handler serves all operations. It checks the token, the rate and the role before it reads the body.

mod openapi;
mod rates;

use std::net::Ipv4Addr;
use std::sync::{Arc, LazyLock};
use std::time::Instant;

use actix_web::http::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_LENGTH, RETRY_AFTER, WWW_AUTHENTICATE,
};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, web};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::limits::{API_RUNNING_MAX, HTTP_BODY_TIME};
use crate::listener::Routes;
use crate::{Caller, Context, ControlError, Entry};
use rates::Rates;

/// The header that stands for the field [`IDEMPOTENCY_FIELD`].
const IDEMPOTENCY_HEADER: &str = "Idempotency-Key";
const IDEMPOTENCY_FIELD: &str = "idempotency_key";

/// The limits that all requests share.
struct Api {
    rates: Rates,
    running: Arc<Semaphore>,
}

/// An answer that is no output.
struct Refusal {
    status: u16,
    kind: Value,
    message: String,
}

impl Refusal {
    fn new(status: u16, kind: &str, message: impl Into<String>) -> Self {
        Self { status, kind: kind.into(), message: message.into() }
    }

    fn too_many(message: &str) -> Self {
        Self::new(429, "too-many-requests", message)
    }

    fn response(self) -> HttpResponse {
        let mut response = respond(self.status);
        match self.status {
            401 => response.insert_header((WWW_AUTHENTICATE, "Bearer")),
            429 | 503 => response.insert_header((RETRY_AFTER, "1")),
            _ => &mut response,
        };
        response.json(json!({ "error": self.message, "kind": self.kind }))
    }
}

impl From<ControlError> for Refusal {
    fn from(error: ControlError) -> Self {
        Self { status: error.status(), kind: json!(error.kind), message: error.message }
    }
}

fn respond(status: u16) -> HttpResponseBuilder {
    let mut response =
        HttpResponse::build(StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR));
    response.insert_header((CACHE_CONTROL, "no-store")).insert_header(("X-Content-Type-Options", "nosniff"));
    response
}

pub(crate) fn routes(context: &Context) -> Routes {
    let rates = Rates::new(context.config().admin.requests_per_second_max);
    let api = web::Data::new(Api { rates, running: Arc::new(Semaphore::new(API_RUNNING_MAX)) });
    Arc::new(move |routes| {
        routes.route("/api/v1/openapi.json", web::to(description));
        routes.service(web::resource("/api/v1/{operation}").app_data(api.clone()).to(operation));
    })
}

/// The answer for a path that the port does not have.
pub(crate) async fn no_route() -> HttpResponse {
    Refusal::new(404, "not-found", "there is nothing at this path").response()
}

fn wrong_method(allowed: &'static str) -> HttpResponse {
    let message = format!("this path takes only {allowed}");
    respond(405).insert_header((ALLOW, allowed)).json(json!({ "error": message, "kind": "bad-request" }))
}

/// It says nothing about this server, so it needs no token.
async fn description(request: HttpRequest) -> HttpResponse {
    static TEXT: LazyLock<String> = LazyLock::new(|| openapi::description().to_string());
    match *request.method() {
        Method::GET | Method::HEAD => respond(200).content_type("application/json").body(TEXT.as_str()),
        _ => wrong_method("GET, HEAD"),
    }
}

async fn operation(
    request: HttpRequest,
    body: web::Payload,
    api: web::Data<Api>,
    context: web::Data<Context>,
) -> HttpResponse {
    if request.method() != Method::POST {
        return wrong_method("POST");
    }
    match answer(&request, body, &api, &context).await {
        Ok(output) => respond(200).json(output),
        Err(refusal) => refusal.response(),
    }
}

async fn answer(
    request: &HttpRequest,
    body: web::Payload,
    api: &Api,
    context: &Context,
) -> Result<Value, Refusal> {
    let caller = authenticate(request, api, context).await?;
    let entry = Entry::named(request.match_info().query("operation"))?;
    caller.expect_role(&entry.about)?;
    let running = Arc::clone(&api.running).try_acquire_owned();
    let running = running.map_err(|_| Refusal::too_many("too many operations are under way; try again"))?;
    let input = input(request, body, entry).await?;
    let context = context.clone();
    // The operation goes on if the client leaves, and counts until it ends.
    let answer = tokio::spawn(async move {
        let _running = running;
        context.dispatch(&caller, entry.about.name, input).await
    });
    Ok(answer.await.map_err(|_| ControlError::failed())??)
}

async fn authenticate(request: &HttpRequest, api: &Api, context: &Context) -> Result<Caller, Refusal> {
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer =
        header.and_then(|it| it.split_once(' ')).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
    let Some((_, text)) = bearer else {
        let message = "send a token in the header `Authorization: Bearer`; `stentor token create` makes one";
        return Err(Refusal::new(401, "unauthorized", message));
    };
    let (text, address) =
        (text.trim(), request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip()));
    api.rates.admit(text, address, Instant::now()).map_err(Refusal::too_many)?;
    let caller = match context.token(text).await? {
        Some(token) => context.caller_of_token(token).await?,
        None => None,
    };
    api.rates.checked(text, address, caller.is_some(), Instant::now());
    caller.ok_or_else(|| Refusal::new(401, "unauthorized", "the token is wrong, has expired, or was revoked"))
}

async fn input(request: &HttpRequest, body: web::Payload, entry: &Entry) -> Result<Value, Refusal> {
    let (header, bytes_max) = (|name| request.headers().get(name), entry.about.input_bytes_max);
    let too_large = || {
        Refusal::new(413, "too-large", format!("the body of this operation has at most {bytes_max} bytes"))
    };
    let length = header(CONTENT_LENGTH.as_str()).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    if length.is_some_and(|length| length > bytes_max as u64) {
        return Err(too_large());
    }
    let bytes = timeout(HTTP_BODY_TIME, body.to_bytes_limited(bytes_max)).await;
    let bytes = bytes.map_err(|_| Refusal::new(408, "timed-out", "the body did not arrive in time"))?;
    let bytes = bytes.map_err(|_| too_large())?.map_err(ControlError::bad_request)?;
    // serde's errors about the syntax quote nothing, so they cannot show a password.
    let parsed = if bytes.is_empty() { Ok(json!({})) } else { serde_json::from_slice(&bytes) };
    let parsed =
        parsed.map_err(|error| ControlError::bad_request(format!("the body is not JSON: {error}")))?;
    let Value::Object(mut fields) = parsed else {
        return Err(ControlError::bad_request("the body must be a JSON object").into());
    };
    if let Some(key) = header(IDEMPOTENCY_HEADER).filter(|_| takes_key(entry)) {
        let key = key
            .to_str()
            .map_err(|_| ControlError::bad_request("an idempotency key in a header must be ASCII"))?;
        fields.entry(IDEMPOTENCY_FIELD).or_insert_with(|| key.into());
    }
    Ok(fields.into())
}

fn takes_key(entry: &Entry) -> bool {
    (entry.arguments)(clap::Command::new(""))
        .get_arguments()
        .any(|argument| argument.get_id() == IDEMPOTENCY_FIELD)
}
