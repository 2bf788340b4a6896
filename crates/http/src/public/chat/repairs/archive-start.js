// After a login, Converse reads a chat's archive from the time of its last message. That may be one that the user has typed meanwhile, or
// that has just arrived, so it misses those before. Only the last message from the archive has no gap before it.
export default function readArchiveFromLastRead({ exports }) {
  for (const { prototype } of [exports.ChatBox, exports.MUC]) {
    prototype.getMostRecentMessage = function () {
      return this.messages.models.findLast((message) => message.get("is_archived") && this.isChatMessage(message));
    };
  }
}
