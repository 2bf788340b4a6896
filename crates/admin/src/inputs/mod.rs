//! The types of inputs. Each is checked in one place, whether it comes as an argument, as JSON or from a form.

mod addresses;
mod disable_cause;
mod file;
mod member;
mod password;
mod room_values;
mod time;
mod typed_address;
mod username;

pub use addresses::{
    AccountJid, AccountOrDomainJid, AddressError, AnyJid, DomainInput, GroupJid, RoomJid, SessionJid,
};
pub use disable_cause::DisableCause;
pub(crate) use disable_cause::cause_parser;
pub use file::InputFile;
pub use member::RoomMemberInput;
pub use password::PasswordInput;
pub use room_values::RoomValues;
pub use time::{EndTimeInput, TimeInput};
pub(crate) use typed_address::TypedAddress;
pub use typed_address::exact_address;
pub(crate) use username::accented_username_for;
pub use username::username_for;

/// Makes a type a string in JSON, by its `FromStr` and `Display`. `$schema` is its name in the API's description,
/// which generated clients use. The schema also has the given `format` and example.
macro_rules! text_input {
    ($name:ident, $schema:literal, $format:literal, $example:literal) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                text.parse().map_err(|error| serde::de::Error::custom(format_args!("{text:.200?}: {error}")))
            }
        }

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $schema.into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "format": $format, "examples": [$example] })
            }
        }
    };
}

pub(crate) use text_input;
