// Converse makes the sender of each message a contact, and throws if that is the server.

export default function ignoreServerAsContact({ api }) {
  const { add } = api.contacts;
  api.contacts.add = async (contact, isStored = true, ...more) => {
    if (!isStored && !contact.jid.includes("@")) return undefined;
    return add(contact, isStored, ...more);
  };
}
