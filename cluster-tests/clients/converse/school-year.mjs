// node school-year.mjs PROGRAM FOLDER PEOPLE server|cluster: an administrator runs a school for a year in the console, by names
// only. Each step is checked in the web chat of a pupil. It prints how long its forms took, and how long the whole step
// with its checks.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tell, until } from "../common.mjs";
import { blank, close, consoles, open, turnTo } from "./browser.mjs";
import { enter, fill, fits, isClean, press, shows, tick } from "./console-pages.mjs";
import { OwnServer } from "./own-server.mjs";
import { ANNA, BEN, CEM, DORA, EVA, TEACHER, TEACHER_OF_OTHERS, schoolOf } from "./school-list.mjs";

const [program, folder] = process.argv.slice(2), size = Number(process.argv[4]), isCluster = process.argv[5] === "cluster";
const DOMAIN = "school.example", PASSWORD = "a long school year", INSULT = "Dora is a toad";
// A form may take this long before the story counts it as hanging.
const FORM_DEADLINE = 1_800_000;
// The pages that list everybody are checked up to this size. Beyond it, axe-core takes many minutes.
const LONG_PAGE_PEOPLE_MAX = 1000;
const CONCURRENT_SIGNUPS = 8;

const school = schoolOf(size);
// The address and the link on each person's slip, by name.
const slips = new Map();
// The web chats that are open, by person.
const chats = new Map();
let server, admin, formTime = 0;

const addressOf = (person) => slips.get(person.name).address;

// Presses a button whose time counts for the step.
async function timed(label) {
  const begun = performance.now();
  await press(admin, label);
  formTime += performance.now() - begun;
}

// Sends the form of the page, and checks its result.
async function send(name, button, selector, text) {
  await fits(admin, `${name}-form`);
  await timed(button);
  const result = await admin.$eval("main", (main) => main.innerText);
  assert.ok(result.includes(text), result.slice(0, 1000));
  await shows(admin, selector, text);
  await fits(admin, name);
}

async function longPageFits(name) {
  if (size <= LONG_PAGE_PEOPLE_MAX) await fits(admin, name);
}

// Chooses the entry with this text in a menu.
const choose = (selector, text) => admin.$eval(selector, (menu, text) => {
  menu.value = [...menu.options].find((option) => option.text === text).value;
  menu.dispatchEvent(new Event("change"));
}, text);

const lacks = (page, selector, text) => page.waitForFunction(
  (selector, text) => ![...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text)), {}, selector, text);

// Opens the room that has this name in the list. Gives back its selector.
async function enterRoom(page, name) {
  const entry = await page.waitForFunction(
    (name) => [...document.querySelectorAll("a.open-room")].find((one) => one.textContent.includes(name)), {}, name);
  await entry.evaluate((element) => element.click());
  return `converse-muc[jid="${await entry.evaluate((element) => element.dataset.roomJid)}"]`;
}

async function write(page, view, text) {
  const field = await page.waitForSelector(`${view} textarea.chat-textarea`, { visible: true });
  await field.type(text);
  await field.press("Enter");
}

// Puts somebody who is no contact into the list of a pupil, as a link to that address does.
async function listStranger(pupil, stranger) {
  const page = chats.get(pupil), entry = `a.open-chat[data-jid="${addressOf(stranger)}"]`;
  await page.waitForSelector(".contact-name");
  if (await page.$(entry)) return;
  await page.evaluate((address) => { location.hash = `converse/chat?jid=${address}`; }, addressOf(stranger));
  await page.waitForSelector(entry);
}

// Opens the chat with a person in the list. Gives back its selector.
async function chatWith(page, person) {
  await turnTo(page, addressOf(person));
  return `converse-chat[jid="${addressOf(person)}"]`;
}

async function reaches(sender, recipient, text) {
  await write(chats.get(sender), await chatWith(chats.get(sender), recipient), text);
  await shows(chats.get(recipient), `${await chatWith(chats.get(recipient), sender)} .chat-msg__text`, text);
}

async function isRefused(sender, recipient, text) {
  await listStranger(sender, recipient);
  const page = chats.get(sender), view = await chatWith(page, recipient);
  await write(page, view, text);
  await page.waitForFunction((view, text) => [...document.querySelectorAll(`${view} .chat-msg`)].some(
    (message) => message.textContent.includes(text) && message.querySelector(".chat-msg__error")), {}, view, text);
}

