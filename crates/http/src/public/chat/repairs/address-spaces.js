// Converse takes the address of a login with the space that a phone's keyboard appends, and then reports a wrong password.
export default function trimAddress() {
  document.addEventListener("submit", ({ target }) => {
    if (target.id === "converse-login") target.elements.jid.value = target.elements.jid.value.trim();
  }, { capture: true });
}
