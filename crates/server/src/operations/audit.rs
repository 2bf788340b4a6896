//! A line in the log for each command by which an operator changes something, or reads private data. It has no
//! password, no token, and no value of a room's setting.

use crate::control::{
    ControlError, ControlRequest, ControlResponse, DeviceAction, DomainAction, PeerAction, RoomAction,
};

/// A command for the log.
#[derive(Debug)]
pub(super) struct Audited {
    /// As it is typed.
    command: &'static str,
    account: Option<String>,
    room: Option<String>,
    detail: Option<String>,
}

impl Audited {
    /// `None` if the request only shows the server's state, or has a line of its own.
    pub(super) fn of(request: &ControlRequest) -> Option<Self> {
        use ControlRequest as R;
        let (command, account, detail) = match request {
            R::DomainAdd(order) => ("domain add", None, Some(order.domains.join(", "))),
            R::Domain { domain, action } => {
                let command = match action {
                    DomainAction::Close => "domain close",
                    DomainAction::Open => "domain open",
                    DomainAction::Remove { .. } => "domain remove",
                };
                (command, None, Some(domain.clone()))
            }
            R::UserAdd { jid, .. } => ("user add", Some(jid.to_string()), None),
            R::UserPasswd { jid, .. } => ("user passwd", Some(jid.to_string()), None),
            R::UserDisable { jid, .. } => ("user disable", Some(jid.to_string()), None),
            R::UserEnable { jid } => ("user enable", Some(jid.to_string()), None),
            R::UserRemove { jid } => ("user remove", Some(jid.to_string()), None),
            R::UserBefriend { jid, contact } => {
                ("user befriend", Some(jid.to_string()), Some(contact.to_string()))
            }
            R::SessionKick { jid, .. } => ("session kick", Some(jid.to_string()), None),
            // Later pages belong to the same command.
            R::ArchiveRead { jid, after: 0 } => ("archive export", Some(jid.to_string()), None),
            R::ArchiveDelete { jid, before } => ("archive delete", Some(jid.to_string()), before.clone()),
            R::Device { jid, action: DeviceAction::Remove { id } } => {
                ("client remove", Some(jid.to_string()), Some(id.clone()))
            }
            R::Invite(order) => {
                ("invite", order.contact.as_ref().map(ToString::to_string), order.name.clone())
            }
            R::Room { room, action } => {
                let (command, account, detail) = of_room(action)?;
                return Some(Self { command, account, room: Some(room.to_string()), detail });
            }
            R::Backup { path } => ("backup", None, Some(path.display().to_string())),
            R::BackupStream => ("backup", None, Some("-".to_owned())),
            R::Peer { domain, action: PeerAction::Close } => ("s2s close", None, Some(domain.clone())),
            R::ClusterDrain => ("cluster drain", None, None),
            R::Shutdown { .. } => ("stop", None, None),
            _ => return None,
        };
        Some(Self { command, account, room: None, detail })
    }

    /// Logs the command with its result.
    pub(super) fn log(self, answer: &Result<ControlResponse, ControlError>) {
        let Self { command, account, room, detail } = self;
        let invitation = match answer {
            Ok(ControlResponse::Invitation(made)) => made.uri.rsplit_once("preauth=").map(|(_, rest)| rest),
            _ => None,
        };
        let invitation = invitation.and_then(stentor_net::invitation_label);
        match answer {
            Ok(_) => tracing::info!(command, account, room, detail, invitation, "the operator ran a command"),
            Err(error) => {
                tracing::info!(command, account, room, detail, %error, "a command of the operator failed")
            }
        }
    }
}

/// The command, the account and the detail of a change of a room.
fn of_room(action: &RoomAction) -> Option<(&'static str, Option<String>, Option<String>)> {
    Some(match action {
        RoomAction::Show => return None,
        RoomAction::Create { owner } => ("room create", Some(owner.to_string()), None),
        RoomAction::Destroy { .. } => ("room destroy", None, None),
        RoomAction::Affiliate { person, affiliation } => {
            ("room affiliate", Some(person.to_string()), Some(affiliation.clone()))
        }
        RoomAction::Configure { settings } => {
            let names: Vec<_> = settings.iter().map(|(name, _)| name.as_str()).collect();
            ("room config", None, Some(names.join(", ")))
        }
    })
}
