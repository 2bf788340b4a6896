// @ts-check
// The page. It stores no messages: after each change, it asks the server for the list of chats and for the open chat.
import { Account } from "./account.js";

/** @typedef {{ name: string, token: string, domain: string, websocket: string, pushKey: string }} Session */

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
/** @param {unknown} status */
const showStatus = (status) => { element("status").textContent = String(status); };
/** The address of the open chat. */
const openChat = () => decodeURIComponent(location.hash.slice(1));
/**
 * Links to files begin with `https:`, but this example has no TLS. Behind a reverse proxy, delete this function.
 * @param {string} url
 */
const withoutTls = (url) => url.replace("https://127.0.0.1:", "http://127.0.0.1:");

/** @returns {Promise<Session | undefined>} The backend's answer with a new token, if the user is logged in. */
async function fetchSession() {
  const answer = await fetch("session");
  return answer.ok ? answer.json() : undefined;
}

/**
 * A new element. Strings become text, so that nobody's message is read as HTML.
 * @param {string} tag
 * @param {object} properties
 * @param {(Node | string)[]} children
 */
function create(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

/** @param {import("./account.js").Chat[]} chats */
function showChats(chats) {
  element("chats").replaceChildren(...chats.map(({ address, name, unread, lastText }) =>
    create("a", { href: `#${encodeURIComponent(address)}`, ariaCurrent: address === openChat() },
      create("b", {}, name),
      create("mark", { title: "Unread messages" }, unread ? `${unread}` : ""),
      create("small", {}, lastText))));
}

/**
 * @param {import("./account.js").Message[]} messages
 * @param {(message: import("./account.js").Message) => void} [onDelete] Absent in a group, which has one archive for all.
 */
function showMessages(messages, onDelete) {
  const list = element("messages");
  const wasAtEnd = list.scrollHeight - list.scrollTop < list.clientHeight + 50;
  list.replaceChildren(...messages.map((message) => {
    const { sender, isOwn, text, file, isEdited, time } = message;
    const shownTime = time.toLocaleString([], { dateStyle: "short", timeStyle: "short" });
    const item = create("li", { className: isOwn ? "own" : "" },
      create("small", {}, `${sender}, ${shownTime}${isEdited ? ", edited" : ""}`),
      create("span", { dir: "auto" }, file ? create("a", { href: withoutTls(file.url), target: "_blank" }, file.name) : text));
    if (onDelete) item.append(create("button", { ariaLabel: "Delete this message for me", onclick: () => onDelete(message) }, "×"));
    return item;
  }));
  if (wasAtEnd) list.scrollTop = list.scrollHeight;
}

/**
 * Returns a function that runs the task. Calls during a run cause one more run, however many they are.
 * @param {() => Promise<void>} task
 */
function coalesced(task) {
  let [isWaiting, running] = [false, Promise.resolve()];
  return () => {
    if (isWaiting) return;
    isWaiting = true;
    running = running.then(() => { isWaiting = false; return task(); }).catch(showStatus);
  };
}

/** @param {Session} session */
function runMessenger(session) {
  let lastMarked = "";
  let isOnline = false;

  const refresh = coalesced(async () => {
    if (!isOnline) return;
    const [chats, words] = [await account.chats(), input("search").value.trim()];
    const chat = chats.find(({ address }) => address === openChat());
    showChats(chats);
    navigator.setAppBadge?.(chats.reduce((sum, { unread }) => sum + unread, 0)).catch(() => {});
    element("chat").hidden = !chat;
    if (!chat) return;
    const isGroup = account.isGroup(chat.address);
    element("heading").textContent = chat.name;
    element("compose").hidden = chat.isClosed;
    element("closed").hidden = !chat.isClosed;
    element("delete").hidden = isGroup;
    const messages = await account.messages(chat.address, words);
    if (chat.address !== openChat()) return;
    showMessages(messages, isGroup ? undefined : (message) => account.deleteMessage(message).then(refresh));
    const last = messages.at(-1);
    if (!last || last.id === lastMarked || !chat.unread || words || document.hidden) return;
    await account.markRead(chat.address, last);
    lastMarked = last.id;
    refresh();
  });

  async function subscribeToPush() {
    if (window.Notification?.permission !== "granted") return;
    await navigator.serviceWorker.register("worker.js");
    const { pushManager } = await navigator.serviceWorker.ready;
    const subscription = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: session.pushKey });
    const { endpoint, keys } = subscription.toJSON();
    await account.enablePush({ app: "web", endpoint, ...keys });
    element("notify").hidden = true;
  }

  const account = new Account({
    library: Reflect.get(globalThis, "XMPP"),
    websocket: session.websocket,
    address: `${session.name}@${session.domain}`,
    device: localStorage.device ??= crypto.randomUUID(),
    async getToken() {
      const current = await fetchSession();
      if (current?.name === session.name) return current.token;
      location.reload();
      throw new Error("You are logged out.");
    },
    upload: (url, request) => fetch(withoutTls(url), request),
  }, {
    onOnline() {
      isOnline = true;
      showStatus("");
      refresh();
      // The browser may have replaced its subscription since the last time.
      subscribeToPush().catch(showStatus);
    },
    onOffline() {
      isOnline = false;
      // An error, such as that of a disabled account, says more.
      if (!element("status").textContent) showStatus("Connecting…");
    },
    onChange: refresh,
    onNotice: showStatus,
    onRefused: (address) => showStatus(`A message to ${address} was refused.`),
    onUnsent: (text) => alert(`This message may not have been sent: ${text}`),
    onError: (error) => showStatus(error.condition === "account-disabled" ? "Your account is disabled." : error),
  });

  element("compose").onsubmit = async (event) => {
    event.preventDefault();
    if (!isOnline) return;
    await account.write(openChat(), input("text").value);
    input("text").value = input("search").value = "";
    refresh();
  };
  element("attach").onclick = () => input("file").click();
  element("file").onchange = async () => {
    const [file] = input("file").files ?? [];
    // Otherwise, choosing the same file again would be no change.
    input("file").value = "";
    if (!file || !isOnline) return;
    showStatus(`Sending ${file.name}…`);
    await account.attach(openChat(), file);
    showStatus("");
    refresh();
  };
  element("delete").onclick = async () => {
    if (!confirm("Delete this chat for you? The other side keeps its copy.")) return;
    await account.deleteChat(openChat());
    refresh();
  };
  element("notify").onclick = async () => {
    if (await Notification.requestPermission() === "granted") await subscribeToPush();
    else showStatus("The browser does not allow notifications.");
  };
  element("logout").onclick = async () => {
    // The browser's next user must not get these notifications, even if the server cannot be reached now.
    await (await navigator.serviceWorker.getRegistration())?.unregister();
    if (isOnline) await account.logOut();
    await fetch("logout", { method: "POST" });
    location.assign("/");
  };
  window.onhashchange = () => {
    if (isOnline) showStatus("");
    if (!openChat()) element("chat").hidden = true;
    input("search").value = "";
    element("messages").replaceChildren();
    refresh();
  };
  element("search").oninput = document.onvisibilitychange = refresh;
  element("name").textContent = session.name;
  element("messenger").hidden = false;
  showStatus("Connecting…");
}

window.onunhandledrejection = ({ reason }) => showStatus(reason);
const session = await fetchSession();
if (session) {
  // The browser is one device, and two tabs would take the connection from each other. The lock lasts as long as the page.
  showStatus("Waiting until the messenger's other tab is closed…");
  await navigator.locks.request("connection", () => new Promise(() => runMessenger(session)));
} else {
  element("login").hidden = false;
}
