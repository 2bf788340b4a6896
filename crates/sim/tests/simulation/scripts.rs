//! Scripts that refuse, change, count and ask keep the promise.

use crate::series::{check, has_all, many, passing};
use stentor_sim::{Coverage, Options};

fn check_scripts(members: usize, seeds: u64) {
    let options = Options { members, has_scripts: true, ..Options::default() };
    let is_reached =
        |it: &Coverage| has_all(&[it.kills, it.resumes, it.questions_of_scripts, it.questions_lost]);
    check(seeds, |seed| passing(seed, options), is_reached);
}

#[test]
fn scripts_of_a_single_server_keep_the_promise() {
    check_scripts(1, many(5, 100));
}

#[test]
fn scripts_in_a_cluster_keep_the_promise() {
    check_scripts(3, many(2, 30));
}

/// A client asks to enter a room, and its next message waits for a script while its stream breaks.
#[test]
fn presence_before_a_waiting_message_is_not_repeated() {
    passing(83, Options { members: 1, has_scripts: true, ..Options::default() });
}
