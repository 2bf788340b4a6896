// Converse creates a chat for each of several messages that arrive together, and each of these chats then stores the whole history.
// It also creates a feed for each message from the server, but shows only the first one.
import { Strophe } from "../shared/converse.js";

export default function createChatsOnce({ api }) {
  const { create } = api.chatboxes;
  const creations = new Map();
  api.chatboxes.create = (jid, attributes, Model) => {
    if (typeof jid !== "string") return create(jid, attributes, Model);
    const address = Strophe.getBareJidFromJid(jid).toLowerCase();
    const chat = Promise.resolve(creations.get(address)).then(async () => {
      const existing = await api.chatboxes.get(address);
      return existing instanceof Model ? existing : create(jid, attributes, Model);
    });
    creations.set(address, chat.catch(() => {}));
    return chat;
  };
}
