//! A marketplace has a room for each order. Sam sells books, Olga has bought many, Bea is new, and Carl has
//! questions for the shop.

use serde_json::json;

use super::backend::{Backend, fields};
use super::{account, room};

/// Sam's earlier orders. An account keeps only 32 rooms in memory.
const ORDERS: usize = 80;
/// More messages than an account's queue holds.
const QUESTIONS: usize = 1_010;
/// The room of Bea's order.
const NEW_ORDER: &str = "order-new";

/// Runs the story.
pub fn marketplace(mut backend: Backend) {
    for (name, full_name) in [("sam", "Sam Books"), ("olga", "Olga O."), ("shop", "The Shop")] {
        backend.call("user.add", json!({ "jid": account(name) }));
        backend.call("profile.change", json!({ "jid": account(name), "name": full_name }));
    }
    seller_catches_up_with_many_orders(&backend);
    buyer_is_added_before_her_first_login(&backend);
    buyer_writes_at_once_after_his_first_login(&backend);
    only_the_absent_miss_a_message(&backend);
    shop_answers_without_a_client(&backend);
    login_skips_read_messages_after_a_crash(&mut backend);
    buyer_calls_himself_shop(&backend);
    order_is_closed(&backend);
    buyer_deletes_her_account(&backend);
}

fn order(number: usize) -> String {
    room(&format!("order-{number}"))
}

fn seller_catches_up_with_many_orders(backend: &Backend) {
    let mut questions = Vec::new();
    for number in 0..ORDERS {
        let members =
            backend.set_room(json!({ "room": order(number), "members": (["sam", "olga"].map(account)) }));
        assert_eq!(members, ["sam member Sam Books", "olga member Olga O."]);
        backend.send("olga", &order(number), "Is it in stock?");
        questions.push(format!("order-{number}/Olga O.: Is it in stock?"));
    }
    let mut sam = backend.log_in("sam");
    sam.sees(&questions);

    let pages = sam.chat_pages();
    assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [30, 30, 20]);
    let mut listed = pages.concat();
    let mut expected: Vec<String> = questions.iter().map(|line| format!("(1) {line}")).collect();
    // Rooms are independent, so their messages can overtake each other.
    listed.sort();
    expected.sort();
    assert_eq!(listed, expected);
    let rooms = backend.call("user.rooms", json!({ "jid": account("sam") }));
    assert_eq!(rooms["entries"].as_array().map(Vec::len), Some(ORDERS));

    // An answer brings the oldest chat to the top.
    sam.writes(&order(0), "Yes");
    sam.sees(&["order-0/Sam Books: Yes"]);
    assert_eq!(sam.chats()[0], "(0) order-0/Sam Books: Yes");
    sam.closes();
}

fn buyer_is_added_before_her_first_login(backend: &Backend) {
    let order = room(NEW_ORDER);
    let mut sam = backend.log_in("sam");
    let people = [account("sam"), account("bea") + "=Bea"];
    let declaration = json!({ "room": order, "roomname": "Your order", "members": people });
    assert_eq!(backend.set_room(declaration), ["sam member Sam Books", "bea member Bea no_account"]);
    sam.writes(&order, "Thank you");
    sam.sees(&["order-new/Sam Books: Thank you"]);

    let mut bea = backend.log_in("bea");
    bea.sees(&["order-new/Sam Books: Thank you"]);
    assert_eq!(bea.chats(), ["(1) order-new/Sam Books: Thank you"]);
    bea.writes(&order, "I live at 5 Elm Street");
    for mut app in [bea, sam] {
        app.sees(&["order-new/Bea: I live at 5 Elm Street"]);
        app.closes();
    }
}

fn buyer_writes_at_once_after_his_first_login(backend: &Backend) {
    backend.set_room(json!({ "room": room("support"), "members": [account("carl") + "=Carl"] }));
    let mut carl = backend.log_in("carl");
    carl.writes(&room("support"), "Hello");
    carl.sees(&["support/Carl: Hello"]);
    carl.closes();
}

/// An account decides about a room's messages in their order. So after the event for Sam's last message, none can follow
/// for an earlier one.
fn only_the_absent_miss_a_message(backend: &Backend) {
    let post = |text| {
        backend.call("room.post", json!({ "room": room(NEW_ORDER), "nickname": "Shop", "text": text }))
    };
    let mut sam = backend.log_in("sam");
    post("Paid");
    sam.sees(&["order-new/Shop: Paid"]);
    sam.closes();
    post("Shipped");

    let last = ["order-new bea Shipped", "order-new sam Shipped"];
    let mut missed = backend.wait_for_events("room.message.missed", &["room", "account", "body"], &last);
    missed.retain(|event| event.starts_with(NEW_ORDER));
    missed.sort();
    assert_eq!(missed, ["order-new bea Paid", last[0], "order-new bea Thank you", last[1]]);
}

