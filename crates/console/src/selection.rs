//! Selecting accounts in a list, and passing them to the form of an operation.
//!
//! A list sends `_account` for each ticked row, and `_all` with its search. The form then gets the addresses themselves, so it
//! changes exactly the accounts that it has shown.

use stentor_admin::limits::SELECTED_ACCOUNTS_MAX;
use stentor_admin::operations::people::{group_moves, user_selection, user_trash};
use stentor_admin::{
    ControlError, InputField, Operation, OperationEntry, OperationMetadata, OperationResult,
};

use crate::request::{ConsoleRequest, FormValues, parse_optional};
use crate::view::PageLink;

/// The field that marks a form whose subject was chosen on another page.
pub(crate) const CHOSEN_FIELD: &str = "_chosen";

/// The value of the parameter `state` that limits the list of accounts to the disabled ones.
pub(crate) const DISABLED_STATE: &str = "disabled";

/// The controls above a list whose rows can be ticked.
pub(crate) struct SelectionBar {
    /// The label of the box that selects the accounts of all pages.
    pub all_label: String,
    pub hidden: Vec<(&'static str, String)>,
    /// Each leads to the form of an operation.
    pub buttons: Vec<PageLink>,
}

impl SelectionBar {
    /// The controls for the list that `request` shows. `None` if the person may call none of the operations.
    pub(crate) fn new(
        request: &ConsoleRequest,
        all_label: String,
        operations: &[(&str, &OperationMetadata)],
    ) -> Option<Self> {
        let mut buttons = Vec::new();
        for (label, metadata) in operations {
            let Some(button) = request.action(label, metadata, &[]) else { continue };
            buttons.push(PageLink { href: format!("/console/do/{}", metadata.name), ..button });
        }
        if buttons.is_empty() {
            return None;
        }
        let mut hidden = vec![(CHOSEN_FIELD, "yes".to_owned()), ("_back", request.url_with(&[]))];
        for (name, parameter) in [
            ("_search", "q"),
            ("_group", "group"),
            ("_host", "domain"),
            ("_state", "state"),
            ("_since", "since"),
            ("_before", "before"),
        ] {
            hidden.push((name, request.parameter(parameter).to_owned()));
        }
        Some(Self { all_label, hidden, buttons })
    }
}

/// The values of a link that passes one account to an operation that takes several.
pub(crate) fn one_account(jid: &str) -> [(&str, &str); 2] {
    [(CHOSEN_FIELD, "yes"), ("_account", jid)]
}

/// The field in which an operation takes several accounts.
pub(crate) fn accounts_field(entry: &OperationEntry) -> Option<InputField> {
    entry.fields().into_iter().find(|field| field.is_list && field.format == "account")
}

/// The values with which a form starts: those of its address, and the selected accounts.
pub(crate) async fn initial_values(
    request: &ConsoleRequest,
    entry: &OperationEntry,
) -> OperationResult<FormValues> {
    let mut values = request.query.clone();
    let Some(field) = accounts_field(entry) else { return Ok(values) };
    if !values.contains(CHOSEN_FIELD) {
        return Ok(values);
    }
    let mut accounts = if !values.contains("_all") {
        Vec::new()
    } else if entry.metadata.name == user_trash::RestoreUsers::METADATA.name {
        deleted_accounts(request).await?
    } else {
        let input = user_selection::SelectUsers {
            search: parse_optional("search", values.get("_search"))?,
            group: parse_optional("group", values.get("_group"))?,
            host: parse_optional("host", values.get("_host"))?,
            disabled: values.get("_state") == DISABLED_STATE,
            created_since: parse_optional("created_since", values.get("_since"))?,
            created_before: parse_optional("created_before", values.get("_before"))?,
            among: Vec::new(),
        };
        request.call(&input).await?.accounts
    };
    // Ticks from an earlier search count too.
    for ticked in values.all("_account").lines() {
        if !accounts.iter().any(|account| account == ticked) {
            accounts.push(ticked.to_owned());
        }
    }
    let first = accounts.first();
    let first = first
        .ok_or_else(|| ControlError::bad_request("no account is selected; go back, and tick at least one"))?;
    values.0.extend(request.host_of(first).map(|domain| ("_domain".to_owned(), domain)));
    values.0.push((field.name, accounts.join("\n")));
    if entry.metadata.name == group_moves::MoveGroupMembers::METADATA.name {
        values.0.push(("from".to_owned(), request.parameter("_group").to_owned()));
    }
    Ok(values)
}

/// All deleted accounts that match the search.
async fn deleted_accounts(request: &ConsoleRequest) -> OperationResult<Vec<String>> {
    let mut input = user_trash::ListDeletedUsers {
        search: parse_optional("search", request.parameter("_search"))?,
        host: parse_optional("host", request.parameter("_host"))?,
        limit: None,
        after: None,
    };
    let mut accounts = Vec::new();
    loop {
        let page = request.call(&input).await?;
        accounts.extend(page.entries.into_iter().map(|account| account.jid));
        if accounts.len() > SELECTED_ACCOUNTS_MAX {
            return Err(ControlError::refused(format!(
                "more than {SELECTED_ACCOUNTS_MAX} accounts match; search for a longer text"
            )));
        }
        input.after = page.position.next;
        if input.after.is_none() {
            return Ok(accounts);
        }
    }
}
