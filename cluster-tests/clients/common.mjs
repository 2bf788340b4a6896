// What the stories of browsers and of web clients' libraries share. A story prints a line for each step, and ends with 1 if one
// fails.
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

// Milliseconds that anything may take.
export const DEADLINE = 120_000;
const POLL_MS = 100;

// Runs a story, which gets a function that says what it has done.
export async function tell(story, failed = () => {}) {
  let code = 0;
  try {
    await story((step) => console.log(`ok: ${step}`));
  } catch (error) {
    failed();
    console.log(`failed: ${error.stack}`);
    code = 1;
  }
  return code;
}

// What `start` gives to the first of its functions, before the deadline.
export const within = (what, start) => new Promise((done, failed) => {
  const timer = setTimeout(() => failed(new Error(`${what}: nothing after ${DEADLINE} ms`)), DEADLINE);
  start((value) => { clearTimeout(timer); done(value); }, (why) => { clearTimeout(timer); failed(why); });
});

// The first result of `attempt` that is true.
export async function until(what, attempt) {
  for (const end = Date.now() + DEADLINE; Date.now() < end; await pause(POLL_MS)) {
    const result = await attempt();
    if (result) return result;
  }
  throw new Error(`${what}: nothing after ${DEADLINE} ms`);
}

// What came, and a way to wait for it.
export class Inbox {
  texts = [];
  #waiting = [];
  take(text) {
    this.texts.push(text);
    this.#waiting = this.#waiting.filter(({ is, done }) => !(is() && (done(), true)));
  }
  has(count) {
    const is = () => this.texts.length >= count;
    return within(`${count} messages`, (done) => is() ? done() : this.#waiting.push({ is, done }));
  }
}

let answers;

// Has the operator run `stentor` with these words. Gives back what it printed, which is JSON; whoever runs the story writes it to
// the standard input.
export const operate = (...words) => request(`stentor ${words.join(" ")}`);

// Has the server killed, if it still runs, and started again.
export const restart = () => request("restart");

async function request(line) {
  answers ??= createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  console.log(line);
  const { value } = await answers.next();
  return JSON.parse(value || "null");
}