fn shop_answers_without_a_client(backend: &Backend) {
    let mut carl = backend.log_in("carl");
    for number in 1..QUESTIONS {
        carl.writes(&account("shop"), &number.to_string());
    }
    carl.writes(&account("shop"), "Anybody there?");
    backend.wait_for_events("message.offline", &["account", "body"], &["shop Anybody there?"]);

    let newest =
        backend.call("chat.messages", json!({ "jid": account("shop"), "with": account("carl"), "limit": 1 }));
    assert_eq!(fields(&newest["entries"][0], &["from", "text"]), "carl/app Anybody there?");
    backend.send("shop", &account("carl"), "How can we help?");
    carl.sees(&["shop: How can we help?"]);
    carl.closes();
}

/// Bea and Sam have read some messages on the marketplace's web site.
fn login_skips_read_messages_after_a_crash(backend: &mut Backend) {
    let mark_read = |name, with: &str, id| {
        backend.call("chat.read", json!({ "jid": account(name), "with": with, "id": id }));
    };
    let receipt = backend.send("shop", &account("bea"), "Your receipt");
    backend.send("shop", &account("bea"), "Rate your seller");
    mark_read("bea", &account("shop"), receipt);
    let tracking = backend.send("sam", &room(NEW_ORDER), "It comes on Monday");
    let correction = backend.send("sam", &room(NEW_ORDER), "No, on Tuesday");
    mark_read("sam", &room(NEW_ORDER), correction);
    mark_read("bea", &room(NEW_ORDER), tracking);
    for number in [1, ORDERS - 1] {
        let read = backend.send("olga", &order(number), "Hello?");
        backend.send("olga", &order(number), "Please answer");
        mark_read("sam", &order(number), read);
    }
    backend.kill_owner_of(&account("sam"));

    let mut bea = backend.log_in("bea");
    bea.sees(&["shop: Rate your seller", "order-new/Sam Books: No, on Tuesday"]);
    let mut chats = bea.chats();
    chats.sort();
    assert_eq!(chats, ["(1) order-new/Sam Books: No, on Tuesday", "(1) shop: Rate your seller"]);
    bea.closes();
    let mut sam = backend.log_in("sam");
    sam.sees(&["order-1/Olga O.: Please answer", "order-79/Olga O.: Please answer"]);
    assert_eq!(sam.chats().len(), ORDERS + 1);
    sam.closes();
}

fn buyer_calls_himself_shop(backend: &Backend) {
    let order = room("order-max");
    backend.call("user.add", json!({ "jid": account("max") }));
    backend.call("profile.change", json!({ "jid": account("max"), "name": "SHOP" }));
    let declaration = json!({ "room": order, "postnickname": "Shop", "members": [account("max")] });
    assert_eq!(backend.set_room(declaration), ["max member SHOP 2"]);
    let mut max = backend.log_in("max");
    backend.call("room.post", json!({ "room": order, "nickname": "Shop", "text": "Please pay" }));
    max.sees(&["order-max/Shop: Please pay"]);
    max.closes();
}

fn order_is_closed(backend: &Backend) {
    let order = room(NEW_ORDER);
    let mut bea = backend.log_in("bea");
    backend.set_room(json!({ "room": order, "readonly": true }));
    bea.writes(&order, "One more thing");
    bea.sees(&["order-new: refused: The room is closed."]);
    let history = bea.history(&order).expect("she can still read");
    assert_eq!(history[..2], ["order-new/Sam Books: Thank you", "order-new/Bea: I live at 5 Elm Street"]);
    assert_eq!(history.last().unwrap(), "order-new/Sam Books: No, on Tuesday");
    bea.closes();
}

fn buyer_deletes_her_account(backend: &Backend) {
    let order = room(NEW_ORDER);
    let mut sam = backend.log_in("sam");
    let mut history = sam.history(&order).expect("he is a member");
    backend.call("user.remove", json!({ "jid": account("bea"), "room_messages": true }));
    sam.sees(&["order-new: a message is removed"]);
    history.retain(|line| !line.contains("Elm Street"));
    assert_eq!(sam.history(&order), Some(history));
    assert!(backend.connect("bea").is_err(), "a token brings no deleted account back");

    // Somebody else gets her name.
    backend.call("user.add", json!({ "jid": account("bea") }));
    let mut other = backend.log_in("bea");
    backend.set_room(json!({ "room": order, "readonly": false }));
    sam.writes(&order, "Did it arrive?");
    sam.sees(&["order-new/Sam Books: Did it arrive?"]);
    backend.send("shop", &account("bea"), "Welcome");
    other.sees(&["shop: Welcome"]);
    assert_eq!(other.chats(), ["(1) shop: Welcome"]);
    assert_eq!(other.history(&order), None);
    assert_eq!(backend.call("user.rooms", json!({ "jid": account("bea") }))["entries"], json!([]));
    other.closes();
    sam.closes();
}
