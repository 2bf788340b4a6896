//! An authenticated console request, as pages see it.

use serde::de::DeserializeOwned;
use serde_json::Value;
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::INPUT_BYTES_MAX;
use stentor_admin::operations::domains::hosted;
use stentor_admin::{
    AdminContext, Caller, ControlError, ControlErrorKind, Operation, OperationEffect, OperationEntry,
    OperationMetadata, OperationResult, PasswordOrigin,
};

use crate::limits::{FIELDS_MAX, PAGE_ROWS};
use crate::pages::OptionalPart;
use crate::view::{ButtonStyle, PageLink, address};

/// The names and values of a query or a form.
#[derive(Clone, Default)]
pub(crate) struct FormValues(pub Vec<(String, String)>);

impl FormValues {
    /// Parses URL-encoded pairs. Fails if there are too many, or if they have more than `bytes_max` bytes together.
    pub(crate) fn parse(text: &[u8], bytes_max: usize) -> OperationResult<Self> {
        let pairs: Vec<_> = form_urlencoded::parse(text).take(FIELDS_MAX + 1).collect();
        if pairs.len() > FIELDS_MAX {
            return Err(ControlError::bad_request(format!(
                "the form has more than {FIELDS_MAX} fields; submit less data at once"
            )));
        }
        if pairs.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > bytes_max {
            return Err(too_large(bytes_max));
        }
        Ok(Self(pairs.into_iter().map(|(name, value)| (name.into_owned(), value.into_owned())).collect()))
    }

    /// The value with this name. It is empty if there is none.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().rfind(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// True if there is a value with this name, even an empty one.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|(key, _)| key == name)
    }

    /// All values with this name, one on each line.
    pub(crate) fn all(&self, name: &str) -> String {
        let values = self.0.iter().filter(|(key, value)| key == name && !value.is_empty());
        values.map(|(_, value)| value.as_str()).collect::<Vec<_>>().join("\n")
    }
}

pub(crate) fn too_large(bytes_max: usize) -> ControlError {
    ControlError::bad_request(format!("the form has more than {bytes_max} bytes; submit less data at once"))
}

/// Parses the text for an optional field of an operation's input. An empty text is `None`. An invalid one gets the
/// error that the API gives for `field`.
///
/// A page checks the role before it parses, as [`AdminContext::dispatch`] does.
pub(crate) fn parse_optional<T: DeserializeOwned>(field: &str, text: &str) -> OperationResult<Option<T>> {
    if text.is_empty() {
        return Ok(None);
    }
    serde_json::from_value(Value::from(text))
        .map_err(|error| ControlError::bad_request(error).with_field(field))
}

/// Parses the text for a required field of an operation's input. The error of an empty or invalid text names `field`.
pub(crate) fn parse_required<T: DeserializeOwned>(field: &str, text: &str) -> OperationResult<T> {
    parse_optional(field, text)?
        .ok_or_else(|| ControlError::bad_request("a value is needed").with_field(field))
}

/// The fuzz target: a parsed form is within the limits, and survives a round trip.
pub fn fuzz(bytes: &[u8]) {
    let Ok(FormValues(pairs)) = FormValues::parse(bytes, INPUT_BYTES_MAX) else { return };
    assert!(pairs.len() <= FIELDS_MAX);
    let again = form_urlencoded::Serializer::new(String::new()).extend_pairs(&pairs).finish();
    assert_eq!(FormValues::parse(again.as_bytes(), INPUT_BYTES_MAX).map(|values| values.0), Ok(pairs));
}

#[derive(Clone)]
pub(crate) struct ConsoleRequest {
    context: AdminContext,
    pub caller: Caller,
    /// The CSRF token, by which a form proves that it comes from a page of this login.
    pub csrf_token: String,
    pub path: String,
    pub query: FormValues,
}

impl ConsoleRequest {
    /// Creates a request. The context stays private, so that pages can only call operations.
    pub(crate) fn new(
        context: AdminContext,
        caller: Caller,
        csrf_token: String,
        path: &str,
        query: &str,
    ) -> OperationResult<Self> {
        let query = FormValues::parse(query.as_bytes(), INPUT_BYTES_MAX)?;
        Ok(Self { context, caller, csrf_token, path: path.to_owned(), query })
    }

