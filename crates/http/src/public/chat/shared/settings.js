// The server's settings for the domain that the page was asked for. `words` has texts in the browser's language, by their ids.
const response = await fetch("settings.json");

export const { domain, url, websocket, other_names: otherNames, has_account_page: hasAccountPage, words } = await response.json();
