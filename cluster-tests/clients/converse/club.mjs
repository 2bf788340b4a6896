// node club.mjs LINK CHAT DOMAIN PASSWORD: a volunteer runs a youth club. She suspends a coach, closes the club for the summer,
// finds the one mistake in the new season's list, and renews a lost slip. Then she undoes the suspension and the season.
import assert from "node:assert/strict";
import { operate, tell, until } from "../common.mjs";
import { close, consoles, logIn, open } from "./browser.mjs";
import { enter, fill, fits, isClean, press, shows, tick } from "./console-pages.mjs";

const [link, chat, domain, password] = process.argv.slice(2);
const at = (name) => `${name}@${domain}`;
const PLAYERS = Array.from({ length: 27 }, (_, index) => `player${index + 10},Player ${index + 10}`);

const season = (older, zoe) => [
  "Username,Name,Groups,Password",
  ...PLAYERS.map((player) => `${player},${older},`),
  `zoe,Zoe Vogel,${zoe},${password}`,
  `tom,Tom Kraft,Coaches,${password}`,
  `sara,Sara Sommer,Coaches,${password}`,
].join("\n");

const go = (page, path) => page.goto(new URL(`/console/${path}`, link).href);
const submit = (page) => Promise.all([page.waitForNavigation(), page.click("#submit")]);
const causeOf = async (name) => (await operate("user", "show", at(name))).disabled?.cause;

async function preview(page, file) {
  await go(page, "spreadsheet");
  await fill(page, { file });
  await press(page, "Preview the changes");
}

async function load(page, file) {
  await preview(page, file);
  await press(page, "Apply the changes");
}

// The element is on the screen, as far as it has been scrolled.
const isVisible = (page, selector) => page.$eval(selector, (one) => {
  const { top, bottom } = one.getBoundingClientRect();
  return top >= 0 && bottom <= innerHeight;
});

async function suspendAndPause(page, step) {
  await go(page, `accounts?show=${at("tom")}`);
  await press(page, "Disable");
  await fill(page, { reason: "Safeguarding" });
  await fits(page, "suspend");
  await submit(page);
  await go(page, `accounts?group=${at("coaches")}`);
  await tick(page, "Select all members");
  await press(page, "Disable");
  await submit(page);
  assert.deepEqual([await causeOf("tom"), await causeOf("sara")], ["suspended", "left"]);
  await fits(page, "coaches");
  const tom = await open(chat, at("tom"), "a wrong password");
  await shows(tom, "#converse-login .alert-danger", "password is incorrect");
  await tom.reload();
  await logIn(tom, at("tom"), password);
  await shows(tom, "#converse-login .alert-danger", "This account is disabled");
  if (process.env.SCREENSHOTS) await tom.screenshot({ path: `${process.env.SCREENSHOTS}/chat-disabled.png` });
  step("the summer break leaves the coach suspended, and the chat tells him that he is disabled");

  await go(page, "accounts?state=disabled");
  await tick(page, "Select all that match");
  await press(page, "Enable");
  await shows(page, "table", "Safeguarding");
  await fits(page, "enable");
  await submit(page);
  await fits(page, "enabled");
  assert.deepEqual([await causeOf("tom"), await causeOf("sara")], ["suspended", undefined]);
  step("enabling everybody brings back only the leaver");
  return tom;
}

async function newSeason(page, step) {
  await preview(page, season("Seniors", "Training"));
  await fits(page, "season");
  const first = "#consequences tbody tr:first-child";
  await shows(page, first, "Zoe Vogel");
  assert.ok(await isVisible(page, first), "the mistake is not on the first screen");
  await page.click(`${first} a`);
  await shows(page, "tr:target", "The restriction stays");
  await shows(page, "tr:target", at("zoe"));
  assert.ok(await isVisible(page, "tr:target"));
  step("among 27 expected leavers, the one mistake is on the first screen, and leads to its row");

  await load(page, season("Seniors", "U10; Training"));
  await go(page, `groups?show=${at("seniors")}`);
  await shows(page, ".facts", "and 27 invited");
  await fits(page, "invited-group");
  await go(page, "accounts");
  await page.type("input[type=search]", "Player 17");
  await until("the invited player", () => page.$$eval("#results tbody tr", (rows) => rows.length === 1 && rows[0].textContent.includes("player17")));
  await fits(page, "invited-search");
  await press(page, "Renew");
  await fits(page, "renew");
  await submit(page);
  await fits(page, "renewed");
  const renewed = await page.$eval(".share code", (code) => code.textContent);
  const slip = (await operate("invitation", "links")).find(({ jid }) => jid === at("player17"));
  assert.deepEqual([slip.link, slip.name, slip.groups[0].name], [renewed, "Player 17", "Seniors"]);
  await press(page, "Invitations");
  await fits(page, "invitations");
  step("an invited player is in his group and in the search, and gets a new slip");
}

async function story(step) {
  const page = await enter(link);
  const lastSeason = season("U16", "U10; Training");
  await load(page, lastSeason);
  await operate("group", "change-many", at("u10"), at("u16"), "--restricted");
  const tom = await suspendAndPause(page, step);
  await newSeason(page, step);

  await operate("user", "unrestrict", ...PLAYERS.map((player) => at(player.split(",")[0])));
  await preview(page, lastSeason);
  await shows(page, "#consequences", "27 in U16");
  await press(page, "Apply the changes");
  await go(page, `accounts?show=${at("tom")}`);
  await fits(page, "suspended");
  await press(page, "Enable");
  await submit(page);
  await tom.bringToFront();
  await tom.reload();
  await logIn(tom, at("tom"), password);
  await shows(tom, ".roster-group .contact-name", "Sara Sommer");
  step("the old list restricts the players again, and the coach returns when he is enabled by himself");
  isClean(page, link);
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
