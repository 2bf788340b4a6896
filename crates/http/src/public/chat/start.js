// Starts Converse.js for the domain that the page was asked for.
import "./converse.min.js";

const { converse } = window;
const { Stanza, Strophe, sizzle, stx, u } = converse.env;
const CHANNEL_SEARCH = "urn:xmpp:channel-search:0:search";
const NICKNAME = "http://jabber.org/protocol/nick";
// Members may see each other's addresses, because end-to-end encryption needs them.
const PRIVATE_ROOM = { membersonly: true, publicroom: false, whois: "anyone" };

const settings = await (await fetch("settings.json")).json();
const { domain, url, websocket, other_names: otherNames, account_disabled: disabledText } = settings;
const folder = new URL(".", import.meta.url).pathname;
// A picture from elsewhere stays a link. Loading it would tell that site the reader's address.
const ownHosts = [new URL(url).hostname, ...otherNames];

// The address and the password that a guest has just chosen on the page of an invitation.
function takeLogin() {
  const login = sessionStorage.getItem("stentor-login");
  sessionStorage.removeItem("stentor-login");
  return login ? { ...JSON.parse(login), auto_login: true } : {};
}

// The login page shows the domain. Converse's own footer would load logos from its web site.
function showDomain(api) {
  const replace = (name, content) => api.elements.define(name, class extends HTMLElement {
    connectedCallback() {
      this.replaceChildren(...content());
    }
  });
  replace("converse-brand-logo", () => [Object.assign(document.createElement("h1"), { textContent: domain })]);
  replace("converse-controlbox-navbar", () => []);
  replace("converse-footer", () => []);
}

// A room gets these settings only if it is new.
function makeRoomsPrivate(api) {
  api.listen.on("chatRoomInitialized", (room) => {
    room.set({ auto_configure: true, roomconfig: { ...room.get("roomconfig"), ...PRIVATE_ROOM } });
  });
}

// Suggests public rooms of this server (XEP-0433). Converse itself asks a public directory, by an older protocol.
function searchOwnRooms(api) {
  async function search(words) {
    const service = await u.muc.getDefaultMUCService();
    if (!service) return [];
    const answer = await api.sendIQ(stx`
      <iq type="get" to="${service}" xmlns="jabber:client">
        <search xmlns="${CHANNEL_SEARCH}">
          <x xmlns="jabber:x:data" type="submit">
            <field var="FORM_TYPE" type="hidden"><value>${CHANNEL_SEARCH}-params</value></field>
            <field var="q"><value>${words}</value></field>
          </x>
        </search>
      </iq>`).catch(() => null);
    return (answer ? sizzle("result item", answer) : []).map((item) => {
      const address = item.getAttribute("address"), name = item.querySelector("name")?.textContent;
      return { label: name ? `${name} (${address})` : address, value: address };
    });
  }
  api.elements.define("converse-add-muc-modal", class extends api.elements.registry["converse-add-muc-modal"] {
    updated(changes) {
      super.updated(changes);
      const input = this.querySelector("converse-autocomplete");
      if (input) input.getAutoCompleteList = search;
    }
  });
}

