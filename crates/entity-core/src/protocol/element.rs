//! Writes and reads internal elements. A type declares the location of each field, and gets a writer and a reader.

use crate::account_model::DisableCause;
use crate::node_model::notification::NotificationOutcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stentor_engine::{Effects, EntityEvent, EntityKey, LogId};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, FullJid, IqType, Jid, MessageType, Stanza};

/// A value that is sent as a child of a stanza.
pub trait InternalElement: Sized {
    /// The namespace of its element.
    const NAMESPACE: &str;
    /// The name of its element.
    const NAME: &str;

    /// Adds its attributes and content to the element.
    fn write(&self, element: ElementBuilder) -> ElementBuilder;

    /// Reads the value from the element's attributes and content. `None` if something is missing.
    fn read(element: ElementRef<'_>) -> Option<Self>;

    /// Builds the element for this value.
    fn to_element(&self) -> Element {
        self.write(ElementBuilder::new(Self::NAME, Self::NAMESPACE)).build()
    }

    /// Builds an IQ request that carries this value.
    fn to_iq(&self) -> Stanza {
        Stanza::iq(IqType::Set, Self::NAME).with(&self.to_element())
    }

    /// Builds a message that carries this value.
    fn to_message(&self, from: &BareJid, to: &BareJid) -> Stanza {
        let stanza = Stanza::message(MessageType::Normal).with_from(from.to_jid()).with_to(to.to_jid());
        stanza.with(&self.to_element())
    }

    /// Builds an IQ request with this value to an entity, in the name of that entity's domain.
    fn to_command(&self, to: &BareJid) -> Stanza {
        self.to_iq().with_from(to.to_domain()).with_to(to.to_jid())
    }

    /// Sends this value to an entity as an IQ request, in the name of that entity's domain. It may be lost.
    fn send(&self, to: EntityKey, effects: &mut Effects) {
        let command = self.to_command(to.jid());
        effects.send(to, EntityEvent::Relay(command));
    }

    /// The value of an element, if that has this name.
    fn from_element(element: ElementRef<'_>) -> Option<Self> {
        element.is(Self::NAME, Self::NAMESPACE).then(|| Self::read(element))?
    }

    /// True if a stanza carries such an element.
    fn is_in(stanza: &Stanza) -> bool {
        stanza.has_child(Self::NAME, Self::NAMESPACE)
    }

    /// The value in a stanza.
    fn from_stanza(stanza: &Stanza) -> Option<Self> {
        Self::read(stanza.child(Self::NAME, Self::NAMESPACE)?.root())
    }

    /// Removes all such elements from a stanza.
    fn remove_from(stanza: &mut Stanza) {
        stanza.remove(|child| child.is(Self::NAME, Self::NAMESPACE));
    }
}

/// A request to which an entity responds.
pub trait InternalRequest: InternalElement {
    /// The payload of the result.
    type Response: IqPayload;
}

/// The payload of an IQ: an element, one of several, or nothing.
pub trait IqPayload: Sized {
    /// `None` if the payload is something else.
    fn decode(payload: Option<&Element>) -> Option<Self>;
}

impl IqPayload for () {
    fn decode(_: Option<&Element>) -> Option<Self> {
        Some(())
    }
}

impl<T: InternalElement> IqPayload for T {
    fn decode(payload: Option<&Element>) -> Option<Self> {
        T::from_element(payload?.root())
    }
}

impl<T: InternalElement> IqPayload for Option<T> {
    fn decode(payload: Option<&Element>) -> Option<Self> {
        Some(T::decode(payload))
    }
}

/// The location of a field in its element. A string is the name of an attribute.
pub(super) trait FieldCodec<T> {
    fn put(self, value: &T, element: ElementBuilder) -> ElementBuilder;
    fn get(self, element: ElementRef<'_>) -> Option<T>;
}

/// A value that an attribute or a text can hold.
pub(super) trait TextValue: Sized {
    fn text(&self) -> String;
    fn of(text: &str) -> Option<Self>;
}

macro_rules! values {
    ($($type:ty: $text:expr, $of:expr;)*) => {$(
        impl TextValue for $type {
            fn text(&self) -> String {
                ($text)(self)
            }

            fn of(text: &str) -> Option<Self> {
                ($of)(text)
            }
        }
    )*};
}

values! {
    String: Self::clone, |text: &str| Some(text.into());
    Box<str>: Self::to_string, |text: &str| Some(text.into());
    u64: Self::to_string, |text: &str| text.parse().ok();
    u16: Self::to_string, |text: &str| text.parse().ok();
    bool: |is: &Self| u8::from(*is).to_string(), |text| Some(text == "1");
    LogId: |id: &Self| id.0.to_string(), |text: &str| text.parse().ok().map(Self);
    DisableCause: |cause: &Self| cause.name().to_owned(), Self::from_name;
    NotificationOutcome: |outcome: &Self| outcome.name().to_owned(), Self::from_name;
    Jid: Self::to_string, |text| Self::parse(text).ok();
    BareJid: Self::to_string, |text| Self::parse(text).ok();
    FullJid: Self::to_string, |text| Self::parse(text).ok();
}

/// Defines the codecs for the locations of fields, each with its writer and its reader.
macro_rules! field_codecs {
    ($($(#[$doc:meta])* $(struct $name:ident $(($($field:ty),*))?;)? [$($bounds:tt)*] $codec:ty => $type:ty {
        |$put:pat_param, $value:ident, $to:ident| $write:expr; |$get:pat_param, $from:ident| $read:expr;
    })*) => {$(
        $(#[$doc])* $(pub(super) struct $name $(($(pub $field),*))?;)?
        impl<$($bounds)*> FieldCodec<$type> for $codec {
            fn put(self, $value: &$type, $to: ElementBuilder) -> ElementBuilder {
                let $put = self;
                $write
            }

            fn get(self, $from: ElementRef<'_>) -> Option<$type> {
                let $get = self;
                $read
            }
        }
    )*};
}

field_codecs! {
    [T: TextValue] &str => T {
        |name, value, to| to.attr(name, value.text());
        |name, from| T::of(from.attribute(name)?);
    }
    [T: TextValue] &str => Option<T> {
        |name, value, to| match value {
            Some(value) => to.attr(name, value.text()),
            None => to,
        };
        |name, from| Some(from.attribute(name).and_then(T::of));
    }
    /// An attribute that is there with this value, or is missing.
    struct FlagAttribute(&'static str, &'static str);
    [] FlagAttribute => bool {
        |FlagAttribute(name, text), is_set, to| if *is_set { to.attr(name, text) } else { to };
        |FlagAttribute(name, _), from| Some(from.attribute(name).is_some());
    }
    /// The text of the element.
    struct TextContent;
    [] TextContent => String {
        |_, text, to| to.text(text);
        |_, from| Some(from.text());
    }
    /// The text of the element, as JSON.
    struct JsonContent;
    [T: Serialize + DeserializeOwned] JsonContent => T {
        |_, value, to| to.text(&escape_for_xml(json(value)));
        |_, from| serde_json::from_str(&from.text()).ok();
    }
    /// The text of the element, as JSON with sorted keys. `None` is no text.
    struct SortedJsonContent;
    [T: Serialize + DeserializeOwned] SortedJsonContent => Option<T> {
        |_, value, to| match value {
            Some(value) => JsonContent.put(&serde_json::json!(value), to),
            None => to,
        };
        |_, from| if from.text().is_empty() { Some(None) } else { JsonContent.get(from).map(Some) };
    }
    /// A child for each value.
    struct ChildElements;
    [T: InternalElement] ChildElements => Vec<T> {
        |_, all, to| all.iter().fold(to, |to, one| one.write(to.open(T::NAME, T::NAMESPACE)).close());
        |_, from| Some(from.children().filter_map(T::from_element).collect());
    }
    [] ChildElements => Option<Element> {
        |_, child, to| child.iter().map(Element::root).fold(to, ElementBuilder::child);
        |_, from| Some(from.children().next().map(ElementRef::to_element));
    }
    /// A child with this name and namespace for each value, which is its text.
    struct TextChildren(&'static str, &'static str);
    [T: TextValue] TextChildren => Vec<T> {
        |TextChildren(name, ns), all, to| all.iter().fold(to, |to, one| to.open(name, ns).text(&one.text()).close());
        |_, from| Some(from.children().filter_map(|child| T::of(&child.text())).collect());
    }
    /// A child with this name and namespace for each address, which is its attribute `jid`.
    struct JidChildren(&'static str, &'static str);
    [] JidChildren => Vec<FullJid> {
        |JidChildren(name, ns), all, to| {
            all.iter().fold(to, |to, jid| to.open(name, ns).attr("jid", jid.as_str()).close())
        };
        |_, from| Some(from.children().filter_map(|child| FullJid::of(child.attribute("jid")?)).collect());
    }
}

/// JSON leaves these two characters as they are, but XML does not allow them.
pub(crate) fn escape_for_xml(json: String) -> String {
    if json.is_ascii() { json } else { json.replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff") }
}

/// A value as JSON.
pub fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Declares the elements of a namespace: `Type = "name" -> Response { field: Type = codec }`. Without a codec, a field
/// is the attribute with its name. Attributes are written in the order of the fields, and must come before the content.
macro_rules! elements {
    (@codec $field:ident) => { stringify!($field) };
    (@codec $field:ident $codec:expr) => { $codec };
    ($namespace:expr; $($(#[$doc:meta])* $type:ident = $name:literal $(-> $response:ty)? {
        $($(#[$about:meta])* $field:ident: $of:ty $(= $codec:expr)?),* $(,)?
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        #[allow(missing_docs, reason = "the type's sentence explains the plain fields")]
        pub struct $type { $($(#[$about])* pub $field: $of),* }

        impl $crate::protocol::InternalElement for $type {
            const NAMESPACE: &str = $namespace;
            const NAME: &str = $name;

            fn write(&self, element: stentor_xml::ElementBuilder) -> stentor_xml::ElementBuilder {
                $(let element = super::FieldCodec::put(elements!(@codec $field $($codec)?), &self.$field, element);)*
                element
            }

            fn read(_element: stentor_xml::ElementRef<'_>) -> Option<Self> {
                Some(Self { $($field: super::FieldCodec::get(elements!(@codec $field $($codec)?), _element)?),* })
            }
        }

        $(impl $crate::protocol::InternalRequest for $type {
            type Response = $response;
        })?
    )*};
}

/// Encodes types as JSON, in elements with these names.
macro_rules! as_json {
    ($namespace:expr; $($type:ty = $name:literal $(-> $response:ty)?),* $(,)?) => {$(
        impl $crate::protocol::InternalElement for $type {
            const NAMESPACE: &str = $namespace;
            const NAME: &str = $name;

            fn write(&self, element: stentor_xml::ElementBuilder) -> stentor_xml::ElementBuilder {
                super::FieldCodec::put(super::JsonContent, self, element)
            }

            fn read(element: stentor_xml::ElementRef<'_>) -> Option<Self> {
                super::FieldCodec::get(super::JsonContent, element)
            }
        }

        $(impl $crate::protocol::InternalRequest for $type {
            type Response = $response;
        })?
    )*};
}

/// Declares a [`IqPayload`] that is one of several elements. Each variant has the name of its type.
macro_rules! one_of {
    ($(#[$doc:meta])* $visibility:vis $enum:ident: $($type:ident),*) => {
        $(#[$doc])*
        #[derive(Debug)]
        #[allow(missing_docs, dead_code, reason = "a variant is explained by its type, which may have no field")]
        #[allow(clippy::large_enum_variant, reason = "a value is matched right after it is decoded, and never stored")]
        $visibility enum $enum { $($type($type)),* }

        impl $crate::protocol::IqPayload for $enum {
            fn decode(payload: Option<&stentor_xml::Element>) -> Option<Self> {
                None$(.or_else(|| <$type>::decode(payload).map(Self::$type)))*
            }
        }
    };
}
