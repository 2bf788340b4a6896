// Starts Converse.js for the domain that the page was asked for. Each module in `repairs/` changes one behaviour of Converse 14, and has
// a check in `cluster-tests/clients/converse/repairs.mjs` that fails without it.
import resumeAgain from "./repairs/resumption.js";
import keepReconnecting from "./repairs/reconnection.js";
import sendOnlyWhenOnline from "./repairs/stanzas-during-login.js";
import keepRequests from "./repairs/pending-requests.js";
import holdEarlyStanzas from "./repairs/early-stanzas.js";
import keepPushHandlers from "./repairs/push-handlers.js";
import refreshLists from "./repairs/stale-lists.js";
import finishDiscovery from "./repairs/interrupted-discovery.js";
import retryLateFiles from "./repairs/late-files.js";
import keepReceivedMessages from "./repairs/inbox.js";
import keepSentMessages from "./repairs/outbox.js";
import showDeliveryErrors from "./repairs/delivery-errors.js";
import readArchiveFromLastRead from "./repairs/archive-start.js";
import keepArchiveGaps from "./repairs/archive-gaps.js";
import createChatsOnce from "./repairs/single-chats.js";
import keepAnnouncements from "./repairs/announcements.js";
import explainFailedUploads from "./repairs/upload-errors.js";
import fetchFilesByHttps from "./repairs/localhost-files.js";
import omitKeyZero from "./repairs/key-zero.js";
import recogniseOwnCopies from "./repairs/own-copies.js";
import keepDecryptedTexts from "./repairs/decrypted-texts.js";
import makeRoomsPrivate from "./repairs/private-rooms.js";
import searchOwnRooms from "./repairs/room-search.js";
import rejoinAfterReload from "./repairs/room-rejoin.js";
import keepDrafts from "./repairs/room-drafts.js";
import showRemovals from "./repairs/room-removal.js";
import showMembersOnce from "./repairs/single-members.js";
import followBookmarks from "./repairs/bookmark-events.js";
import keepInvitationsOutOfChats from "./repairs/invitation-text.js";
import keepInvitations from "./repairs/open-invitations.js";
import ignoreServerAsContact from "./repairs/server-contact.js";
import dropFormerContacts from "./repairs/former-contacts.js";
import refreshNames from "./repairs/changed-names.js";
import preferNames from "./repairs/display-names.js";
import showDomain from "./repairs/domain-heading.js";
import trimAddress from "./repairs/address-spaces.js";
import logInAsDevice from "./repairs/device-login.js";
import forgetPassword from "./repairs/refilled-form.js";
import explainDisabledAccount from "./repairs/disabled-account.js";
import explainFailedLogin from "./repairs/login-errors.js";
import explainEndedLogin from "./repairs/ended-login.js";
import logOutForGood from "./repairs/logout.js";
import linkToAccountPage from "./repairs/account-link.js";
import { converse } from "./shared/converse.js";
import { domain, otherNames, url, websocket } from "./shared/settings.js";

// Where two repairs wrap the same function, the later one is called first.
const REPAIRS = [
  resumeAgain, keepReconnecting, sendOnlyWhenOnline, keepRequests, holdEarlyStanzas, keepPushHandlers, refreshLists, finishDiscovery,
  retryLateFiles, keepReceivedMessages, keepSentMessages, showDeliveryErrors, readArchiveFromLastRead, keepArchiveGaps, createChatsOnce,
  keepAnnouncements, explainFailedUploads, fetchFilesByHttps, omitKeyZero, recogniseOwnCopies, keepDecryptedTexts, makeRoomsPrivate,
  searchOwnRooms, rejoinAfterReload, keepDrafts, showRemovals, showMembersOnce, followBookmarks, keepInvitationsOutOfChats,
  keepInvitations, ignoreServerAsContact, dropFormerContacts, refreshNames, preferNames, showDomain, trimAddress, logInAsDevice,
  forgetPassword, explainDisabledAccount, explainFailedLogin, explainEndedLogin, logOutForGood, linkToAccountPage,
];

const folder = new URL(".", import.meta.url).pathname;
// A picture from elsewhere stays a link. Loading it would tell that site the reader's address.
const ownHosts = [new URL(url).hostname, ...otherNames];

// The address and the password that a guest has just chosen on the page of an invitation.
function takeLogin() {
  const login = sessionStorage.getItem("stentor-login");
  sessionStorage.removeItem("stentor-login");
  return login ? { ...JSON.parse(login), auto_login: true } : {};
}

converse.plugins.add("stentor", {
  initialize() {
    for (const repair of REPAIRS) repair(this._converse);
  },
});

document.title = domain;
await converse.initialize({
  ...takeLogin(),
  whitelisted_plugins: ["stentor"],
  view_mode: "fullscreen",
  assets_path: folder,
  notification_icon: `${folder}images/logo/conversejs-filled.svg`,
  authentication: "login",
  default_domain: domain,
  websocket_url: websocket,
  discover_connection_methods: false,
  allow_non_roster_messaging: true,
  allow_registration: false,
  play_sounds: false,
  muc_nickname_from_jid: true,
  muc_roomid_policy_hint: "A new groupchat is <b>private</b>: only people whom you invite can enter it or read it.",
  // Without a service, Converse shows no field for the name of a room. `room-search.js` does the search.
  muc_search_service: domain,
  allowed_audio_domains: ownHosts,
  allowed_image_domains: ownHosts,
  allowed_video_domains: ownHosts,
  embed_3rd_party_media_players: false,
  xmpp_providers_url: "",
});
