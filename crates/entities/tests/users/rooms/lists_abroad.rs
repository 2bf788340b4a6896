//! An occupant from another server has the right list of occupants, whatever happens to the presence on its way.

use super::{A, B, R, configures, join};
use crate::Scene;
use stentor_engine::{Lost, PeerLink, PeerNews};
use stentor_xmpp::Condition;

const THERE: &str = "there.example";
const ROMEO: &str = "romeo@there.example/x";

/// Alice's room with Romeo in it. His server has acknowledged everything.
fn room(is_clustered: bool) -> (Scene, PeerLink) {
    let mut scene = Scene::federated_as(is_clustered, &[A, B]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    from_romeo(&mut scene, &join("romeo"));
    let link = scene.reaches(THERE);
    scene.sent_away();
    scene.passes(5);
    (scene, link)
}

fn from_romeo(scene: &mut Scene, presence: &str) {
    scene.arrives(&presence.replace("<presence ", &format!("<presence from='{ROMEO}' ")));
}

fn leave(nick: &str) -> String {
    format!("<presence to='{R}/{nick}' type='unavailable'/>")
}

/// Bob enters, and Alice leaves. The other server acknowledges neither.
fn changes(scene: &mut Scene) {
    scene.sends(B, &join("bob"));
    scene.sends(A, &leave("ann"));
    assert_eq!(scene.sent_unacknowledged().len(), 2);
}

/// The presence that the other server gets in the next minute: `+nick` for available, and `-nick`.
fn shown(scene: &mut Scene) -> Vec<String> {
    let mut sent = Vec::new();
    for _ in 0..60 {
        scene.passes(1);
        scene.reaches_if_asked(THERE);
        sent.extend(scene.sent_away());
    }
    assert!(!sent.concat().contains("urn:stentor"), "{sent:#?}");
    let shown = |sent: &String| {
        let nick = sent.strip_prefix("<presence ")?.split_once(&format!("{R}/"))?.1.split_once('\'')?.0;
        Some(format!("{}{nick}", if sent.contains("type='unavailable'") { '-' } else { '+' }))
    };
    sent.iter().filter_map(shown).collect()
}

fn restarts(scene: &mut Scene) {
    scene.domain_dies(THERE);
    scene.room_dies(R);
    scene.wakes_room(R);
}

#[test]
fn unacknowledged_presence_is_repeated_once() {
    let faults: [fn(&mut Scene); 2] = [restarts, |scene| scene.domain_dies(THERE)];
    for (number, fault) in faults.into_iter().enumerate() {
        for (is_clustered, seconds) in [(false, 0), (false, 50), (true, 0), (true, 50)] {
            let (mut scene, _) = room(is_clustered);
            changes(&mut scene);
            scene.passes(seconds);
            fault(&mut scene);
            assert_eq!(shown(&mut scene), ["-ann", "+bob"], "fault {number} after {seconds} s");
            fault(&mut scene);
            assert_eq!(shown(&mut scene), [""; 0], "fault {number} after {seconds} s");
        }
    }
}

#[test]
fn lost_repeat_is_repeated_too() {
    let (mut scene, _) = room(true);
    changes(&mut scene);
    scene.domain_dies(THERE);
    scene.passes(5);
    scene.reaches(THERE);
    assert_eq!(scene.sent_unacknowledged().len(), 2);
    scene.domain_dies(THERE);
    assert_eq!(shown(&mut scene), ["-ann", "+bob"]);
}

#[test]
fn acknowledged_presence_is_not_repeated() {
    let (mut scene, _) = room(false);
    scene.sends(B, &join("bob"));
    assert_eq!(shown(&mut scene), ["+bob"]);
    restarts(&mut scene);
    assert_eq!(shown(&mut scene), [""; 0]);
}

/// Romeo has cleared his list for the new stay, and may have got Bob's arrival after that.
#[test]
fn departure_in_an_ended_stay_is_repeated() {
    let (mut scene, link) = room(false);
    scene.sends(B, &join("bob"));
    scene.sends(B, &leave("bob"));
    from_romeo(&mut scene, &leave("romeo"));
    from_romeo(&mut scene, &join("romeo"));
    scene.sent_unacknowledged();
    scene.hears(THERE, PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into())));
    assert_eq!(shown(&mut scene), ["-bob", "+ann", "+romeo"]);
}

#[test]
fn inherited_presence_does_not_follow_newer() {
    let (mut scene, _) = room(true);
    changes(&mut scene);
    scene.domain_moves(THERE, |scene| scene.sends(A, &join("ann")));
    scene.reaches(THERE);
    let sent = scene.sent_away();
    assert!(sent.len() == 2 && sent[0].contains("/ann'") && sent[1].contains("/bob'"), "{sent:#?}");
    assert!(!sent.concat().contains("unavailable") && !sent.concat().contains("urn:stentor"), "{sent:#?}");
}
