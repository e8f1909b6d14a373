/**
 * Bundles src/console into the pack of compressed files that managers serve. `npm run build` runs it with the path
 * to write; the single file carries the pack, and a manager that runs from source builds it at the first request.
 */
import { globSync, writeFileSync } from 'node:fs';
import { basename, extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build, type Metafile, stop } from 'esbuild';
import { type Asset, ASSETS_PATH, packAssets } from '../../src/workers/http/console/pack.ts';

const ROOT = join(import.meta.dirname, '..', '..');

const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
};

function assetOf(name: string, content: Uint8Array | string): Asset {
  const type = TYPES[extname(name)];
  if (type === undefined) throw new Error(`cannot serve ${name}: its file type is unknown`);
  return { name, type, gzip: gzipSync(content, { level: 9 }) };
}

const urlOf = (output: string): string => `${ASSETS_PATH}/${basename(output)}`;

function pageOf(script: string, { outputs }: Metafile): string {
  const { cssBundle, imports = [] } = outputs[script] ?? {};
  const icon = Object.keys(outputs).find((output) => basename(output).startsWith('icon-'));
  const preloaded = imports.filter(({ kind }) => kind === 'import-statement');
  return [
    '<!doctype html>',
    '<html lang="en">',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    '<meta name="color-scheme" content="light dark">',
    '<title>Skein</title>',
    ...(icon ? [`<link rel="icon" type="image/svg+xml" href="${urlOf(icon)}">`] : []),
    ...(cssBundle ? [`<link rel="stylesheet" href="${urlOf(cssBundle)}">`] : []),
    ...preloaded.map(({ path }) => `<link rel="modulepreload" href="${urlOf(path)}">`),
    `<script type="module" src="${urlOf(script)}"></script>`,
    '<div id="app"></div>',
    '<noscript>The console needs JavaScript.</noscript>',
    '</html>',
  ].join('\n');
}

export type ConsoleBuild = {
  readonly pack: Uint8Array;
  /** The files that are in it, by their paths from the project's root. */
  readonly inputs: readonly string[];
};

export async function buildConsole(): Promise<ConsoleBuild> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: globSync('src/console/{main.tsx,terminal.tsx,icon.svg}', { cwd: ROOT }),
    outdir: 'out/console',
    entryNames: '[name]-[hash]',
    loader: { '.svg': 'copy' },
    bundle: true,
    splitting: true,
    format: 'esm',
    target: ['chrome120', 'firefox121', 'safari17.4'],
    minify: true,
    legalComments: 'eof',
    write: false,
    metafile: true,
    logLevel: 'silent',
  });
  // Its helper process would otherwise live as long as the manager.
  await stop();
  const pages = Object.entries(metafile.outputs).flatMap(([output, { entryPoint = '' }]) => {
    const name = /^src\/console\/(main|terminal)\.tsx$/.exec(entryPoint)?.[1];
    return name === undefined ? [] : [assetOf(`${name}.html`, pageOf(output, metafile))];
  });
  const files = outputFiles.map(({ path, contents }) => assetOf(basename(path), contents));
  return { pack: packAssets([...pages, ...files]), inputs: Object.keys(metafile.inputs) };
}

if (import.meta.main) {
  const [path] = process.argv.slice(2);
  if (path === undefined) throw new Error('usage: node tools/console/build.ts FILE');
  writeFileSync(path, (await buildConsole()).pack);
}
