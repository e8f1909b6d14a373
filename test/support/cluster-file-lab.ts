/** Servers with Docker, a cluster file on a laptop, and a service whose task and data no apply may touch. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { cliDirectory, DEFAULT_CLI } from '../docker-clients/clients.ts';
import { SETUP } from './laptop.ts';
import { signalIfThere } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import type { SshHost } from './ssh-hosts.ts';
import type { Undo } from './undo.ts';
import { UpgradeLab } from './upgrade-lab.ts';

export const APPLY = `cluster apply ${SETUP.join(' ')}`;

const STACK = `services:
  db:
    image: box
    pull_policy: never
    command: [/busybox, sleep, '9999']
    volumes: ['data:/data']
    deploy: { placement: { constraints: [node.role==manager] }, update_config: { monitor: 1s } }
volumes: { data: }
`;

/** By host name, the keys of each server, such as `role: worker`. */
export type Servers = Readonly<Record<string, string>>;

async function installDocker(host: SshHost): Promise<void> {
  await host.installDocker(join(cliDirectory(DEFAULT_CLI), 'bin/docker'), []);
  await host.sh('tar -chC /bin busybox | docker import - box');
}

export async function bootServers(undo: Undo, ...names: readonly string[]): Promise<UpgradeLab> {
  const lab = await UpgradeLab.boot(undo, ...names);
  await Promise.all(lab.hosts.values().map(installDocker));
  await lab.laptop.write('skein', `#!/bin/sh\nexec ${skeinCommand().join(' ')} "$@"\n`, '755');
  return lab;
}

/** As a provider's "reinstall": an empty server at the same address. */
export async function wipe(lab: UpgradeLab, name: string): Promise<void> {
  const host = lab.host(name);
  await host.reset();
  await installDocker(host);
  await lab.laptop.sh('ssh-keygen -R "$1"', host.address);
}

export function writeClusterFile(lab: UpgradeLab, servers: Servers, rest = ''): Promise<void> {
  const lines = Object.entries(servers).map(
    ([name, keys]) => `  ssh://root@${lab.host(name).address}: { ${keys} }\n`,
  );
  return lab.laptop.write('cluster.yaml', `name: prod\nservers:\n${lines.join('')}${rest}`);
}

/** The commands that an apply has left to the user, without `skein`. */
export const commandsIn = (output: string): readonly string[] =>
  output.match(/(?<=^ {4}skein ).*/gm) ?? [];

export type Data = { readonly home: string; readonly assertUntouched: () => Promise<void> };

export async function deployData(lab: UpgradeLab, client = './skein'): Promise<Data> {
  await lab.laptop.write('compose.yaml', STACK);
  await lab.laptop.sh(
    '"$1" stack deploy --resolve-image=never --timeout=5m -c compose.yaml app',
    client,
  );
  const containers = (): Promise<string[]> =>
    lab.onAll(
      'docker ps -qf name=app_db | xargs -r docker inspect -f "{{.Id}} {{.State.StartedAt}}"',
    );
  const before = await containers();
  const home =
    [...lab.hosts.keys()].find((_, index) => before[index] !== '') ?? assert.fail('no task');
  const inTask = (script: string): Promise<string> =>
    lab.host(home).sh('docker exec $(docker ps -qf name=app_db) /busybox sh -c "$1"', script);
  await inTask('echo kept >/data/row');
  let writes = 0;
  async function assertUntouched(): Promise<void> {
    assert.deepEqual(await containers(), before);
    assert.equal(await inTask('/busybox cat /data/row'), 'kept\n');
    // A write needs the quorum.
    writes += 1;
    await lab.skein(`config create write-${writes} compose.yaml`);
  }
  return { home, assertUntouched };
}

/** Kills the client at the first line of its output that `isLast` accepts. Otherwise it must exit with 0. */
export async function applyUntil(
  { laptop }: UpgradeLab,
  flags: string,
  isLast: (line: string) => boolean,
  delayMs: number,
): Promise<{ readonly isKilled: boolean; readonly output: string }> {
  const [enter, ...words] = laptop.prefix;
  const child = spawn(enter, [...words, 'sh', '-c', `exec ./skein ${APPLY} ${flags} 2>&1`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const kill = (): void => {
    const client = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
    if (client > 0) signalIfThere(client, 'SIGKILL');
  };
  let output = '';
  let timer: NodeJS.Timeout | undefined;
  createInterface(child.stdout).on('line', (line) => {
    output += `${line}\n`;
    if (child.exitCode === null && timer === undefined && isLast(line))
      timer = setTimeout(kill, delayMs);
  });
  child.once('exit', () => clearTimeout(timer));
  await once(child, 'close');
  const isKilled = child.signalCode === 'SIGKILL';
  if (!isKilled) assert.equal(child.exitCode, 0, output);
  return { isKilled, output };
}
