// node office.mjs LINK WEB DOMAIN PASSWORD SLOT: an administrator does the daily chores, and Juliet manages her account.
// Nobody uses a shell, or types a whole address. SLOT is the answer to Juliet's request to upload four bytes.
import assert from "node:assert/strict";
import { tell } from "../common.mjs";
import { blank, close, consoles } from "./browser.mjs";
import { enter, fill, fits, isClean, press, shows, tick } from "./console-pages.mjs";

const [link, web, domain, password, slot] = process.argv.slice(2);
const juliet = `juliet@${domain}`, MARKUP = "<b>Capulet</b>";

const submit = (page) => Promise.all([page.waitForNavigation(), page.click("#submit")]);

// Fills in the page's form, sends it, and waits for a text of the result.
async function send(page, name, fields, selector, text) {
  await fill(page, fields);
  await fits(page, `${name}-form`);
  await submit(page);
  await shows(page, selector, text);
  await fits(page, name);
}

// The file behind a link, or behind a form's button.
const download = (page, text) => page.evaluate(async (text) => {
  const target = [...document.querySelectorAll("a, button")].find((one) => one.textContent === text);
  const request = target.form && { method: "POST", body: new URLSearchParams(new FormData(target.form)) };
  const answer = await fetch(target.href ?? target.form.action, request);
  return `${answer.headers.get("content-disposition")} ${await answer.text()}`;
}, text);

// A new colleague, changes of several accounts at once, and a deletion that is undone.
async function people(page) {
  await press(page, "Groups");
  await press(page, "Create a group");
  await send(page, "second-group", { name: "Alumni" }, "td", "Alumni");
  await press(page, "Accounts");
  await press(page, "Create an account");
  await tick(page, "Alumni");
  await send(page, "colleague", { name: "Anna <i>Roth</i>", password }, ".notice.good", "is created");
  await press(page, "Anna <i>Roth</i>");
  await press(page, "Change the groups");
  await tick(page, MARKUP);
  await tick(page, "Alumni");
  await send(page, "regrouped", {}, "td", MARKUP);
  await press(page, "Accounts");
  await tick(page, "Select Anna");
  await tick(page, "Select Clerk 1");
  await press(page, "Move to another group");
  await send(page, "moved", { from: `b-capulet-b@${domain}`, to: `alumni@${domain}` }, ".notice.good", "Moved 2 accounts");
  await Promise.all([page.waitForNavigation(), page.select("[aria-label=Group]", `alumni@${domain}`)]);
  await tick(page, "Select all members of the group");
  await press(page, "Delete");
  await send(page, "deleted", {}, ".notice.good", "Deleted 2 accounts");
  await press(page, "Deleted accounts");
  await fits(page, "restorable");
  await tick(page, "Select Anna");
  await press(page, "Restore the selected");
  await send(page, "restored", {}, ".notice.good", "Restored 1 account");
  await press(page, "Accounts");
  await press(page, "Move whole groups");
  await page.type("#move-2", MARKUP);
  await send(page, "groups-moved", {}, ".notice.good", "Moved 1 account");
}

