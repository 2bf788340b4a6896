// The story of scripts/test.d/desk. A support desk has two tenants, and a room for each ticket. At Acme, Vera and Walt are
// visitors, Anna and Ben are agents, and Sue is their supervisor. At Globex, Gina is a visitor.
//
// To show that something has not arrived, a step waits for a later message that takes the same way.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { xml } from "@xmpp/client";
import { finish, check, stentor, until } from "../push/trial.mjs";
import { subscribe } from "../push/web-push.mjs";
import { App, eventually, traffic, tryLogin } from "./app.mjs";
import { desk, startDesk } from "./desk.mjs";
import { checkPostEvent, checkStanzas } from "./samples.mjs";

const [ACME, GLOBEX] = ["acme.example", "globex.example"];
const [REFUND, INVOICE, PARCEL] = [17, 18, 19].map((number) => `ticket-${number}@rooms.${ACME}`);
const LOGIN = `ticket-17@rooms.${GLOBEX}`;
const SURVEY = `survey@${ACME}`;
const MUC = "http://jabber.org/protocol/muc";
const GREETING = "Support: An agent will be with you soon";
/** What only Vera is called, has written or has attached. */
const VERAS_MARKS = /vera|quixote|DE02 1203|refund, please|refnud|receipt\.txt|wrong address/i;

const [vera, walt, anna, ben, sue] = ["vera", "walt", "anna", "ben", "sue"].map((name) => new App(`${name}@${ACME}`));
const gina = new App(`gina@${GLOBEX}`);
const NAMES = new Map([[vera, "Vera Quixote"], [walt, "Walt"], [anna, "Anna"], [ben, "Ben"], [sue, "Sue"], [gina, "Gina"]]);

/** What the ticket about the refund shows, which the steps extend. */
const refund = [GREETING];
/** The link to Vera's file. */
let receipt;

/** Each step builds on the earlier ones, so the story ends at its first failure. */
async function step(name, body) {
  let isDone = false;
  await check(name, async () => {
    await body();
    isDone = true;
  });
  if (!isDone) finish();
}

const isForbidden = (request) => assert.rejects(request, { condition: "forbidden" });
const correction = ({ id }) => xml("replace", { xmlns: "urn:xmpp:message-correct:0", id });
const retraction = ({ archiveId }) => [
  xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: archiveId }),
  xml("fallback", { xmlns: "urn:xmpp:fallback:0", for: "urn:xmpp:message-retract:1" }),
  xml("body", {}, "/me retracted a message"),
];
const eventsAbout = async ({ address }) => (await desk("stored_events")).filter(({ data }) => data.account === address);

/** Joins a room, as libraries for group chats do. Returns the room's presence for it. */
async function join(app, room) {
  const from = `${room}/Early bird`;
  const known = app.received.length;
  await app.account.xmpp.send(xml("presence", { to: from }, xml("x", { xmlns: MUC })));
  return until(() => app.received.slice(known).find((stanza) => stanza.is("presence") && stanza.attrs.from === from));
}

/** A device with a subscription at the push service, which the backend registers. */
async function registerDevice({ address }, resource) {
  const { endpoint, keys, received } = await subscribe(await desk("push_key"));
  const id = await desk("register_device", address, resource, endpoint, keys);
  const texts = async () => (await received()).flatMap((payload) => JSON.parse(payload)["last-message-body"] ?? []);
  return { id, texts };
}

await startDesk();

await step("the people of two tenants log in by tokens, and have no chats", async () => {
  for (const tenant of [ACME, GLOBEX]) await desk("add_tenant", tenant);
  for (const [app, name] of NAMES) {
    await desk("add_person", app.address, name);
    await app.open();
    await app.lists();
  }
});

await step("an app acknowledges each stanza, so that the server takes no message for missed", async () => {
  await eventually(() => vera.account.xmpp.streamManagement.inbound - vera.received.length, 0);
});

await step("an expired token is told from a wrong one", async () => {
  assert.equal(await tryLogin(vera.address, { password: await desk("token", vera.address, 3600) }), "credentials-expired");
  assert.equal(await tryLogin(vera.address, { password: await desk("token", walt.address) }), "not-authorized");
  assert.equal(await tryLogin(`vera@${GLOBEX}`, { password: await desk("token", vera.address) }), "not-authorized");
});

await step("a visitor cannot create the room of the next ticket", async () => {
  assert.equal((await join(walt, REFUND)).attrs.type, "error");
  const { created, user_created, warnings } = await desk("open_ticket", REFUND, "Refund", vera.address);
  assert.deepEqual({ created, user_created, warnings }, { created: true, user_created: false, warnings: [] });
});

