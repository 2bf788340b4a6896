import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser } },
  // The scripts in crates/ are served to browsers. All others run in Node, and send functions to a browser.
  { ignores: ["crates/*/src/**"], languageOptions: { globals: globals.node } },
];
