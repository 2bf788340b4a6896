//! XEP-0045 section 5: affiliations and roles, and who may change whose.

use serde::{Deserialize, Serialize};
use stentor_xmpp::Condition;

/// A lasting relation of a person to the room (5.2), lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Affiliation {
    /// Banned.
    Outcast,
    None,
    Member,
    Admin,
    Owner,
}

/// The privileges of an occupant during a visit (5.1), lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// Not in the room.
    None,
    Visitor,
    Participant,
    Moderator,
}

/// Somebody's affiliation and role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    pub affiliation: Affiliation,
    pub role: Role,
}

impl Affiliation {
    const ALL: [Self; 5] = [Self::Outcast, Self::None, Self::Member, Self::Admin, Self::Owner];

    /// Its name in XML.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Outcast => "outcast",
            Self::None => "none",
            Self::Member => "member",
            Self::Admin => "admin",
            Self::Owner => "owner",
        }
    }

    /// The value with this name in XML.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|affiliation| affiliation.name() == name)
    }

    /// The role of a person who enters (5.1.2).
    pub(crate) const fn first_role(self, is_moderated: bool) -> Role {
        match self {
            Self::Outcast => Role::None,
            Self::None if is_moderated => Role::Visitor,
            Self::None | Self::Member => Role::Participant,
            Self::Admin | Self::Owner => Role::Moderator,
        }
    }
}

impl Role {
    const ALL: [Self; 4] = [Self::None, Self::Visitor, Self::Participant, Self::Moderator];

    /// Its name in XML.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Visitor => "visitor",
            Self::Participant => "participant",
            Self::Moderator => "moderator",
        }
    }

    /// The value with this name in XML.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }
}

/// True if `actor` may change somebody's affiliation from `from` to `to` (5.2.1, 5.2.2). The caller must ensure that
/// a room keeps an owner, and that nobody bans themselves.
pub(crate) fn may_affiliate(actor: Affiliation, from: Affiliation, to: Affiliation) -> Result<(), Condition> {
    let highest = from.max(to);
    match actor {
        Affiliation::Owner => Ok(()),
        Affiliation::Admin if highest < Affiliation::Admin => Ok(()),
        // 9.1: an admin cannot ban an admin or an owner.
        Affiliation::Admin if to == Affiliation::Outcast => Err(Condition::NotAllowed),
        // 10.5, 10.8: only owners may change the lists of owners and admins.
        _ => Err(Condition::Forbidden),
    }
}

