// Bundles a handler's source with the project's own esbuild, into a temporary folder.

import fs from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";

// A failed build is tried again with its missing packages as external ones, or as an ES module.
const ROUNDS_MAX = 4;

// Converts esbuild's failure into a SyntaxError whose stack has the offending lines.
function buildError({ errors, message }) {
  const error = new SyntaxError(errors?.[0]?.text ?? message);
  const lines = (errors ?? []).flatMap(({ location: at, text }) =>
    at ? [`${path.resolve(at.file)}:${at.line}:${at.column + 1}: ${text}`, at.lineText.slice(0, 200)] : [],
  );
  return Object.assign(error, { stack: lines.join("\n") });
}

// Returns the bundle's file. It also lists the project's files in inputs.json, so that they are watched.
export async function bundle({ entry, esbuild: installed, options, folder }) {
  const esbuild = createRequire(entry)(installed);
  // A path of /opt is bundled if tsconfig.json leads to its source, and otherwise loaded from the layers.
  const external = (options.external ?? []).filter((name) => !name.startsWith("/opt/"));
  let format = options.format === "esm" ? "esm" : "cjs";
  for (let round = 1; ; round++) {
    const outfile = path.join(folder, format === "esm" ? "handler.mjs" : "handler.cjs");
    const places = { "import.meta.url": pathToFileURL(entry).href, __dirname: path.dirname(entry), __filename: entry };
    const defined = Object.entries(places).map(([name, value]) => [name, JSON.stringify(value)]);
    try {
      const { metafile } = await esbuild.build({
        ...options,
        entryPoints: [entry],
        outfile,
        format,
        external,
        bundle: true,
        metafile: true,
        logLevel: "silent",
        platform: "node",
        target: `node${process.versions.node}`,
        sourcemap: true,
        sourcesContent: false,
        define: { ...Object.fromEntries(defined), ...options.define },
      });
      const own = Object.keys(metafile.inputs).filter((name) => !name.includes("node_modules/"));
      fs.writeFileSync(path.join(folder, "inputs.json"), JSON.stringify(own.map((name) => path.resolve(name))));
      if (format === "esm") globalThis.require ??= createRequire(entry); // for the CommonJS in it
      process.setSourceMapsEnabled?.(true);
      await esbuild.stop?.();
      return outfile;
    } catch (error) {
      // esbuild's errors have no codes. A package that is not installed may be in a layer, or never be needed.
      const texts = (error.errors ?? []).map(({ text }) => text);
      const missing = texts.flatMap((text) => /^Could not resolve "([^.].*?)"/.exec(text)?.[1] ?? []);
      const needsModule = format === "cjs" && texts.some((text) => text.startsWith("Top-level await"));
      if (round === ROUNDS_MAX || (!missing.length && !needsModule)) throw buildError(error);
      external.push(...missing);
      if (needsModule) format = "esm";
    }
  }
}
