// node screenshots.mjs LINK WEB FOLDER: follows docs/console.md on the server of scripts/screenshots, and saves the
// manual's pictures to the folder. WEB is the address at which this machine reaches the server's web port.
import { tell } from "../common.mjs";
import { blank, close, consoles } from "./browser.mjs";
import { enter, fill, press } from "./console-pages.mjs";

const [link, web, folder] = process.argv.slice(2);
const DESKTOP = { width: 1100, height: 680 };
const PHONE = { width: 390, height: 710 };

const save = (page, name) => page.screenshot({ path: `${folder}/${name}.png` });
const openAccount = (page, name) => page.goto(new URL(`/console/accounts?show=${name}@example.org`, link).href);

async function invitation(page) {
  await press(page, "Invite somebody");
  await fill(page, { contact: "juliet" });
  await press(page, "Invite somebody");
  await save(page, "console-invitation");

  const invitationLink = await page.$eval(".share code", (code) => code.textContent);
  const phone = await blank();
  await phone.setViewport(PHONE);
  await phone.goto(web + new URL(invitationLink).pathname);
  await save(phone, "invitation");
}

async function story(step) {
  const page = await enter(link);
  await page.setViewport(DESKTOP);
  await invitation(page);
  step("an invitation, in the console and on a phone");

  await openAccount(page, "juliet");
  await save(page, "console-account");
  step("an account");

  await press(page, "Rooms");
  await Promise.all([page.waitForNavigation(), page.click("#results a")]);
  await save(page, "console-room");
  step("a room");

  await openAccount(page, "tybalt");
  await press(page, "Ban");
  await fill(page, { reason: "Spam" });
  await press(page, "Try it first");
  await save(page, "console-ban");
  step("the dry run of a ban");
}

const code = await tell(story, consoles);
await close();
process.exit(code);
