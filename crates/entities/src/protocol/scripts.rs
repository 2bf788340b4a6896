//! Between scripts in an entity and the rest of the server.

use super::Text;
use crate::scripts::Question;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const NS: &str = "urn:stentor:scripts:1";

/// From an entity to the server: a script asks a web service.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asks {
    /// The id for the answer.
    pub id: String,
    /// The script's name.
    pub script: String,
    /// Its question.
    pub question: Question,
}

/// From the server to the entity.
#[derive(Debug, Serialize, Deserialize)]
pub struct Answered {
    /// The id of the question.
    pub id: String,
    /// The body of the service's answer, or why there is none.
    pub answer: Result<Value, String>,
}

as_json! { NS; Asks = "ask", Answered = "answer" }

elements! { NS;
    /// From a session to the host: may somebody create this account? A refusal is an error.
    MayRegister = "register" -> () { account: String, address: String, is_invited: bool }
    /// From a session to the account, or to the host for a guest: may this client bind or resume?
    MayLogIn = "login" -> () { account: String, address: String, mechanism: String }
    /// The claims of a signed token, as JSON: from a provider to the account, and from there to a room.
    Claims = "claims" -> () { json: String = Text }
}

one_of! {
    /// A request to the scripts of an account or a host.
    pub(crate) ToScripts: MayRegister, MayLogIn, Claims
}