// Converse creates a chat for each of several messages that arrive together, and each of these chats then stores the whole history.
// It also creates a feed for each message from the server, but shows only the first one.
function createChatsOnce(api) {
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

// A room's invitation has a text (XEP-0045 7.8.2), for which Converse opens a private chat. It then cannot open a room at that address.
function keepInvitationsOutOfChats(_api, { exports }) {
  const { handleMessageStanza } = exports;
  exports.handleMessageStanza = (message) => {
    const isInvitation = sizzle(`> x[xmlns="${Strophe.NS.MUC_USER}"] > invite`, message).length > 0;
    return isInvitation || handleMessageStanza(message);
  };
}

// Converse makes the sender of each message a contact, and throws if that is the server.
function ignoreServerAsContact(api) {
  const { add } = api.contacts;
  api.contacts.add = async (contact, isStored = true, ...more) => {
    if (!isStored && !contact.jid.includes("@")) return undefined;
    return add(contact, isStored, ...more);
  };
}

// Converse looks an occupant up only by its id, which the list of members lacks. So a member who joins later, or who is the author of
// an archived message, is shown twice.
function showMembersOnce(api) {
  api.listen.on("chatRoomInitialized", ({ occupants }) => occupants.on("add change:jid", (occupant) => {
    const jid = occupant.get("occupant_id") && Strophe.getBareJidFromJid(occupant.get("jid"));
    const member = jid && occupants.find((other) => other.get("jid") === jid && !other.get("occupant_id"));
    if (!member) return;
    const affiliation = occupant.get("affiliation") ?? member.get("affiliation");
    member.destroy();
    occupant.save({ affiliation });
  }));
}

// Converse drops the contacts that a whole roster lacks only if it has not named a version. Otherwise they stay for ever.
function dropFormerContacts(_api, { exports }) {
  const { prototype } = exports.RosterContacts;
  const { fetchFromServer } = prototype;
  prototype.fetchFromServer = function () {
    this.data.unset("version");
    return fetchFromServer.call(this);
  };
}

// Converse numbers its one-time keys from 0. Gajim picks one at random, refuses the number 0, and then does not encrypt for the device.
function omitKeyZero(api) {
  const { publish } = api.pubsub;
  api.pubsub.publish = (jid, node, item, ...more) => {
    if (!node.startsWith(Strophe.NS.OMEMO_BUNDLES)) return publish(jid, node, item, ...more);
    const xml = item.toString().replace(/<preKeyPublic preKeyId="0">[^<]*<\/preKeyPublic>/, "");
    return publish(jid, node, stx`${Stanza.unsafeXML(xml)}`, ...more);
  };
}

// Calls `onEvent` with each message that has a PubSub event, also after a reconnection.
function listenToEvents(api, onEvent) {
  for (const event of ["connected", "reconnected"]) {
    api.listen.on(event, () => api.connection.get().addHandler((message) => {
      onEvent(message);
      return true;
    }, `${Strophe.NS.PUBSUB}#event`, "message"));
  }
}

// Converse takes names from vCards, and keeps each vCard for ever.
function refreshNames(api, { state }) {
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

// A group's room comes and goes with its bookmark (XEP-0402). Converse reads that node, but asks only for the events of an older one,
// and ignores removals.
function followBookmarks(api, { exports, state }) {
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

// A person's name replaces a label that only repeats the username: the default nickname in a room, or the name that the server gave
// a contact. A label that somebody chose stays, and so does the nickname in a room that hides addresses.
function preferNames(_api, { exports }) {
  for (const [{ prototype }, attribute] of [[exports.MUCOccupant, "nick"], [exports.RosterContact, "nickname"]]) {
    const { getDisplayName } = prototype;
    prototype.getDisplayName = function (options) {
      const jid = this.get("jid"), label = this.get(attribute);
      const isDefault = jid && (!label || label === Strophe.getNodeFromJid(jid));
      const name = this.vcard?.get("nickname") || this.vcard?.get("fullname");
      return isDefault && name ? name : getDisplayName.call(this, options);
    };
  }
}

// If a reconnection is refused, as after a new password, Converse asks for a login. But it then does not rejoin the open room.
function reloadAfterRefusal(api) {
  api.listen.once("connected", () => api.listen.on("beforeTearDown", () => {
    const isRefused = api.connection.get()?.disconnection_cause === Strophe.Status.AUTHFAIL;
    if (isRefused) api.listen.once("disconnected", () => location.reload());
  }));
}

// Converse takes each refused login for a wrong password. The server sends `account-disabled` only after the right one.
function explainDisabledAccount() {
  const { prototype } = Strophe.Connection;
  const { _changeConnectStatus: changeStatus } = prototype;
  prototype._changeConnectStatus = function (status, condition, element) {
    const isDisabled = status === Strophe.Status.AUTHFAIL && element?.getElementsByTagName("account-disabled").length > 0;
    return changeStatus.call(this, status, isDisabled ? disabledText : condition, element);
  };
}

// A restriction or a block takes the user out of a room as if they had left, with no status code. Converse then still shows them in it.
function showRemovals(_api, { exports }) {
  const { prototype } = exports.MUC;
  const { handleDisconnection } = prototype;
  prototype.handleDisconnection = function (presence) {
    const isJoined = this.session.get("connection_status") === converse.ROOMSTATUS.ENTERED && presence.nick === this.get("nick");
    const hasReason = presence.codes.some((code) => code.startsWith("3"));
    if (isJoined && !hasReason) return this.setDisconnectionState("You are no longer in this groupchat.");
    return handleDisconnection.call(this, presence);
  };
}

converse.plugins.add("stentor", {
  initialize() {
    const adaptations = [
      showDomain, makeRoomsPrivate, searchOwnRooms, createChatsOnce, keepInvitationsOutOfChats, ignoreServerAsContact,
      showMembersOnce, dropFormerContacts, omitKeyZero, refreshNames, followBookmarks, preferNames, reloadAfterRefusal,
      explainDisabledAccount, showRemovals,
    ];
    for (const adapt of adaptations) adapt(this._converse.api, this._converse);
  },
});

document.title = domain;
await converse.initialize({
  ...takeLogin(),
  whitelisted_plugins: ["stentor"],
  view_mode: "fullscreen",
  assets_path: folder,
  notification_icon: `${folder}images/logo/conversejs-filled.svg`,
  authentication: "login",
  default_domain: domain,
  websocket_url: websocket,
  discover_connection_methods: false,
  allow_non_roster_messaging: true,
  allow_registration: false,
  play_sounds: false,
  muc_nickname_from_jid: true,
  muc_roomid_policy_hint: "A new groupchat is <b>private</b>: only people whom you invite can enter it or read it.",
  // Without a service, Converse shows no field for the name of a room. `searchOwnRooms` does the search.
  muc_search_service: domain,
  allowed_audio_domains: ownHosts,
  allowed_image_domains: ownHosts,
  allowed_video_domains: ownHosts,
  embed_3rd_party_media_players: false,
  xmpp_providers_url: "",
});
