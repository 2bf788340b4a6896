// Comforts of the console. Each page also works without them.
const REFRESH_MS = 1000, ANSWER_MS = 8000, TYPING_MS = 150, SUGGESTIONS_MAX = 8;

// Fetches a page of the console. If the login has ended, the whole page is loaded again, and asks for a new one.
async function load(address, signal) {
  const response = await fetch(address, { signal, redirect: "manual" });
  if (response.type === "opaqueredirect") location.reload();
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  page.querySelectorAll("time[datetime]").forEach((time) => showLocalTime(time));
  return page;
}

// Fetches the current version of a part of this page. Without one, the page says why it is out of date, and the result is null.
async function loadPart(address, selector, signal) {
  const timeout = AbortSignal.timeout(ANSWER_MS);
  const page = await load(address, signal ? AbortSignal.any([signal, timeout]) : timeout).catch(() => null);
  if (signal?.aborted) return null;
  const part = page?.querySelector(selector) ?? null;
  const reason = page?.querySelector("#problem, .notice.bad")?.textContent || "The server is not responding.";
  showStale(part ? null : `${reason} This page is out of date.`);
  return part;
}

function showStale(text) {
  const shown = document.getElementById("stale");
  if (shown?.textContent === text) return;
  shown?.remove();
  document.body.classList.toggle("stale", Boolean(text));
  if (!text) return;
  document.querySelector(".head").after(Object.assign(document.createElement("p"), { id: "stale", className: "notice warn", role: "alert", textContent: text }));
}

// Says which element of a live page this is, whatever its content is now.
const identity = (node) => [node.nodeName, node.dataset?.member ?? node.className, node.href].join();

// Replaces the parts that have changed. A part with the keyboard's focus is updated from within, so that the focus stays.
function replaceParts(live, fresh) {
  const focused = document.activeElement;
  const unused = new Set(live.childNodes);
  const take = (isMatch) => {
    const old = unused.values().find(isMatch);
    unused.delete(old);
    return old;
  };
  const freshParts = [...fresh.childNodes];
  const equalParts = freshParts.map((part) => take((old) => old.isEqualNode(part)));
  const parts = freshParts.map((part, at) => {
    if (equalParts[at]) return equalParts[at];
    const old = take((one) => one.contains(focused) && identity(one) === identity(part));
    if (!old) return part;
    for (const { name, value } of part.attributes) old.setAttribute(name, value);
    replaceParts(old, part);
    return old;
  });
  for (const old of unused) old.remove();
  for (const [at, part] of parts.entries()) if (live.childNodes[at] !== part) live.insertBefore(part, live.childNodes[at] ?? null);
  // A part that has moved has lost the focus.
  if (document.activeElement !== focused) focused.focus({ preventScroll: true });
}

async function refresh(live) {
  if (!document.hidden) {
    const fresh = await loadPart(`${location.pathname}?live=yes`, "[data-live]");
    if (fresh) replaceParts(live, fresh);
  }
  setTimeout(refresh, REFRESH_MS, live);
}

// The accounts that were ticked one by one, each with its name. They outlast the rows in which they were ticked.
const ticked = new Map();

// Keeps the box for all accounts and the boxes of the rows in agreement. A search replaces them, so the document listens.
function followSelection({ target }) {
  const form = target.closest("[data-selection]");
  if (!form) return;
  const all = form.elements._all;
  const boxes = form.querySelectorAll("[name=_account]");
  if (target === all) {
    boxes.forEach((box) => { box.checked = all.checked; });
    if (!all.checked) ticked.clear();
    return;
  }
  all.checked = false;
  for (const box of boxes) {
    if (box.checked) ticked.set(box.value, box.closest("label, td").querySelector("bdi").textContent);
    else ticked.delete(box.value);
  }
}

// Ticks the same accounts in a new list. Those that it lacks get a box above it, so that none is changed unseen.
function restoreTicks() {
  const form = document.querySelector("[data-selection]");
  if (!form) return;
  const boxes = [...form.querySelectorAll("[name=_account]")];
  const others = Object.assign(document.createElement("div"), { className: "also" });
  for (const [account, name] of ticked) {
    const box = boxes.find((one) => one.value === account);
    if (box) {
      box.checked = true;
      continue;
    }
    const label = Object.assign(document.createElement("label"), { className: "check", title: account });
    label.append(
      Object.assign(document.createElement("input"), { type: "checkbox", name: "_account", value: account, checked: true }),
      Object.assign(document.createElement("bdi"), { textContent: name }));
    others.append(label);
  }
  if (!others.hasChildNodes()) return;
  others.prepend("Also selected:");
  form.querySelector(".selection").after(others);
}

// Hands the ticks to the next page, if that is the same list with another filter or its next page.
function carryTicks(search) {
  const key = `ticked ${location.pathname}`;
  for (const [account, name] of JSON.parse(sessionStorage.getItem(key)) ?? []) ticked.set(account, name);
  sessionStorage.removeItem(key);
  restoreTicks();
  const save = () => sessionStorage.setItem(key, JSON.stringify([...ticked]));
  search.addEventListener("submit", save);
  document.addEventListener("click", ({ target }) => {
    if (target.closest("#results > footer a")) save();
  });
}

