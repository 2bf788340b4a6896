//! Requests about the invitations of a host (XEP-0401). Times are in milliseconds since 1970 UTC.

use super::{ChildElements, FlagAttribute};
use stentor_xml::Element;

elements! { "urn:stentor:invitations:1";
    /// An operator creates an invitation. One with the same token, name, contact and end is replaced.
    CreateInvitation = "make" -> () {
        token: String,
        ends: u64,
        name: Option<String>,
        contact: Option<String>,
        groups: Option<String>,
        /// A text that all names which look like `name` share (UTS 39).
        skeleton: Option<String>,
        /// The person's name.
        full_name: Option<String> = "full-name",
        note: Option<String>,
        /// True if the host stores the token, so that the link can be printed again.
        keeps_token: bool = FlagAttribute("keep", "1"),
        /// The id of an invitation for the same name, which is removed in the same write.
        replaces: Option<String>,
    }
    /// An account invites somebody. If the host stores the invitation, it sends the client this response.
    UserInvite = "invite" { token: String, ends: u64, answer: Option<Element> = ChildElements }
    /// Asks for a valid invitation.
    GetInvitation = "show" -> InvitationDetails { token: String }
    /// A session is about to create an account with this name, with an invitation or without.
    ClaimInvitation = "claim" -> Option<InvitationDetails> { token: Option<String>, name: Option<String> }
    /// The account was not created, so the invitation is free again.
    ReleaseInvitation = "release" -> () { token: String }
    /// The account exists, so the invitation is used up.
    RedeemInvitation = "use" -> () { token: String }
    /// Removes the invitations in the name of this account, and those that reserve the localpart `name`.
    RevokeInvitations = "revoke" -> () { contact: String, name: Option<String> }
    /// An invitation: the localpart that it reserves, the guest's first contact, and groups with spaces between them.
    /// A group is its id. From format level 3, a slash and the version that created it follow.
    InvitationDetails = "invitation" {
        name: Option<Box<str>>,
        contact: Option<Box<str>>,
        groups: Option<Box<str>>,
        /// The person's name, which the account gets.
        full_name: Option<Box<str>> = "full-name",
    }
    /// From an account to its host: it was removed.
    AccountRemovalNotice = "removed" {}
    /// From an account to its host: its generation has ended.
    GenerationEndNotice = "ended" {}
    /// From an account to its host, or the reverse: the sender has used up or refused this token.
    InvitationEndNotice = "invalid" { token: String }
}

one_of! {
    /// A request about invitations.
    pub InvitationRequest: CreateInvitation, UserInvite, GetInvitation, ClaimInvitation, ReleaseInvitation, RedeemInvitation, RevokeInvitations
}
