// @ts-check
// The page. It stores no messages: after each change, it asks the server for the list of chats and for the open chat.
import { Account, fetchSession } from "./account.js";

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
/** @param {unknown} status */
const showStatus = (status) => { element("status").textContent = String(status); };
/** The address of the open chat. */
const openChat = () => decodeURIComponent(location.hash.slice(1));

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
  element("chats").replaceChildren(...chats.map(({ address, unread, lastText }) =>
    create("a", { href: `#${encodeURIComponent(address)}`, ariaCurrent: address === openChat() },
      create("b", {}, address.split("@")[0]),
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
    const { sender, isOwn, text, time } = message;
    const item = create("li", { className: isOwn ? "own" : "" },
      create("small", {}, `${sender}, ${time.toLocaleString([], { dateStyle: "short", timeStyle: "short" })}`),
      create("span", { dir: "auto" }, text));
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

/** @param {import("./account.js").Session} session */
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
    element("heading").textContent = chat.address.split("@")[0];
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
    await account.enablePush(await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: session.pushKey }));
    element("notify").hidden = true;
  }

  const account = new Account(session, {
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
    onError: showStatus,
  });

  element("compose").onsubmit = async (event) => {
    event.preventDefault();
    if (!isOnline) return;
    await account.write(openChat(), input("text").value);
    input("text").value = input("search").value = "";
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
