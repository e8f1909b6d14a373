/** The fixtures with a whole host: a manager with Docker, its volumes and a backup target, with one of everything. */
import { existsSync, globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BackupFile } from '../../src/main/cluster/backup/backup-file.ts';
import { volumeRecords } from '../../src/main/workloads/volumes/stored.ts';
import { StoreSnapshot } from '../../src/shared/wire/gen/snapshot.ts';
import type { VolumeRecord } from '../../src/shared/wire/gen/volume_records.ts';
import { socketsDirectory } from './container-sockets.ts';
import { Daemon } from './daemon.ts';
import { DockerEngine } from './dockerd.ts';
import { FAKE_CLOCK } from './fake-clock.ts';
import { WAIT_MS } from './hosts.ts';
import type { LabNetwork, Namespace } from './lab-network.ts';
import { run, tryRun } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

/** Stored data names paths, such as the backup target's, so a fixture is written and opened at a fixed one. */
export const HOME = '/var/tmp/skein-fixture';

/** Below `HOME`. */
export const HOST_ARCHIVE = 'host.tar.gz';

/** In its place, a fixture of pools has the hosts `a` and `b`. */
export const POOLS_ARCHIVE = 'pools.tar.gz';

/** Those two have stored each other's addresses. */
export const POOL_ADDRESSES = { a: '10.191.0.11', b: '10.191.0.12' } as const;

export type Recorded = {
  readonly writtenAtMs: number;
  readonly token: string;
  /** The root of the certificate of `own.example.com`. */
  readonly ownRoot: string;
  /** By command: the rows that it printed. */
  readonly rows: Readonly<Record<string, unknown[]>>;
};

const COMMANDS = [
  'cluster inspect',
  'node inspect a b',
  'service inspect shop_db shop_web shop_nightly',
  'network ls',
  'secret ls',
  'config inspect shop_site',
  'volume inspect shop_data later',
  'backup target ls',
  'backup ls shop_data',
  'cert ls',
  'route ls',
  'image ls',
  'registry ls',
  'alert ls',
  'token ls',
  'events',
  'logs',
];

/** Fields that describe the running cluster, and not what is stored. */
const VOLATILE = new Set([
  'version',
  'updatedAt',
  'status',
  'managerStatus',
  'description',
  'attachments',
  'sizeBytes',
  'pending',
  'copyError',
  'open',
]);

/** For `JSON.parse`. */
export const withoutVolatile = (key: string, value: unknown): unknown =>
  VOLATILE.has(key) ? undefined : value;

/** Runs a task from the stored image, which has no programs of its own. */
export const readImage = (service: string): string =>
  `skein service create -q --name ${service} --mode replicated-job --constraint node.hostname==a \\
    --mount type=bind,src=/bin/busybox,dst=/busybox,readonly \\
    "$(skein image ls --format '{{.Reference}}' | grep /note:)" /busybox grep -q kept /payload`;

export function makeHome(undo: Undo): void {
  rmSync(HOME, { recursive: true, force: true });
  mkdirSync(HOME);
  undo.add(`remove ${HOME}`, () => rmSync(HOME, { recursive: true }));
  undo.add("remove libfaketime's files of ended processes", () => {
    for (const file of globSync('/dev/shm/{faketime_shm,sem.faketime_sem}_*'))
      if (!existsSync(`/proc/${file.split('_').at(-1)}`)) rmSync(file, { force: true });
  });
}

type Options = {
  /** `manager` or `worker`, and further flags. */
  readonly flags: readonly string[];
  /** `bin/skein.ts` of another version. */
  readonly entry?: string | undefined;
  /** What Skein's clock shows now. Logs, events and certificates would otherwise expire as a fixture ages. */
  readonly nowMs?: number;
  /** In place of the namespace's address, which differs from run to run. */
  readonly address?: string;
};

export class StoredHost {
  readonly namespace: Namespace;
  readonly engine: DockerEngine;
  readonly daemon: Daemon;
  readonly #command: readonly string[];

  static async start(undo: Undo, network: LabNetwork, name: string, options: Options) {
    const namespace = network.namespace();
    const { prefix } = namespace;
    run('ip', '-n', namespace.name, 'route', 'del', 'default');
    const { address = namespace.address } = options;
    run('ip', '-n', namespace.name, 'address', 'replace', `${address}/24`, 'dev', 'eth0');
    const directory = join(HOME, name);
    mkdirSync(directory, { recursive: true });
    const SKEIN_CONTAINER_SOCKETS = socketsDirectory(undo, 'private');
    const engine = await DockerEngine.start({
      directory,
      undo,
      prefix,
      flags: ['--bip=172.31.255.1/24'],
    });
    const socket = join(directory, 'control.sock');
    const clock = options.nowMs === undefined ? [] : clockAt(options.nowMs);
    const daemon = new Daemon({
      name,
      args: [
        ...options.flags,
        `--hostname=${name}`,
        `--state-dir=${join(directory, 'state')}`,
        `--engine-addr=unix://${engine.socketPath}`,
        `--listen-remote-api=${address}:2377`,
        `--listen-control-api=${socket}`,
      ],
      env: { SKEIN_CONTAINER_SOCKETS },
      prefix: [...prefix, 'env', ...clock],
      logFile: join(directory, 'skein.log'),
      entry: options.entry,
      undo,
    });
    daemon.start();
    const env = [
      `SKEIN_SOCKET=${socket}`,
      `DOCKER_HOST=unix://${engine.socketPath}`,
      'TZ=UTC',
      ...clock,
    ];
    return new StoredHost(namespace, engine, daemon, [
      ...env,
      ...prefix,
      ...skeinCommand(options.entry),
    ]);
  }

