// Run from the repository's root, by .ci/run.
import js from "@eslint/js";
import globals from "globals";

export default [
	js.configs.recommended,
	{
		languageOptions: { sourceType: "script", globals: globals.browser },
		rules: { eqeqeq: "error", "no-var": "error", "prefer-const": "error", strict: ["error", "global"], "no-eval": "error" },
	},
	{ files: ["**/*.mjs"], languageOptions: { sourceType: "module", globals: globals.node } },
];
