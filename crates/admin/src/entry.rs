//! A line of the table: an operation without its type.

use std::pin::Pin;

use clap::ArgMatches;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

use crate::cli::{Failure, FailureKind, Terminal};
use crate::{About, Answer, Caller, Context, ControlError, OPERATIONS, Operation, Target};

/// An operation in the table.
#[derive(Debug)]
pub struct Entry {
    /// Its declaration.
    pub about: About,
    pub(crate) parse: fn(Value) -> Answer<Box<dyn Call>>,
    pub(crate) arguments: fn(clap::Command) -> clap::Command,
    pub(crate) command: fn(&ArgMatches, &mut Terminal) -> Result<(), Failure>,
    lines: fn(&Value, &Value) -> Option<Vec<String>>,
    input: fn(&mut SchemaGenerator) -> Schema,
    output: fn(&mut SchemaGenerator) -> Schema,
    /// A reference to the schema of its answer, which the generator keeps under a name.
    pub(crate) named_output: fn(&mut SchemaGenerator) -> Schema,
}

impl Entry {
    /// The line of an operation.
    pub const fn of<O: Operation>() -> Self {
        Self {
            about: O::ABOUT,
            parse: |input| Ok(Box::new(serde_path_to_error::deserialize::<_, O>(input).map_err(bad_input)?)),
            arguments: O::augment_args,
            command: |matches, terminal| O::from_arg_matches(matches).map_err(usage)?.command(terminal),
            lines: |input, output| {
                let output = serde_json::from_value(output.clone()).ok()?;
                Some(serde_json::from_value::<O>(input.clone()).ok()?.lines(&output))
            },
            input: O::json_schema,
            output: O::Output::json_schema,
            named_output: SchemaGenerator::subschema_for::<O::Output>,
        }
    }

    /// The operation with this name.
    ///
    /// # Errors
    /// There is none.
    pub fn named(name: &str) -> Answer<&'static Self> {
        let found = OPERATIONS.iter().find(|entry| entry.about.name == name);
        found.ok_or_else(|| ControlError::not_found(format!("there is no operation {name:.64}")))
    }

    /// The first paragraph of its help.
    pub fn summary(&self) -> String {
        let command = (self.arguments)(clap::Command::new(self.about.name));
        command.get_about().map(ToString::to_string).unwrap_or_default()
    }

    /// The JSON schema of its input. It refers to no other schema.
    pub fn input_schema(&self) -> Value {
        (self.input)(&mut settings().for_deserialize().into_generator()).to_value()
    }

    /// The same for its answer.
    pub fn output_schema(&self) -> Value {
        (self.output)(&mut settings().for_serialize().into_generator()).to_value()
    }

    /// The answer to this input as text for people, as the command prints it.
    pub fn lines(&self, input: &Value, output: &Value) -> Vec<String> {
        (self.lines)(input, output).unwrap_or_default()
    }
}

fn settings() -> SchemaSettings {
    SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true)
}

/// The error begins with the name of the field, if it is about one.
fn bad_input(error: serde_path_to_error::Error<serde_json::Error>) -> ControlError {
    ControlError::bad_request(error)
}

fn usage(error: clap::Error) -> Failure {
    Failure::of(FailureKind::Usage, error.to_string())
}

/// The answer of an operation, and the name of what it has created.
pub(crate) type Running<'a> = Pin<Box<dyn Future<Output = Answer<(Value, Option<String>)>> + Send + 'a>>;

/// An operation with its input.
pub(crate) trait Call: Send {
    fn touches(&self) -> Target;

    fn start<'a>(self: Box<Self>, context: &'a Context, caller: &'a Caller) -> Running<'a>;
}

impl<O: Operation> Call for O {
    fn touches(&self) -> Target {
        self.target()
    }

    fn start<'a>(self: Box<Self>, context: &'a Context, caller: &'a Caller) -> Running<'a> {
        Box::pin(async move {
            let output = self.run(context, caller).await?;
            Ok((serde_json::to_value(&output).map_err(ControlError::fault)?, O::created(&output)))
        })
    }
}
