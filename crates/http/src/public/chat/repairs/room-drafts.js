// Converse removes a room's text field while it reconnects, with what the user has typed into it.
export default function keepDrafts() {
  document.addEventListener("input", ({ target }) => {
    if (!target.matches("converse-muc-message-form textarea")) return;
    target.closest("converse-muc-message-form").model.set({ draft: target.value }, { silent: true });
  });
}
