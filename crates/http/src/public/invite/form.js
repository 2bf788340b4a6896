// Sends the form of an invitation without leaving the page. So a refusal keeps the passwords in their fields, and the
// guest arrives in the chat without typing the password again.
const form = document.querySelector("form");
const problem = document.getElementById("problem");
const silent = document.getElementById("silent").textContent;
const button = form.querySelector("button");

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const fields = new URLSearchParams(new FormData(form));
  problem.textContent = "";
  button.disabled = true;
  try {
    const response = await fetch(form.action, { method: "POST", body: fields });
    show(new DOMParser().parseFromString(await response.text(), "text/html"), fields.get("password"));
  } catch {
    problem.textContent = silent;
  }
  button.disabled = false;
});

// Shows the page with which the server has answered. Throws if it is not a page of this server, such as a proxy's.
function show(answer, password) {
  const refusal = answer.getElementById("problem");
  if (refusal) {
    problem.textContent = refusal.textContent;
    problem.scrollIntoView({ block: "nearest" });
    return;
  }
  const content = answer.querySelector("main");
  if (!content) throw new Error("the answer has no content");
  document.title = answer.title;
  document.querySelector("main").replaceWith(content);
  const address = document.getElementById("address"), chat = document.getElementById("chat");
  if (address && chat) {
    // Only this tab can read it, and the chat removes it as it starts. If the browser allows no storage, the guest
    // stays on the page, which has a link to the chat.
    sessionStorage.setItem("stentor-login", JSON.stringify({ jid: address.textContent, password }));
    location.replace(chat.href);
  }
}
