//! The form that gives a person from a spreadsheet a new link.

use actix_web::http::StatusCode;
use askama::Template;
use stentor_admin::OperationResult;
use stentor_admin::operations::people::invitations::{self, InvitationDetails, InvitePerson};
use stentor_admin::operations::people::sheet;

use super::invitation_deletion::LABEL_PARAMETER;
use super::invitation_form::link_card;
use super::{FormResponse, parse_days, slips_link};
use crate::layout::error_status;
use crate::pages::INVITATIONS;
use crate::request::{ConsoleRequest, FormValues, parse_optional};
use crate::view::{ConsolePage, NoticeBox, PageLink};

/// The field that makes the form of an invitation one of a renewal.
pub(super) const RENEW_FIELD: &str = "renew";

#[derive(Template)]
#[template(path = "invitation_renewal.html")]
struct RenewalForm {
    notice: Option<NoticeBox>,
    hidden: Vec<(&'static str, String)>,
    label: String,
}

fn empty_page() -> ConsolePage {
    let back = Some(PageLink::new("Invitations", INVITATIONS));
    ConsolePage { back, ..ConsolePage::new(INVITATIONS, "Renew an invitation") }
}

/// The page with the form for the person in these values.
pub(super) fn page(request: &ConsoleRequest, values: &FormValues, notice: Option<NoticeBox>) -> ConsolePage {
    let mut hidden = Vec::from(
        ["host", "name", RENEW_FIELD, LABEL_PARAMETER].map(|name| (name, values.get(name).to_owned())),
    );
    hidden.push(("_proof", request.csrf_token.clone()));
    let mut page = empty_page();
    page.add(RenewalForm { notice, hidden, label: values.get(LABEL_PARAMETER).to_owned() });
    page
}

/// Renews the invitation, and shows its link. After an error, shows the form again.
pub(super) async fn submit(request: &ConsoleRequest, values: &FormValues) -> FormResponse {
    let invitation = match renew(request, values).await {
        Ok(invitation) => invitation,
        Err(error) => return (error_status(&error), page(request, values, Some(NoticeBox::error(&error)))),
    };
    let mut page = empty_page();
    page.intro = values.get(LABEL_PARAMETER).to_owned();
    page.set_actions([slips_link(request, values.get("host"))]);
    page.add(link_card(invitation, "You can also print it as a slip."));
    (StatusCode::OK, page)
}

async fn renew(request: &ConsoleRequest, values: &FormValues) -> OperationResult<InvitationDetails> {
    let input = InvitePerson {
        contact: None,
        host: parse_optional("host", values.get("host"))?,
        name: Some(values.get("name").to_owned()),
        groups: Vec::new(),
        days: parse_days(values, sheet::DEFAULT_DAYS)?,
        note: None,
        renew: true,
    };
    request.call(&input).await
}
