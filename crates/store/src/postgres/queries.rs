//! Sends many requests to the database at once. A request that fails does not make the others fail.

use super::config::PostgresContext;
use super::select::SelectStatement;
use super::session::{DatabaseError, PostgresRetry, PostgresSession};
use std::collections::VecDeque;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};

/// Passes the results of each request to `on_result`, with the index of the request.
///
/// One statement runs all of them. If the database refuses it, or does not finish it in time, one owner's rows may be
/// the cause. So each half is then retried separately.
pub(super) fn query_all(
    session: &mut PostgresSession,
    context: &PostgresContext,
    requests: &[(EntityKey, Vec<StoreQuery>)],
    on_result: &mut dyn FnMut(usize, Vec<QueryResult>),
) {
    let mut postgres_retry = PostgresRetry::until(context.retry_timeout);
    let mut groups = VecDeque::from([(0, requests)]);
    while let Some((first, group)) = groups.pop_front() {
        let error = match attempt(session, context, group) {
            Ok(results) => {
                for (at, query_result) in (first..).zip(results) {
                    on_result(at, query_result);
                }
                continue;
            }
            Err(error) => error,
        };
        if !error.is_permanent() && !postgres_retry.wait() {
            groups.push_front((first, group));
            for (first, group) in groups {
                fail(first, group, &error, on_result);
            }
            return;
        }
        match error {
            DatabaseError::Permanent(_) | DatabaseError::Unknown(_) if group.len() > 1 => {
                let (head, rest) = group.split_at(group.len() / 2);
                groups.extend([(first, head), (first + head.len(), rest)]);
            }
            DatabaseError::Permanent(_) => fail(first, group, &error, on_result),
            DatabaseError::Unknown(_) | DatabaseError::Transient(_) | DatabaseError::NoConnection(..) => {
                groups.push_back((first, group));
            }
        }
    }
}

/// Fails all queries of these requests with an error. `first` is the index of the first request.
pub(super) fn fail(
    first: usize,
    requests: &[(EntityKey, Vec<StoreQuery>)],
    error: &DatabaseError,
    on_result: &mut dyn FnMut(usize, Vec<QueryResult>),
) {
    for (at, (_, queries)) in (first..).zip(requests) {
        on_result(at, vec![QueryResult::Failed(error.to_string()); queries.len()]);
    }
}

fn attempt(
    session: &mut PostgresSession,
    context: &PostgresContext,
    requests: &[(EntityKey, Vec<StoreQuery>)],
) -> Result<Vec<Vec<QueryResult>>, DatabaseError> {
    let select = SelectStatement::new(requests);
    let Some(sql) = select.statement() else {
        return select.results(&[]).map_err(|error| DatabaseError::from(&error));
    };
    session.run(context.statement_timeout, async |live| {
        let statement = live.prepared(sql).await?;
        select.results(&live.client.query(&statement, &select.parameters()).await?)
    })
}
