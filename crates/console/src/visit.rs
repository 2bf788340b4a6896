//! A request of somebody who is logged in, as pages see it.

use serde::de::DeserializeOwned;
use serde_json::Value;
use stentor_admin::{Answer, Caller, Context, ControlError, Effect, Entry};

use crate::view::{Link, Weight, address};

/// The names and values of a query or a form.
#[derive(Clone, Default)]
pub(crate) struct Values(pub Vec<(String, String)>);

impl Values {
    pub(crate) fn parse(text: &[u8]) -> Self {
        Self(form_urlencoded::parse(text).into_owned().collect())
    }

    /// The value with this name. It is empty if there is none.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().rfind(|(key, _)| key == name).map_or("", |(_, value)| value)
    }
}

#[derive(Clone)]
pub(crate) struct Visit {
    context: Context,
    pub caller: Caller,
    /// The value by which a form shows that it comes from a page of this login.
    pub proof: String,
    pub path: String,
    pub query: Values,
}

impl Visit {
    /// The context stays private, so that pages can only call operations.
    pub(crate) fn new(context: Context, caller: Caller, proof: String, path: &str, query: &str) -> Self {
        Self { context, caller, proof, path: path.to_owned(), query: Values::parse(query.as_bytes()) }
    }

    /// Calls an operation with the rights of the person.
    pub(crate) async fn dispatch(&self, name: &str, input: Value) -> Answer<Value> {
        self.context.dispatch(&self.caller, name, input).await
    }

    /// The same for a page. Keys with an empty text are left out of the input.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, name: &str, mut input: Value) -> Answer<T> {
        input.as_object_mut().into_iter().for_each(|input| input.retain(|_, value| value != ""));
        serde_json::from_value(self.dispatch(name, input).await?).map_err(ControlError::fault)
    }

    /// A parameter of the page's address, without spaces around it.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        self.query.get(name).trim()
    }

    /// True if the person's role allows the operation.
    pub(crate) fn may(&self, name: &str) -> bool {
        Entry::named(name).is_ok_and(|entry| self.caller.may_call(&entry.about))
    }

    /// A button for the form of an operation, with these values filled in. The form leads back to this page. `None` if
    /// the person may not use it.
    pub(crate) fn action(&self, label: &str, name: &str, values: &[(&str, &str)]) -> Option<Link> {
        let about = &Entry::named(name).ok().filter(|_| self.may(name))?.about;
        let here = self.here_with(&[]);
        let href = address(&format!("/console/do/{name}"), &[values, &[("_back", &here)]].concat());
        let is_dangerous = matches!(about.effect, Effect::Destroys | Effect::Stops);
        Some(Link {
            weight: if is_dangerous { Weight::Dangerous } else { Weight::Usual },
            ..Link::new(label, href)
        })
    }

    /// The address of this page, with some parameters changed.
    pub(crate) fn here_with(&self, changes: &[(&str, &str)]) -> String {
        let kept = self.query.0.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let query: Vec<_> =
            kept.map(|(name, value)| (&**name, &**value)).chain(changes.iter().copied()).collect();
        address(&self.path, &query)
    }

    /// The links below a page of a list. `next` is the start of the next page, if there is one.
    pub(crate) fn pages(&self, next: Option<&str>) -> Vec<Link> {
        let first = (!self.parameter("after").is_empty()).then_some(("First page", ""));
        let links = first.into_iter().chain(next.map(|next| ("Next page", next)));
        links.map(|(label, after)| Link::new(label, self.here_with(&[("after", after)]))).collect()
    }
}