async function chores(page, step) {
  await shows(page, ".concerns", "A report of spam or abuse is open");
  await fits(page, "attention");
  await press(page, "See “Reports”");
  await press(page, "Review");
  await fits(page, "report");
  await press(page, "Ban");
  await press(page, "Try it first");
  await shows(page, ".prose", "would remove 1 report.");
  await page.click("[name=_sure]");
  await send(page, "spammer", {}, ".prose", "is banned");
  await press(page, "Overview");
  await press(page, "Announce");
  await send(page, "announce", { text: "Tea at five" }, ".notice.good", "");
  await press(page, "Overview");
  await press(page, "Trace messages");
  await send(page, "trace", { jid: "juliet", other: "romeo" }, ".timeline .warn", "Waiting");
  step("a ban from the first page's warning, an announcement, and a trace");

  await press(page, "Space");
  await fits(page, "space-used");
  await press(page, "Files");
  await shows(page, "h2", "4 bytes in 1 file");
  await fits(page, "files");
  await press(page, "Accounts");
  await press(page, juliet);
  assert.match(await download(page, "Export all data"), /^attachment.*account\.zip.*PK.*details\.json.*files\/.*export\.xml/s);
  await press(page, "Contacts");
  await shows(page, "td", `romeo@${domain}`);
  await fits(page, "contacts");
  await press(page, "← Back");
  await press(page, "Reset the password");
  await send(page, "forgotten", {}, ".share", "/reset/");
  step("the disk, one person's data, and a forgotten password");

  await press(page, "Accounts");
  await press(page, "Import a list");
  const rows = Array.from({ length: 30 }, (_, number) => `clerk${number},${password},${number === 7 ? "Zoë Müller" : `Clerk ${number}`}`);
  const invited = [`,,${MARKUP} Peter,Kitchen`, ",,Anna Lee,Kitchen", ",,Li Wei,"];
  const table = (...more) => ({ file: ["username,password,name,groups", ...rows, ...invited, ...more].join("\n") });
  await send(page, "bad-table", table(",,Paris,#N/A"), "td", "error #N/A");
  await send(page, "preview", table(), ".facts", "Added33");
  await press(page, "Apply the changes");
  await shows(page, ".notice.good", "are made");
  await fits(page, "imported");
  await press(page, "Print invitations");
  await shows(page, ".slips h3", `${MARKUP} Peter`);
  await fits(page, "slips");
  await page.emulateMediaType("print");
  assert.match(await page.evaluate(() => document.body.innerText), /^Kitchen\s+<b>/);
  if (process.env.SCREENSHOTS) await page.pdf({ path: `${process.env.SCREENSHOTS}/slips.pdf` });
  await page.emulateMediaType();
  await press(page, "Invitations");
  await shows(page, "td", "Kitchen");
  await press(page, "Invite somebody");
  await page.click(".boxes input");
  await send(page, "invite-to-group", { note: "The new cook" }, ".share", "/invite/");
  await press(page, "← Invitations");
  await fits(page, "invitation-list");
  await press(page, "Delete");
  await shows(page, "form strong", "The new cook");
  await send(page, "invitation-deleted", {}, ".notice.good", "invitations: 1");
  await press(page, "Spreadsheet");
  assert.match(await download(page, "Export the list"), /^attachment.*"anna.lee@[^"]+","Anna Lee","Kitchen"/s);
  await press(page, "Groups");
  await press(page, "Create a group");
  await page.click("[data-all]");
  await send(page, "group", { name: MARKUP }, "td", MARKUP);
  await press(page, MARKUP);
  await shows(page, ".facts", "Members32");
  await fits(page, "members");
  await people(page);
  await press(page, "Domains");
  await press(page, "Add domains");
  await send(page, "domain", { domains: "verona.example" }, "main", "verona.example");
  await press(page, "Overview");
  await shows(page, ".concerns", "verona.example");
  await press(page, "See “Certificates”");
  await shows(page, "td", "Missing");
  await fits(page, "missing");
  step("accounts from a table, a group of all, and a domain whose certificate is missing");

  await press(page, "Rooms");
  await shows(page, "td .badge", "Public");
  await Promise.all([page.waitForNavigation(), page.click("#results a")]);
  await press(page, "Add a person");
  await page.type("#person", "mueller");
  await shows(page, ".suggestions button", "Zoë Müller");
  await fits(page, "picker");
  await page.click(".suggestions button");
  await send(page, "person", {}, "td", `clerk7@${domain}`);
  await press(page, "Change the settings");
  await page.$eval("[type=checkbox][name=membersonly]", (box) => { box.checked = true; });
  await page.$eval("[type=checkbox][name=publicroom]", (box) => { box.checked = false; });
  await send(page, "room", { roomname: MARKUP }, "h1 .badge", "Members only, hidden");
  await press(page, "History");
  await shows(page, "td", "<i>Hello</i>");
  await fits(page, "history");
  await press(page, "Remove");
  await shows(page, "td", "<i>Hello</i>");
  await page.click("[name=_sure]");
  await send(page, "removed", {}, "td .badge", "Removed");
  await press(page, "← Back");
  await press(page, "Clear the history");
  await page.click("[name=_sure]");
  await send(page, "cleared", {}, ".notice.good", "Deleted");
  await page.emulateTimezone("Asia/Tokyo");
  await press(page, "Audit log");
  const [utc, shown] = await page.$eval("td time", (time) => [time.dateTime, time.textContent]);
  assert.equal(shown, new Date(Date.parse(utc) + 9 * 3600000).toISOString().slice(0, 16).replace("T", " "));
  await fill(page, { operation: "room change" });
  await press(page, "Filter");
  assert.equal(await page.$$eval("tbody tr", (all) => all.length), 1);
  await fits(page, "filtered");
  isClean(page, link);
  step("a room is private");
}

async function own(page, step) {
  await fits(page, "own-login");
  await fill(page, { address: "juliet", password });
  await press(page, "Log in");
  await page.$eval("#file", async (chooser) => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 900, height: 600 });
    Object.assign(canvas.getContext("2d"), { fillStyle: "teal" }).fillRect(0, 0, 900, 600);
    const chosen = new DataTransfer();
    chosen.items.add(new File([await new Promise((done) => canvas.toBlob(done))], "me.png"));
    chooser.files = chosen.files;
    chooser.dispatchEvent(new Event("change"));
  });
  await page.waitForFunction(() => document.querySelector("[name=picture]").value);
  await fill(page, { name: MARKUP });
  await press(page, "Save");
  assert.deepEqual(await page.evaluate(() => [document.getElementById("name").value, document.querySelector(".picture").naturalWidth]), [MARKUP, 192]);
  await fill(page, { current: password, password: "a rose by any name", repeated: "a rose by any name" });
  await press(page, "Change the password");
  await shows(page, "#news", "Your password is changed");
  await fits(page, "own");
  assert.match(await download(page, "Download your data"), /^attachment.*account\.zip.*PK.*details\.json.*export\.xml/s);
  assert.deepEqual(page.said.filter((line) => /^error: |Content.Security.Policy/.test(line)), []);
  step("Juliet has a picture, a new password, and her data");

  await page.setExtraHTTPHeaders({ "accept-language": "ar" });
  await page.reload();
  await shows(page, "html[dir=rtl] h1", "حسابك");
  await fits(page, "own-arabic");
  await page.setExtraHTTPHeaders({});
  await page.goto(new URL("/console/login", link).href);
  await fits(page, "console-login");
  await fill(page, { address: juliet, password: "a rose by any name" });
  await press(page, "Log in");
  await press(page, "Second factor");
  await fits(page, "second-factor");
  step("her page reads from the right in Arabic, and the console offers her a second factor");
}

async function story(step) {
  const other = await blank();
  await other.goto(`${web}/account/`);
  const put = (url) => fetch(url, { method: "PUT", body: "rose" }).then((answer) => answer.status);
  assert.equal(await other.evaluate(put, slot.match(/<put url='([^']+)'/)[1]), 201);
  await chores(await enter(link), step);
  await own(other, step);
}

const code = await tell(story, consoles);
await close();
process.exit(code);
