//! The rules for moves of people between groups.

/// One of the two edits of a group in a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// The group gains its new members.
    Join,
    /// The group loses the members who leave it.
    Leave,
}

/// Orders the edits of these groups. People join before they leave, so a failure loses nobody, and nobody is ever outside
/// all groups that restrict them. A group is *crowded* if its new members fit only after the others have left.
pub fn move_order<G: Copy>(
    groups: impl IntoIterator<Item = G>,
    is_crowded: impl Fn(&G) -> bool,
) -> Vec<(MoveStep, G)> {
    let (crowded, fitting): (Vec<G>, Vec<G>) = groups.into_iter().partition(is_crowded);
    let mut steps: Vec<_> = fitting.iter().map(|group| (MoveStep::Join, *group)).collect();
    // Those who leave a crowded group have joined their other groups by now.
    for group in crowded {
        steps.extend([(MoveStep::Leave, group), (MoveStep::Join, group)]);
    }
    steps.extend(fitting.into_iter().map(|group| (MoveStep::Leave, group)));
    steps
}

/// True if a change passes a group on to other people, as when a class moves up: fewer of its active members stay than leave
/// it, or than move in from other groups. The newcomers must not read what the others have written in its room.
pub fn is_turnover(staying: usize, leaving: usize, moving_in: usize) -> bool {
    staying < leaving.max(moving_in)
}