await step("a ticket is in its visitor's list before its first message, and in nobody else's", async () => {
  await vera.lists("Refund");
  await desk("post", REFUND, "An agent will be with you soon");
  await vera.lists("Refund, 1 unread: An agent will be with you soon");
  const [greeting] = await vera.reads(REFUND, refund);
  await vera.does((account) => account.markRead(REFUND, greeting));
  await vera.lists("Refund: An agent will be with you soon");
  assert.equal((await join(walt, REFUND)).attrs.type, "error");
  await isForbidden(walt.account.messages(REFUND));
  assert.deepEqual(await walt.account.chats(), []);
});

await step("where visitors may create rooms, the backend takes over the room of one who joins first", async () => {
  const settings = readFileSync("stentor.toml", "utf8");
  const reload = async (text) => {
    writeFileSync("stentor.toml", text);
    assert.equal((await stentor("reload")).code, 0);
  };
  await reload(settings.replaceAll('room_creators = "operator"', 'room_creators = "accounts"'));
  assert.equal((await join(walt, INVOICE)).attrs.type, undefined);
  const defaults = xml("query", { xmlns: `${MUC}#owner` }, xml("x", { xmlns: "jabber:x:data", type: "submit" }));
  await walt.account.xmpp.iqCaller.set(defaults, INVOICE);
  await reload(settings);

  assert.equal((await desk("open_ticket", INVOICE, "Invoice", vera.address)).user_created, true);
  await until(() => walt.received.some(({ attrs }) => attrs.type === "unavailable" && attrs.from.startsWith(INVOICE)));
  await desk("post", INVOICE, "Your new PIN is 1234");
  await vera.writes(INVOICE, "The invoice has the wrong address");
  await vera.reads(INVOICE, ["Support: Your new PIN is 1234", "Vera Quixote: The invoice has the wrong address"]);
  assert.equal((await join(walt, INVOICE)).attrs.type, "error");
  await isForbidden(walt.account.messages(INVOICE));
  assert.doesNotMatch(walt.received.join(), /Your new PIN/);
  await desk("unassign", INVOICE, vera.address);
  await vera.lists("Refund: An agent will be with you soon");
});

await step("the other tenant has its own ticket of that number, and cannot reach this one", async () => {
  await desk("open_ticket", LOGIN, "Login", gina.address);
  await gina.lists("Login");
  await gina.writes(LOGIN, "I cannot log in");
  await gina.lists("Login: I cannot log in");
  await gina.isRefused(vera.address, "forbidden");
  for (const [app, room] of [[gina, REFUND], [anna, LOGIN]]) {
    assert.equal((await join(app, room)).attrs.type, "error");
    await isForbidden(app.account.xmpp.iqCaller.set(xml("query", { xmlns: "urn:xmpp:mam:2" }), room));
  }
});

await step("an assigned agent finds the ticket at once, with what the visitor has written", async () => {
  await vera.writes(REFUND, "My IBAN is DE02 1203");
  refund.push("Vera Quixote: My IBAN is DE02 1203");
  await desk("assign", REFUND, anna.address, "A ticket is yours");
  await anna.lists("Refund");
  await eventually(() => anna.notices, ["A ticket is yours"]);
  assert.deepEqual(await desk("chats", anna.address), ["Refund"]);
  await anna.reads(REFUND, refund);
  await anna.writes(REFUND, "Let me look");
  refund.push("Anna: Let me look");
  await vera.lists("Refund, 1 unread: Let me look");
  assert.deepEqual((await vera.reads(REFUND, refund)).map(({ isOwn }) => isOwn), [false, true, false]);
});

await step("an agent loses a ticket that is taken from her, and gets it back", async () => {
  await desk("unassign", REFUND, anna.address);
  await anna.lists();
  await isForbidden(anna.account.messages(REFUND));
  await desk("assign", REFUND, anna.address);
  await anna.lists("Refund");
  await anna.reads(REFUND, refund);
});

await step("people write only in their tickets", async () => {
  await walt.isRefused(vera.address, "forbidden");
  await vera.isRefused(anna.address, "forbidden");
  await vera.isRefused(`${REFUND}/Anna`, "forbidden");
  await vera.writes(REFUND, "Hello?");
  refund.push("Vera Quixote: Hello?");
  await anna.lists("Refund, 1 unread: Hello?");
  await vera.lists("Refund: Hello?");
  assert.doesNotMatch([vera, anna].flatMap((app) => app.received).join(), /Let me in/);
});

