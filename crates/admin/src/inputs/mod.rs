//! The types of inputs. Each is checked in one place, whether it comes as an argument, as JSON or from a form.

mod addresses;
mod file;
mod password;
mod room_values;
mod time;

pub use addresses::{Account, Address, Domain, Group, Person, Room, Session};
pub use file::TextFile;
pub use password::Password;
pub use room_values::RoomValues;
pub use time::Time;

/// Makes a type a string in JSON, by its `FromStr` and `Display`. The schema has this `format` and example.
macro_rules! text_input {
    ($name:ident, $format:literal, $example:literal) => {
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
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "format": $format, "examples": [$example] })
            }
        }
    };
}

pub(crate) use text_input;
