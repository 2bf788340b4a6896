//! A web service that checks passwords. It speaks our own JSON, or `check_password` and `user_exists` of MongooseIM.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use stentor_outbound::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use stentor_outbound::{HttpClient, Request, StatusCode};

use crate::limits::RESPONSE_BYTES_MAX;
use crate::login_trace::quoted;
use crate::{
    LoginCredentials, LoginSettings, LoginTrace, ProviderIdentity, ProviderLoginError,
    ProviderUnavailableError, ProviderUserStatus, files,
};

/// `[host.login.http]`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpLoginSettings {
    /// The service's address.
    pub url: Option<String>,
    /// The format of its requests and responses.
    pub protocol: HttpLoginProtocol,
    /// The file with the secret that authenticates this server to the service.
    pub secret_file: Option<PathBuf>,
}

/// The formats of requests and responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HttpLoginProtocol {
    /// A POST with JSON. The secret is a bearer token.
    #[default]
    Json,
    /// A GET with the password in its query. The secret is `name:password`, for basic authentication.
    MongooseIm,
}

/// Checks passwords and users with a web service.
#[derive(Debug)]
pub struct HttpLoginProvider {
    client: HttpClient,
    url: String,
    protocol: HttpLoginProtocol,
    /// It is marked as sensitive, so `Debug` hides it.
    authorization: Option<HeaderValue>,
    timeout: Duration,
}

/// A response in our own JSON format.
#[derive(Deserialize)]
struct HttpLoginVerdict {
    allow: bool,
    reason: Option<String>,
    name: Option<String>,
    /// A text or a number.
    id: Option<Value>,
    password_changed: Option<Value>,
}

/// A status, and the body.
type HttpLoginResponse = (StatusCode, Vec<u8>);

impl HttpLoginProvider {
    pub(crate) fn new(settings: &LoginSettings) -> Result<Self, String> {
        let HttpLoginSettings { url, protocol, secret_file } = &settings.http;
        let authorization = |path: &PathBuf| {
            let secret = files::secret(path)?;
            let text = match protocol {
                HttpLoginProtocol::Json => format!("Bearer {}", *secret),
                HttpLoginProtocol::MongooseIm => format!("Basic {}", STANDARD.encode(&*secret)),
            };
            let invalid =
                |_| format!("{} has a character that is not allowed in an HTTP header", path.display());
            let mut value = HeaderValue::try_from(text).map_err(invalid)?;
            value.set_sensitive(true);
            Ok::<_, String>(value)
        };
        let url = url.clone().ok_or("login.http.url is not set")?;
        if *protocol == HttpLoginProtocol::MongooseIm && url.contains('?') {
            return Err("login.http.url has a query, but MongooseIM's method names are appended to the \
                 URL: remove the query"
                .to_owned());
        }
        Ok(Self {
            authorization: secret_file.as_ref().map(authorization).transpose()?,
            client: HttpClient::new(settings.authority.as_deref())?,
            url,
            protocol: *protocol,
            timeout: settings.timeout(),
        })
    }

    pub(crate) async fn verify(
        &self,
        login: LoginCredentials<'_>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        let LoginCredentials { user, domain, secret } = login;
        let user =
            user.ok_or_else(|| ProviderLoginError::Denied("the client sent no user name".to_owned()))?;
        match self.check_user(user, domain, Some(secret), login_trace).await? {
            Ok(identity) => Ok(identity),
            Err(reason) => Err(ProviderLoginError::Denied(reason)),
        }
    }

