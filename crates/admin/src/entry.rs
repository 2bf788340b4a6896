//! An entry of the operation table: a type-erased operation.

use std::pin::Pin;

use clap::ArgMatches;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize as _;
use serde_json::Value;
use serde_path_to_error::Segment;

use crate::audit::AuditedOutput;
use crate::cli::{CliError, CliErrorKind, CliSession};
use crate::{
    AdminContext, Caller, ControlError, OPERATIONS, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// An operation in the table.
#[derive(Debug)]
pub struct OperationEntry {
    /// Its declaration.
    pub metadata: OperationMetadata,
    pub(crate) parse: fn(Value) -> OperationResult<Box<dyn ErasedOperation>>,
    pub(crate) arguments: fn(clap::Command) -> clap::Command,
    pub(crate) command: fn(&ArgMatches, &mut CliSession) -> Result<(), CliError>,
    format_output: fn(&Value, &Value) -> Option<Vec<String>>,
    failure: fn(&Value, &Value) -> Option<ControlError>,
    input: fn(&mut SchemaGenerator) -> Schema,
    output: fn(&mut SchemaGenerator) -> Schema,
    /// A reference to the schema of its output, which the generator keeps under a name.
    pub(crate) named_output: fn(&mut SchemaGenerator) -> Schema,
}

impl OperationEntry {
    /// Creates the entry of an operation.
    pub const fn new<O: Operation>() -> Self {
        Self {
            metadata: O::METADATA,
            parse: |input| {
                Ok(Box::new(serde_path_to_error::deserialize::<_, O>(input).map_err(input_error)?))
            },
            arguments: O::augment_args,
            command: |matches, session| O::from_arg_matches(matches).map_err(usage_error)?.run_cli(session),
            format_output: |input, output| {
                let output = serde_json::from_value(output.clone()).ok()?;
                Some(serde_json::from_value::<O>(input.clone()).ok()?.format_output(&output))
            },
            failure: |input, output| {
                O::deserialize(input).ok()?.failure(&O::Output::deserialize(output).ok()?)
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
    pub fn find(name: &str) -> OperationResult<&'static Self> {
        let found = OPERATIONS.iter().find(|entry| entry.metadata.name == name);
        found.ok_or_else(|| {
            ControlError::not_found(format!(
                "there is no operation {name:.64}; check the name against docs/operations.md{}",
                crate::foreign::advice(name)
            ))
        })
    }

    /// Checks an input, without running the operation.
    ///
    /// # Errors
    /// A field is unknown, missing or invalid.
    pub fn check_input(&self, input: Value) -> OperationResult<()> {
        (self.parse)(input)?.erased_validate()
    }

    /// The first paragraph of its help.
    pub fn summary(&self) -> String {
        let command = (self.arguments)(clap::Command::new(self.metadata.name));
        command.get_about().map(ToString::to_string).unwrap_or_default()
    }

    /// The JSON schema of its input. It refers to no other schema.
    pub fn input_schema(&self) -> Value {
        (self.input)(&mut settings().for_deserialize().into_generator()).to_value()
    }

    /// The JSON schema of its output. It refers to no other schema.
    pub fn output_schema(&self) -> Value {
        (self.output)(&mut settings().for_serialize().into_generator()).to_value()
    }

    /// The output for this input as text for people, as the command prints it.
    pub fn format_output(&self, input: &Value, output: &Value) -> Vec<String> {
        (self.format_output)(input, output).unwrap_or_default()
    }

    /// The [failure](Operation::failure) that the output for this input reports.
    pub fn failure(&self, input: &Value, output: &Value) -> Option<ControlError> {
        (self.failure)(input, output)
    }
}

fn settings() -> SchemaSettings {
    SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true)
}

/// Converts the error of reading an input, and keeps the path of its field apart.
fn input_error(error: serde_path_to_error::Error<serde_json::Error>) -> ControlError {
    let refusal = ControlError::bad_request(error.inner());
    let path = error.path();
    if path.iter().all(|segment| matches!(segment, Segment::Unknown)) {
        return refusal;
    }
    refusal.with_field(path.to_string())
}

fn usage_error(error: clap::Error) -> CliError {
    CliError::with_kind(CliErrorKind::Usage, error.to_string())
}

/// The output of an operation, and what the audit log keeps of it.
pub(crate) type OperationFuture<'a> =
    Pin<Box<dyn Future<Output = OperationResult<(Value, AuditedOutput)>> + Send + 'a>>;

/// An operation with its input.
pub(crate) trait ErasedOperation: Send {
    fn erased_target(&self) -> OperationTarget;

    fn erased_validate(&self) -> OperationResult<()>;

    fn start<'a>(self: Box<Self>, context: &'a AdminContext, caller: &'a Caller) -> OperationFuture<'a>;
}

impl<O: Operation> ErasedOperation for O {
    fn erased_target(&self) -> OperationTarget {
        self.target()
    }

    fn erased_validate(&self) -> OperationResult<()> {
        self.validate()
    }

    fn start<'a>(self: Box<Self>, context: &'a AdminContext, caller: &'a Caller) -> OperationFuture<'a> {
        Box::pin(async move {
            self.validate()?;
            // `run` consumes the input, which `failure` needs afterwards.
            let is_audited = O::METADATA.effect != OperationEffect::Reads;
            let input = if is_audited { serde_json::to_value(&*self).ok() } else { None };
            let output = self.run(context, caller).await?;
            let audited = AuditedOutput {
                created: O::created_name(&output),
                detail: O::audit_detail(&output),
                failure: input.and_then(|input| O::deserialize(input).ok()?.failure(&output)),
            };
            Ok((serde_json::to_value(&output).map_err(ControlError::unexpected)?, audited))
        })
    }
}
