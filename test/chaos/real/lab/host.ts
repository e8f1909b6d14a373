/** A host with its own network, mounts, processes, boot ID and two ext4 disks, which runs Docker and Skein. */
import assert from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, globSync, mkdirSync, openSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import type Docker from 'dockerode';
import { type Client, connect } from '../../../../src/main/api.ts';
import { requireDockerd } from '../../../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { delayedBridge, DISTANT } from '../../../support/latency.ts';
import { type Finished, run, tryRun } from '../../../support/run.ts';
import { shutDown } from '../../../support/shut-down.ts';
import { Undo } from '../../../support/undo.ts';
import { until } from '../../../support/until.ts';
import type { Container } from '../checks/convergence.ts';
import { HOST_NAMES } from '../observations.ts';
import { requestJson } from '../requests.ts';
import { hasProcesses, removeCgroup } from './cgroups.ts';
import { Clock } from './clock.ts';
import { Memory } from './memory.ts';
import { shell } from './shell.ts';
import { forkedBy, Unit } from './unit.ts';

export const GATEWAY = '10.64.0.1';
const WAIT_MS = 120_000;
const COMMAND_SECONDS = 180;
/** This file is in a host's directory while its disk stalls. */
const STALLED = 'stalled';
/**
 * The hosts share this machine's CPUs. Without priority, one host's Docker or commands could delay another's raft
 * heartbeats and cause an election that no step has asked for. All threads and the traffic process inherit it.
 */
const SKEIN_FIRST = ['nice', '-n', '-5'];

const addressOf = (name: string): string => `10.64.0.1${name.slice(1)}`;
const macOf = (name: string): string => `02:64:00:00:00:1${name.slice(1)}`;

/** With fixed neighbours, packets for a dead host vanish, as in a routed network. */
const fixNeighbours = (device: string): string =>
  HOST_NAMES.map(
    (name) =>
      `ip neigh replace ${addressOf(name)} lladdr ${macOf(name)} dev ${device} nud permanent`,
  ).join('\n');

/** Creates the hosts' network. The caller must be in network and mount namespaces of its own. */
export async function createNetwork(): Promise<void> {
  await shell(`mount -t tmpfs none /run
    ip link set lo up
    ip link add lan up address 02:64:00:00:00:01 type bridge
    ip addr add ${GATEWAY}/24 dev lan
    ${fixNeighbours('lan')}
    echo nameserver ${GATEWAY} >/run/resolv.conf
    [ -e /etc/resolv.conf ] || install -D /dev/null "$(realpath -m /etc/resolv.conf)"
    mount --bind /run/resolv.conf /etc/resolv.conf`);
}

/** The bridge for a host's cable. */
let bridgeOf = (_host: string): string => 'lan';

/** Moves the hosts that boot from now on away from this process and from each other. A host's delay outlasts its cable. */
export function addLatency(): void {
  const undo = new Undo();
  const provider = delayedBridge('wan', 'lan', DISTANT.client, undo);
  const bridges = new Map<string, string>();
  bridgeOf = (host) =>
    bridges.getOrInsertComputed(host, () => delayedBridge(host, provider, DISTANT.server, undo));
}

/** No signal ends a process that waits for a stalled disk, so an interrupted run needs this. It blocks. */
export function resumeStalledDisks(work: string): void {
  const script = `cd "$0"; mkdir disk; mount "$(losetup -nO NAME -j docker.ext4)" disk; fsfreeze --unfreeze disk`;
  for (const marker of globSync(join(work, '*', STALLED)))
    run('unshare', '--mount', 'sh', '-ec', script, dirname(marker));
}

export type RunPaths = { readonly work: string; readonly logs: string; readonly cgroup: string };
type Listed = {
  readonly Id: string;
  readonly State: string;
  readonly Labels: Readonly<Record<string, string>>;
};

export class Host {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  readonly skein: Unit;
  readonly docker: Unit;
  readonly memory: Memory;
  readonly clock: Clock;
  /** The single file and the extra flags for the next start of Skein. */
  binary: string;
  flags: readonly string[] = [];
  role: 'manager' | 'worker' = 'manager';
  hasPool = false;
  /** Whether Skein starts as on a server with `advertise_addr` in its cluster file. */
  isAddressGiven = false;
  readonly #cgroup: string;
  #initPid: number | undefined;
  #client: Client | undefined;

