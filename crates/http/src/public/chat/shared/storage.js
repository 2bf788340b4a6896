// Data that must outlast the page. Converse writes to IndexedDB after a delay, so a reload loses its last changes. Web Storage
// writes at once.

// The most entries of a journal. It is also bounded by the browser's quota.
const ENTRIES_MAX = 1000;
// Converse collects its writes for 50 milliseconds.
const WRITE_DELAY_MS = 60;
const EXPIRY_MS = 60_000;
const LOGIN = "stentor-device-login";

// A device that is not trusted keeps nothing beyond its tab.
export const storageOf = (state) => state.config.get("trusted") ? localStorage : sessionStorage;

// The address, the device's id and its token, or null.
export const savedLogin = (state) => JSON.parse(storageOf(state).getItem(LOGIN));

export const saveLogin = (state, login) => storageOf(state).setItem(LOGIN, JSON.stringify(login));

export function forgetLogin(state) {
  storageOf(state).removeItem(LOGIN);
  // With this key, Converse tries the SCRAM keys that it has stored, and then the browser's password manager.
  localStorage.removeItem("conversejs-session-jid");
}

// Resolves when Converse has stored all changes that were made so far. `collection` is any that it stores.
export async function untilStored({ storage }) {
  await new Promise((resolve) => setTimeout(resolve, WRITE_DELAY_MS));
  storage.flush();
  // The write begins in a later microtask. IndexedDB begins a read only after the earlier writes.
  await new Promise((resolve) => setTimeout(resolve));
  await storage.store.getItem("");
}

// Unfinished work of the account that is logged in. Each entry has a key of its own, because tabs share the storage.
export class Journal {
  #name;
  #state;
  #expiry;

  constructor(name, state) {
    this.#name = name;
    this.#state = state;
  }

  get #prefix() {
    return `stentor-${this.#name} ${this.#state.session.get("bare_jid")} `;
  }

  get #keys() {
    const prefix = this.#prefix;
    return Object.keys(storageOf(this.#state)).filter((key) => key.startsWith(prefix));
  }

  get(id) {
    return JSON.parse(storageOf(this.#state).getItem(this.#prefix + id));
  }

  // Adds an entry, or adds to it. Returns false if the journal or the storage is full.
  put(id, fields) {
    const known = this.get(id);
    if (!known && this.#keys.length >= ENTRIES_MAX) return false;
    const entry = { id, at: performance.timeOrigin + performance.now(), ...known, ...fields };
    try {
      storageOf(this.#state).setItem(this.#prefix + id, JSON.stringify(entry));
      return true;
    } catch {
      return false;
    }
  }

  delete(id) {
    storageOf(this.#state).removeItem(this.#prefix + id);
  }

  // From now on, each entry is deleted after one to two minutes of being connected.
  startExpiry(api) {
    if (this.#expiry) return;
    let old = [];
    this.#expiry = setInterval(() => {
      if (!api.connection.authenticated()) return;
      for (const { id } of old) this.delete(id);
      old = this.entries();
    }, EXPIRY_MS);
  }

  // The entries, oldest first. Each has its `id`, and its time `at`.
  entries() {
    const entries = this.#keys.map((key) => JSON.parse(storageOf(this.#state).getItem(key)));
    return entries.sort((one, other) => one.at - other.at);
  }
}
