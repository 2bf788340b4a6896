//! A member's memory does not grow with users of other members. The test compares a cluster with ten thousand users
//! online, or a hundred thousand with `STENTOR_FULL=1`, with one that has a thousand. Apart from its own users and
//! sessions, a member must hold the same amount. Dropping its parts shows how much they held.

#[path = "../../cluster/tests/support/counting.rs"]
#[allow(dead_code, reason = "for tests of other kinds")]
mod counting;

use counting::freed;
use stentor_sim::{ClusterMemberMemory, run_load};

const FEW: usize = 1_000;
/// Limit on the memory that a member holds apart from its users and sessions. The first member of a cluster once had
/// to take over all slots at the same time. It must not keep the memory for that, which would exceed this limit.
const ROUTING_BYTES_MAX: usize = 512 * 1024;
/// Limit on the growth of that memory from few users to many. At the full size, it is less than a byte for each
/// user. Some growth is normal, because the buffers of links vary in size.
const GROWTH_BYTES_MAX: usize = 64 * 1024;

/// The memory of one member, in bytes.
struct MemoryUsage {
    users: usize,
    sessions: usize,
    remote_sessions: usize,
    user_bytes: usize,
    session_bytes: usize,
    routing_bytes: usize,
}

impl MemoryUsage {
    fn measure(memory: ClusterMemberMemory) -> Self {
        let ClusterMemberMemory { users, sessions, remote_sessions, for_users, for_sessions, other } = memory;
        let user_bytes = freed(|| drop(for_users));
        let session_bytes = freed(|| drop(for_sessions));
        let routing_bytes = freed(|| drop(other));
        Self { users, sessions, remote_sessions, user_bytes, session_bytes, routing_bytes }
    }
}

/// Measures the members of a cluster in which all users are online.
fn measure(members: usize, users: usize) -> Vec<MemoryUsage> {
    let memory =
        run_load(members, users).unwrap_or_else(|error| panic!("{members} members, {users} users: {error}"));
    let usages: Vec<_> = memory.into_iter().map(MemoryUsage::measure).collect();
    let all = |count: fn(&MemoryUsage) -> usize| usages.iter().map(count).sum::<usize>();
    assert_eq!(usages.len(), members);
    assert_eq!((all(|m| m.users), all(|m| m.sessions)), (users, users), "{members} members");
    assert!(usages.iter().all(|memory_usage| (memory_usage.remote_sessions > 0) == (members > 1)));
    usages
}

#[test]
fn memory_does_not_grow_with_remote_users() {
    let users = if std::env::var_os("STENTOR_FULL").is_some() { 100_000 } else { 10_000 };
    for members in [1, 3, 10] {
        let few = measure(members, FEW);
        let many = measure(members, users);
        let all = |count: fn(&MemoryUsage) -> usize| many.iter().map(count).sum::<usize>();
        let routing = || many.iter().map(|memory_usage| memory_usage.routing_bytes);
        let least = routing().min().unwrap_or_default();
        let most = routing().max().unwrap_or_default();
        let growth =
            many.iter().zip(&few).map(|(m, f)| m.routing_bytes.saturating_sub(f.routing_bytes)).max();
        let growth = growth.unwrap_or_default();
        println!(
            "members: {members}, users online: {users}, with their sessions at another member: {}; routing state: {least} to \
             {most} bytes a member, at most {growth} more than with {FEW} users; beside it: {} bytes a user where he lives, {} \
             a session where it ends",
            all(|m| m.remote_sessions),
            all(|m| m.user_bytes) / users,
            all(|m| m.session_bytes) / users,
        );
        assert!(most < ROUTING_BYTES_MAX, "{members} members: {most} bytes");
        assert!(growth < GROWTH_BYTES_MAX, "{members} members: {growth} bytes more with {users} users");
    }
}
