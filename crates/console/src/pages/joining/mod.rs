//! The pages by which people join a domain: invitations, and the spreadsheet of people.
//!
//! Their forms are written by hand, and replace the generated ones at the addresses of their operations.

mod invitation_deletion;
mod invitation_form;
mod invitation_list;
mod invitation_renewal;
mod invitation_slips;
mod sheet_consequences;
mod sheet_form;
mod sheet_preview;

use actix_web::http::StatusCode;
use stentor_admin::operations::people::invitation_list::RevokeInvitation;
use stentor_admin::operations::people::{invitation_links, invitations, sheet};
use stentor_admin::{ControlError, Operation, OperationEntry, OperationResult};

pub(super) use invitation_list::{invitation_list, invited_table};
pub(super) use sheet_form::spreadsheet;

use crate::forms::FormOutcome;
use crate::layout::{error_page, error_status};
use crate::request::{ConsoleRequest, FormValues};
use crate::view::{ConsolePage, PageLink, address};
use invitation_renewal::RENEW_FIELD;

const INVITE: &str = invitations::InvitePerson::METADATA.name;
const REVOKE: &str = RevokeInvitation::METADATA.name;
const LINKS: &str = invitation_links::ListInvitationLinks::METADATA.name;
const IMPORT: &str = sheet::ImportSheet::METADATA.name;

/// The page with the form of an operation. `None` if its form is generated. Without `may_run`, it discloses nothing.
pub(crate) async fn show_form(
    request: &ConsoleRequest,
    entry: &OperationEntry,
    may_run: bool,
) -> OperationResult<Option<ConsolePage>> {
    Ok(match entry.metadata.name {
        INVITE if request.query.contains(RENEW_FIELD) => {
            Some(invitation_renewal::page(request, &request.query, None))
        }
        INVITE => Some(invitation_form::page(request, &request.query, None).await?),
        REVOKE => invitation_deletion::page(request),
        LINKS => Some(invitation_slips::page(request, may_run).await?),
        IMPORT => Some(spreadsheet(request).await),
        _ => None,
    })
}

/// Handles the form of an operation. `None` if its form is generated.
pub(crate) async fn submit_form(
    request: &ConsoleRequest,
    entry: &OperationEntry,
    values: &FormValues,
) -> Option<FormOutcome> {
    let result = match entry.metadata.name {
        INVITE if values.contains(RENEW_FIELD) => Ok(invitation_renewal::submit(request, values).await),
        INVITE => invitation_form::submit(request, values).await,
        IMPORT => Ok(sheet_form::submit(request, values).await),
        _ => return None,
    };
    let (status, page) =
        result.unwrap_or_else(|error| (error_status(&error), error_page(super::INVITATIONS, &error)));
    Some(FormOutcome::Page(status, Box::new(page)))
}

/// A page, with the status of its response.
type FormResponse = (StatusCode, ConsolePage);

/// The domains that the person may choose, and the chosen one.
struct DomainChoice {
    all: Vec<String>,
    chosen: String,
}

impl DomainChoice {
    async fn load(request: &ConsoleRequest, values: &FormValues) -> Self {
        let mut all = request.domains().await;
        let named = values.get("host").trim();
        if !named.is_empty() && !all.iter().any(|domain| domain == named) {
            all.push(named.to_owned());
        }
        let chosen =
            if named.is_empty() { all.first().cloned().unwrap_or_default() } else { named.to_owned() };
        Self { all, chosen }
    }
}

/// The button that leads to the printable invitations of a domain. `None` if the person may not see them.
fn slips_link(request: &ConsoleRequest, host: &str) -> Option<PageLink> {
    let href = address(&format!("/console/do/{LINKS}"), &[("host", host)]);
    request
        .may_call(&invitation_links::ListInvitationLinks::METADATA)
        .then(|| PageLink::new("Print invitations", href))
}

/// Reads the field `days`. An empty one has this default.
fn parse_days(values: &FormValues, default: u16) -> OperationResult<u16> {
    match values.get("days").trim() {
        "" => Ok(default),
        text => text.parse().map_err(|_| {
            ControlError::bad_request(format!("enter a number of days from 1 to {}", invitations::DAYS_MAX))
        }),
    }
}
