//! Why an account is disabled, as an option of a command.

use clap::builder::{PossibleValuesParser, TypedValueParser};
pub use stentor_entity_core::account_model::DisableCause;

/// Parses `--cause`, and lists its values in the help.
pub(crate) fn cause_parser() -> impl TypedValueParser<Value = DisableCause> {
    PossibleValuesParser::new(DisableCause::ALL.map(DisableCause::name))
        .try_map(|name| DisableCause::from_name(&name).ok_or("there is no such cause"))
}
