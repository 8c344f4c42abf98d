// Does the work of `npm run build` and `npm run lint` with one TypeScript program. Separately, each
// of them parses the libraries and infers all types.
import { ESLint } from "eslint";
import ts from "typescript";

function failOn(diagnostics) {
  if (diagnostics.length === 0) return;
  const host = { getCanonicalFileName: (name) => name, getCurrentDirectory: () => process.cwd(), getNewLine: () => "\n" };
  console.error(ts.formatDiagnostics(diagnostics, host));
  process.exit(1);
}

const config = ts.getParsedCommandLineOfConfigFile("tsconfig.json", {}, { ...ts.sys, onUnRecoverableConfigFileDiagnostic: (one) => failOn([one]) });
failOn(ts.getConfigFileParsingDiagnostics(config));
const program = ts.createProgram(config.fileNames, config.options);
failOn([...program.getOptionsDiagnostics(), ...program.getSyntacticDiagnostics()]);
failOn([...program.getGlobalDiagnostics(), ...program.getSemanticDiagnostics()]);
failOn(program.emit().diagnostics); // includes the errors of the declarations

const parserOptions = { projectService: false, programs: [program] };
const eslint = new ESLint({ overrideConfig: { files: ["src/**/*.ts"], languageOptions: { parserOptions } } });
const problems = (await eslint.lintFiles(".")).filter(({ messages }) => messages.length > 0);
if (problems.length > 0) {
  console.error(await (await eslint.loadFormatter()).format(problems));
  process.exit(1);
}
