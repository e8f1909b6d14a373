/** Puts the ordinary application on a laptop. See test/e2e/README.md. */
import { join } from 'node:path';
import { build } from 'esbuild';
import type { SshHost } from '../ssh-hosts.ts';

type Laptop = Pick<SshHost, 'sh' | 'write'>;

const PROJECT = join(import.meta.dirname, 'project');

/** Writes the project to `~/app`, as release "1". Its programs are bundled, because they import the shop's. */
export async function copyApp(laptop: Laptop): Promise<void> {
  await laptop.sh('cp -r "$1" app', PROJECT);
  const { outputFiles } = await build({
    entryPoints: ['api', 'worker', 'migrate', 'report'].map((name) => `${PROJECT}/${name}.ts`),
    outdir: '/dist',
    outExtension: { '.js': '.mjs' },
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  });
  await Promise.all(outputFiles.map(({ path, text }) => laptop.write(`app${path}`, text)));
  await setRelease(laptop, '1');
  await setFrontRelease(laptop, '1');
}

/**
 * Changes the image. The API and the worker report this name. Five names change the behaviour: `migrated` needs
 * a new column, `locked` has a failing migration, `slow` listens after 15 s, `crashing` exits at its start, and
 * `erring` answers 500.
 */
export const setRelease = (laptop: Laptop, name: string): Promise<void> =>
  laptop.write('app/dist/release', name);

/** Changes the front end's image, which serves this name as a static file. */
export const setFrontRelease = (laptop: Laptop, name: string): Promise<void> =>
  laptop.write('app/front/html/release.json', JSON.stringify(name));

/** Replaces the project's override file with one that has these keys of services. */
export const overrideServices = (laptop: SshHost, services: object): Promise<void> =>
  laptop.write('app/compose.override.yaml', JSON.stringify({ services }));
