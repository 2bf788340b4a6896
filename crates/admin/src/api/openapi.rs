//! The description of the API in OpenAPI 3.1, made from the table.

use serde_json::{Map, Value, json};

use super::{IDEMPOTENCY_HEADER, takes_key};
use crate::{Effect, Entry, OPERATIONS};

/// The statuses of refusals, with their meanings.
const REFUSALS: [(&str, &str); 12] = [
    ("400", "The input cannot be understood."),
    ("401", "There is no token, or it is not valid."),
    ("403", "The token's role or domain does not allow this."),
    ("404", "The account, room or other thing does not exist."),
    ("408", "The body did not arrive in time."),
    ("409", "It exists already, or the server is not set up for this."),
    ("413", "The body is too large."),
    ("422", "The input is understood, but not allowed."),
    ("429", "There were too many requests. Nothing was done."),
    ("500", "The server has failed. The operation may have been carried out."),
    ("503", "The server cannot do this at the moment."),
    ("504", "The time limit is over. The operation may have been carried out."),
];

pub(super) fn description() -> Value {
    let offered = OPERATIONS.iter().filter(|entry| !entry.about.is_local);
    let paths: Map<_, _> =
        offered.map(|entry| (format!("/api/v1/{}", entry.about.name), path(entry))).collect();
    let error = json!({ "$ref": "#/components/schemas/Error" });
    let refusals: Map<_, _> =
        REFUSALS.iter().map(|(status, text)| ((*status).into(), response(text, &error))).collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Stentor",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Each operation is also a command: user.add is `stentor user add`.",
        },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer", "description": "From `stentor token create`." },
            },
            "responses": refusals,
            "schemas": {
                "Error": {
                    "type": "object",
                    "required": ["error", "kind"],
                    "properties": {
                        "error": { "type": "string", "description": "The reason, for people." },
                        "kind": { "type": "string", "description": "The reason, for programs, such as not-found." },
                    },
                },
            },
        },
    })
}

fn response(text: &str, schema: &Value) -> Value {
    json!({ "description": text, "content": { "application/json": { "schema": schema } } })
}

fn path(entry: &Entry) -> Value {
    let (about, input) = (&entry.about, entry.input_schema());
    let refusal =
        |status: &str| (status.to_owned(), json!({ "$ref": format!("#/components/responses/{status}") }));
    let mut responses: Map<_, _> = REFUSALS.iter().map(|(status, _)| refusal(status)).collect();
    responses.insert("200".to_owned(), response("Done. All changes are on disk.", &entry.output_schema()));
    let key = json!({
        "name": IDEMPOTENCY_HEADER,
        "in": "header",
        "description": "The same as the field idempotency_key.",
        "schema": { "type": "string" },
    });
    let effect = match about.effect {
        Effect::Reads => "reads",
        Effect::Discloses => "discloses",
        Effect::Changes => "changes",
        Effect::Destroys => "destroys",
        Effect::Stops => "stops",
    };
    let help = input.get("description").and_then(Value::as_str).unwrap_or_default();
    json!({
        "post": {
            "operationId": about.name,
            "tags": [about.name.split('.').next()],
            "summary": entry.summary(),
            "description": format!("{help}\n\nIt needs the role `{}`.", about.role),
            "x-role": about.role,
            "x-effect": effect,
            "parameters": Vec::from_iter(takes_key(entry).then_some(key)),
            "requestBody": {
                "required": input.get("required").is_some(),
                "content": { "application/json": { "schema": input } },
            },
            "responses": responses,
        },
    })
}
