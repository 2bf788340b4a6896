// Converse adds its handlers for changes of bookmarks, of OMEMO devices and of the block list only for the page's first connection.
// It does not export them, so they are taken from that connection.
const isSame = (one, other) => one.ns === other.ns && String(one.handler) === String(other.handler);

export default function keepPushHandlers({ api }) {
  let first = [];
  api.listen.on("connected", () => {
    first = api.connection.get().addHandlers.filter(({ user }) => user);
  });
  api.listen.on("reconnected", () => {
    const { addHandlers: added } = api.connection.get();
    added.push(...first.filter((handler) => !added.some((other) => isSame(handler, other))));
  });
}
