// At each attempt to reconnect, Converse deletes the results of service discovery, and replaces the promise for the next ones. A result
// that comes later throws when it is saved, and the old promise never resolves. Bookmarks, rooms and uploads then wait for ever.
export default function finishDiscovery({ api, exports, promises }) {
  const { prototype } = exports.DiscoEntity;
  const { save } = prototype;
  prototype.save = function (...changes) {
    return this.collection ? save.apply(this, changes) : this.set(...changes);
  };

  const { add } = api.promises;
  api.promises.add = (name, ...more) => {
    const isAwaited = name === "discoInitialized" && promises[name]?.isPending;
    if (!isAwaited) add(name, ...more);
  };
}