async function post(person, room, text) {
  await write(chats.get(person), await enterRoom(chats.get(person), room), text);
}

async function readsInRoom(person, room, text) {
  await shows(chats.get(person), `${await enterRoom(chats.get(person), room)} .chat-msg__text`, text);
}

async function picture(person, name) {
  if (process.env.SCREENSHOTS) await chats.get(person).screenshot({ path: `${process.env.SCREENSHOTS}/chat-${name}.png` });
}

// The web chat opens a pupil's room by itself, which would hide a chat that was opened before.
async function logIn(person, hasRoom = false) {
  chats.set(person, await open(server.chat, addressOf(person), PASSWORD));
  if (hasRoom) await chats.get(person).waitForSelector("converse-muc textarea.chat-textarea", { visible: true });
}

async function importList() {
  writeFileSync(`${folder}/school.csv`, school.csv);
  await press(admin, "Accounts");
  await press(admin, "Import a list");
  await (await admin.$("[type=file]")).uploadFile(`${folder}/school.csv`);
  await admin.waitForFunction(() => document.querySelector("textarea").value);
  await fits(admin, "import");
  await timed("Preview the changes");
  await shows(admin, ".facts", `Added${size.toLocaleString("en")}`);
  await shows(admin, "td", BEN.name);
  await longPageFits("preview");
  await timed("Apply the changes");
  await shows(admin, ".notice.good", "are made");
}

// Sends the form of an invitation without a browser.
const signUp = ({ address, link }) => new Promise((done, failed) => {
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  // The new server has made its own certificate.
  const sent = request(link, { method: "POST", headers, rejectUnauthorized: false }, (response) => {
    response.resume();
    if (response.statusCode === 200) done();
    else failed(new Error(`the invitation of ${address}: status ${response.statusCode}`));
  });
  sent.on("error", failed);
  sent.end(String(new URLSearchParams({ username: address.split("@")[0], password: PASSWORD, repeated: PASSWORD })));
});

async function handOutInvitations() {
  await timed("Print invitations");
  const printed = await admin.$$eval(".slips li", (all) => all.map((slip) => [
    slip.querySelector("h3").textContent,
    { address: slip.querySelector("small bdi:last-child").textContent, link: slip.querySelector("code").textContent },
  ]));
  for (const [name, slip] of printed) slips.set(name, slip);
  assert.equal(slips.size, size);
  await choose("#group", "Class 5a");
  await press(admin, "Show");
  await fits(admin, "slips");

  const waiting = [...slips.values()].filter((slip) => slip !== slips.get(ANNA.name));
  await Promise.all(Array.from({ length: CONCURRENT_SIGNUPS }, async () => {
    while (waiting.length > 0) await signUp(waiting.pop());
  }));
  const anna = await blank();
  chats.set(ANNA, anna);
  await anna.goto(slips.get(ANNA.name).link);
  await fits(anna, "invitation");
  await fill(anna, { password: PASSWORD, repeated: PASSWORD });
  await Promise.all([anna.waitForNavigation(), anna.click("form button")]);
  for (const person of [BEN, DORA, EVA, TEACHER]) await shows(anna, ".contact-name", person.name);
  await shows(anna, ".roster-group", "Class 5a");
  await lacks(anna, ".contact-name", CEM.name);
  await logIn(CEM);
  await listStranger(CEM, ANNA);
  await reaches(CEM, ANNA, "Anybody can write to you");
  await picture(ANNA, "invited");
}

async function restrictPupils() {
  await press(admin, "Groups");
  await fits(admin, "groups");
  await press(admin, "Change several groups");
  await admin.click("[data-all]");
  for (const label of ["Teachers", "Choir", "Room", "Restricted"]) await tick(admin, label);
  await send("restricted", "Change several groups", ".notice.good", `Changed ${school.classes.length} groups`);
  await shows(chats.get(ANNA), "a.open-room", "Class 5a");
  await isRefused(ANNA, CEM, "Are you still there?");
  await isRefused(CEM, ANNA, "Not any more");
  await picture(ANNA, "restricted");
  await logIn(BEN, true);
  await reaches(BEN, ANNA, "We are in one class");
  const withCem = await chatWith(chats.get(ANNA), CEM);
  await shows(chats.get(ANNA), withCem, "Are you still there?");
  await lacks(chats.get(ANNA), withCem, "Not any more");
}

