// The setting of the scripts that ../../tests/processes/web_chat.rs runs as `node SCRIPT URL SERVER DOMAIN PASSWORD ...`: a TCP proxy at
// the port of URL, in front of the server's web port.
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { operate } from "../common.mjs";

const [chat, server, ...rest] = process.argv.slice(2);
export const url = chat;
export const [domain, password, ...parameters] = rest;

class Network {
  #sockets = new Set();
  // The directions in which bytes are lost: "up" to the server, and "down" to the browser.
  #stalled = [];
  #isDown = false;
  // The number of bytes after which each of the next connections breaks.
  #budgets = [];

  accept(near) {
    if (this.#isDown) return near.destroy();
    const [host, port] = server.split(":");
    const far = connect(Number(port), host);
    let budget = this.#budgets.shift() ?? Infinity;
    for (const [source, sink, direction] of [[near, far, "up"], [far, near, "down"]]) {
      this.#sockets.add(source.setNoDelay());
      let hasGap = false;
      source.on("data", (bytes) => {
        hasGap ||= this.#stalled.includes(direction);
        budget -= bytes.length;
        if (budget < 0) source.destroy();
        else if (!hasGap) sink.write(bytes);
      });
      source.on("error", () => {});
      source.on("close", () => {
        this.#sockets.delete(source);
        if (!hasGap) sink.end();
      });
    }
  }

  // Nothing gets through any more, and nobody is told. A connection that has lost bytes stays silent for good.
  stall(directions = ["up", "down"]) {
    this.#stalled = directions;
  }

  // Breaks all connections, and refuses new ones.
  cut() {
    this.#isDown = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  // New connections work again. The first ones break after these numbers of bytes.
  mend(budgets = []) {
    this.#stalled = [];
    this.#isDown = false;
    this.#budgets = budgets;
  }

  drop(budgets) {
    this.cut();
    this.mend(budgets);
  }
}

export const network = new Network();
await once(createServer((socket) => network.accept(socket)).listen(Number(new URL(url).port), "127.0.0.1"), "listening");

const folder = mkdtempSync(`${tmpdir()}/web-chat-`);
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));

// Writes a temporary file, and returns its path.
export function temporaryFile(name, content) {
  writeFileSync(`${folder}/${name}`, content);
  return `${folder}/${name}`;
}

// Creates accounts, of which the first two are each other's contacts. Returns their addresses.
export async function createAccounts(...names) {
  const jids = names.map((name) => `${name}@${domain}`);
  await operate("user", "bulk", temporaryFile("accounts.csv", ["jid,password", ...jids.map((jid) => `${jid},${password}`)].join("\n")));
  await operate("user", "befriend", jids[0], jids[1]);
  return jids;
}
