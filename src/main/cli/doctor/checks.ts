/** The host checks of `skein doctor`. They change nothing, except for one temporary file. */
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeSync,
} from 'node:fs';
import { isIP } from 'node:net';
import { networkInterfaces, release } from 'node:os';
import { dirname, join } from 'node:path';
import { runSync } from '../../../shared/host/run.ts';
import { FREE_SPACE_ADVICE } from '../../../shared/model/nodes/disk-space.ts';
import { descriptorLimit } from '../../../shared/host/descriptor-limit.ts';
import { findEngine } from '../docker/engine.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';

export type Finding = {
  readonly check: string;
  /** `bad` prevents a node from working; `weak` degrades it. */
  readonly state: 'good' | 'weak' | 'bad';
  readonly text: string;
  /** The fix; empty if there is no problem. */
  readonly advice: string;
};

export type Seen = Omit<Finding, 'check'>;

export const good = (text: string): Seen => ({ state: 'good', text, advice: '' });
export const weak = (text: string, advice: string): Seen => ({ state: 'weak', text, advice });
const bad = (text: string, advice: string): Seen => ({ state: 'bad', text, advice });

/** No certificate predates this. */
const EPOCH_MS = Date.UTC(2026, 0, 1);
const SYNC = { writes: 20, bytes: 4096, slowMs: 20, badMs: 200 } as const;
const DESCRIPTORS_MIN = 65_536;
const FREE_BYTES_MIN = 1024 ** 3;

export function clock(nowMs: number): Seen {
  const text = new Date(nowMs).toISOString();
  if (nowMs < EPOCH_MS) return bad(text, 'set the clock: certificates are not valid at this time');
  const shown = runSync('timedatectl', ['show', '-p', 'NTPSynchronized'], { timeoutMs: 30_000 });
  if (typeof shown !== 'string' || !shown.includes('=no')) return good(text);
  return weak(`${text}, not synchronized`, 'run a time service, e.g. systemd-timesyncd or chrony');
}

/** The state of a listener in /proc/net/tcp. */
const LISTENS = '0A';

/** Whether anything listens on the port, on any address. */
function isListened(number: number): boolean {
  const hex = number.toString(16).toUpperCase().padStart(4, '0');
  const listener = new RegExp(`^ *\\d+: [0-9A-F]+:${hex} [0-9A-F]+:0000 ${LISTENS} `, 'm');
  return ['/proc/net/tcp', '/proc/net/tcp6'].some(
    (path) => existsSync(path) && listener.test(readFileSync(path, 'utf8')),
  );
}

/** Whether a manager could listen there. `managerAddress` is that of the manager on this host, if one answers. */
export function port(host: string, number: number, managerAddress = ''): Seen {
  const own = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const isOwn = ['0.0.0.0', '::'].includes(host) || own.some(({ address }) => address === host);
  if (isIP(host) !== 0 && !isOwn) {
    const advice = 'use an address of this host: --listen-remote-api HOST:PORT';
    return bad(`${host} is not an address of this host`, advice);
  }
  if (managerAddress.endsWith(`:${number}`))
    return good(`${number} is used by this host's manager`);
  return isListened(number)
    ? weak(
        `${number} is in use`,
        'expected if a manager runs on this host; otherwise find the process with "ss -ltnp"',
      )
    : good(`${number} is free`);
}

/** Modules that are loaded, built in, or could be loaded. */
export function hasModule(name: string): boolean {
  if (existsSync(`/sys/module/${name}`)) return true;
  const folder = join('/lib/modules', release());
  return ['modules.builtin', 'modules.dep'].some((file) => {
    try {
      return new RegExp(`/${name}\\.ko`, 'm').test(readFileSync(join(folder, file), 'utf8'));
    } catch {
      return false; // this kernel has no such list
    }
  });
}

