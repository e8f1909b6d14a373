/**
 * Modules that load each other when they first need each other. A command that asks a manager uses a small part
 * of what it could: the rest of the modules is then neither run nor among the code that V8 keeps.
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { type Plugin, transform } from 'esbuild';

/** How compilers write an import as a call: alone on its line, under a name that nothing else has. */
const IMPORT = /^(?:const|var) (\w+_\d+|import_\w+) = (.*\brequire\("[^"]+"\)\)?);$/gm;

/** They name an import wherever it is used. Each of these places now loads it, if nobody has yet. */
export function withLateImports(text: string): string {
  const loads = new Map([...text.matchAll(IMPORT)].map(([, name, load]) => [name, load]));
  const body = text
    .replaceAll(IMPORT, '')
    .replaceAll(/(?<![\w$]|(?<!\.\.)\.)(?:\w+_\d+|import_\w+)\b/g, (name) => {
      const load = loads.get(name);
      return load === undefined ? name : `(${name} ??= ${load})`;
    });
  return loads.size === 0 ? body : `${body}\nvar ${[...loads.keys()].join(', ')};\n`;
}

/** How esbuild writes the exports of a module that it converts to CommonJS. */
const EXPORTS =
  /^var (\w+) = \{\};\n__export\(\1, \{\n([^}]*)\}\);\nmodule\.exports = __toCommonJS\(\1\);$/m;

/** Defines the exports in one object literal. esbuild's helpers define each of them twice, one call at a time. */
function withLiteralExports(text: string): string {
  return text.replace(EXPORTS, (_, name: string, list: string) => {
    const getters = list.replaceAll(/^ *(\S+): \(\) => (.*?),?$/gm, 'get $1() { return $2; },');
    return `var ${name} = module.exports = { __proto__: null, __esModule: true,\n${getters}};`;
  });
}

const SERVICE_TABLE = 'src/shared/wire/gen/services.ts';

/** Turns each service of the table into a getter, so that only the services in use load their codecs. */
function withLateServices(text: string): string {
  const late = text.replaceAll(
    /^ {2}(\w+): (\{\n[^]*?\n {2}\}),$/gm,
    "get $1() { return Object.defineProperty(this, '$1', { value: $2 }).$1; },",
  );
  assert(late !== text, `${SERVICE_TABLE} has no services in the expected form`);
  return late;
}

/** One of Skein's own sources as CommonJS with late imports. `path` is from the project's root. */
export async function lateModule(path: string, text: string): Promise<string> {
  const options = { loader: 'ts', format: 'cjs', platform: 'node', target: 'node26' } as const;
  const { code } = await transform(path === SERVICE_TABLE ? withLateServices(text) : text, options);
  return withLateImports(withLiteralExports(code));
}

export type Sources = {
  readonly root: string;
  /** The result of `lateModule` for a path from the root. */
  readonly read: (path: string) => Promise<string>;
  /** Whether a module that another one imports by `import()` is not to be in the bundle; both by their paths from the root. */
  readonly isLeftOut: (module: string, by: string) => boolean;
};

export const lateImportsOfOclif: Plugin = {
  name: 'late imports of oclif',
  setup(steps) {
    steps.onLoad({ filter: /\/node_modules\/@oclif\/core\/lib\/.*\.js$/ }, async ({ path }) => ({
      contents: withLateImports(await readFile(path, 'utf8')),
    }));
  },
};

/** For Skein's own sources. */
export const lateImports = ({ root, read, isLeftOut }: Sources): Plugin => ({
  name: 'late imports',
  setup(steps) {
    // Under a name of their own, since esbuild would take files of this package for what they are: ES modules.
    steps.onResolve({ filter: /^\..*\.ts$/ }, ({ kind, importer, resolveDir, path }) => {
      const module = relative(root, join(resolveDir, path));
      const isHere = kind !== 'dynamic-import' || !isLeftOut(module, importer);
      return { path: module, namespace: isHere ? 'late' : 'left-out' };
    });
    steps.onLoad({ filter: /./, namespace: 'late' }, async ({ path }) => ({
      contents: await read(path),
      resolveDir: join(root, path, '..'),
    }));
    steps.onLoad({ filter: /./, namespace: 'left-out' }, ({ path }) => ({
      contents: `throw new Error('${path} is not here');`,
    }));
  },
});