await step("a supervisor reads along, and the visitor cannot find out", async () => {
  await desk("assign", REFUND, sue.address);
  await sue.lists("Refund");
  await anna.writes(REFUND, "One moment");
  refund.push("Anna: One moment");
  await sue.reads(REFUND, refund);
  await sue.lists("Refund, 1 unread: One moment");
  await sue.does(() => desk("mark_read", sue.address, REFUND));
  await sue.lists("Refund: One moment");

  const ask = (query) => vera.account.xmpp.iqCaller.get(query, REFUND);
  for (const affiliation of ["member", "admin", "owner"]) {
    await isForbidden(ask(xml("query", { xmlns: `${MUC}#admin` }, xml("item", { affiliation }))));
  }
  await isForbidden(ask(xml("subscriptions", { xmlns: "urn:xmpp:mucsub:0" })));
  for (const kind of ["info", "items"]) await ask(xml("query", { xmlns: `http://jabber.org/protocol/disco#${kind}` }));

  await desk("unassign", REFUND, sue.address);
  await sue.lists();
  await anna.writes(REFUND, "Here I am");
  refund.push("Anna: Here I am");
  await vera.reads(REFUND, refund);
  assert.doesNotMatch(vera.received.join(), /sue@|["/]Sue"/);
  assert.doesNotMatch(sue.received.join(), /Here I am/);
});

await step("an edit and a retraction change the apps and the backend's transcript, but only their author's", async () => {
  const typo = await vera.writes(REFUND, "A refnud, please");
  const insult = await vera.writes(REFUND, "You idiots");
  await anna.reads(REFUND, [...refund, "Vera Quixote: A refnud, please", "Vera Quixote: You idiots"]);
  await anna.does((account) => account.markRead(REFUND, insult));
  await anna.does((account) => account.send(REFUND, ...retraction(typo)));
  await vera.writes(REFUND, "A refund, please", correction(typo));
  await vera.does((account) => account.send(REFUND, ...retraction(insult)));
  const transcript = [...refund, "Vera Quixote: A refund, please"];
  refund.push("Vera Quixote: A refund, please (edited)");
  for (const app of [vera, anna]) await app.reads(REFUND, refund);
  await anna.lists("Refund: A refund, please");
  await eventually(() => desk("transcripts", REFUND), [transcript, transcript]);
});

await step("a message that was edited and then retracted is gone", async () => {
  const [transcript] = await desk("transcripts", REFUND);
  const offer = await anna.writes(REFUND, "You get 10 euros");
  await anna.writes(REFUND, "You get 100 euros", correction(offer));
  await vera.reads(REFUND, [...refund, "Anna: You get 100 euros (edited)"]);
  await anna.does((account) => account.send(REFUND, ...retraction(offer)));
  await vera.reads(REFUND, refund);
  await eventually(async () => (await desk("stored_events")).filter(({ data }) => data.target_archive_id === offer.archiveId).length, 1);
  assert.deepEqual(await desk("transcripts", REFUND), [transcript, transcript]);
});

await step("the agent gets an attachment, and the backend deletes a retracted one", async () => {
  const attach = async (name, content) => {
    await vera.does((account) => account.attach(REFUND, new File([content], name, { type: "text/plain" })));
    const message = (await anna.reads(REFUND, [...refund, `Vera Quixote: [${name}]`])).at(-1);
    assert.equal(await (await fetch(message.file.url)).text(), content);
    return message;
  };
  const mistake = await attach("my diary.txt", "Dear diary");
  await vera.does((account) => account.send(REFUND, ...retraction(mistake)));
  await anna.reads(REFUND, refund);
  await eventually(async () => (await fetch(mistake.file.url)).status, 404);
  receipt = (await attach("receipt.txt", "Paid: 100 euros")).file.url;
  refund.push("Vera Quixote: [receipt.txt]");
  await anna.lists("Refund, 1 unread: receipt.txt");
});

await step("a mention of an absent agent is one event, and one unread message", async () => {
  await desk("assign", REFUND, ben.address);
  await ben.lists("Refund");
  await ben.close();
  await anna.writes(REFUND, "Ben, can you look?", xml("reference", { xmlns: "urn:xmpp:reference:0", type: "mention", uri: `xmpp:${ben.address}` }));
  await anna.writes(REFUND, "It is urgent");
  refund.push("Anna: Ben, can you look?", "Anna: It is urgent");
  await eventually(async () => (await eventsAbout(ben)).map(({ type, data }) => `${type} ${data.body}`),
    ["room.message.missed Ben, can you look?", "room.message.missed It is urgent"]);
  await ben.open();
  await ben.lists("Refund, 2 unread: It is urgent");
  await ben.reads(REFUND, refund);
  await desk("unassign", REFUND, ben.address);
  await ben.lists();
});

await step("open apps learn that a ticket is renamed, closed and reopened", async () => {
  await vera.does(() => desk("mark_read", vera.address, REFUND));
  await desk("rename", REFUND, "Refund of 100 euros");
  await vera.lists("Refund of 100 euros: It is urgent");
  await desk("rename", REFUND, "Refund");
  await desk("set_closed", REFUND, true);
  for (const app of [vera, anna]) await app.lists("Refund (closed): It is urgent");
  assert.deepEqual(await desk("chats", vera.address), ["Refund (closed)"]);
  await vera.isRefused(REFUND, "forbidden");
  await vera.close();
  await desk("post", REFUND, "The ticket is solved");
  await vera.open();
  await vera.lists("Refund (closed), 1 unread: The ticket is solved");
  await desk("set_closed", REFUND, false);
  await vera.lists("Refund, 1 unread: The ticket is solved");
  await vera.writes(REFUND, "It is not");
  refund.push("Support: The ticket is solved", "Vera Quixote: It is not");
  await anna.reads(REFUND, refund);
});

await step("the backend writes to a visitor directly, takes a message back, and the visitor deletes the chat", async () => {
  await desk("add_person", SURVEY, "Survey");
  await walt.does(() => desk("add_contact", walt.address, SURVEY, "Acme's survey"));
  await walt.lists("Acme's survey");
  const id = await desk("write", SURVEY, walt.address, "How did we do, Vera?");
  await desk("write", SURVEY, walt.address, "/me retracted a message", `<retract xmlns='urn:xmpp:message-retract:1' id='${id}'/>`);
  await desk("write", SURVEY, walt.address, "How did we do?");
  const [question] = await walt.reads(SURVEY, ["survey: How did we do?"]);
  await walt.lists("Acme's survey, 1 unread: How did we do?");
  await walt.does((account) => account.markRead(SURVEY, question));
  await walt.lists("Acme's survey: How did we do?");
  await walt.does((account) => account.deleteChat(SURVEY));
  await walt.does(() => desk("remove_contact", walt.address, SURVEY));
  await walt.lists();
});

await step("a phone is one device, which rings only while its app is closed, and never after its removal", async () => {
  await ben.close();
  await desk("open_ticket", PARCEL, "Parcel", walt.address);
  await desk("assign", PARCEL, ben.address);
  await walt.lists("Parcel");
  const devicesBefore = (await desk("devices", ben.address)).map(({ id }) => id);
  const newDevices = async () => (await desk("devices", ben.address)).filter(({ id }) => !devicesBefore.includes(id));
  const phone = await registerDevice(ben, "phone");
  const app = await new App(ben.address, "phone").open();
  const described = ({ id, has_token, sessions, push_resources }) => [id, has_token, sessions.length, push_resources.length];
  assert.deepEqual((await newDevices()).map(described), [[app.device, true, 1, 1]]);

  await walt.writes(PARCEL, "Where is my parcel?");
  await app.lists("Parcel, 1 unread: Where is my parcel?");
  await app.close();
  await walt.writes(PARCEL, "It has my keys");
  await eventually(phone.texts, ["It has my keys"]);

  // The phone is lost while its app is open.
  await app.open();
  const token = await app.account.xmpp.fast.fetchToken();
  assert.ok(token);
  app.isLoggedIn = false;
  await desk("remove_device", ben.address, app.device);
  await eventually(() => app.isOnline, false);
  app.account.xmpp.reconnect.stop();
  assert.deepEqual(await newDevices(), []);
  assert.equal(await tryLogin(ben.address, { token }, app.device), "not-authorized");

  const newPhone = await registerDevice(ben, "new phone");
  await walt.writes(PARCEL, "My card number is 4111");
  await walt.writes(PARCEL, "Hello?");
  await eventually(newPhone.texts, ["My card number is 4111", "Hello?"]);
  assert.deepEqual(await phone.texts(), ["It has my keys"]);
  assert.doesNotMatch(app.received.join(), /My card number/);
  await desk("remove_device", ben.address, newPhone.id);
  assert.deepEqual(await newDevices(), []);
});

await step("a browser turns its own notifications on, and off by logging out", async () => {
  const { endpoint, keys, received } = await subscribe(await desk("push_key"));
  const registrations = async () => (await desk("devices", walt.address)).flatMap((device) => device.push_resources).length;
  await walt.account.enablePush({ app: "web", endpoint, ...keys });
  await walt.close();
  await desk("post", PARCEL, "It is on its way");
  await eventually(async () => (await received()).map((payload) => JSON.parse(payload).title), ["Support @ Parcel"]);
  await walt.open();
  assert.equal(await registrations(), 1);
  await walt.account.logOut();
  assert.equal(await registrations(), 0);
});

await step("a visitor's export has what she wrote, also in a ticket that she has left, and nothing of others", async () => {
  const exported = await desk("export", vera.address);
  for (const text of ["Vera Quixote", "My IBAN is DE02 1203", "A refund, please", receipt, "The invoice has the wrong address"]) {
    assert.ok(exported.includes(text), text);
  }
  assert.doesNotMatch(exported, /You idiots|Let me look|Where is my parcel/);
});

// The server compares whole seconds, so this token is from well before the erasure.
const oldToken = await desk("token", vera.address, 5);

await step("an erasure leaves the agent's messages, and nothing of the visitor", async () => {
  assert.equal(await tryLogin(vera.address, { password: oldToken }), "online");
  assert.match(JSON.stringify(await desk("history", INVOICE)), VERAS_MARKS);
  vera.isLoggedIn = false;
  await desk("erase", vera.address);
  await eventually(() => vera.isOnline, false);
  vera.account.xmpp.reconnect.stop();
  await until(async () => (await eventsAbout(vera)).some(({ type }) => type === "account.removed"));

  const rest = refund.filter((line) => !line.startsWith("Vera"));
  await anna.reads(REFUND, rest);
  const tablet = await new App(anna.address).open();
  await tablet.reads(REFUND, rest);
  await tablet.lists("Refund, 1 unread: The ticket is solved");
  // Ids are random, and could contain a short word.
  const withoutIds = (text) => text.replaceAll(/(?<![\w-])(?=[\w-]{16})[\w-]+/g, "");
  const seen = [tablet.received.join(), JSON.stringify([await desk("history", REFUND), await desk("history", INVOICE)]),
    await desk("export", anna.address)];
  for (const text of seen) assert.doesNotMatch(withoutIds(text), VERAS_MARKS);
  assert.equal((await fetch(receipt)).status, 404);
  await tablet.close();
});

await step("a late call does not bring the erased visitor back", async () => {
  const { members, warnings } = await desk("open_ticket", REFUND, "Refund", vera.address);
  assert.deepEqual([members[0].affiliation, members[0].subscribed, warnings.length], ["none", false, 1]);
  assert.equal(await tryLogin(vera.address, { password: oldToken }), "account-disabled");
});

await step("a new account of that name has no chats, and the old token does not open it", async () => {
  await desk("add_person", vera.address, "Vera Newman");
  assert.equal(await tryLogin(vera.address, { password: oldToken }), "credentials-expired");
  const newcomer = await new App(vera.address).open();
  assert.deepEqual(await newcomer.account.chats(), []);
  await isForbidden(newcomer.account.messages(REFUND));
  await newcomer.close();
});

await step("a deleted ticket leaves the list, and a removed tenant leaves the other one alone", async () => {
  await desk("delete_ticket", REFUND);
  await anna.lists();
  gina.isLoggedIn = false;
  await desk("remove_tenant", GLOBEX);
  await eventually(() => gina.isOnline, false);
  gina.account.xmpp.reconnect.stop();
  await ben.open();
  await ben.lists("Parcel, 5 unread: It is on its way");
  for (const app of [anna, ben, sue]) await app.close();
  await desk("remove_tenant", ACME);
});

await check("the desk has added its addresses, two settings and no script", async () => {
  const { changed, rooms, scripts } = await desk("added_settings");
  const addresses = ["push_app.0.private_addresses", "web.public_url"];
  // These two are a ticket's title and state.
  const ticketData = ["roomname", "readonly"];
  const further = [...changed, ...rooms].filter((name) => ![...addresses, ...ticketData].includes(name));
  assert.deepEqual({ further, scripts }, { further: ["getmemberlist", "postnickname"], scripts: [] });
  assert.deepEqual(Object.keys(process.env).filter((name) => name.startsWith("STENTOR__")), []);
});

await check("the manual's samples have the shapes of real stanzas and events", async () => {
  checkStanzas(traffic);
  checkPostEvent((await desk("stored_events")).find(({ type, data }) => type === "room.message" && data.body === "Your new PIN is 1234"));
});

await check("the server has logged no error", async () => assert.doesNotMatch(readFileSync("stentor.log", "utf8"), /ERROR|panicked/));
finish();
