// Converse reads the contacts and the bookmarks once for a tab. But a new stream has missed changes, and gets no roster pushes before it
// asks for the roster (RFC 6121 2.1.6). A new page may lack changes that the last one had not stored yet.
import { u } from "../shared/converse.js";

export default function refreshLists({ api, state }) {
  api.listen.on("afterResourceBinding", (isReconnection) => {
    if (isReconnection && api.connection.get().restored) return;
    state.session.save({ roster_cached: false, [u.bookmarks.getStorageKeys().fetched_flag_key]: false });
  });
  api.listen.on("reconnected", () => {
    if (!api.connection.get().restored) state.bookmarks?.fetchBookmarks();
  });
}