    /// Calls an operation by its name, with the rights of the person. Pages use [`Self::call`].
    pub(crate) async fn dispatch(&self, name: &str, input: Value) -> OperationResult<Value> {
        self.context.dispatch(&self.caller, name, input).await
    }

    /// Calls an operation by its type, with the rights of the person.
    pub(crate) async fn call<O: Operation>(&self, operation: &O) -> OperationResult<O::Output> {
        let input = serde_json::to_value(operation).map_err(ControlError::unexpected)?;
        let output = self.dispatch(O::METADATA.name, input).await?;
        serde_json::from_value(output).map_err(ControlError::unexpected)
    }

    /// Turns the values of a form into the input of its operation. Names without a domain get `domain`.
    pub(crate) async fn parse_form(
        &self,
        entry: &OperationEntry,
        domain: &str,
        values: &FormValues,
    ) -> OperationResult<Value> {
        // Browsers send each end of a line as CR LF.
        let texts: Vec<_> =
            values.0.iter().map(|(name, text)| (name.clone(), text.replace("\r\n", "\n"))).collect();
        let mut input = entry.parse_form(&texts)?;
        self.context.complete_addresses(&self.caller, entry, domain, &mut input).await?;
        Ok(input)
    }

    /// The first page of the domains that the person may see, the first host first.
    pub(crate) async fn domains(&self) -> Vec<String> {
        let list = self.call(&hosted::ListDomains { after: None }).await;
        let mut domains: Vec<_> =
            list.into_iter().flat_map(|list| list.entries).map(|entry| entry.domain).collect();
        let first = self.context.first_host();
        domains.sort_by_key(|domain| *domain != first);
        // A page can be about a domain that the first page lacks.
        let own = self.caller.domain.as_deref();
        let named =
            ["domain", "host"].map(|name| self.parameter(name)).into_iter().find(|value| !value.is_empty());
        if own.is_none()
            && let Some(named) = named
            && !domains.iter().any(|known| known == named)
        {
            domains.extend(self.context.host_of(named));
        }
        domains
    }

    /// The domain in the page's address, or else the first of these.
    pub(crate) fn selected_domain<'a>(&'a self, domains: &'a [String]) -> &'a str {
        Some(self.parameter("domain"))
            .filter(|domain| !domain.is_empty())
            .or(domains.first().map(String::as_str))
            .unwrap_or_default()
    }

    /// The host to which the domain of an address belongs.
    pub(crate) fn host_of(&self, address: &str) -> Option<String> {
        self.context.host_of(address.split('/').next()?.split_once('@')?.1)
    }

    /// True if this domain has the rooms of a host.
    pub(crate) fn is_room_service(&self, domain: &str) -> bool {
        self.context.hosts().is_room_service(domain)
    }

    /// The host to which a domain belongs, such as that of its rooms.
    pub(crate) fn host_of_domain(&self, domain: &str) -> Option<String> {
        self.context.host_of(domain)
    }

    /// True if this is a host whose accounts the person may see.
    pub(crate) fn may_see_accounts_of(&self, domain: &str) -> bool {
        self.context.hosts().get(domain).is_some()
            && self.caller.domain.as_deref().is_none_or(|own| own == domain)
    }

    /// True if the settings have this part of the server.
    pub(crate) fn is_configured(&self, part: OptionalPart) -> bool {
        let config = self.context.config();
        match part {
            OptionalPart::Components => !config.components.secrets.is_empty(),
            OptionalPart::Federation => self.context.federation.is_some(),
            OptionalPart::Ldap => self.context.has_ldap(),
            OptionalPart::Scripts => !config.scripts.is_empty(),
            OptionalPart::Webhooks => !config.webhooks.is_empty(),
        }
    }

    /// True if the person's role and the format level allow the operation.
    pub(crate) fn is_available(&self, metadata: &OperationMetadata) -> bool {
        let level = self.context.administration.level();
        self.may_call(metadata) && metadata.waits_for.is_none_or(|change| level.allows(change))
    }

    /// The days for which a deletion can be undone. Zero if it erases at once.
    pub(crate) fn undo_delete_days(&self) -> u64 {
        self.context.undo_delete_days()
    }

    /// True if this server keeps the password of an account, and no login provider does.
    pub(crate) fn keeps_password_of(&self, account: &str) -> bool {
        self.host_of(account).is_some_and(|host| self.context.require_no_provider(&host).is_ok())
    }