/// True if `actor` may change the role of `target` to `to` (5.1.1, 5.1.3).
pub(crate) fn may_give_role(actor: Standing, target: Standing, to: Role) -> Result<(), Condition> {
    let (is_admin, is_moderator) = (actor.affiliation >= Affiliation::Admin, actor.role == Role::Moderator);
    let is_protected = target.affiliation >= Affiliation::Admin;
    match to {
        _ if !is_admin && !is_moderator => Err(Condition::Forbidden),
        // 8.2: nobody can kick a person with a higher affiliation. 5.1.3: only admins can kick moderators.
        Role::None if target.affiliation > actor.affiliation => Err(Condition::NotAllowed),
        Role::None if target.role == Role::Moderator && !is_admin => Err(Condition::NotAllowed),
        Role::None => Ok(()),
        // 9.6.
        Role::Moderator if is_admin => Ok(()),
        Role::Moderator => Err(Condition::Forbidden),
        // 9.7, 8.4: an admin or owner stays a moderator.
        Role::Visitor | Role::Participant if is_protected => Err(Condition::NotAllowed),
        Role::Visitor | Role::Participant if target.role == Role::Moderator && !is_admin => {
            Err(Condition::Forbidden)
        }
        // 8.4: a moderator cannot revoke the voice of a person with the same or a higher affiliation.
        Role::Visitor
            if target.affiliation > Affiliation::None && target.affiliation >= actor.affiliation =>
        {
            Err(Condition::NotAllowed)
        }
        Role::Visitor | Role::Participant => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Affiliation as A;
    use Role as R;

    type Pair = (A, R);

    /// 5.1.2, the table of default roles, for the affiliations none, member, admin and owner.
    #[test]
    fn affiliation_decides_the_first_role() {
        let rows = [
            ("moderated", true, [R::Visitor, R::Participant, R::Moderator, R::Moderator]),
            ("unmoderated", false, [R::Participant, R::Participant, R::Moderator, R::Moderator]),
        ];
        for (room, is_moderated, roles) in rows {
            for (affiliation, role) in [A::None, A::Member, A::Admin, A::Owner].into_iter().zip(roles) {
                assert_eq!(affiliation.first_role(is_moderated), role, "5.1.2: {room}, {affiliation:?}");
            }
        }
    }

    /// 5.2.1 and 5.2.2: who may change affiliations. `y` means allowed, `f` forbidden, `n` not-allowed. The columns
    /// are the affiliation after the change: outcast, none, member, admin, owner.
    const AFFILIATIONS: &[(&str, A, A, &str)] = &[
        ("a member bans nobody", A::Member, A::None, "fffff"),
        ("nobody without affiliation", A::None, A::Member, "fffff"),
        ("an admin: somebody unaffiliated", A::Admin, A::None, "yyyff"),
        ("an admin: a member", A::Admin, A::Member, "yyyff"),
        ("an admin: an outcast", A::Admin, A::Outcast, "yyyff"),
        ("an admin: another admin", A::Admin, A::Admin, "nffff"),
        ("an admin: an owner (9.1)", A::Admin, A::Owner, "nffff"),
        ("an owner: a member", A::Owner, A::Member, "yyyyy"),
        ("an owner: an admin", A::Owner, A::Admin, "yyyyy"),
        ("an owner: another owner", A::Owner, A::Owner, "yyyyy"),
    ];

    /// 5.1.1 and 5.1.3: who may change roles. The columns are the role after the change: none (a kick), visitor,
    /// participant, moderator.
    const ROLES: &[(&str, Pair, Pair, &str)] = &[
        ("a participant changes nothing", (A::Member, R::Participant), (A::None, R::Visitor), "ffff"),
        ("a moderator: a visitor", (A::None, R::Moderator), (A::None, R::Visitor), "yyyf"),
        ("a moderator: a participant", (A::None, R::Moderator), (A::None, R::Participant), "yyyf"),
        ("a moderator: a member (8.4)", (A::None, R::Moderator), (A::Member, R::Participant), "nnyf"),
        ("a member: a member (8.4)", (A::Member, R::Moderator), (A::Member, R::Participant), "ynyf"),
        ("a moderator: a moderator", (A::None, R::Moderator), (A::None, R::Moderator), "nfff"),
        ("a moderator: an admin (8.2)", (A::Member, R::Moderator), (A::Admin, R::Moderator), "nnnf"),
        ("an admin: a moderator", (A::Admin, R::Moderator), (A::None, R::Moderator), "yyyy"),
        ("an admin: an admin (9.7)", (A::Admin, R::Moderator), (A::Admin, R::Moderator), "ynny"),
        ("an admin: an owner (8.2)", (A::Admin, R::Moderator), (A::Owner, R::Moderator), "nnny"),
        ("an owner: an admin (8.4)", (A::Owner, R::Moderator), (A::Admin, R::Moderator), "ynny"),
        ("an owner who is not in the room", (A::Owner, R::None), (A::None, R::Participant), "yyyy"),
    ];

    fn letter(outcome: Result<(), Condition>) -> char {
        match outcome {
            Ok(()) => 'y',
            Err(Condition::Forbidden) => 'f',
            Err(Condition::NotAllowed) => 'n',
            Err(_) => '?',
        }
    }

    #[test]
    fn privileges_follow_the_tables() {
        for (row, actor, from, expected) in AFFILIATIONS {
            let given: String =
                A::ALL.into_iter().map(|to| letter(may_affiliate(*actor, *from, to))).collect();
            assert_eq!(given, *expected, "5.2: {row}");
        }
        let standing = |(affiliation, role)| Standing { affiliation, role };
        for (row, actor, target, expected) in ROLES {
            let give = |to| letter(may_give_role(standing(*actor), standing(*target), to));
            assert_eq!(R::ALL.into_iter().map(give).collect::<String>(), *expected, "5.1: {row}");
        }
    }
}
