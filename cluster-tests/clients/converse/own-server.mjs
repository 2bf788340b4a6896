// A new installation in a folder, which a story starts and stops by itself: one server, or a cluster.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { until } from "../common.mjs";

const CHAT = fileURLToPath(new URL("node_modules/converse.js/dist", import.meta.url));
const POSTGRES = fileURLToPath(new URL("../../../scripts/lib/postgres.sh", import.meta.url));

async function freeAddress() {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address();
  await once(listener.close(), "close");
  return `127.0.0.1:${port}`;
}

export class OwnServer {
  #program;
  #environment;
  #process;
  // The other members of its cluster.
  #others = [];

  static async install(program, folder, domain) {
    const server = new OwnServer();
    const [c2s, web, admin] = await Promise.all([freeAddress(), freeAddress(), freeAddress()]);
    mkdirSync(folder);
    server.#program = program;
    server.config = `${folder}/stentor.toml`;
    server.log = `${folder}/log`;
    server.chat = `https://${web}/chat/`;
    server.#environment = {
      ...process.env,
      STENTOR__LISTEN__C2S: `["${c2s}"]`,
      STENTOR__LISTEN__C2S_TLS: "[]",
      STENTOR__FEDERATION__ENABLED: "false",
      STENTOR__WEB__LISTEN: `["${web}"]`,
      STENTOR__WEB__PUBLIC_URL: `https://${web}`,
      STENTOR__WEB__CHAT: CHAT,
      STENTOR__ADMIN__LISTEN: `["${admin}"]`,
    };
    await server.run("init", domain);
    return server;
  }

  // Three members on a PostgreSQL that ends with this process. Browsers and commands use the first one.
  static async installCluster(program, folder, domain) {
    mkdirSync(folder);
    const database = spawn(POSTGRES, ["start", `${folder}/postgres`], { stdio: ["pipe", "pipe", "inherit"] });
    const url = new URL((await once(createInterface(database.stdout), "line"))[0]);
    writeFileSync(`${folder}/database.password`, url.password, { mode: 0o600 });
    const names = ["a", "b", "c"], members = [];
    await promisify(execFile)(program, ["cluster", "init", `${folder}/trust`, ...names.map((name) => `--member=${name}`)]);
    for (const name of names) {
      const member = await OwnServer.install(program, `${folder}/${name}`, domain), link = await freeAddress();
      Object.assign(member.#environment, {
        STENTOR__WEB__PUBLIC_URL: (members[0] ?? member).#environment.STENTOR__WEB__PUBLIC_URL,
        STENTOR__WEB__UPLOADS: `${folder}/uploads`,
        STENTOR__STORE__ENGINE: "postgres",
        STENTOR__STORE__URL: `postgresql://stentor@${url.host}/postgres`,
        STENTOR__STORE__PASSWORD_FILE: `${folder}/database.password`,
        STENTOR__STORE__TLS: "off",
        STENTOR__CLUSTER__ID: "story",
        STENTOR__CLUSTER__NAME: name,
        STENTOR__CLUSTER__LINK: link,
        STENTOR__CLUSTER__GOSSIP: link,
        STENTOR__CLUSTER__AUTHORITY: `${folder}/trust/authority.crt`,
        STENTOR__CLUSTER__CERTIFICATE: `${folder}/trust/${name}.crt`,
        STENTOR__CLUSTER__KEY: `${folder}/trust/${name}.key`,
        STENTOR__CLUSTER__GOSSIP_KEYS: `${folder}/trust/gossip.keys`,
      });
      members.push(member);
    }
    members[0].#others = members.slice(1);
    return members[0];
  }

  // Runs a command, and gives back what it printed.
  async run(...words) {
    const options = { env: this.#environment };
    return (await promisify(execFile)(this.#program, ["--config", this.config, ...words], options)).stdout;
  }

  async json(...words) {
    return JSON.parse(await this.run("--json", ...words));
  }

  // Adds settings to a section of the configuration.
  configure(section, lines) {
    const text = readFileSync(this.config, "utf8"), header = `\n[${section}]\n`;
    writeFileSync(this.config, text.includes(header) ? text.replace(header, `${header}${lines}\n`) : `${text}${header}${lines}\n`);
  }

  async start() {
    const log = openSync(this.log, "a");
    const started = spawn(this.#program, ["--config", this.config, "serve"], { env: this.#environment, stdio: ["ignore", log, log] });
    this.#process = started;
    process.on("exit", () => started.kill("SIGKILL"));
    await until("the server's start", () => {
      if (started.exitCode !== null) throw new Error(`the server did not start: ${readFileSync(this.log, "utf8")}`);
      return this.run("status").catch(() => false);
    });
    for (const other of this.#others) await other.start();
  }

  async stop() {
    for (const other of this.#others) await other.stop();
    await Promise.all([once(this.#process, "exit"), this.run("stop")]);
  }
}
