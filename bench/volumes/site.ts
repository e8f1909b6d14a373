/** The nodes of `volumes`, and what can be read from them: disks, CPU time, Docker's events and the volumes' records. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { localDataOf } from '../../src/shared/model/data/pool.ts';
import type { VolumeRecord } from '../../src/shared/wire/gen/volume_records.ts';
import { whyNoEngine } from '../../test/support/dockerd.ts';
import { type Host, Hosts, WAIT_MS } from '../../test/support/hosts.ts';
import { whyNoImages } from '../../test/support/images.ts';
import { missingCommands, run } from '../../test/support/run.ts';
import { loadPostgres } from '../../test/support/shop/busy-database.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { endedProgramsMs } from '../peers/processes.ts';
import { ProcessStat } from '../support/process-stat.ts';
import type { Plan } from './plan.ts';

/** The timeout for long waits: the first copy of a large database takes minutes. */
export const LONG_MS = 30 * 60_000;
export const STACK = 'bench';

export type Run = {
  readonly plan: Plan;
  readonly binary: string | undefined;
  readonly undo: Undo;
  readonly note: (text: string) => void;
};

type SiteOptions = {
  readonly names: readonly string[];
  /** Gives each host an ext4 disk of its own, whose writes can be counted. */
  readonly diskMib?: number;
  readonly poolMib?: number;
};

type Event = { readonly action: string; readonly atMs: number };

export function whyNoSite(): string | undefined {
  const missing = missingCommands('btrfs', 'losetup', 'mkfs.ext4', 'restic', 'rsync', 'zstd');
  if (!existsSync('/dev/loop-control')) missing.push('loop devices');
  if (missing.length > 0) return `this machine lacks ${missing.join(', ')}`;
  return whyNoEngine() ?? whyNoImages();
}

/**
 * Mounts a sparse file as a disk, with `discard` so that deleted data frees space. Direct I/O keeps
 * its blocks from being cached twice.
 */
const MOUNT_DISK = `truncate -s "$2M" "$1.ext4"; mkfs.ext4 -q -m0 -i 8192 "$1.ext4"; mkdir "$1"
  loop=$(losetup --find --show --direct-io=on "$1.ext4"); trap 'losetup --detach "$loop"' EXIT
  mount -o discard,noinit_itable "$loop" "$1"`;

const sysfsOf = (mountPoint: string): string =>
  `/sys/block/${basename(run('findmnt', '-fno', 'SOURCE', mountPoint).trim())}`;

export class Site {
  readonly hosts: Hosts;
  readonly #events: Event[] = [];

  private constructor(hosts: Hosts) {
    this.hosts = hosts;
  }

  static async start({ binary, undo }: Run, options: SiteOptions): Promise<Site> {
    const { names, diskMib, poolMib } = options;
    const hosts = await Hosts.start({
      undo,
      names,
      images: false,
      ...(binary && { binary }),
      beforeEngine: (dataRoot) => {
        if (diskMib !== undefined) run('sh', '-ec', MOUNT_DISK, 'sh', dataRoot, String(diskMib));
      },
      prepare: async ({ all }) => void (await Promise.all(all.map((h) => loadPostgres(h.engine)))),
    });
    const site = new Site(hosts);
    for (const host of hosts.all) {
      site.#watch(host, undo);
      if (poolMib !== undefined) await site.#createPool(host, poolMib);
    }
    const [vault, passphrase] = [join(hosts.directory, 'vault'), join(hosts.directory, 'pass')];
    mkdirSync(vault);
    writeFileSync(passphrase, 'the passphrase of a benchmark');
    const target = ['vault', vault, `--passphrase-file=${passphrase}`];
    await hosts.skein('backup', 'target', 'create', ...target);
    return site;
  }

  async #createPool(host: Host, mib: number): Promise<void> {
    // Retry, because the node's link to the manager opens a moment after the node is ready.
    await until(`${host.name} has a pool`, WAIT_MS, () =>
      this.hosts.skein('node', 'pool', 'create', host.name, `--size=${mib}M`),
    );
  }

  #watch({ engine }: Host, undo: Undo): void {
    const args = [
      `--host=unix://${engine.socketPath}`,
      'events',
      `--filter=label=com.docker.stack.namespace=${STACK}`,
      '--format={{.Action}} {{.TimeNano}}',
    ];
    const child = spawn('docker', args, { stdio: ['ignore', 'pipe', 'ignore'] });
    undo.add('stop watching events', () => child.kill());
    createInterface(child.stdout).on('line', (line) => {
      const [action = '', nanoseconds] = line.split(' ');
      this.#events.push({ action, atMs: Number(nanoseconds) / 1e6 });
    });
  }

  #dataRoot({ name }: Host): string {
    return join(this.hosts.directory, name, 'data');
  }

  /**
   * The times of Docker's events with this action for the stack's containers, from `sinceMs` on.
   */
  timesOf(action: string, sinceMs: number): number[] {
    return this.#events
      .filter((event) => event.action === action && event.atMs >= sinceMs)
      .map(({ atMs }) => atMs);
  }

  /** The total duration of the completed container pauses that began at `sinceMs` or later. */
  pausedSeconds(sinceMs: number): number {
    return this.timesOf('pause', sinceMs).reduce(
      (sum, atMs) => sum + ((this.timesOf('unpause', atMs)[0] ?? atMs) - atMs) / 1000,
      0,
    );
  }

  /** The MiB written by anything on the host to the disk that has its volumes and its pool. */
  writtenMib(host: Host): number {
    const fields = readFileSync(`${sysfsOf(this.#dataRoot(host))}/stat`, 'utf8');
    return Number(fields.trim().split(/\s+/)[6]) / 2048;
  }

  /** The CPU time of the host's Skein node and of the programs that it has run. */
  cpuSeconds(host: Host): number {
    const stat = new ProcessStat(this.hosts.node(host)?.pid);
    return stat.cpuSeconds() + endedProgramsMs(stat.pids) / 1000;
  }

  async deploy(file: object): Promise<void> {
    const path = join(this.hosts.directory, 'compose.yaml');
    writeFileSync(path, JSON.stringify(file));
    await this.hosts.skein('stack', 'deploy', '--resolve-image=never', '-c', path, STACK);
  }

  /**
   * Returns the directory with the volume's files. Asserts that it is on the node's btrfs pool if
   * and only if `isPooled`.
   */
  async pathOf({ engine }: Host, volume: string, isPooled: boolean): Promise<string> {
    const inspected = await engine.docker('volume', 'inspect', '--format={{json .}}', volume);
    const data = localDataOf(JSON.parse(inspected)) ?? assert.fail(inspected);
    assert.equal(data.poolRoot !== undefined, isPooled, `whether ${volume} is in the pool`);
    return data.path;
  }

  containerOf({ engine }: Host, service: string): Promise<string> {
    const filter = `--filter=label=com.docker.swarm.service.name=${STACK}_${service}`;
    return until(
      `${service} runs`,
      LONG_MS,
      async () => (await engine.docker('ps', '-q', filter)) || undefined,
    );
  }

  async recordOf(name: string): Promise<VolumeRecord & { readonly id: string }> {
    const { volumes } = await this.hosts.swarm.client.volumes.ListNamedVolumes({});
    const { id, record } = volumes.find((each) => each.name === name) ?? assert.fail(name);
    return { ...(record ?? assert.fail(`volume ${name} has no record`)), id };
  }
}
