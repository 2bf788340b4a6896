//! Between scripts in an entity and the rest of the server.

use super::TextContent;
use crate::scripts::WebRequest;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const NS: &str = "urn:stentor:scripts:1";

/// From an entity to the server: a script's request to a web service.
#[derive(Debug, Serialize, Deserialize)]
pub struct ScriptServiceRequest {
    /// The id for the response.
    pub id: String,
    /// The script's name.
    pub script: String,
    /// The script's request.
    #[serde(rename = "question")]
    pub request: WebRequest,
}

/// From the server to the entity.
#[derive(Debug, Serialize, Deserialize)]
pub struct ScriptServiceResponse {
    /// The id of the request.
    pub id: String,
    /// The body of the service's response, or why there is none.
    pub answer: Result<Value, String>,
}

as_json! { NS; ScriptServiceRequest = "ask", ScriptServiceResponse = "answer" }

elements! { NS;
    /// From a session to the host: may somebody create this account? A refusal is an error.
    RegistrationCheck = "register" -> () { account: String, address: String, is_invited: bool }
    /// From a session to the account, or to the host for a guest: may this client bind or resume?
    LoginCheck = "login" -> () { account: String, address: String, mechanism: String }
    /// The claims of a signed token, as JSON: from a provider to the account, and from there to a room.
    LoginClaims = "claims" -> () { json: String = TextContent }
    /// From a room to an account, which sends the whole message back with its claims.
    ClaimsRequest = "claims-request" {}
}

impl LoginCheck {
    /// The `mechanism` of a login to the console.
    pub const CONSOLE: &str = "console";
    /// The `mechanism` of a login to the page of an account.
    pub const ACCOUNT_PAGE: &str = "account-page";
}

one_of! {
    /// A request to the scripts of an account or a host.
    pub ScriptHookRequest: RegistrationCheck, LoginCheck, LoginClaims
}
