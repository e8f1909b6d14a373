/** A container image of Skein without a build or a registry: the single file, or this checkout and its Node. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as v from 'valibot';
import type { DockerEngine } from './dockerd.ts';
import { run, tryRun } from './run.ts';
import { skeinCommand, TEST_BINARY } from './skein-command.ts';

const ROOT = join(import.meta.dirname, '../..');

/** What the volumes thread runs. */
const PROGRAMS = 'sh nice cat cp du stat rm sync timeout head rsync restic fallocate'.split(' ');

const Lock = v.object({
  packages: v.record(v.string(), v.object({ dev: v.optional(v.boolean()) })),
});

/** The installed packages that the product needs, except the Node that comes with it. */
function dependencies(): readonly string[] {
  const { packages } = v.parse(
    Lock,
    JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')),
  );
  return Object.entries(packages)
    .filter(([path, { dev }]) => dev !== true && path.lastIndexOf('node_modules/') === 0)
    .map(([path]) => path)
    .filter((path) => !path.includes('/node-linux-') && existsSync(join(ROOT, path)));
}

/** Files keep their paths. The entrypoint is `skein`, as in packaging/Containerfile. */
export async function importSkeinImage(engine: DockerEngine, name: string): Promise<void> {
  const command = skeinCommand();
  const programs = [
    command[0],
    ...run('which', ...PROGRAMS)
      .trim()
      .split('\n'),
  ];
  const libraries = new Set(programs.flatMap((path) => run('ldd', path).match(/\/\S+/g) ?? []));
  const source = TEST_BINARY === undefined ? ['package.json', 'bin', 'src', ...dependencies()] : [];
  const own = source.map((path) => join(ROOT, path));
  const entrypoint = JSON.stringify(command);
  const script =
    'tar -chf - "${@:4}" --no-recursion /tmp | docker -H "unix://$1" import --change "ENTRYPOINT $2" - "$3"';
  const words = [engine.socketPath, entrypoint, name, ...programs, ...libraries, ...own];
  const { code, stderr } = await tryRun('bash', '-o', 'pipefail', '-c', script, 'bash', ...words);
  if (code !== 0) throw new Error(`cannot import the image of Skein: ${stderr}`);
}
