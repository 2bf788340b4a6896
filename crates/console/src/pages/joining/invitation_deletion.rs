//! The question before an invitation in the list is deleted.

use askama::Template;

use crate::pages::INVITATIONS;
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, PageLink};

/// The parameter with the words by which the list has shown the invitation.
pub(super) const LABEL_PARAMETER: &str = "_for";

#[derive(Template)]
#[template(path = "invitation_deletion.html")]
struct InvitationDeletionForm {
    csrf_token: String,
    id: String,
    label: String,
}

/// The page for a button of the list. `None` if the address has not come from there.
pub(super) fn page(request: &ConsoleRequest) -> Option<ConsolePage> {
    let label = request.parameter(LABEL_PARAMETER).to_owned();
    if label.is_empty() {
        return None;
    }
    let mut page = ConsolePage::new(INVITATIONS, "Delete an invitation");
    page.back = Some(PageLink::new("Invitations", INVITATIONS));
    let id = request.parameter("id").to_owned();
    page.add(InvitationDeletionForm { csrf_token: request.csrf_token.clone(), id, label });
    Some(page)
}
