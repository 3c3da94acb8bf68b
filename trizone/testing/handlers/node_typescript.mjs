// Loads a handler's source with the project's own TypeScript, file by file as CommonJS, without checking types.

import fs from "node:fs";
import Module from "node:module";
import path from "node:path";

const SUFFIXES = [".ts", ".mts", ".cts", ".tsx"];
const isSource = (file) => SUFFIXES.includes(path.extname(file ?? "")) && !/\.d\.[cm]?ts$/.test(file);

// Returns the options of the nearest tsconfig.json, changed to give CommonJS with inline source maps.
function compilerOptions(ts, entry) {
  const file = ts.findConfigFile(path.dirname(entry), ts.sys.fileExists);
  const host = { ...ts.sys, readDirectory: () => [] };
  const written = file && ts.readConfigFile(file, ts.sys.readFile).config;
  const given = written ? ts.parseJsonConfigFileContent(written, host, path.dirname(file)).options : {};
  return {
    target: ts.ScriptTarget.ES2018,
    esModuleInterop: !written || given.module > ts.ModuleKind.CommonJS,
    ...given,
    module: ts.ModuleKind.CommonJS,
    moduleResolution: ts.ModuleResolutionKind.NodeJs,
    verbatimModuleSyntax: false,
    inlineSourceMap: true,
    sourceMap: false,
    sourceRoot: undefined,
    mapRoot: undefined,
    outDir: undefined,
  };
}

function compiled(ts, compilerOptions, file) {
  const fileName = file.replace(/\.mts$/, ".ts"); // that suffix would make the output an ES module
  const result = ts.transpileModule(fs.readFileSync(file, "utf8"), { compilerOptions, fileName, reportDiagnostics: true });
  const problem = result.diagnostics.find((each) => each.file); // the others are about options
  if (!problem) return result.outputText;
  const { line, character } = problem.file.getLineAndCharacterOfPosition(problem.start);
  const text = ts.flattenDiagnosticMessageText(problem.messageText, " ");
  throw Object.assign(new SyntaxError(text), { stack: `${file}:${line + 1}:${character + 1}: ${text}` });
}

// Returns the entry's exports. It also lists the project's files in inputs.json, so that they are watched.
export function requireSource({ entry, typescript, folder }) {
  const require = Module.createRequire(entry);
  const ts = require(typescript);
  const options = compilerOptions(ts, entry);
  const inputs = [];
  const find = Module._resolveFilename;
  // TypeScript's resolver knows `paths` and `baseUrl`, and that "./a.js" means a.ts.
  Module._resolveFilename = (specifier, parent, ...rest) => {
    const isAsked = isSource(parent?.filename) && !Module.builtinModules.includes(specifier);
    const file = isAsked && ts.resolveModuleName(specifier, parent.filename, options, ts.sys).resolvedModule?.resolvedFileName;
    const isOwn = file && !file.includes("/node_modules/") && !/\.d\.[cm]?ts$/.test(file);
    return find.call(Module, isOwn ? path.resolve(file) : specifier, parent, ...rest);
  };
  for (const suffix of SUFFIXES) {
    Module._extensions[suffix] = (module, file) => {
      inputs.push(file);
      module._compile(compiled(ts, options, file), file, "commonjs");
    };
  }
  process.setSourceMapsEnabled?.(true);
  try {
    return require(entry);
  } finally {
    fs.writeFileSync(path.join(folder, "inputs.json"), JSON.stringify(inputs));
  }
}