async function handleReport() {
  const anna = chats.get(ANNA);
  await post(BEN, "Class 5a", INSULT);
  await readsInRoom(ANNA, "Class 5a", INSULT);
  // The web chat cannot send a report, so Dora uses another app.
  const sender = await anna.$eval("converse-muc", (view, text) => view.model.messages.findWhere({ body: text }).get("from"), INSULT);
  await server.run("stanza", "send", addressOf(DORA), `<iq type='set' id='1'><block xmlns='urn:xmpp:blocking'><item jid='${sender}'>
    <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'/></item></block></iq>`);
  await until("the report", async () => {
    await press(admin, "Reports");
    return admin.$("tbody tr");
  });
  await fits(admin, "reports");
  await press(admin, "Review");
  await shows(admin, ".facts", BEN.name);
  await shows(admin, "td", INSULT);
  await fits(admin, "report");
  await press(admin, "Remove the message");
  await tick(admin, "I understand");
  await send("message-removed", await admin.$eval("#submit", (button) => button.textContent), "td", "Removed since");
  await lacks(anna, "converse-muc", INSULT);
  await picture(ANNA, "removed");
}

// Imports a list of people with one option ticked.
async function importAgain(csv, option, sum) {
  await press(admin, "Spreadsheet");
  await admin.$eval("textarea", (field, text) => { field.value = text; }, csv);
  await tick(admin, option);
  await timed("Preview the changes");
  await shows(admin, ".facts", sum);
  await timed("Apply the changes");
  await shows(admin, ".notice.good", "are made");
}

// Dora and Ben are away for a term, so the office's list lacks them.
async function leaveForATerm() {
  const anna = chats.get(ANNA), isListed = (row) => ![BEN, DORA].some(({ name }) => row.startsWith(name));
  await importAgain(school.csv.split("\r\n").filter(isListed).join("\n"), "Disable people", "Disabled2");
  await chats.get(BEN).waitForSelector("input[name=password]");
  for (const person of [BEN, DORA]) await lacks(anna, ".roster-group[data-group='Class 5a']", person.name);
  await shows(anna, ".roster-group .contact-name", TEACHER.name);
  await picture(ANNA, "term");
  await listStranger(ANNA, DORA);
  await write(anna, await chatWith(anna, DORA), "See you next year");
  await isRefused(CEM, DORA, "Are you still restricted?");
}

// Their class has moved up meanwhile. Dora comes back by a spreadsheet, and Ben by the list of accounts.
async function returnAfterTheTerm() {
  await importAgain(`Name\n${DORA.name}\n`, "Enable leavers", "Enabled1");
  await press(admin, "Accounts");
  await Promise.all([admin.waitForNavigation(), choose("[aria-label=State]", "Only disabled")]);
  await tick(admin, "Select all that match");
  await fits(admin, "disabled");
  await timed("Enable");
  await send("enabled", "Enable", ".notice.good", "Enabled 1 account");
  for (const person of [BEN, DORA]) await shows(chats.get(ANNA), ".roster-group[data-group='Class 6a']", person.name);
  await logIn(DORA, true);
  await post(DORA, "Class 6a", "A new year");
  await readsInRoom(ANNA, "Class 6a", "A new year");
  await shows(chats.get(DORA), `${await chatWith(chats.get(DORA), ANNA)} .chat-msg__text`, "See you next year");
  await lacks(chats.get(DORA), ".contact-name", CEM.name);
  await picture(ANNA, "returned");
}

async function moveClassesUp() {
  await press(admin, "Groups");
  await press(admin, "Create a group");
  await fill(admin, { name: "Leavers" });
  await send("leavers-created", "Create a group", ".notice.good", "has 0 members");
  await press(admin, "Accounts");
  await press(admin, "Move whole groups");
  await press(admin, "Fill in the next classes");
  await admin.$$eval(".moves label", (labels, top) => {
    for (const label of labels.filter((one) => top.includes(one.querySelector("bdi").textContent))) label.control.value = "Leavers";
  }, school.topClasses);
  await tick(admin, "Stop on warning");
  await send("move-stopped", "Move everybody", ".notice.bad", `the restriction stays for ${school.leavers} accounts`);
  await tick(admin, "Stop on warning");
  await send("moved", "Move everybody", ".notice.warn", `The restriction stays for ${school.leavers} accounts`);
  await shows(admin, "main", `Moved ${school.pupils} accounts`);

  const anna = chats.get(ANNA);
  await shows(anna, ".roster-group", "Class 6a");
  await lacks(anna, ".roster-group", "Class 5a");
  await shows(anna, "a.open-room", "Class 6a");
  await lacks(anna, "a.open-room", "Class 5a");
  await picture(ANNA, "moved");
  await isRefused(ANNA, CEM, "And in the new year?");
}