  private constructor(
    namespace: Namespace,
    engine: DockerEngine,
    daemon: Daemon,
    command: readonly string[],
  ) {
    this.namespace = namespace;
    this.engine = engine;
    this.daemon = daemon;
    this.#command = command;
  }

  /** Runs a line of `sh` in `HOME`, in which `skein` is this host's command. */
  async sh(line: string): Promise<string> {
    const script = `cd ${HOME}; skein() { env ${this.#command.map((word) => `'${word}'`).join(' ')} "$@"; }; ${line}`;
    const [program = '', ...words] = this.namespace.prefix;
    const { code, stdout, stderr } = await tryRun(program, ...words, 'sh', '-ec', script);
    if (code !== 0)
      throw new Error(`${line}: exit code ${code}\n${stdout}${stderr}\n${this.daemon.tail()}`);
    return stdout.trim();
  }

  /** The same with a stand-in for ssh, which runs the requested command, or a key's forced one, on this host. */
  shAsLaptop(line: string, forcedCommand = 'sh -c "$last"'): Promise<string> {
    const scripts = {
      ssh: `case $1 in -G|-O) exit;; esac; for last; do :; done; exec ${forcedCommand}`,
      skein: `exec env ${this.#command.map((word) => `'${word}'`).join(' ')} "$@"`,
    };
    mkdirSync(join(HOME, 'bin'), { recursive: true });
    for (const [name, script] of Object.entries(scripts))
      writeFileSync(join(HOME, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    return this.sh(`PATH=${HOME}/bin:$PATH; ${line}`);
  }

  /** Deploys the project in `HOME/STACK` as from a laptop. Returns both outputs. */
  deploySent(stack = 'sent', flags = ''): Promise<string> {
    return this.shAsLaptop(`
      skein stack deploy --socket ssh://root@a.invalid${HOME}/a/control.sock --resolve-image never \\
        -c ${stack}/compose.yaml ${flags} ${stack} >sent.log 2>&1 || { cat sent.log; exit 1; }
      cat sent.log`);
  }

  /** Repeats the line until it succeeds. */
  until(line: string): Promise<unknown> {
    return until(line, WAIT_MS, async () => [await this.sh(line)]);
  }

  /** Writes an unencrypted backup. Versions up to 0.7 have no flag for that. */
  async backUp(file: string): Promise<void> {
    const flag = '$(skein cluster backup --help | grep -om1 -e --unencrypted)';
    await this.sh(`skein cluster backup --force ${flag} ${file}`);
  }

  /** The volumes' records as they are stored now, and as `HOME/now.backup` then has them. */
  async volumes(): Promise<ReturnType<typeof storedVolumes>> {
    await this.backUp('now.backup');
    return storedVolumes(join(HOME, 'now.backup'));
  }

  async rows(): Promise<Recorded['rows']> {
    const rows: Record<string, unknown[]> = {};
    for (const command of COMMANDS) {
      const lines = (await this.sh(`skein ${command} --format json`)).split('\n');
      rows[command] = lines.flatMap((line) => JSON.parse(line, withoutVolatile));
    }
    return rows;
  }
}

/** The variables with which libfaketime shifts the wall clock. */
function clockAt(nowMs: number): string[] {
  const seconds = Math.round((nowMs - Date.now()) / 1000);
  return [...FAKE_CLOCK, `FAKETIME=${seconds < 0 ? '' : '+'}${seconds}`];
}

/** The secrets and Skein's own records in a cluster's backup: their content, by name. */
export function privateObjects(backup: string): Map<string, string> {
  using file = new BackupFile(backup);
  const objects = new Map<string, string>();
  for (const piece of file.pieces()) {
    const { secrets, resources } = StoreSnapshot.decode(piece);
    for (const { spec } of secrets)
      objects.set(spec.annotations.name, Buffer.from(spec.data).toString('hex'));
    // A record changes with the cluster's state. The commands show what is in it.
    for (const { annotations } of resources) objects.set(annotations.name, '');
  }
  return objects;
}

/** The volumes' records in a cluster's backup, by name. */
export function storedVolumes(backup: string): Partial<Record<string, VolumeRecord>> {
  using file = new BackupFile(backup);
  const records = Array.from(file.pieces()).flatMap((piece) =>
    volumeRecords.among(StoreSnapshot.decode(piece).resources),
  );
  return Object.fromEntries(records.map((record) => [record.name, record]));
}
