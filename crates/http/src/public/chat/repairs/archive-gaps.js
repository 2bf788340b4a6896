// Converse reads one page of missed messages, and puts a placeholder before it that loads the rest. It does not store the placeholder, so
// a reload leaves a gap that nothing shows.
export default function keepArchiveGaps({ api, exports }) {
  const isGap = (message) => message instanceof exports.MAMPlaceholderMessage && message.get("start") !== undefined;

  api.listen.on("afterMessagesFetched", (chat) => {
    const { messages } = chat;
    for (const gap of chat.get("archive_gaps") ?? []) messages.add(new exports.MAMPlaceholderMessage(gap));
    messages.on("add remove", (message) => {
      if (!isGap(message)) return;
      chat.save({ archive_gaps: messages.filter(isGap).map((gap) => gap.pick("before", "start", "template_hook", "time")) });
    });
  });
}
