//! `stentor invite`

use clap::Args;
use stentor_xmpp::BareJid;

use super::accounts::unexpected;
use super::arguments::{account, domain};
use super::output::{Failure, Output};
use crate::control::{ControlClient, ControlRequest, ControlResponse, InvitationOrder};
use crate::operations;

/// `stentor invite`
#[derive(Debug, Args)]
pub struct InviteArguments {
    /// The inviting account, which becomes the guest's first contact [default: none]
    #[arg(value_parser = account)]
    pub contact: Option<BareJid>,
    /// The domain of the new account [default: that of the inviting account, else the first]
    #[arg(long, value_parser = domain)]
    pub host: Option<String>,
    /// The name of the new account, which is reserved until then [default: the guest chooses]
    #[arg(long)]
    pub name: Option<String>,
    /// Days until the invitation expires
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..=365))]
    pub days: u16,
}

pub(super) fn run(
    invite: InviteArguments,
    client: &mut ControlClient,
    output: &Output,
) -> Result<(), Failure> {
    let InviteArguments { contact, host, name, days } = invite;
    match client.ask(&ControlRequest::Invite(InvitationOrder { host, name, contact, days }))? {
        ControlResponse::Invitation(invitation) => output.print(&invitation, |invitation| {
            let link = invitation.url.as_ref().unwrap_or(&invitation.uri);
            let mut lines = operations::qr_lines(link);
            lines.push(link.clone());
            lines.push(format!("valid for one account, and for {} days", invitation.days));
            lines
        }),
        other => Err(unexpected(&other)),
    }
}
