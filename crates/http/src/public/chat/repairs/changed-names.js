// Converse takes names from vCards, and keeps each vCard for ever.
import { sizzle } from "../shared/converse.js";
import { listenToEvents } from "../shared/stream.js";

const NICKNAME = "http://jabber.org/protocol/nick";

export default function refreshNames({ api, state }) {
  // A stored vCard is read again when its owner is first shown on this page.
  const stored = new Set();
  api.listen.on("VCardsInitialized", () => state.vcards.forEach((vcard) => stored.add(vcard.get("jid"))));
  api.listen.on("visibilityChanged", async ({ el }) => {
    const jid = (await el.model?.getVCard?.())?.get("jid");
    if (stored.delete(jid)) await api.vcard.update(jid);
  });

  // The server reports the new name of a contact at once (XEP-0172).
  async function onNickname(message) {
    const nickname = sizzle(`items[node="${NICKNAME}"] nick`, message).pop()?.textContent;
    if (nickname === undefined) return;
    await api.waitUntil("VCardsInitialized");
    const jid = message.getAttribute("from");
    const vcard = state.vcards.get(jid);
    // A vCard that nobody has looked at yet is read when it is shown.
    if (!vcard || (vcard.lazy_load && !vcard.get("vcard_updated"))) return;
    if (nickname !== (vcard.get("nickname") ?? "")) await api.vcard.update(jid);
  }
  api.listen.on("addClientFeatures", () => api.disco.own.features.add(`${NICKNAME}+notify`));
  listenToEvents(api, onNickname);
}
