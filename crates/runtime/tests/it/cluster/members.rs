//! Members join, leave, and forward requests to each other.

use super::harness::{EMPTY, InProcessCluster, create, settled, until, users};
use bytes::Bytes;
use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use stentor_cluster::ClusterMembershipEnd;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_runtime::cluster::{ClusterJoinError, ClusterMemberLiveness, ClusterMembershipEndedError};
use stentor_xmpp::BareJid;

#[actix_rt::test]
async fn members_share_slots_and_forward_requests() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b", "c"]).await;
    let [a, b, c] = members.as_slice() else { panic!("three") };
    assert!(members.iter().all(|member| users().iter().any(|user| member.owns(user))), "users everywhere");
    for user in users() {
        assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
        assert_eq!(b.request(&user, EntityCommand::Describe).await, Some(EMPTY));
        assert_eq!(c.request(&user, create()).await, Some(CommandReply::Exists));
    }
    until("gossip knows all", || async {
        let status = a.status().await;
        status.members.iter().all(|member| member.liveness == ClusterMemberLiveness::Alive)
    })
    .await;
    let status = a.status().await;
    assert_eq!(status.members.iter().map(|member| member.slots).sum::<usize>(), 4_096);
    assert!(status.members.iter().all(|member| member.malformed_frames == 0));
}

#[actix_rt::test]
async fn requests_wait_until_slots_have_owners() {
    let cluster = InProcessCluster::new();
    let member = cluster.start("a").await.expect("it joins");
    for user in users() {
        assert_eq!(member.request(&user, create()).await, Some(CommandReply::Done));
    }
}

#[actix_rt::test]
async fn others_take_over_a_dead_members_users() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b", "c"]).await;
    let [a, b, c] = members.as_slice() else { panic!("three") };
    for user in users() {
        assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
    }
    let lost: Vec<_> = users().into_iter().filter(|user| b.owns(user)).collect();
    b.handle.abandon();
    assert_eq!(b.handle.ended().await, ClusterMembershipEnd::Left);
    // At this moment no member owns these users.
    for user in &lost {
        assert_eq!(a.request(user, EntityCommand::Describe).await, Some(EMPTY), "{user:?}");
    }
    settled(&[a, c]).await;
    assert!(a.handle.table().member(b.id).is_none());
    b.handle.stopped().await;
}

#[actix_rt::test]
async fn users_are_served_while_a_member_drains() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b", "c"]).await;
    let [a, b, c] = members.as_slice() else { panic!("three") };
    for user in users() {
        assert_eq!(c.request(&user, create()).await, Some(CommandReply::Done));
    }
    let is_over = Arc::new(AtomicBool::new(false));
    let runtime = a.runtime.handle();
    let should_stop = Arc::clone(&is_over);
    let requests = actix_rt::spawn(async move {
        while !should_stop.load(Ordering::SeqCst) {
            for user in users() {
                let reply = runtime.request(user.clone(), EntityCommand::Describe).await;
                assert_eq!(reply, Some(EMPTY), "{user:?}");
            }
        }
    });
    b.handle.drain();
    b.handle.drained().await;
    assert_eq!(b.handle.table().slots_of(b.id).count(), 0);
    // After this, every message that others had sent to this member has been returned.
    b.runtime.handle().end_sessions().await;
    b.handle.leave();
    assert_eq!(b.handle.ended().await, ClusterMembershipEnd::Left);
    b.handle.stopped().await;
    settled(&[a, c]).await;
    is_over.store(true, Ordering::SeqCst);
    requests.await.expect("all were answered");
}

#[actix_rt::test]
async fn messages_of_a_newer_table_wait_for_it() {
    let cluster = InProcessCluster::new();
    let faulty_cluster = cluster.with_separate_faults();
    let a = faulty_cluster.start("a").await.expect("it joins");
    let b = cluster.start("b").await.expect("it joins");
    settled(&[&a, &b]).await;
    let ours: Vec<_> = users().into_iter().filter(|user| a.owns(user)).collect();
    faulty_cluster.store.hides_table.store(true, Ordering::SeqCst);
    let c = cluster.start("c").await.expect("it joins");
    until("b knows", || async { b.handle.table().member(c.id).is_some() }).await;
    let runtime = b.runtime.handle();
    let requests = actix_rt::spawn(async move {
        for user in ours {
            assert_eq!(runtime.request(user.clone(), create()).await, Some(CommandReply::Done), "{user:?}");
        }
    });
    until("a holds what b says", || async {
        a.status().await.members.iter().any(|member| member.held_frames > 0)
    })
    .await;
    assert!(a.handle.table().member(c.id).is_none());
    faulty_cluster.store.hides_table.store(false, Ordering::SeqCst);
    requests.await.expect("all were answered");
    settled(&[&a, &b, &c]).await;
    assert!(a.status().await.members.iter().all(|member| member.held_frames == 0));
}

#[actix_rt::test]
async fn store_outage_moves_no_slots() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b"]).await;
    let [a, b] = members.as_slice() else { panic!("two") };
    for user in users() {
        assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
    }
    let before = a.handle.table();
    cluster.store.is_unavailable.store(true, Ordering::SeqCst);
    until("no lease holds", || async {
        let statuses = [a.status().await, b.status().await];
        // The store stays unavailable for the same time once more.
        statuses.iter().all(|status| status.lease_ms == 0) && cluster.store.failed.load(Ordering::SeqCst) > 48
    })
    .await;
    let user = users().into_iter().find(|user| b.owns(user)).expect("there is one");
    let runtime = a.runtime.handle();
    let waiting = actix_rt::spawn(async move { runtime.request(user, EntityCommand::Describe).await });
    cluster.store.is_unavailable.store(false, Ordering::SeqCst);
    assert_eq!(waiting.await.expect("it ran"), Some(EMPTY), "it waited for the lease");
    settled(&[a, b]).await;
    assert_eq!(a.handle.table(), before);
}

#[actix_rt::test]
async fn each_member_responds_to_a_broadcast_request() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b", "c"]).await;
    let [a, b, c] = members.as_slice() else { panic!("three") };
    for user in users() {
        assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
    }
    let runtime = a.runtime.handle();
    let responses = runtime.request_all_members(Bytes::from_static(b"who is there?")).await;
    let mut found = runtime.loaded_users(None, usize::MAX).await;
    assert!(!found.is_empty());
    for (name, response) in responses {
        let response = response.unwrap_or_else(|| panic!("{name} does not answer"));
        let there = std::str::from_utf8(&response).expect("addresses").split(' ');
        found.extend(there.map(|user| BareJid::parse(user).expect("an address")));
    }
    found.sort();
    let mut all: Vec<_> = users().iter().map(|user| user.jid().clone()).collect();
    all.sort();
    assert_eq!(found, all);
    // A member that does not respond, or that has died, does not delay the others.
    let nothing = |name: &str| (name.into(), None);
    assert_eq!(runtime.request_all_members(Bytes::new()).await, [nothing("b"), nothing("c")]);
    b.handle.leave();
    settled(&[a, c]).await;
    assert_eq!(runtime.request_all_members(Bytes::new()).await, [nothing("c")]);
}

#[actix_rt::test]
async fn member_with_a_duplicate_name_is_refused() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a"]).await;
    let second = cluster.start("a").await.err();
    let expected = ClusterMembershipEndedError(ClusterMembershipEnd::NameInUse { name: "a".into() });
    assert_matches!(&second, Some(ClusterJoinError::Ended(error)) if *error == expected);
    settled(&members.iter().collect::<Vec<_>>()).await;
}
