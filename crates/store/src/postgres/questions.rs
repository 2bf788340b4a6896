//! Asks the database many questions at once. A question that fails does not take the others with it.

use super::config::Target;
use super::select::Select;
use super::session::{Pause, Session, Trouble};
use std::collections::VecDeque;
use stentor_engine::{Key, Query, Rows};

/// Passes the answers to each question to `answer`, with the number of the question.
///
/// One statement asks all of them. If the database refuses it, or does not finish it in time, one owner's rows may be
/// the cause. So each half is then asked by itself.
pub(super) fn ask(
    session: &mut Session,
    target: &Target,
    questions: &[(Key, Vec<Query>)],
    answer: &mut dyn FnMut(usize, Vec<Rows>),
) {
    let mut pause = Pause::until(target.patience);
    let mut groups = VecDeque::from([(0, questions)]);
    while let Some((first, group)) = groups.pop_front() {
        let trouble = match attempt(session, target, group) {
            Ok(answers) => {
                (first..).zip(answers).for_each(|(at, rows)| answer(at, rows));
                continue;
            }
            Err(trouble) => trouble,
        };
        if !trouble.is_final() && !pause.wait() {
            groups.push_front((first, group));
            return groups.into_iter().for_each(|(first, group)| fail(first, group, &trouble, answer));
        }
        match trouble {
            Trouble::Refused(_) | Trouble::Unknown(_) if group.len() > 1 => {
                let (head, rest) = group.split_at(group.len() / 2);
                groups.extend([(first, head), (first + head.len(), rest)]);
            }
            Trouble::Refused(_) => fail(first, group, &trouble, answer),
            Trouble::Unknown(_) | Trouble::NotDone(_) => groups.push_back((first, group)),
        }
    }
}

/// Answers all queries of these questions with an error. `first` is the number of the first question.
pub(super) fn fail(
    first: usize,
    questions: &[(Key, Vec<Query>)],
    trouble: &Trouble,
    answer: &mut dyn FnMut(usize, Vec<Rows>),
) {
    for (at, (_, queries)) in (first..).zip(questions) {
        answer(at, vec![Rows::Failed(trouble.to_string()); queries.len()]);
    }
}

fn attempt(
    session: &mut Session,
    target: &Target,
    questions: &[(Key, Vec<Query>)],
) -> Result<Vec<Vec<Rows>>, Trouble> {
    let select = Select::of(questions);
    let Some(sql) = select.statement() else {
        return select.answers(&[]).map_err(|error| Trouble::from(&error));
    };
    session.run(target.answer_time, async |live| {
        let statement = live.prepared(sql).await?;
        select.answers(&live.client.query(&statement, &select.parameters()).await?)
    })
}
