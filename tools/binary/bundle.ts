/**
 * Skein as scripts: one for each kind of process, each thread and each large library. A thread keeps the whole text
 * of every script that it loads in memory, so each script has only the code that it can run.
 */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { FREQUENT } from './carrier.ts';
import { lateImports, lateImportsOfOclif, lateModule } from './late-imports.ts';
import { LIBRARIES, libraries } from './libraries.ts';
import { standIns } from './stand-ins.ts';
import { commitDefinitions } from './commit.ts';

const ROOT = join(import.meta.dirname, '..', '..');

/** Where the sources seem to stand when the bundle runs. No such folder can be there. */
const SEEMING_ROOT = '/$skein';

/** A source that has an address of its own, as if it were compiled below the seeming root. */
function withAddress(path: string): string {
  const filename = join(SEEMING_ROOT, relative(ROOT, path)).replace(/ts$/, 'js');
  const meta = { url: `file://${filename}`, filename, dirname: join(filename, '..') };
  const text = readFileSync(path, 'utf8');
  return text.replaceAll(/\bimport\.meta\.(url|filename|dirname)\b/g, (_, name) =>
    JSON.stringify(Reflect.get(meta, name)),
  );
}

/** Most modules are in several scripts, and are converted once. */
const lateModules = new Map<string, Promise<string>>();

const readLate = (path: string): Promise<string> =>
  lateModules.getOrInsertComputed(path, () => lateModule(path, withAddress(join(ROOT, path))));

const addresses: Plugin = {
  name: 'addresses',
  setup(steps) {
    steps.onLoad({ filter: /\/(?:src\/.*|node_modules\/lmdb\/[^/]+)\.[jt]s$/ }, ({ path }) => ({
      contents: withAddress(path),
      loader: path.endsWith('.ts') ? 'ts' : 'js',
    }));
  },
};

/** Piscina asks for a thread's engine by the path of its entry. */
const REQUIRE = `const __dirname = '${SEEMING_ROOT}';
const require = (id) => {
  const name = /\\/workers\\/(\\w+)\\/entry\\.js$/.exec(id)?.[1];
  return name === undefined ? builtIn(id) : carrier.load('thread-' + name);
};`;

// With Go's default of 100, esbuild's process spends much of its time collecting garbage.
process.env['GOGC'] ??= '400';

const COMMON: BuildOptions = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  format: 'cjs',
  // Names stay, for stack traces and for logs that show the class of an error.
  minifySyntax: true,
  minifyWhitespace: true,
  legalComments: 'none',
  write: false,
  metafile: true,
  absWorkingDir: ROOT,
  logLevel: 'warning',
  define: commitDefinitions(ROOT),
};

