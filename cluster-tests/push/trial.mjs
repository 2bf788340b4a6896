// @ts-check
// The parts that the trials need: counting checks, waiting for conditions, and running programs.
import { execFile, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

/** Milliseconds after which a wait counts as hanging. */
export const DEADLINE = 60_000;

const counts = { passed: 0, failed: 0 };

/**
 * Runs one check, and prints its result.
 * @param {string} name
 * @param {() => Promise<unknown>} body
 */
export async function check(name, body) {
  try {
    await body();
    counts.passed += 1;
    console.log(`ok: ${name}`);
  } catch (error) {
    counts.failed += 1;
    console.log(`failed: ${name}\n`, error);
  }
}

/** Prints the counts, and ends the process. */
export function finish() {
  console.log(`${counts.passed} passed, ${counts.failed} failed, 0 skipped`);
  process.exit(counts.failed === 0 ? 0 : 1);
}

/**
 * Asks until there is an answer. An error counts as no answer, and the last one is reported at the deadline.
 * @template T
 * @param {() => T | Promise<T>} ask
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(ask) {
  let cause;
  for (const end = Date.now() + DEADLINE; Date.now() < end; await pause(100)) {
    try {
      const answer = await ask();
      if (answer) return answer;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`no answer to ${ask}`, { cause });
}

/**
 * Starts a program, and collects the lines that it prints. The trial's namespace of processes ends it.
 * @param {string} program
 * @param {string[]} words
 */
export function start(program, ...words) {
  const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
  /** @type {string[]} */
  const lines = [];
  createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
  return { child, lines };
}

/**
 * Runs a command of `stentor`. Returns its exit code, its output and its errors.
 * @param {string[]} words
 * @returns {Promise<{ code: unknown, output: string, errors: string }>}
 */
export const stentor = (...words) => new Promise((done) => {
  const program = process.env.STENTOR_PROGRAM ?? "stentor";
  execFile(program, words, (error, output, errors) => done({ code: error?.code ?? 0, output, errors }));
});

/**
 * The same, for the JSON that the command prints.
 * @param {string[]} words
 */
export const stentorJson = async (...words) => JSON.parse((await stentor("--json", ...words)).output);
