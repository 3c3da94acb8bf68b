// Lets a Node handler find what it finds on Lambda: its layers under /opt, and NODE_PATH for ES modules too.

import childProcess from "node:child_process";
import fs from "node:fs";
import Module from "node:module";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import vm from "node:vm";

const { existsSync, readFileSync } = fs;
const FILE_FUNCTIONS = ["access", "exists", "lstat", "open", "opendir", "readFile", "readdir", "stat", "copyFile"];
let opt; // the folder that stands for /opt, if the function has layers
let layered; // the layers' node_modules folders
let roots; // the top folders of the function and of its layers
let searched; // the folders of NODE_PATH

// Stores the settings. Node also calls this in the thread of its loader, if it has one.
export function initialize(settings) {
  ({ opt, layered, roots, searched } = settings);
}

// Returns where the layers have a path of /opt. What they lack, such as /opt/homebrew, stays as it is.
export function relocated(name) {
  const found = opt && typeof name === "string" && /^\/opt(?:$|\/([^/]*))/.exec(name);
  if (!found) return name;
  const topEntry = found[1] ?? "";
  if (!["", ".js", ".json"].some((suffix) => existsSync(path.join(opt, topEntry + suffix)))) return name;
  const inLayers = opt + name.slice("/opt".length);
  return existsSync(inLayers) || !existsSync(name) ? inLayers : name;
}

function* foldersUp(file) {
  let current = file;
  while (path.dirname(current) !== current) {
    current = path.dirname(current);
    yield current;
  }
}

// Returns a file's folders that Lambda has too: those within the function or the layer that it belongs to.
function ownFolders(file) {
  const folders = [...foldersUp(file)];
  return folders.slice(0, folders.findIndex((folder) => roots.includes(folder)) + 1);
}

const isPackage = (specifier) => !/^[./#]|^[a-z]+:/.test(specifier) && !Module.builtinModules.includes(specifier);

// Returns the layer's node_modules from which `importer` gets this package, or undefined if it comes from elsewhere.
// Lambda has nothing above the function's folder, so a layer's package comes before one from there.
function layerWith(specifier, importer) {
  if (!layered.length || !importer || !isPackage(specifier) || !ownFolders(importer).length) return undefined;
  const name = specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
  const own = ownFolders(importer).map((folder) => path.join(folder, "node_modules"));
  const first = [...own, ...layered].find((folder) => existsSync(path.join(folder, name)));
  return layered.includes(first) ? first : undefined;
}

// Returns the arguments for Node's resolver, to be tried in order.
function attempts(specifier, context) {
  if ([...context.conditions].includes("require")) return [[specifier, context]];
  const name = specifier.startsWith("file:///opt/") ? fileURLToPath(specifier) : specifier;
  if (relocated(name) !== name) return [[pathToFileURL(relocated(name)).href, context]];
  const { parentURL } = context;
  const layer = layerWith(specifier, parentURL?.startsWith("file:") && fileURLToPath(parentURL));
  const others = (isPackage(specifier) ? searched : []).map((folder) => pathToFileURL(folder).href);
  const parents = [layer ? pathToFileURL(layer).href : parentURL, ...others];
  return parents.map((parent) => [specifier, { ...context, parentURL: parent }]);
}

// Resolves an import as Node's hook for ES modules. If all attempts fail, it throws the first error.
export async function resolve(specifier, context, next) {
  let first;
  for (const each of attempts(specifier, context)) {
    try {
      return await next(...each);
    } catch (error) {
      first ??= error;
    }
  }
  throw first;
}

function resolveSync(specifier, context, next) {
  let first;
  for (const each of attempts(specifier, context)) {
    try {
      return next(...each);
    } catch (error) {
      first ??= error;
    }
  }
  throw first;
}

function relocateFirstArgument(owner, names) {
  for (const name of names.filter((each) => owner[each])) {
    const apply = (target, self, given) => Reflect.apply(target, self, [relocated(given[0]), ...given.slice(1)]);
    owner[name] = new Proxy(owner[name], { apply });
  }
}

// Whether this is CommonJS that only a package.json above the function's folder would make an ES module. Bundles in
// cdk.out or .aws-sam often are, and Lambda does not have that file.
export function isMistakenForModule(file) {
  if (!file.endsWith(".js") || !ownFolders(file).length) return false;
  const scope = [...foldersUp(file)].find((folder) => existsSync(path.join(folder, "package.json")));
  if (!scope || ownFolders(file).includes(scope)) return false;
  try {
    const isModule = JSON.parse(readFileSync(path.join(scope, "package.json"))).type === "module";
    return isModule && Boolean(vm.compileFunction(readFileSync(file, "utf8").replace(/^#!/, "//")));
  } catch {
    return false;
  }
}

// Patches `require`, `import`, and the functions that open files or start programs.
export function installPaths(settings) {
  // The code's root is for `require`, which reads NODE_PATH by itself.
  const isSearched = (folder) => existsSync(folder) && fs.realpathSync(folder) !== process.cwd();
  const folders = (process.env.NODE_PATH ?? "").split(path.delimiter).filter(isSearched);
  const data = { ...settings, roots: [process.cwd(), ...(settings.layers ?? [])], searched: folders };
  initialize(data);
  const loadScript = Module._extensions[".js"];
  Module._extensions[".js"] = (module, file) =>
    isMistakenForModule(file) ? module._compile(readFileSync(file, "utf8"), file, "commonjs") : loadScript(module, file);
  if (opt) {
    const find = Module._resolveFilename;
    Module._resolveFilename = (specifier, parent, isMain, options) => {
      const layer = !options?.paths && layerWith(specifier, parent?.filename);
      return find.call(Module, relocated(specifier), parent, isMain, layer ? { paths: [path.dirname(layer)] } : options);
    };
    relocateFirstArgument(fs, FILE_FUNCTIONS.flatMap((name) => [name, `${name}Sync`]));
    relocateFirstArgument(fs.promises, FILE_FUNCTIONS);
    relocateFirstArgument(childProcess, ["spawn", "spawnSync", "execFile", "execFileSync"]);
    Module.syncBuiltinESMExports();
  }
  if (!opt && !searched.length) return;
  if (Module.registerHooks) Module.registerHooks({ resolve: resolveSync });
  else Module.register?.(import.meta.url, { data });
}
