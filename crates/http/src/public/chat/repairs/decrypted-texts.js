// A message can be decrypted only once. Converse shows it as unreadable if a reload comes before it has stored the text, or if the
// archive's copy overtakes the first one. So each result stays in a journal for a while.
import { Journal } from "../shared/storage.js";
import { onReady } from "../shared/stream.js";

const PARSERS = ["parseMessage", "parseMUCMessage"];
// Enough of the ciphertext to tell messages apart.
const KEY_CHARS = 44;

export default function keepDecryptedTexts({ api, exports, promises, state }) {
  const journal = new Journal("decrypted", state);
  const { hook } = api;
  const running = new Map();

  async function decrypt(id, name, stanza, attributes, ...more) {
    const known = journal.get(id);
    if (known) return { ...attributes, ...known.changes };
    const before = { ...attributes };
    const result = await hook(name, stanza, attributes, ...more);
    const changes = Object.fromEntries(Object.entries(result).filter(([key, value]) => value !== before[key]));
    const isDecrypted = result.plaintext || result.is_only_key || result.reaction_to_id;
    if (isDecrypted) journal.put(id, { changes });
    return result;
  }

  api.hook = (name, stanza, attributes, ...more) => {
    const payload = PARSERS.includes(name) && attributes.is_encrypted && stanza.querySelector("encrypted payload");
    if (!payload) return hook(name, stanza, attributes, ...more);
    const id = `${attributes.from} ${payload.textContent.slice(0, KEY_CHARS)}`;
    const result = Promise.allSettled([running.get(id)]).then(() => decrypt(id, name, stanza, attributes, ...more));
    running.set(id, result);
    return result.finally(() => running.get(id) === result && running.delete(id));
  };
  onReady({ api, state }, () => journal.startExpiry(api));

  // After a key exchange, Converse would keep the text back until the server has confirmed its new keys.
  if (!exports.OMEMOStore) return;
  const { prototype } = exports.OMEMOStore;
  const { publishBundle } = prototype;
  prototype.publishBundle = function (...values) {
    const publication = publishBundle.apply(this, values);
    return promises.OMEMOInitialized.isResolved ? undefined : publication;
  };
}