function searchWhileTyping(form) {
  let timer, running;
  const search = async () => {
    running?.abort();
    running = new AbortController();
    const address = `${location.pathname}?${new URLSearchParams(new FormData(form))}`;
    const results = await loadPart(address, "#results", running.signal);
    if (!results) return;
    document.getElementById("results").replaceWith(results);
    restoreTicks();
    history.replaceState(null, "", address);
  };
  form.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(search, TYPING_MS);
  });
  // The heading and the buttons depend on the domain too.
  form.querySelectorAll("select").forEach((menu) => menu.addEventListener("change", () => {
    // A group belongs to one domain.
    if (menu.name === "domain" && form.elements.group) form.elements.group.value = "";
    form.requestSubmit();
  }));
}

// Replaces the parts of a page that depend on the chosen domain, such as its groups. The other fields keep their text.
function followDomain(menu) {
  let running;
  if (!document.querySelector("[data-of-domain]")) return;
  menu.addEventListener("change", async () => {
    running?.abort();
    running = new AbortController();
    const address = new URL(location);
    address.searchParams.set(menu.name, menu.value);
    const fresh = await loadPart(address, "main:has([data-of-domain])", running.signal);
    for (const part of fresh?.querySelectorAll("[data-of-domain]") ?? []) {
      document.getElementById(part.id)?.replaceWith(part);
      part.querySelectorAll("[data-all]").forEach((button) => offerAll(button));
    }
  });
}

// Lists the people whose name or address has the text that is being typed. In a text area, that is the last line.
function suggestPeople(field) {
  let timer, running;
  const list = Object.assign(document.createElement("div"), { className: "suggestions", role: "group", ariaLabel: "Matching people" });
  const suggestion = (person) => {
    const button = Object.assign(document.createElement("button"), { type: "button" });
    person.querySelector("a").replaceWith(person.querySelector("a bdi"));
    button.append(person);
    button.addEventListener("click", () => {
      const lines = field.value.split("\n").with(-1, person.dataset.account);
      field.value = lines.join("\n") + (field.matches("textarea") ? "\n" : "");
      list.replaceChildren();
      field.focus();
    });
    return button;
  };
  const search = async () => {
    running?.abort();
    running = new AbortController();
    const text = field.value.split("\n").at(-1).trim();
    const page = text ? await load(`/console/accounts?${new URLSearchParams({ q: text })}`, running.signal).catch(() => null) : null;
    const people = [...page?.querySelectorAll("#results .person") ?? []].slice(0, SUGGESTIONS_MAX);
    list.replaceChildren(...people.map(suggestion));
  };
  field.removeAttribute("list");
  field.after(list);
  field.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(search, TYPING_MS);
  });
}

// Shows a time in the browser's zone. The server writes UTC.
function showLocalTime(time) {
  const date = new Date(time.dateTime);
  if (Number.isNaN(date.getTime())) return;
  const second = "seconds" in time.dataset ? "2-digit" : undefined;
  time.title = time.textContent;
  // This locale writes dates as ISO 8601 does, like the server.
  time.textContent = date.toLocaleString("sv", { year: "numeric", month: "2-digit", day: "2-digit", hour: "2-digit", minute: "2-digit", second });
}

function offerAll(button) {
  button.hidden = false;
  button.addEventListener("click", () => {
    button.parentElement.querySelectorAll("[type=checkbox]").forEach((box) => { box.checked = true; });
  });
}

function offerCopy(button) {
  button.hidden = !navigator.clipboard;
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(button.parentElement.querySelector("code").textContent);
    button.textContent = "Copied";
  });
}

function offerPrint(button) {
  button.hidden = !document.querySelector(".slips");
  button.addEventListener("click", () => window.print());
}

// Puts the bytes of a file into its field, as a data: URL that the server reads. The field is hidden while it holds one.
function offerFile(box) {
  const field = document.getElementById(box.dataset.fill);
  const chooser = box.querySelector("input"), note = box.querySelector("p");
  const show = () => {
    field.hidden = /^data:[^,]*;base64,/.test(field.value);
    note.hidden = !field.hidden;
  };
  const fill = (value) => {
    field.value = value;
    show();
  };
  // Otherwise the browser reports no change if the same file is chosen again.
  chooser.addEventListener("click", () => { chooser.value = ""; });
  chooser.addEventListener("change", () => {
    if (chooser.files.length === 0) return;
    fill("");
    const reader = new FileReader();
    reader.addEventListener("load", () => fill(reader.result));
    reader.addEventListener("error", () => { chooser.value = ""; });
    reader.readAsDataURL(chooser.files[0]);
  });
  note.querySelector("button").addEventListener("click", () => {
    chooser.value = "";
    fill("");
    field.focus();
  });
  // The browser restores the field after "Back".
  addEventListener("pageshow", show);
  show();
  box.hidden = false;
}

// The style sheet shows that the form is under way.
function showProgress(form) {
  form.addEventListener("submit", () => { form.ariaBusy = "true"; });
  addEventListener("pageshow", () => { form.ariaBusy = null; });
}

const each = (selector, action) => document.querySelectorAll(selector).forEach((element) => action(element));
each("nav [aria-current]", (link) => { link.parentElement.scrollLeft = link.offsetLeft - link.offsetWidth; });
each("[data-live]", (live) => setTimeout(refresh, REFRESH_MS, live));
each("form[role=search]", searchWhileTyping);
each("form[role=search]", carryTicks);
each("[data-domain]", followDomain);
document.addEventListener("change", followSelection);
each("[data-people]", suggestPeople);
each("time[datetime]", showLocalTime);
each("[data-all]", offerAll);
each("[data-copy]", offerCopy);
each("[data-print]", offerPrint);
each("[data-fill]", offerFile);
each("form[method=post]", showProgress);
each("form[data-submit]", (form) => form.requestSubmit());
