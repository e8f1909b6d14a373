/**
 * Large packages are scripts of their own. The file has each of them once, and a thread reads one only when a module
 * that imports it runs.
 */
import type { Plugin } from 'esbuild';

type Library = {
  /** The module, as the project's root would import it. */
  readonly entry: string;
  /** For a module that exports a function, which its package imports at once and seldom calls. */
  readonly calledBy?: { readonly importer: RegExp; readonly as: string };
  /** Only a stand-in loads it. Other packages import an older version under the same name, and keep that. */
  readonly isLoadedByStandIn?: true;
};

/** By the names of their scripts. */
export const LIBRARIES: Readonly<Record<string, Library>> = {
  dockerode: { entry: 'dockerode' },
  'dockerode-session': {
    entry: 'dockerode/lib/session.js',
    calledBy: { importer: /\/dockerode\/lib\//, as: './session' },
  },
  'dockerode-ssh': {
    entry: 'docker-modem/lib/ssh.js',
    calledBy: { importer: /\/docker-modem\/lib\//, as: './ssh' },
  },
  grpc: { entry: '@grpc/grpc-js' },
  prometheus: { entry: '@prometheus-io/client' },
  'proto-loader': { entry: '@grpc/proto-loader' },
  protobufjs: { entry: 'protobufjs' },
  'string-width': { entry: 'string-width', isLoadedByStandIn: true },
  'tar-stream': { entry: 'tar-stream' },
  ws: { entry: 'ws' },
  yaml: { entry: 'yaml' },
};

/**
 * Replaces each import of a library by a module `library:NAME`, which loads its script.
 *
 * @param inlined the libraries that stay in the importing script, and so in its code cache
 */
export const libraries = (inlined: readonly string[] = []): Plugin => ({
  name: 'libraries',
  setup(steps) {
    for (const [name, { entry, calledBy, isLoadedByStandIn }] of Object.entries(LIBRARIES)) {
      if (isLoadedByStandIn || inlined.includes(name)) continue;
      const filter = new RegExp(`^${(calledBy?.as ?? entry).replaceAll('.', '\\.')}$`);
      steps.onResolve({ filter }, ({ kind, importer }) =>
        kind === 'entry-point' || calledBy?.importer.test(importer) === false
          ? undefined
          : { path: name, namespace: 'library' },
      );
      const loaded = `carrier.load('${name}')`;
      steps.onLoad({ filter: new RegExp(`^${name}$`), namespace: 'library' }, () => ({
        contents: `module.exports = ${calledBy ? `(...args) => ${loaded}(...args)` : loaded};`,
      }));
    }
  },
});