    pub(crate) async fn user_status(
        &self,
        user: &str,
        domain: &str,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderUserStatus, ProviderUnavailableError> {
        Ok(self
            .check_user(user, domain, None, login_trace)
            .await?
            .map_or_else(ProviderUserStatus::Disabled, ProviderUserStatus::Enabled))
    }

    /// Returns the user's identity, or the reason why the service denies the user.
    async fn check_user(
        &self,
        user: &str,
        domain: &str,
        password: Option<&str>,
        login_trace: &mut LoginTrace,
    ) -> Result<Result<ProviderIdentity, String>, ProviderUnavailableError> {
        let verdict = match self.protocol {
            HttpLoginProtocol::Json => self.post(user, domain, password, login_trace).await?,
            HttpLoginProtocol::MongooseIm => {
                let allow = self.check_mongooseim(user, domain, password, login_trace).await?;
                HttpLoginVerdict { allow, reason: None, name: None, id: None, password_changed: None }
            }
        };
        let HttpLoginVerdict { allow, reason, name, id, password_changed } = verdict;
        if !allow {
            let reason = reason.map(|reason| format!(": {}", quoted(&reason))).unwrap_or_default();
            return Ok(Err(format!("the service refused the login{reason}")));
        }
        // Go and PHP write an empty string where they have no value.
        let text = |value: Value| {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            (!text.is_empty()).then_some(text)
        };
        Ok(Ok(ProviderIdentity {
            user: user.to_owned(),
            name: name.filter(|name| !name.is_empty()),
            id: id.and_then(text),
            issuer: "http".to_owned(),
            claims: None,
            issued_at: None,
            password_changed: password_changed.and_then(text),
        }))
    }

    async fn post(
        &self,
        user: &str,
        domain: &str,
        password: Option<&str>,
        login_trace: &mut LoginTrace,
    ) -> Result<HttpLoginVerdict, ProviderUnavailableError> {
        let body = match password {
            Some(password) => {
                json!({ "action": "login", "user": user, "domain": domain, "password": password })
            }
            None => json!({ "action": "status", "user": user, "domain": domain }),
        };
        let request = Request::post(&self.url).header(CONTENT_TYPE, "application/json");
        let request = request.body(body.to_string()).map_err(|error| self.unavailable(error))?;
        let (status, body) = self.call(request, login_trace).await?;
        if status != StatusCode::OK {
            return Err(self.unavailable(format_args!(
                "the status is {status}, but the service must respond with 200 to allow or refuse a login"
            )));
        }
        // The parser's error could quote the response, which could contain the password.
        serde_json::from_slice(&body).map_err(|_| {
            self.unavailable(
                "the response is not a JSON object with \"allow\": true or false, and optional \
             strings for \"name\" and \"reason\"",
            )
        })
    }

    async fn check_mongooseim(
        &self,
        user: &str,
        domain: &str,
        password: Option<&str>,
        login_trace: &mut LoginTrace,
    ) -> Result<bool, ProviderUnavailableError> {
        let Some(password) = password else {
            return self.parse_boolean(self.get("user_exists", [user, domain, ""], login_trace).await?);
        };
        let response = self.get("check_password", [user, domain, password], login_trace).await?;
        if !matches!(response.0.as_u16(), 400 | 401 | 403 | 404) {
            return self.parse_boolean(response);
        }
        // Some services reject a password with these statuses. So does a proxy whose service is down, or that
        // rejects our secret.
        self.parse_boolean(self.get("user_exists", [user, domain, ""], login_trace).await?).map(|_| false)
    }

    async fn get(
        &self,
        method: &str,
        values: [&str; 3],
        login_trace: &mut LoginTrace,
    ) -> Result<HttpLoginResponse, ProviderUnavailableError> {
        let pairs = ["user", "server", "pass"].into_iter().zip(values);
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let request = Request::get(format!("{}/{method}?{query}", self.url.trim_end_matches('/')));
        self.call(request.body(String::new()).map_err(|error| self.unavailable(error))?, login_trace).await
    }

    fn parse_boolean(&self, (status, body): HttpLoginResponse) -> Result<bool, ProviderUnavailableError> {
        match (status, body.trim_ascii()) {
            (StatusCode::OK, b"true") => Ok(true),
            (StatusCode::OK, b"false") => Ok(false),
            (StatusCode::OK, _) => Err(self.unavailable("the response is neither true nor false")),
            _ => Err(self.unavailable(format_args!("the status is {status}"))),
        }
    }

    async fn call(
        &self,
        mut request: Request<String>,
        login_trace: &mut LoginTrace,
    ) -> Result<HttpLoginResponse, ProviderUnavailableError> {
        request.headers_mut().extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        // The query may have the password.
        let request_line = format!("{} {}", request.method(), request.uri().path());
        let response = self.client.call(request.map(Into::into), self.timeout, RESPONSE_BYTES_MAX).await;
        let response = response.map_err(|error| self.unavailable(error))?;
        login_trace.record(format_args!("{request_line} at {}: {}", self.url, response.status()));
        Ok((response.status(), response.into_body().into()))
    }

    fn unavailable(&self, why: impl std::fmt::Display) -> ProviderUnavailableError {
        ProviderUnavailableError(format!("{}: {why}", self.url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_testkit::mock_service::MockService;

    fn client(service: &MockService, protocol: HttpLoginProtocol) -> HttpLoginProvider {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "chat:hunter2\n").unwrap();
        let http = HttpLoginSettings {
            url: Some(service.url.clone()),
            protocol,
            secret_file: Some(file.path().into()),
        };
        HttpLoginProvider::new(&LoginSettings { http, timeout_seconds: 120, ..LoginSettings::default() })
            .unwrap()
    }

    async fn outcome(client: &HttpLoginProvider) -> String {
        let login = LoginCredentials { user: Some("a&b"), domain: "a.example", secret: "p&ss\"" };
        let mut login_trace = LoginTrace::recording();
        let verdict = client.verify(login, &mut login_trace).await;
        let shown = format!("{verdict:?} {login_trace:?} {client:?}");
        assert!(!["ss%22", "p&ss", "hunter2"].iter().any(|secret| shown.contains(secret)), "{shown}");
        match verdict {
            Ok(person) => person.id.map_or_else(|| "yes".to_owned(), |id| format!("yes {id}")),
            Err(ProviderLoginError::Denied(_)) => "no".to_owned(),
            Err(ProviderLoginError::Expired(_)) => "expired".to_owned(),
            Err(ProviderLoginError::Unavailable(_)) => "down".to_owned(),
        }
    }

    #[tokio::test]
    async fn only_a_well_formed_response_is_a_verdict() {
        let service = MockService::start();
        let client = client(&service, HttpLoginProtocol::Json);
        for (status, body, expected) in [
            (200, r#"{"allow":true,"id":7,"more":1}"#, "yes 7"),
            (200, r#"{"allow":true,"id":""}"#, "yes"),
            (200, r#"{"allow":false,"reason":"locked"}"#, "no"),
            (200, r#"{"allow":"p&ss"}"#, "down"),
            (200, "{}", "down"),
            (200, "<html>", "down"),
            (302, r#"{"allow":true}"#, "down"),
            (401, "", "down"),
            (0, "", "down"),
        ] {
            service.respond_always(status, body);
            assert_eq!(outcome(&client).await, expected, "{status} {body}");
        }
        let request = service.requests().remove(0);
        let (head, body) = request.split_once("\n\n").unwrap();
        assert!(
            head.starts_with("POST /auth ") && head.contains("authorization: Bearer chat:hunter2"),
            "{head}"
        );
        let expected =
            json!({ "action": "login", "user": "a&b", "domain": "a.example", "password": "p&ss\"" });
        assert_eq!(serde_json::from_str::<Value>(body).unwrap(), expected);
    }

    #[tokio::test]
    async fn refusal_of_mongooseim_differs_from_an_outage() {
        let service = MockService::start();
        let client = client(&service, HttpLoginProtocol::MongooseIm);
        for (check_password, user_exists, expected) in [
            ((200, "true\n"), (500, ""), "yes"),
            ((200, "false"), (500, ""), "no"),
            ((401, ""), (200, "true"), "no"),
            ((401, ""), (401, ""), "down"),
            ((500, "false"), (200, "true"), "down"),
            ((200, ""), (200, "true"), "down"),
        ] {
            service.respond_with(move |request| {
                let (status, body) =
                    if request.contains("/user_exists?") { user_exists } else { check_password };
                Some((status, body.to_owned()))
            });
            assert_eq!(outcome(&client).await, expected, "{check_password:?} {user_exists:?}");
        }
        let request = service.requests().remove(0);
        assert!(
            request.starts_with("GET /auth/check_password?user=a%26b&server=a.example&pass=p%26ss%22 "),
            "{request}"
        );
        assert!(request.contains("authorization: Basic Y2hhdDpodW50ZXIy"), "{request}");
    }
}
