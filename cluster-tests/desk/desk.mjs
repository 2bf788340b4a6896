// Starts the desk's server and its backend.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { openSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { start, stentor, until } from "../push/trial.mjs";
import { startWebPush } from "../push/web-push.mjs";

/** Calls a method of `Desk` in backend.py. */
export async function desk(method, ...words) {
  const response = await fetch(`http://127.0.0.1:8000/${method}`, { method: "POST", body: JSON.stringify(words) });
  const result = await response.json();
  if (!response.ok) throw new Error(result);
  return result;
}

export async function startDesk() {
  spawn(process.env.STENTOR_PROGRAM, ["serve"], { stdio: ["ignore", "ignore", openSync("stentor.log", "w")] });
  await until(async () => (await stentor("status")).code === 0);
  const { code, output } = await stentor("token", "create", "desk", "--role", "administer");
  assert.equal(code, 0);
  writeFileSync("api.token", output);
  execFileSync("openapi-python-client", ["generate", "--url", "http://127.0.0.1:5281/api/v1/openapi.json", "--meta", "none",
    "--output-path", "stentor_client", "--fail-on-warning"]);
  start("python3", fileURLToPath(import.meta.resolve("./backend.py")));
  await Promise.all([startWebPush(), until(() => desk("stored_events"))]);
}
