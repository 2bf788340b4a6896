//! XEP-0045 section 5: who may change whose affiliation and role.

use stentor_entity_core::room_model::{OccupantRole, RoomAffiliation};
use stentor_xmpp::StanzaCondition;

/// Somebody's affiliation and role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OccupantPrivileges {
    /// The person's affiliation.
    pub affiliation: RoomAffiliation,
    /// The person's role.
    pub role: OccupantRole,
}

/// True if `actor` may change somebody's affiliation from `from` to `to` (5.2.1, 5.2.2). The caller must ensure that
/// a room keeps an owner, and that nobody bans themselves.
pub(crate) fn check_affiliation_change(
    actor: RoomAffiliation,
    from: RoomAffiliation,
    to: RoomAffiliation,
) -> Result<(), StanzaCondition> {
    let highest = from.max(to);
    match actor {
        RoomAffiliation::Owner => Ok(()),
        RoomAffiliation::Admin if highest < RoomAffiliation::Admin => Ok(()),
        // 9.1: an admin cannot ban an admin or an owner.
        RoomAffiliation::Admin if to == RoomAffiliation::Outcast => Err(StanzaCondition::NotAllowed),
        // 10.5, 10.8: only owners may change the lists of owners and admins.
        _ => Err(StanzaCondition::Forbidden),
    }
}

/// True if `actor` may change the role of `target` to `to` (5.1.1, 5.1.3).
pub(crate) fn check_role_change(
    actor: OccupantPrivileges,
    target: OccupantPrivileges,
    to: OccupantRole,
) -> Result<(), StanzaCondition> {
    let is_admin = actor.affiliation >= RoomAffiliation::Admin;
    let is_moderator = actor.role == OccupantRole::Moderator;
    let is_protected = target.affiliation >= RoomAffiliation::Admin;
    match to {
        _ if !is_admin && !is_moderator => Err(StanzaCondition::Forbidden),
        // 8.2: nobody can kick a person with a higher affiliation. 5.1.3: only admins can kick moderators.
        OccupantRole::None if target.affiliation > actor.affiliation => Err(StanzaCondition::NotAllowed),
        OccupantRole::None if target.role == OccupantRole::Moderator && !is_admin => {
            Err(StanzaCondition::NotAllowed)
        }
        OccupantRole::None => Ok(()),
        // 9.6.
        OccupantRole::Moderator if is_admin => Ok(()),
        OccupantRole::Moderator => Err(StanzaCondition::Forbidden),
        // 9.7, 8.4: an admin or owner stays a moderator.
        OccupantRole::Visitor | OccupantRole::Participant if is_protected => Err(StanzaCondition::NotAllowed),
        OccupantRole::Visitor | OccupantRole::Participant
            if target.role == OccupantRole::Moderator && !is_admin =>
        {
            Err(StanzaCondition::Forbidden)
        }
        // 8.4: a moderator cannot revoke the voice of a person with the same or a higher affiliation.
        OccupantRole::Visitor
            if target.affiliation > RoomAffiliation::None && target.affiliation >= actor.affiliation =>
        {
            Err(StanzaCondition::NotAllowed)
        }
        OccupantRole::Visitor | OccupantRole::Participant => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use OccupantRole as R;
    use RoomAffiliation as A;

    type AffiliationAndRole = (A, R);

    /// 5.1.2, the table of default roles, for the affiliations none, member, admin and owner.
    #[test]
    fn affiliation_determines_default_role() {
        let rows = [
            ("moderated", true, [R::Visitor, R::Participant, R::Moderator, R::Moderator]),
            ("unmoderated", false, [R::Participant, R::Participant, R::Moderator, R::Moderator]),
        ];
        for (room, is_moderated, roles) in rows {
            for (affiliation, role) in [A::None, A::Member, A::Admin, A::Owner].into_iter().zip(roles) {
                assert_eq!(affiliation.default_role(is_moderated), role, "5.1.2: {room}, {affiliation:?}");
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
    const ROLES: &[(&str, AffiliationAndRole, AffiliationAndRole, &str)] = &[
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

    fn outcome_code(outcome: Result<(), StanzaCondition>) -> char {
        match outcome {
            Ok(()) => 'y',
            Err(StanzaCondition::Forbidden) => 'f',
            Err(StanzaCondition::NotAllowed) => 'n',
            Err(_) => '?',
        }
    }

    #[test]
    fn privileges_follow_the_tables() {
        for (row, actor, from, expected) in AFFILIATIONS {
            let given: String = [A::Outcast, A::None, A::Member, A::Admin, A::Owner]
                .into_iter()
                .map(|to| outcome_code(check_affiliation_change(*actor, *from, to)))
                .collect();
            assert_eq!(given, *expected, "5.2: {row}");
        }
        let privileges = |(affiliation, role)| OccupantPrivileges { affiliation, role };
        for (row, actor, target, expected) in ROLES {
            let give = |to| outcome_code(check_role_change(privileges(*actor), privileges(*target), to));
            assert_eq!(
                [R::None, R::Visitor, R::Participant, R::Moderator].into_iter().map(give).collect::<String>(),
                *expected,
                "5.1: {row}"
            );
        }
    }
}
