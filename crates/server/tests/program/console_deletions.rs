//! Each form of the console that destroys something names it, and says what follows.

use stentor_testkit::certificates::{write_certificate, write_private};
use stentor_testkit::checked::{address, wait_for, web};
use stentor_testkit::client::TestClient;

use crate::console_client::{ConsoleFixture, JULIET};
use crate::console_steps::ConsoleUser;
use crate::domains::{PROFILE, add, change_file};

#[test]
fn form_names_what_it_destroys_and_what_follows() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let mut juliet = TestClient::bound(server, address("console"), &format!("{JULIET}/a"));
    web::upload(server, &mut juliet);
    write_private(&server.folder().join("secrets"), &format!("{}=\n", "A".repeat(43)));
    change_file(server, |text| text + PROFILE + "[tls]\nsecret_file = 'secrets'\n");
    console.run("reload", "");
    write_certificate(server.folder(), "*.shop.example");
    console.run("certificate add *.shop.example *.shop.example.crt *.shop.example.key", "");
    console.run("domain create hats.shop.example shoes.shop.example", "");
    console.run(&format!("group create sales@example.org {JULIET} --name Sellers"), "");
    console.run(&format!("room create lounge@rooms.example.org --owner {JULIET}"), "");
    console.run("room change lounge@rooms.example.org roomname=Parlour", "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for (page, expected) in [
        ("do/file.list?jid=juliet@example.org", [">a.jpg<", "Its link stops working"]),
        ("certificates", ["hats.shop.example, shoes.shop.example", "from 2 domains"]),
        ("groups?show=sales@example.org", [">Sellers<", "lose the contacts"]),
        ("rooms?show=lounge@rooms.example.org", [">Parlour<", "its messages are deleted"]),
        ("domains", [">hats.shop.example<", "loses their account"]),
        ("tokens", [">console<", "deleting it logs you out"]),
    ] {
        let form = admin.follow(&admin.open(page), "Delete");
        assert!(expected.iter().all(|text| form.contains(text)), "{page}: {form}");
        admin.submit(&form, "_sure=yes");
    }
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn removal_of_a_domain_names_the_server_that_it_waits_for() {
    let console = ConsoleFixture::with_unreachable_server();
    let server = &console.server;
    change_file(server, |text| text + PROFILE);
    console.run("reload", "");
    add(server, "shop.example", "");
    server.ensure_account("anna@shop.example");
    console.run("message send anna@shop.example bert@far.example Hello", "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let reason = "The removal of shop.example waits for far.example.";
    let form = || admin.follow(&admin.open("domains"), "Delete");
    wait_for("the warning in the form", || form().contains(reason));
    admin.submit(&form(), "_sure=yes");
    wait_for("the reason in the list", || admin.open("domains").contains(reason));
    console.stop(&[]);
}
