/** What cannot be in the single file as it is in source, each with its reason. */
import { join } from 'node:path';
import type { Plugin } from 'esbuild';

const ROOT = join(import.meta.dirname, '..', '..');

const addon = (name: string): string => `module.exports = () => carrier.addon('${name}');`;
const missing = (what: string): string => `throw new Error('${what} is not here');`;

/** Modules that stand in for others: an import, whose it is, and the text that is taken instead. */
const STAND_INS: readonly { readonly import: RegExp; readonly of: RegExp; readonly is: string }[] =
  [
    {
      // A thread starts from a file; the executable has only the text of one. Unless it has a heap limit of its
      // own, it gets that of its parent; see daemon.ts.
      import: /^node:worker_threads$/,
      of: /\/piscina\/dist\/worker_pool\/|\/console\/upload-thread\.ts$/,
      is: `const threads = require('node:worker_threads');
      module.exports = { ...threads, Worker: class extends threads.Worker {
        constructor(_file, options) {
          const maxOldGenerationSizeMb = require('node:v8').getHeapStatistics().heap_size_limit / 2 ** 20;
          const resourceLimits = { maxOldGenerationSizeMb, ...options.resourceLimits };
          super(carrier.thread(), { ...options, resourceLimits, eval: true });
        }
      } };`,
    },
    {
      // It requires a library on first use, which is a script of the same name.
      import: /^node:module$/,
      of: /\/present\/text-width\.ts$/,
      is: 'exports.createRequire = () => carrier.load;',
    },
    // Both look for their add-on in folders.
    { import: /^node-gyp-build-optional-packages$/, of: /\/lmdb\//, is: addon('lmdb.node') },
    {
      import: /^node-gyp-build-optional-packages$/,
      of: /\/msgpackr-extract\//,
      is: addon('msgpackr.node'),
    },
    // Asks, for the name of the platform, in five files and of several folders whether Windows is around.
    { import: /^wsl-utils$/, of: /\/@oclif\/core\//, is: 'exports.isWsl = false;' },
    // ssh2, which dockerode brings, has a way without them and takes it when they fail to load.
    { import: /\.node$/, of: /\/ssh2\//, is: missing('the add-on of ssh2') },
    { import: /^cpu-features$/, of: /\/ssh2\//, is: missing('cpu-features') },
  ];

export const standIns: Plugin = {
  name: 'stand-ins',
  setup(steps) {
    STAND_INS.forEach(({ import: filter, of, is }, index) => {
      steps.onResolve({ filter }, ({ importer, path }) =>
        of.test(importer) ? { path: `${path} ${index}`, namespace: 'stand-in' } : undefined,
      );
      steps.onLoad({ filter: new RegExp(` ${index}$`), namespace: 'stand-in' }, () => ({
        contents: is,
        resolveDir: ROOT,
      }));
    });
    // Its functions name each other's variables in texts that they evaluate. As an ES module in a
    // bundle these variables get other names, and lmdb fails at certain keys.
    steps.onResolve({ filter: /^ordered-binary$/ }, () => ({
      path: join(ROOT, 'node_modules/ordered-binary/dist/index.cjs'),
    }));
  },
};
