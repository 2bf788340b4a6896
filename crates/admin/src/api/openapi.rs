//! The description of the API in OpenAPI 3.1, made from the table.

use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use super::{IDEMPOTENCY_HEADER, concerns, events, lists};
use crate::{OPERATIONS, OperationEffect, OperationEntry};

/// The statuses of refusals, with their meanings.
const ERROR_STATUSES: [(&str, &str); 12] = [
    ("400", "The request is malformed."),
    ("401", "The token is missing or invalid."),
    ("403", "The token's role or domain does not allow this."),
    ("404", "The account, room or other object does not exist."),
    ("408", "Timed out waiting for the request body."),
    ("409", "The object already exists, or the server is not configured for this operation."),
    ("413", "The body is too large."),
    ("422", "The request is well-formed, but was refused."),
    ("429", "Too many requests. The operation was not carried out."),
    ("500", "Internal server error. The operation may have been carried out."),
    ("503", "The operation is temporarily unavailable."),
    ("504", "The operation timed out. It may have been carried out."),
];

/// The schemas to whose values a release may add. They are described as strings with known values, because a generated
/// client fails on a value that its copy of an `enum` lacks.
const OPEN_LISTS: &[&str] = &["MemberState", "Subject", "UnsubscribedReason"];

pub(super) fn description() -> Value {
    let offered = OPERATIONS.iter().filter(|entry| !entry.metadata.is_local);
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into());
    let mut named = settings.for_serialize().into_generator();
    let outputs: Vec<_> = offered.map(|entry| (entry, (entry.named_output)(&mut named).to_value())).collect();
    let mut schemas = named.take_definitions(true);
    concerns::add_part_schema(&mut schemas);
    let mut paths = Map::new();
    for (entry, output) in outputs {
        let name = entry.metadata.name;
        if let Some(own) = referenced_name(&output).and_then(|name| schemas.get_mut(name)) {
            lists::add_paging_schema(own);
        }
        paths.insert(format!("/api/v1/{name}"), path(entry, name, &output));
        if let Some(page) = output.get("items").and_then(referenced_name).map(|item| format!("{item}Page")) {
            let reference = json!({ "$ref": format!("#/components/schemas/{page}") });
            let mut schema = json!({ "type": "object", "required": [], "properties": { "entries": output } });
            lists::add_paging_schema(&mut schema);
            schemas.insert(page, schema);
            let name = format!("{name}{}", lists::PAGE_SUFFIX);
            paths.insert(format!("/api/v1/{name}"), path(entry, &name, &reference));
        }
    }
    let webhooks = events::describe(&mut schemas);
    schemas.insert(
        "Error".to_owned(),
        json!({
            "type": "object",
            "required": ["error", "kind"],
            "properties": {
                "error": { "type": "string", "description": "A human-readable error message." },
                "kind": { "type": "string", "description": "A machine-readable error code, such as not-found." },
            },
        }),
    );
    let error = json!({ "$ref": "#/components/schemas/Error" });
    let refusals: Map<_, _> =
        ERROR_STATUSES.iter().map(|(status, text)| ((*status).into(), response(text, &error))).collect();
    let mut description = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Stentor",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Each operation is also a command: user.add is `stentor user create`.",
        },
        "security": [{ "token": [] }],
        "paths": paths,
        "webhooks": webhooks,
        "components": {
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer", "description": "An API token, created with `stentor token create`." },
            },
            "responses": refusals,
            "schemas": schemas,
        },
    });
    write_choices_as_enums(&mut description);
    for name in OPEN_LISTS {
        if let Some(Value::Object(schema)) = description.pointer_mut(&format!("/components/schemas/{name}"))
            && let Some(known) = schema.remove("enum")
        {
            schema.insert("examples".to_owned(), known);
        }
    }
    description
}

/// Rewrites each `oneOf` of documented constants as an `enum`, because generated clients fail on the former.
fn write_choices_as_enums(part: &mut Value) {
    let word = |choice: &Value| Some((choice.get("const")?.clone(), choice.get("description").cloned()));
    let words = part
        .get("oneOf")
        .and_then(Value::as_array)
        .and_then(|choices| choices.iter().map(word).collect::<Option<Vec<_>>>());
    match (part, words) {
        (Value::Object(schema), Some(words)) => {
            let meaning = |(word, text): &(Value, Option<Value>)| {
                Some(format!("- {word}: {}", text.as_ref()?.as_str()?))
            };
            let own = schema.get("description").and_then(Value::as_str).map(str::to_owned);
            let lines: Vec<_> = own.into_iter().chain(words.iter().filter_map(meaning)).collect();
            schema.remove("oneOf");
            schema.insert("type".to_owned(), "string".into());
            schema.insert("description".to_owned(), lines.join("\n").into());
            schema.insert("enum".to_owned(), words.into_iter().map(|(word, _)| word).collect());
        }
        (Value::Object(parts), None) => {
            for part in parts.values_mut() {
                write_choices_as_enums(part);
            }
        }
        (Value::Array(parts), _) => {
            for part in parts {
                write_choices_as_enums(part);
            }
        }
        _ => {}
    }
}

