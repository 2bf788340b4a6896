// node bearer.mjs URL DOMAIN NAME TOKEN: the libraries of browsers log in with a provider's token. The server's certificate
// is checked, by the authority in NODE_EXTRA_CA_CERTS.
import assert from "node:assert/strict";
import { within } from "../common.mjs";
import { Strophe, logIn, xmppJs } from "./libraries.mjs";
import { lossy } from "./xhr.mjs";

const [url, domain, name, token] = process.argv.slice(2);
globalThis.XMLHttpRequest = lossy(Infinity);

for (const service of [`${url.replace("https:", "wss:")}/ws`, `${url}/bosh`]) {
  const status = (secret) => within(`Strophe at ${service}`, (done) => {
    const connection = new Strophe.Connection(service, { mechanisms: [Strophe.SASLOAuthBearer] });
    const { CONNECTED, AUTHFAIL, CONNFAIL } = Strophe.Status;
    connection.connect(`${name}@${domain}`, secret, (it) => [CONNECTED, AUTHFAIL, CONNFAIL].includes(it) && done(it));
  });
  assert.equal(await status(token), Strophe.Status.CONNECTED);
  assert.equal(await status("wrong"), Strophe.Status.AUTHFAIL);
}
const xmpp = xmppJs(url, domain, name, token);
assert.equal(String((await logIn(xmpp)).bare()), `${name}@${domain}`);
assert.ok(xmpp.seen.sent.some((element) => element.is("authenticate")), "it uses SASL2");
process.exit(0);
