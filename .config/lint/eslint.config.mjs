import { realpathSync } from "node:fs";
import { createRequire } from "node:module";

// The repository has no node_modules: scripts/install-tools.sh installs these packages with ESLint.
const require = createRequire(realpathSync(process.argv[1]));
const { configs } = require("@eslint/js");
const globals = require("globals");

const browser = ["src/api/src/page/**", "src/supervisor/src/rest/page/**", "src/registry/src/server/page/**"];

export default [
  // Scripts that have a shebang and no extension.
  { files: ["**/!(*.*)"] },
  configs.recommended,
  { files: browser, languageOptions: { globals: globals.browser } },
  { ignores: browser, languageOptions: { globals: globals.node } },
];
