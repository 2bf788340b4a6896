// A group's room comes and goes with its bookmark (XEP-0402). Converse reads that node, but asks only for the events of an older one,
// and ignores removals.
import { Strophe, sizzle } from "../shared/converse.js";
import { listenToEvents } from "../shared/stream.js";

export default function followBookmarks({ api, exports, state }) {
  // The removal may have happened while the page was closed.
  const { prototype } = exports.Bookmarks;
  const { onBookmarksReceived } = prototype;
  prototype.onBookmarksReceived = async function (...response) {
    await onBookmarksReceived.apply(this, response);
    await api.waitUntil("chatBoxesFetched");
    for (const room of state.chatboxes.filter((room) => room.get("bookmarked") && !this.get(room.get("jid")))) await room.close();
  };

  async function onEvent(message) {
    const isOwn = message.getAttribute("from") === state.session.get("bare_jid");
    const removals = sizzle(`items[node="${Strophe.NS.BOOKMARKS2}"] retract`, message);
    if (!isOwn || removals.length === 0) return;
    await api.waitUntil("bookmarksInitialized");
    for (const removal of removals) {
      const bookmark = state.bookmarks.get(removal.getAttribute("id"));
      if (!bookmark) continue;
      // Without `silent`, Converse would ask the server to remove it again.
      await bookmark.destroy({ silent: true });
      await state.chatboxes.get(bookmark.get("jid"))?.close();
    }
  }
  api.listen.on("addClientFeatures", () => api.disco.own.features.add(`${Strophe.NS.BOOKMARKS2}+notify`));
  listenToEvents(api, onEvent);
}