async function removeLeavers() {
  await press(admin, "Accounts");
  await Promise.all([admin.waitForNavigation(), choose("[aria-label=Group]", "Leavers")]);
  await tick(admin, "Select all members of the group");
  await fits(admin, "leavers");
  await timed("Delete");
  await send("deleted", "Delete", ".notice.good", `Deleted ${school.leavers} accounts`);
  await lacks(chats.get(ANNA), ".contact-name", EVA.name);
  await shows(chats.get(ANNA), ".contact-name", TEACHER.name);
  await chats.get(CEM).waitForSelector("input[name=password]");
}

async function undoDeletion() {
  await press(admin, "Deleted accounts");
  await admin.type("input[type=search]", EVA.name);
  await admin.waitForFunction(() => document.querySelectorAll("#results tbody tr").length === 1);
  await fits(admin, "restorable");
  await press(admin, "Restore");
  await send("restored", "Restore", ".notice.good", "Restored 1 account");
  await shows(chats.get(ANNA), ".contact-name", EVA.name);
  await logIn(EVA);
  await reaches(EVA, ANNA, "I am back");
  await isRefused(EVA, TEACHER_OF_OTHERS, "Am I still restricted?");
}

// A cluster has no scheduled backups.
async function makeBackup() {
  if (isCluster) {
    await server.run("backup", `${folder}/backup`);
    return `${folder}/backup`;
  }
  server.configure("backups", `folder = "${folder}/backups"\nreserve_bytes = 16777216`);
  await server.run("reload");
  return until("a scheduled backup", async () => (await server.json("backups", "list")).backups[0]?.path);
}

async function restoreBackup() {
  const begun = performance.now();
  const backup = await makeBackup();
  formTime += performance.now() - begun;
  for (const name of ["Backups", "Overview"]) {
    await press(admin, name);
    await fits(admin, name.toLowerCase());
  }
  isClean(admin, admin.url());
  for (const page of [admin, ...chats.values()]) await page.close();
  await server.stop();

  server = await OwnServer.install(program, `${folder}/new`, DOMAIN);
  const stopped = performance.now();
  await server.run("restore", backup);
  await server.start();
  formTime += performance.now() - stopped;
  await logIn(ANNA, true);
  const anna = chats.get(ANNA);
  for (const person of [BEN, EVA]) await shows(anna, ".contact-name", person.name);
  await shows(anna, `${await chatWith(anna, EVA)} .chat-msg__text`, "I am back");
  await readsInRoom(ANNA, "Class 6a", "A new year");
  await picture(ANNA, "restored");
  assert.equal((await server.json("user", "deleted")).length, school.leavers - 1);
  await isRefused(ANNA, TEACHER_OF_OTHERS, "And on the new server?");
}

async function story(step) {
  server = await (isCluster ? OwnServer.installCluster : OwnServer.install)(program, `${folder}/old`, DOMAIN);
  await server.start();
  admin = await enter((await server.run("console")).split("\n")[0]);
  admin.setDefaultNavigationTimeout(FORM_DEADLINE);
  const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;
  for (const [name, run] of [
    [`import ${size} people`, importList],
    ["hand out the invitations", handOutInvitations],
    [`restrict ${school.classes.length} classes, and give them rooms`, restrictPupils],
    ["handle a report", handleReport],
    ["disable two pupils for a term", leaveForATerm],
    ["move every class up", moveClassesUp],
    ["bring the two back", returnAfterTheTerm],
    [`remove ${school.leavers} leavers`, removeLeavers],
    ["undo one deletion", undoDeletion],
    ["restore a backup on an empty server", restoreBackup],
  ]) {
    const begun = performance.now();
    formTime = 0;
    await run();
    step(`${name}: ${seconds(formTime)}, and ${seconds(performance.now() - begun)} with all checks`);
  }
  await server.stop();
}

const code = await tell(story, () => {
  consoles();
  if (server) console.log(readFileSync(server.log, "utf8").split("\n").slice(-30).join("\n"));
});
await close();
process.exit(code);