/** What each kernel module is needed for. */
const MODULES = {
  overlay: 'needed to share image layers between containers',
  vxlan: 'needed for overlay networks across hosts',
  ip_vs: "needed for Docker Engine's virtual IPs and ingress ports",
  nf_conntrack: 'needed to publish ports',
  br_netfilter: "needed for servers to see their clients' addresses behind a virtual IP",
} as const;

export function kernelModules(has: (name: string) => boolean = hasModule): Seen {
  const missing = Object.entries(MODULES).filter(([name]) => !has(name));
  if (missing.length === 0) return good(Object.keys(MODULES).join(', '));
  const names = missing.map(([name]) => name);
  const losses = missing.map(([name, loss]) => `${name}: ${loss}`).join('; ');
  return weak(`missing: ${names.join(', ')}`, `modprobe -a ${names.join(' ')} (${losses})`);
}

export async function engine(address: string | undefined): Promise<Seen> {
  const { isThere, description, socketPath } = await findEngine(address);
  return isThere
    ? good(`reachable at ${socketPath}`)
    : weak(
        description,
        'start Docker Engine, or give its socket with --engine-addr; a node that has run ' +
          'containers waits for the engine, and a new node may run tasks as processes',
      );
}

/** The path itself, or its nearest existing ancestor. */
const nearest = (path: string): string =>
  existsSync(path) || path === dirname(path) ? path : nearest(dirname(path));

export function stateDirectory(path: string): Seen {
  const there = nearest(path);
  try {
    accessSync(there, constants.W_OK | constants.X_OK);
  } catch {
    return bad(
      `no write permission for ${there}`,
      "run as the directory's owner, or use another --state-dir",
    );
  }
  const { bavail, bsize } = statfsSync(there);
  const free = bavail * bsize;
  const text = `${path}, ${sizeText(free, 'fixed')} free`;
  return free < FREE_BYTES_MIN
    ? weak(text, `a manager needs space for the raft log; ${FREE_SPACE_ADVICE}`)
    : good(text);
}

/** Measures the latency of a small synced write, which raft needs for each commit. */
export function diskSync(stateDir: string, nowMs: () => number): Seen {
  const path = join(nearest(stateDir), `.skein-doctor-${process.pid}`);
  const times: number[] = [];
  try {
    const file = openSync(path, 'wx', 0o600);
    try {
      for (let write = 0; write < SYNC.writes; write += 1) {
        const beganMs = nowMs();
        writeSync(file, Buffer.alloc(SYNC.bytes));
        fsyncSync(file);
        times.push(nowMs() - beganMs);
      }
    } finally {
      closeSync(file);
      rmSync(path, { force: true });
    }
  } catch (error) {
    return bad(whyOf(error), "check the state directory's permissions and free space");
  }
  const median = times.toSorted((a, b) => a - b)[times.length >> 1] ?? 0;
  const text = `a synced write takes ${median.toFixed(2)} ms`;
  const advice =
    "put a manager's state directory on a faster disk: every raft commit waits for a synced write";
  if (median > SYNC.badMs) return bad(text, advice);
  return median > SYNC.slowMs ? weak(text, advice) : good(text);
}

export function controlGroups(): Seen {
  const advice =
    'run as root, or with Delegate=yes under systemd; otherwise resource limits of process ' +
    'tasks are not enforced';
  const isUnified = existsSync('/sys/fs/cgroup/cgroup.controllers');
  const folder = isUnified ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory';
  const text = `version ${isUnified ? 2 : 1}`;
  if (!existsSync(folder)) return weak('not mounted', 'mount /sys/fs/cgroup');
  try {
    accessSync(folder, constants.W_OK);
    return good(text);
  } catch {
    return weak(`${text}, not writable`, advice);
  }
}

export function descriptors(limit: number = descriptorLimit()): Seen {
  const text = `${limit} per process`;
  return limit < DESCRIPTORS_MIN
    ? weak(
        text,
        `raise the limit for clusters with thousands of nodes: ulimit -n ${DESCRIPTORS_MIN}`,
      )
    : good(text);
}
