// Converse recognises its own message in the archive only by the full address, and takes a new resource at each reload. It then replaces
// an encrypted message by the archive's copy, which it cannot decrypt.
export default function recogniseOwnCopies({ api }) {
  api.listen.on("getDuplicateMessageQueries", (_chat, queries, { origin_id, sender }) => {
    return origin_id && sender === "me" ? [...queries, { origin_id, sender }] : queries;
  });
}
