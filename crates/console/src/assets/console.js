// Comforts of the console. Each page also works without them.
const REFRESH_MS = 1000, ANSWER_MS = 8000, TYPING_MS = 150, SUGGESTIONS_MAX = 8;

// Fetches a page of the console. If the login has ended, the whole page is loaded again, and asks for a new one.
async function load(address, signal) {
  const response = await fetch(address, { signal, redirect: "manual" });
  if (response.type === "opaqueredirect") location.reload();
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

// Replaces the parts that have changed. A part keeps its state while it has the keyboard's focus. Parts can come and go, so each
// is recognised by its classes.
function replaceParts(live, fresh) {
  const oldParts = [...live.children];
  const parts = [...fresh.children].map((part) => {
    const old = oldParts.find((one) => one.className === part.className);
    return old?.isEqualNode(part) || old?.contains(document.activeElement) ? old : part;
  });
  for (const old of oldParts) if (!parts.includes(old)) old.remove();
  // A part that stays must not be inserted again, because it would lose the focus.
  for (const [at, part] of parts.entries()) if (live.children[at] !== part) live.insertBefore(part, live.children[at] ?? null);
}

async function refresh(live) {
  if (!document.hidden) {
    const page = await load(`${location.pathname}?live=yes`, AbortSignal.timeout(ANSWER_MS)).catch(() => null);
    const fresh = page?.querySelector("[data-live]");
    fresh?.querySelectorAll("time[datetime]").forEach((time) => showLocalTime(time));
    document.body.classList.toggle("stale", !fresh);
    document.getElementById("stale").hidden = Boolean(fresh);
    const reason = page?.querySelector("#problem, .notice.bad")?.textContent;
    if (!fresh) document.querySelector("#stale strong").textContent = reason || "The server is not responding.";
    else replaceParts(live, fresh);
  }
  setTimeout(refresh, REFRESH_MS, live);
}

function searchWhileTyping(form) {
  let timer, running;
  const search = async () => {
    running?.abort();
    running = new AbortController();
    const address = `${location.pathname}?${new URLSearchParams(new FormData(form))}`;
    const results = (await load(address, running.signal).catch(() => null))?.getElementById("results");
    if (!results) return;
    results.querySelectorAll("time[datetime]").forEach((time) => showLocalTime(time));
    document.getElementById("results").replaceWith(results);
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
    form.submit();
  }));
}

// Keeps the box for all accounts and the boxes of the rows in agreement. A search replaces them, so the document listens.
function followSelection({ target }) {
  const form = target.closest("[data-selection]");
  if (!form) return;
  const all = form.elements._all;
  if (target === all) form.querySelectorAll("[name=_account]").forEach((box) => { box.checked = all.checked; });
  else all.checked = false;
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

// Puts the text of a file into its field. Spreadsheets also save UTF-16. An older encoding cannot be told from the bytes.
function offerFile(chooser) {
  chooser.hidden = false;
  chooser.addEventListener("change", async () => {
    if (chooser.files.length === 0) return;
    const bytes = new Uint8Array(await chooser.files[0].arrayBuffer());
    const field = document.getElementById(chooser.dataset.fill);
    const encoding = { 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] ?? "utf-8";
    const refusal = chooser.nextElementSibling;
    // The files of Excel and LibreOffice are ZIP archives.
    if (String.fromCharCode(...bytes.subarray(0, 4)) === "PK\x03\x04") {
      field.value = chooser.value = "";
      refusal.textContent = "This is not a CSV file. Save it as “CSV UTF-8”, and choose it again.";
      return;
    }
    try {
      field.value = new TextDecoder(encoding, { fatal: true }).decode(bytes);
      refusal.textContent = "";
    } catch {
      field.value = chooser.value = "";
      refusal.textContent = "This file is not in UTF-8. Save it as UTF-8 (in a spreadsheet, as “CSV UTF-8”), and choose it again.";
    }
  });
}

// A double click would create two invitations, and show only one. The style sheet shows that the form is under way.
function sendOnce(form) {
  form.addEventListener("submit", (event) => {
    if (form.ariaBusy) event.preventDefault();
    form.ariaBusy = "true";
  });
  addEventListener("pageshow", () => { form.ariaBusy = null; });
}

const each = (selector, action) => document.querySelectorAll(selector).forEach((element) => action(element));
each("nav [aria-current]", (link) => { link.parentElement.scrollLeft = link.offsetLeft - link.offsetWidth; });
each("[data-live]", (live) => setTimeout(refresh, REFRESH_MS, live));
each("form[role=search]", searchWhileTyping);
document.addEventListener("change", followSelection);
each("[data-people]", suggestPeople);
each("time[datetime]", showLocalTime);
each("[data-all]", offerAll);
each("[data-copy]", offerCopy);
each("[data-print]", offerPrint);
each("[data-fill]", offerFile);
each("form[method=post]", sendOnce);
each("form[data-submit]", (form) => form.requestSubmit());
