/** Stand-ins for what a project needs from outside: images, builds, devices, login sessions, and files that its user would write. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { isDeviceOrSession } from '../../../src/shared/client/deploy/compose/compose-mounts.ts';
import { tar } from '../../../src/shared/host/docker/tar.ts';
import { looksLikeFile } from '../../../src/shared/model/data/host-paths.ts';
import { imageOf, type Model, type Service } from './model.ts';
import type { Sandbox } from './sandbox.ts';

/** The image has its own values, so that it shows whether a project keeps, replaces or clears them. */
const INSTRUCTIONS = [
  'ENTRYPOINT ["/image-entrypoint"]',
  'CMD ["image-command"]',
  'ENV OF_IMAGE=1',
  'WORKDIR /image-directory',
];

/** The Compose file that both programs read after the project's own. */
export function overrideOf(model: Model): string {
  const { services } = model;
  const isJob = (name: string): boolean =>
    Object.values(services).some(
      ({ depends_on }) => depends_on?.[name]?.condition === 'service_completed_successfully',
    );
  const lines = Object.entries(services).flatMap(([name, service]) => [
    `  ${JSON.stringify(name)}:`,
    `    image: ${JSON.stringify(imageOf(service, model))}`,
    '    build: !reset null',
    '    pull_policy: missing',
    // The only node stands in for the one that they name.
    ...(service.deploy?.placement?.constraints ? ['    deploy: { placement: !reset {} }'] : []),
    ...(isJob(name) ? ['    environment: { STAND_IN_ENDS: "1" }'] : []),
  ]);
  return ['services:', ...lines, ''].join('\n');
}

/** The image has only the users and groups that the project names. */
function imageArchive(services: readonly Service[]): Promise<Buffer> {
  const named = services
    .flatMap(({ user = '', group_add = [] }) => user.split(':').concat(group_add))
    .filter((name) => /\D/.test(name));
  const names = [...new Set(['root', ...named])];
  const file = (path: string, line: (name: string, id: number) => string) =>
    ({ kind: 'file', path, mode: 0o644, data: Buffer.from(names.map(line).join('')) }) as const;
  return tar([
    file('etc/passwd', (name, id) => `${name}:x:${id}:${id}::/:/bin/sh\n`),
    file('etc/group', (name, id) => `${name}:x:${id}:\n`),
  ]);
}

export async function addStandIns(sandbox: Sandbox, model: Model): Promise<void> {
  const { docker } = sandbox;
  const services = Object.values(model.services);
  const image = imageOf({}, model);
  const archive = Readable.from([await imageArchive(services)]);
  await buffer(
    await docker.importImage(archive, { repo: image, changes: INSTRUCTIONS.join('\n') }),
  );
  for (const repo of new Set(services.map((each) => imageOf(each, model))))
    await docker.getImage(image).tag({ repo });

  const create = async (command: string, paths: readonly string[]): Promise<void> => {
    if (paths.length === 0) return;
    await sandbox.sh(
      `for path; do [ -e "$path" ] || { mkdir -p "$(dirname "$path")"; ${command} "$path"; }; done`,
      ...paths.filter((path) => path.startsWith('/')),
    );
  };
  const sourcesOf = (key: 'volumes' | 'devices'): readonly string[] =>
    services.flatMap((service) => service[key] ?? []).flatMap(({ source }) => source ?? []);
  const resources = [model.secrets, model.configs, model.volumes].flatMap((table = {}) =>
    Object.values(table),
  );
  await create('cp -a /dev/null', sourcesOf('devices'));
  await create(
    'mkdir',
    resources.flatMap(({ driver_opts }) => driver_opts?.['device'] ?? []),
  );
  await create('echo stand-in >', [
    ...sourcesOf('volumes').filter(looksLikeFile),
    ...resources.flatMap(({ file }) => file ?? []),
  ]);
  await create('mkdir', sourcesOf('volumes').filter(isDeviceOrSession));
}