    /// The public base URL of an account's domain.
    pub(crate) fn public_url(&self, account: &str) -> String {
        self.context.config().web.url(&self.host_of(account).unwrap_or_default())
    }

    /// The minimum length of a new password, in characters.
    pub(crate) fn password_length_min(&self) -> usize {
        self.context.administration.password_length_min(PasswordOrigin::Page)
    }

    /// Refuses a new password that is too short.
    pub(crate) fn check_password_length(&self, password: &str) -> OperationResult<()> {
        self.context
            .administration
            .check_password_length(password, PasswordOrigin::Page)
            .map_err(ControlError::refused)
    }

    /// A parameter of the page's address, without spaces around it.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        self.query.get(name).trim()
    }

    /// True if the person's role and domain allow the operation, for at least some input.
    pub(crate) fn may_call(&self, metadata: &OperationMetadata) -> bool {
        self.caller.is_offered(metadata)
    }

    /// True if the person has all the rights of this account, and so may change it.
    pub(crate) async fn has_rights_over(&self, account: &AccountJid) -> OperationResult<bool> {
        match self.context.require_rights_over(&self.caller, account).await {
            Ok(()) => Ok(true),
            Err(error) if error.kind == ControlErrorKind::Forbidden => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// A button for the form of an operation, with these values filled in. The form leads back to this page. `None` if
    /// the person may not use it.
    pub(crate) fn action(
        &self,
        label: &str,
        metadata: &OperationMetadata,
        values: &[(&str, &str)],
    ) -> Option<PageLink> {
        if !self.may_call(metadata) {
            return None;
        }
        let here = self.url_with(&[]);
        let href =
            address(&format!("/console/do/{}", metadata.name), &[values, &[("_back", &here)]].concat());
        let is_dangerous = matches!(metadata.effect, OperationEffect::Destroys | OperationEffect::Stops);
        Some(PageLink {
            weight: if is_dangerous { ButtonStyle::Dangerous } else { ButtonStyle::Normal },
            ..PageLink::new(label, href)
        })
    }

    /// The address of this page, with some parameters changed.
    pub(crate) fn url_with(&self, changes: &[(&str, &str)]) -> String {
        let kept = self.query.0.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let query: Vec<_> =
            kept.map(|(name, value)| (&**name, &**value)).chain(changes.iter().copied()).collect();
        address(&self.path, &query)
    }

    /// The links below a page of a list. `next` is the start of the next page, if there is one.
    pub(crate) fn paging_links(&self, next: Option<&str>) -> Vec<PageLink> {
        let first = (!self.parameter("after").is_empty()).then_some(("First page", ""));
        let links = first.into_iter().chain(next.map(|next| ("Next page", next)));
        links.map(|(label, after)| PageLink::new(label, self.url_with(&[("after", after)]))).collect()
    }

    /// The requested page of a whole list, and the links below it. `key` identifies an entry.
    pub(crate) fn page_of<'a, T>(&self, all: &'a [T], key: impl Fn(&T) -> &str) -> (&'a [T], Vec<PageLink>) {
        let first = all.iter().position(|entry| key(entry) == self.parameter("after")).map_or(0, |at| at + 1);
        let rest = all.get(first..).unwrap_or_default();
        let (shown, further) = rest.split_at(rest.len().min(PAGE_ROWS));
        let last = if further.is_empty() { None } else { shown.last() };
        (shown, self.paging_links(last.map(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_text_is_a_missing_field() {
        assert_eq!(parse_optional::<AccountJid>("after", ""), Ok(None));
        let expected = ControlError::bad_request("a value is needed").with_field("jid");
        assert_eq!(parse_required::<AccountJid>("jid", ""), Err(expected));
    }

    #[test]
    fn invalid_text_is_refused_with_the_name_of_its_field() {
        let expected =
            ControlError::bad_request("\"example.org\": write an account as name@domain").with_field("after");
        assert_eq!(parse_optional::<AccountJid>("after", "example.org"), Err(expected));
    }

    #[test]
    fn form_is_read_up_to_each_limit() {
        let is_read = |form: &str, bytes_max| FormValues::parse(form.as_bytes(), bytes_max).is_ok();
        assert!(
            is_read(&"a&".repeat(FIELDS_MAX), usize::MAX)
                && !is_read(&"a&".repeat(FIELDS_MAX + 1), usize::MAX)
        );
        assert!(is_read("a=%22%22", 3) && !is_read("a=\"\"\"", 3));
    }
}
