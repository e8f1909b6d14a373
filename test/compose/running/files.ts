/** The Compose file of a generated application, and the files beside it. */
import { chmodSync, chownSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import type { Mapping } from '../dice.ts';
import { type App, isServer, type Mount, type Service } from './app.ts';

export const IMAGE = 'local/probe';
/** On every container, as `PROJECT/SERVICE`. */
export const LABEL = 'test.service';
/** Owns the project's files, and is the user `app` of the image. */
export const USER_ID = 1000;

export const TARGETS = {
  volume: '/data',
  'shared-tmpfs': '/sockets',
  absolute: '/store',
  empty: '/state',
  directory: '/conf',
  file: '/etc/settings.ini',
  tmpfs: '/scratch',
} as const satisfies Record<Mount['kind'], string>;

/** The modes of the files in `./conf`. */
export const CONF_FILES = {
  'app.conf': 0o644,
  'secret.key': 0o600,
  'run.sh': 0o755,
  'sites/default.conf': 0o644,
} as const;

function volumeOf(app: App, mount: Mount): readonly string[] {
  if (mount.kind === 'tmpfs') return [];
  const source = {
    volume: 'data',
    'shared-tmpfs': 'sockets',
    absolute: `/srv/${app.name}/store`,
    empty: './state',
    directory: './conf',
    file: './settings.ini',
  }[mount.kind];
  return [`${source}:${TARGETS[mount.kind]}${mount.isReadOnly ? ':ro' : ''}`];
}

function healthcheckOf({ health, name, port }: Service): Mapping | undefined {
  if (health === undefined) return undefined;
  const host = health === 'own name' ? name : '127.0.0.1';
  const test = ['CMD', 'wget', '-qO-', `http://${host}:${port}/cgi-bin/name`];
  // The crash can kill one check, which must not make the container unhealthy.
  if (health === 'slow start') return { test, interval: '3s', retries: 2 };
  // Each check costs a process, so they end with the first success.
  return { test, start_period: '10m', start_interval: '1s', interval: '1h' };
}

function commandOf(service: Service): readonly string[] {
  if (!isServer(service)) return ['once', String(service.exitCode)];
  const startSeconds = service.health === undefined ? 0 : service.health === 'slow start' ? 8 : 2;
  return ['serve', String(service.port), String(startSeconds)];
}

const unlessEmpty = <T extends object>(value: T): T | undefined =>
  Object.keys(value).length === 0 ? undefined : value;

function serviceOf(app: App, service: Service, isEdited: boolean): Mapping {
  const { name, alias, networkOf, mounts } = service;
  const isNew = isEdited && app.edit.kind === 'variable' && app.edit.service === name;
  const namesNetwork = networkOf === undefined && (alias ?? app.network) !== 'default';
  return {
    image: IMAGE,
    command: commandOf(service),
    labels: { [LABEL]: `${app.name}/${name}` },
    environment: { SERVICE: name, VALUE_RELEASE: isNew ? '2' : '1', ...service.environment },
    restart: service.restart,
    user: service.user,
    hostname: service.hostname,
    container_name: service.containerName,
    deploy: service.replicas > 1 ? { replicas: service.replicas } : undefined,
    healthcheck: healthcheckOf(service),
    depends_on: unlessEmpty(
      Object.fromEntries(
        Object.entries(service.dependsOn).map(([other, condition]) => [other, { condition }]),
      ),
    ),
    ports: service.published && [`${service.published}:${service.port}`],
    network_mode: networkOf && `service:${networkOf}`,
    networks: namesNetwork ? { [app.network]: { aliases: alias && [alias] } } : undefined,
    volumes: unlessEmpty(mounts.flatMap((mount) => volumeOf(app, mount))),
    volumes_from: service.volumesFrom && [service.volumesFrom],
    tmpfs: unlessEmpty(
      mounts.flatMap((mount) =>
        mount.kind === 'tmpfs' ? [TARGETS.tmpfs, mount.options].filter(Boolean).join(':') : [],
      ),
    ),
  };
}

function composeFile(app: App, isEdited: boolean): string {
  const kinds = new Set(app.services.flatMap(({ mounts }) => mounts.map(({ kind }) => kind)));
  const file = {
    services: Object.fromEntries(
      app.services.map((service) => [service.name, serviceOf(app, service, isEdited)]),
    ),
    networks: app.network === 'default' ? undefined : { [app.network]: { driver: 'bridge' } },
    volumes: unlessEmpty({
      ...(kinds.has('volume') && { data: {} }),
      ...(kinds.has('shared-tmpfs') && {
        sockets: { driver_opts: { type: 'tmpfs', device: 'tmpfs' } },
      }),
    }),
  };
  // The older version of YAML quotes "no" and "80:80".
  return stringify(file, { version: '1.1', aliasDuplicateObjects: false });
}

/** Containers append marks, which must not change the result of running the file. */
const contentOf = (name: string, release: number): string =>
  `#!/bin/sh\n# ${name}, release ${release}\nexit 0\n`;

function own(path: string, mode: number): void {
  chownSync(path, USER_ID, USER_ID);
  chmodSync(path, mode);
}

export function writeProject(app: App, directory: string): void {
  if (existsSync(directory)) throw new Error(`cannot write ${directory}: it exists`);
  for (const name of ['', 'state', 'conf', 'conf/sites']) {
    mkdirSync(join(directory, name), { recursive: true });
    own(join(directory, name), 0o755);
  }
  const modes = [
    ['settings.ini', app.fileMode] as const,
    ...Object.entries(CONF_FILES).map(([name, mode]) => [`conf/${name}`, mode] as const),
  ];
  for (const [name, mode] of modes) {
    writeFileSync(join(directory, name), contentOf(name, 1));
    own(join(directory, name), mode);
  }
  writeFileSync(join(directory, '.env'), 'GREETING=hello\n');
  writeFileSync(join(directory, 'compose.yaml'), composeFile(app, false));
}

/** Writes in place, because a container keeps the old version of a single file that is replaced. */
export function editProject(app: App, directory: string): void {
  const { kind } = app.edit;
  if (kind === 'variable') writeFileSync(join(directory, 'compose.yaml'), composeFile(app, true));
  else if (kind !== 'nothing') {
    const name = kind === 'file' ? 'settings.ini' : 'conf/app.conf';
    writeFileSync(join(directory, name), contentOf(name, 2));
  }
}
