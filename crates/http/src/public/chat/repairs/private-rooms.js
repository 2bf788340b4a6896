// Converse gives a new room the service's default settings, with which it is public. An existing room keeps its own.

// Members may see each other's addresses, because end-to-end encryption needs them.
const PRIVATE_ROOM = { membersonly: true, publicroom: false, whois: "anyone" };

export default function makeRoomsPrivate({ api }) {
  api.listen.on("chatRoomInitialized", (room) => {
    room.set({ auto_configure: true, roomconfig: { ...room.get("roomconfig"), ...PRIVATE_ROOM } });
  });
}