  constructor(name: string, { work, logs, cgroup }: RunPaths, binary: string) {
    this.name = name;
    this.address = addressOf(name);
    this.directory = join(work, name);
    this.binary = binary;
    this.#cgroup = `${cgroup}/${name}`;
    this.memory = new Memory(this.#cgroup);
    this.clock = new Clock(join(this.directory, 'clock'));
    mkdirSync(this.directory, { recursive: true });
    const { program, path } = requireDockerd('28');
    this.docker = new Unit(join(logs, `${name}-docker.log`), () =>
      this.#inside(
        `PATH=${path}`,
        program,
        `--host=unix://${this.directory}/docker.sock`,
        `--insecure-registry=${GATEWAY}/32`,
        '--storage-driver=overlay2',
        '--exec-opt=native.cgroupdriver=cgroupfs',
        `--cgroup-parent=/${this.#cgroup}`,
      ),
    );
    this.skein = new Unit(join(logs, `${name}-skein.log`), () =>
      this.#inside(
        ...this.memory.skeinPrefix,
        ...SKEIN_FIRST,
        ...this.clock.skeinPrefix,
        this.binary,
        this.role,
        '--state-dir=/var/lib/skein/state',
        '--executor=docker',
        `--listen-control-api=${this.directory}/skein.sock`,
        ...(this.isAddressGiven
          ? [`--advertise-addr=${this.address}`, `--listen-mesh=${this.address}:7947`]
          : [`--listen-remote-api=${this.address}:2377`]),
        ...this.flags,
      ),
    );
  }

  get isOn(): boolean {
    return this.#initPid !== undefined;
  }

  /** Where this process sees the host's files. */
  get root(): string {
    return `/proc/${this.#initPid ?? assert.fail(`${this.name} is off`)}/root`;
  }

  /** With this address, a command on the host behaves as on a laptop, and sends the project's files. */
  get remoteSocket(): string {
    return `ssh://root@${this.name}.invalid${this.directory}/skein.sock`;
  }

  #inside(...command: readonly string[]): string[] | undefined {
    if (!this.isOn) return undefined;
    const variables = [
      `PATH=${join(import.meta.dirname, 'bin')}:${dirname(this.binary)}:${process.env['PATH']}`,
      `DOCKER_HOST=unix://${this.directory}/docker.sock`,
      `SKEIN_SOCKET=${this.directory}/skein.sock`,
    ];
    return [
      'nsenter',
      `--target=${this.#initPid}`,
      '-n',
      '-m',
      '-u',
      '-p',
      'env',
      ...variables,
      ...command,
    ];
  }

  shell(script: string): Promise<string> {
    return shell(script, this.#inside() ?? assert.fail(`${this.name} is off`));
  }

  spawn(...command: readonly string[]): ChildProcessWithoutNullStreams {
    const [program = '', ...args] = this.#inside(...command) ?? assert.fail(`${this.name} is off`);
    return spawn(program, args);
  }

  /** Runs `skein` on this host. A power cut kills it. */
  async command(...args: readonly string[]): Promise<Finished> {
    const [program, ...rest] =
      this.#inside('timeout', '-k5', String(COMMAND_SECONDS), this.binary, ...args) ?? [];
    return program === undefined
      ? { code: 255, stdout: '', stderr: `${this.name} is off` }
      : tryRun(program, ...rest);
  }

  /** Reads from the control socket, which costs far less CPU time than a command. */
  async ask<T>(call: (client: Client, options: { timeoutMs: number }) => Promise<T>): Promise<T> {
    this.#client ??= connect(join(this.directory, 'skein.sock'));
    return call(this.#client, { timeoutMs: 10_000 });
  }

  /**
   * The containers of tasks according to Docker; by default those that run or are paused. Docker keeps listing a
   * container as running if a full disk kept it from recording the exit, so the kernel is asked too.
   */
  async containers(all = false): Promise<Container[]> {
    const socketPath = join(this.directory, 'docker.sock');
    const listed = await requestJson<Listed[]>(
      { socketPath, path: `/containers/json?all=${all}` },
      10_000,
    );
    return listed.flatMap(({ Id: id, State: state, Labels: labels }) => {
      const service = labels['com.docker.swarm.service.name'];
      if (service === undefined || !(all || hasProcesses(`${this.#cgroup}/${id}`))) return [];
      return [{ id: id.slice(0, 12), host: this.name, service, state }];
    });
  }

  async inspect(service: string): Promise<Docker.ContainerInspectInfo> {
    const { id } =
      (await this.containers()).find((each) => each.service === service) ??
      assert.fail(`${service} is not on ${this.name}`);
    return this.inspectContainer(id);
  }

  inspectContainer(id: string): Promise<Docker.ContainerInspectInfo> {
    return requestJson({
      socketPath: join(this.directory, 'docker.sock'),
      path: `/containers/${id}/json`,
    });
  }

  /**
   * Resolves when Docker responds and Skein, if it is enabled, has been started.
   *
   * @param beforeAddress runs after Skein's start, and the host has no address until it ends
   */
  async powerOn(beforeAddress?: () => Promise<unknown>): Promise<void> {
    const { name, directory } = this;
    const namespaces = ['--net', '--mount', '--uts', '--pid', '--fork', '--mount-proc'];
    const init = ['bash', join(import.meta.dirname, 'init.sh'), name, directory];
    const unshare = spawn('unshare', [...namespaces, ...init], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const errors = text(unshare.stderr);
    await once(unshare.stdout, 'readable');
    const pid = (await forkedBy(unshare)) ?? assert.fail(`cannot boot ${name}: ${await errors}`);
    await shell(
      `ip link add ${name} up master ${bridgeOf(name)} type veth peer name eth0 address ${macOf(name)} netns ${pid}`,
    );
    const network = ['nsenter', `--target=${pid}`, '-n'];
    const addAddress = `ip addr add ${this.address}/24 dev eth0
      ip route add default via ${GATEWAY}; ${fixNeighbours('eth0')}`;
    await shell(
      `ip link set lo up; ip link set eth0 up; ${beforeAddress ? '' : addAddress}`,
      network,
    );
    this.#initPid = pid;
    this.docker.start();
    await until(`Docker responds on ${name}`, WAIT_MS, () => this.containers());
    this.skein.startIfEnabled();
    if (beforeAddress === undefined) return;
    try {
      await beforeAddress();
    } finally {
      await shell(addAddress, network);
    }
  }

  async cutPower(): Promise<void> {
    const pid = this.#initPid ?? assert.fail(`${this.name} is off`);
    this.#initPid = undefined;
    // The cable goes first, so that no peer receives a reset.
    await shell(`ip link set ${this.name} nomaster`);
    // The open namespace keeps the cable in existence until it is deleted here.
    const network = openSync(`/proc/${pid}/ns/net`, 'r');
    for (const disk of ['skein', 'docker']) shutDown(`/proc/${pid}/root/var/lib/${disk}`);
    process.kill(pid, 'SIGKILL');
    await shell(`ip link del ${this.name}`);
    closeSync(network);
    await until(`the containers of ${this.name} are gone`, WAIT_MS, () =>
      removeCgroup(this.#cgroup),
    );
    // A real power cut would also detach the loop device of a pool that was being mounted.
    const attached = `for disk in $(losetup -nO MAJ:MIN -j '${this.directory}/docker.ext4'); do
        losetup -nO NAME,BACK-MAJ:MIN | awk -v disk=$disk '$2 == disk { print $1 }' | xargs -r losetup -d
      done
      for disk in '${this.directory}'/*.ext4; do losetup -j "$disk"; done`;
    await until(
      `the disks of ${this.name} are released`,
      WAIT_MS,
      async () => (await shell(attached)) === '',
    );
  }

  /** Blocks every write to Docker's disk, which has the volumes, until `lasts` resolves. */
  async stallDisk(lasts: () => Promise<unknown>): Promise<void> {
    const marker = join(this.directory, STALLED);
    await this.shell(`touch '${marker}'; fsfreeze --freeze /var/lib/docker`);
    try {
      await lasts();
    } finally {
      await this.shell(`fsfreeze --unfreeze /var/lib/docker; rm '${marker}'`);
    }
  }

  /** Docker's disk returns I/O errors until the next boot. */
  failDisk(): void {
    shutDown(`${this.root}/var/lib/docker`);
  }

  /** Applies `tc qdisc ACTION` to both directions of the host's cable. */
  async shapeLink(action: 'add' | 'del', discipline = ''): Promise<void> {
    await shell(`tc qdisc ${action} dev ${this.name} root ${discipline}`);
    await this.shell(`tc qdisc ${action} dev eth0 root ${discipline}`);
  }
}