fn response(text: &str, schema: &Value) -> Value {
    json!({ "description": text, "content": { "application/json": { "schema": schema } } })
}

/// The name of the schema to which this one refers.
fn referenced_name(schema: &Value) -> Option<&str> {
    schema.get("$ref")?.as_str()?.rsplit('/').next()
}

fn path(entry: &OperationEntry, name: &str, output: &Value) -> Value {
    let metadata = &entry.metadata;
    let input = entry.input_schema();
    let refusal =
        |status: &str| (status.to_owned(), json!({ "$ref": format!("#/components/responses/{status}") }));
    let mut responses: Map<_, _> = ERROR_STATUSES.iter().map(|(status, _)| refusal(status)).collect();
    responses.insert("200".to_owned(), response("Success. All changes are on disk.", output));
    let key = json!({
        "name": IDEMPOTENCY_HEADER,
        "in": "header",
        "description": "The same as the field idempotency_key.",
        "schema": { "type": "string" },
    });
    let effect = match metadata.effect {
        OperationEffect::Reads => "reads",
        OperationEffect::Discloses => "discloses",
        OperationEffect::Changes => "changes",
        OperationEffect::Destroys => "destroys",
        OperationEffect::Stops => "stops",
    };
    let help = input.get("description").and_then(Value::as_str).unwrap_or_default();
    json!({
        "post": {
            "operationId": name,
            "tags": [metadata.name.split('.').next()],
            "summary": entry.summary(),
            "description": format!("{help}\n\nRequires the role `{}`.", metadata.role),
            "x-role": metadata.role,
            "x-effect": effect,
            "parameters": Vec::from_iter(entry.accepts_idempotency_key().then_some(key)),
            "requestBody": {
                "required": input.get("required").is_some(),
                "content": { "application/json": { "schema": input } },
            },
            "responses": responses,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command_name;

    #[test]
    fn choices_are_enums_and_responses_have_names() {
        let description = description();
        let text = description.to_string();
        let schemas = &description["components"]["schemas"];
        assert!(!text.contains("\"const\""));
        assert_eq!(schemas["Role"]["enum"], json!(["read", "moderate", "administer"]));
        let success = &description["paths"]["/api/v1/user.list"]["post"]["responses"]["200"];
        assert_eq!(
            success["content"]["application/json"]["schema"]["$ref"],
            "#/components/schemas/UserEntryPage"
        );
        for target in text.split("\"$ref\":\"#").skip(1).filter_map(|rest| rest.split('"').next()) {
            assert!(description.pointer(target).is_some(), "{target}");
        }
    }

    /// schemars numbers the second type of a name. That may be the released one, whose name generated clients use.
    #[test]
    fn no_two_types_have_the_same_schema_name() {
        for name in description()["components"]["schemas"].as_object().unwrap().keys() {
            assert!(!name.ends_with(char::is_numeric), "{name}");
        }
    }

    /// After a deliberate change, write the page by `STENTOR_BLESS=1 cargo test -p stentor-admin reference`.
    #[test]
    fn reference_lists_each_operation() {
        let mut page = "# Operations\n\nThis page is generated. Each operation is a call of [the API](api.md), and has \
            [a command](command-line.md).\nKeys in bold are required. `GET /api/v1/openapi.json` also describes the responses.\n"
            .to_owned();
        for entry in OPERATIONS.iter().filter(|entry| !entry.metadata.is_local) {
            let command =
                entry.metadata.part_of.map_or_else(|| command_name(entry.metadata.name), str::to_owned);
            let anchor = command.replace(' ', "-");
            page += &format!(
                "\n## `{}`\n\n{}. It needs the role `{}`. Its command is \
                 [`stentor {command}`](command-line.md#stentor-{anchor}).\n",
                entry.metadata.name,
                entry.summary(),
                entry.metadata.role
            );
            let (settings, fields): (Vec<_>, Vec<_>) =
                entry.fields().into_iter().partition(|field| field.is_setting);
            for (index, field) in fields.iter().enumerate() {
                let start = if index == 0 { "\n" } else { "" };
                let bold = if field.is_required { "**" } else { "" };
                let text = field.description.replace('[', "(").replace(']', ")");
                page += &format!("{start}- {bold}`{}`{bold}: {text}\n", field.name);
            }
            if !settings.is_empty() {
                page += "- each [setting of a room](room-settings.md), as a key with its type\n";
            }
        }
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations.md");
        if std::env::var_os("STENTOR_BLESS").is_some() {
            std::fs::write(path, &page).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == page, "docs/operations.md is outdated");
    }
}