/** V8 takes a text of one byte a character as it is. esbuild leaves other ones in regular expressions. */
function ascii(text: string): string {
  return text.replaceAll(
    /[^\0-\x7f]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export type Bundle = {
  readonly text: string;
  /** Every file that is in it, by its path from the project's root. */
  readonly inputs: Metafile['inputs'];
};

/**
 * esbuild wraps each module in an object with the module's path as its key, which shows in stack traces. With one
 * key for all, V8 creates one object shape at start instead of a thousand.
 */
const withOneModuleKey = (text: string): string =>
  text.replaceAll(/\b(__commonJS|__esm)\(\{\s*"[^"]+"\(/g, '$1({module(');

async function bundle(entry: string, options: BuildOptions): Promise<Bundle> {
  const { outputFiles, metafile } = await build({ ...COMMON, ...options, entryPoints: [entry] });
  const [file] = outputFiles ?? [];
  assert(file !== undefined && metafile !== undefined, `esbuild made nothing of ${entry}`);
  return { text: ascii(withOneModuleKey(file.text)), inputs: metafile.inputs };
}

/** What a command needs that runs a node or asks an engine. To ask a manager takes none of it. */
const OF_NODES = /\/node_modules\/(?:lmdb|piscina|pino)\/|^\/library:(?:grpc|dockerode)$/;
/** Names all commands, and loads one. */
const COMMANDS = 'src/main/commands/index.ts';

/** Whether a module loads any of that, at once or later. */
function needsNode(inputs: Metafile['inputs'], module: string): boolean {
  const seen = new Set([module]);
  for (const path of seen) {
    if (OF_NODES.test(`/${path}`)) return true;
    if (path !== COMMANDS) for (const { path: next } of inputs[path]?.imports ?? []) seen.add(next);
  }
  return false;
}

const PLUGINS = [standIns, libraries(), addresses, lateImportsOfOclif];

const SCRIPT: BuildOptions = {
  plugins: PLUGINS,
  // Optional ways of Piscina and of oclif that Skein does not take; both look whether they are there.
  // The same goes for the two add-ons of ws.
  external: ['@napi-rs/nice', 'ts-node', 'tsx', 'bufferutil', 'utf-8-validate'],
  // Node prints the line of an uncaught error.
  lineLimit: 500,
  banner: { js: `(function (builtIn, carrier, module, exports) {\n${REQUIRE}` },
  footer: { js: '})' },
};

const START = 'tools/binary/command.ts';

/** The scripts of processes that keep running, and their commands. A worker can be promoted. */
const DAEMONS = { node: ['manager', 'worker'], companion: ['companion'] } as const;

const commandOf = (path: string): string =>
  relative(dirname(COMMANDS), path).slice(0, -'.ts'.length);

/** A script that can run only these commands. */
function bundleCommands(
  entry: string,
  commands: readonly string[],
  plugins: readonly Plugin[] = PLUGINS,
): Promise<Bundle> {
  const only: Plugin = {
    name: 'commands',
    setup(steps) {
      steps.onResolve({ filter: /^\.\// }, ({ importer, resolveDir, path }) => {
        if (resolve(ROOT, importer) !== join(ROOT, COMMANDS)) return undefined;
        const isHere = commands.includes(commandOf(relative(ROOT, join(resolveDir, path))));
        return isHere ? undefined : { path: 'another command', namespace: 'left-out' };
      });
      steps.onLoad({ filter: /./, namespace: 'left-out' }, () => ({
        contents: `throw new Error('this command is in another script');`,
      }));
    },
  };
  return bundle(entry, { ...SCRIPT, plugins: [only, ...plugins] });
}

/** The scripts of frequent commands, by name. */
export async function bundleFrequent(): Promise<Scripts> {
  const sources = lateImports({ root: ROOT, read: readLate, isLeftOut: () => false });
  const scripts = Object.entries(FREQUENT).map(async ([name, commands]) => {
    const inlined = name === 'stacks' ? ['yaml'] : [];
    const plugins = [standIns, libraries(inlined), lateImportsOfOclif, sources];
    return [name, await bundleCommands(START, commands, plugins)] as const;
  });
  return Object.fromEntries(await Promise.all(scripts));
}

/** The scripts of threads other than the main one, by name. */
const threadEntries = (): Record<string, string> => ({
  // Piscina's own start of a thread, which its package does not export.
  piscina: 'node_modules/piscina/dist/worker.js',
  upload: 'src/workers/http/console/upload-entry.ts',
  ...Object.fromEntries(
    globSync('src/workers/*/entry.ts', { cwd: ROOT }).map((entry) => [
      `thread-${basename(dirname(entry))}`,
      entry,
    ]),
  ),
});

type Scripts = Readonly<Record<string, Bundle>>;

/** The scripts that nodes and companions run, by name. */
export async function bundleDaemons(): Promise<Scripts> {
  const entries = [
    ['traffic', 'src/main/daemon/traffic-entry.ts'] as const,
    ...Object.entries(threadEntries()),
    ...Object.entries(LIBRARIES).map(([name, { entry }]) => [name, entry] as const),
  ];
  const scripts = await Promise.all([
    ...Object.entries(DAEMONS).map(async ([name, own]) => [
      name,
      await bundleCommands('tools/binary/daemon.ts', own),
    ]),
    ...entries.map(async ([name, entry]) => [name, await bundle(entry, SCRIPT)]),
  ]);
  return Object.fromEntries(scripts);
}

/** All scripts, by name. The executable starts with `boot`, and each of its threads with `thread`. */
export async function bundleAll(): Promise<Scripts> {
  const { inputs } = await bundle(START, SCRIPT);
  const own = { ...DAEMONS, ...FREQUENT };
  const assigned: readonly string[] = Object.values(own).flat();
  /** The other short commands that the client cannot run. */
  const tools = (inputs[COMMANDS]?.imports ?? [])
    .filter(({ path }) => needsNode(inputs, path))
    .map(({ path }) => commandOf(path))
    .filter((command) => !assigned.includes(command));
  const scriptOfCommand = Object.entries({ ...own, tools }).flatMap(([script, commands]) =>
    commands.map((command) => [command, script]),
  );
  const define = { ...COMMON.define, SCRIPTS: JSON.stringify(Object.fromEntries(scriptOfCommand)) };
  const sources = lateImports({
    root: ROOT,
    read: readLate,
    // Of every command its words and flags are there, for help.
    isLeftOut: (module, by) => by !== COMMANDS && needsNode(inputs, module),
  });
  const [boot, thread, guard, client, toolsScript, frequent, daemons] = await Promise.all([
    bundle('tools/binary/boot.ts', { define }),
    bundle('tools/binary/thread.ts', {}),
    bundle('tools/binary/guard.ts', SCRIPT),
    // Its libraries stay in it, and so in its code cache.
    bundle(START, { ...SCRIPT, plugins: [standIns, lateImportsOfOclif, sources] }),
    bundleCommands(START, tools),
    bundleFrequent(),
    bundleDaemons(),
  ]);
  return { boot, thread, guard, client, tools: toolsScript, ...frequent, ...daemons };
}
