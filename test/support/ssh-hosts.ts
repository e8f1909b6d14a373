/** Bare hosts with a real systemd and sshd, each in its own namespaces. Nothing is installed on this machine. */
import { spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import {
  requireDockerd,
  TEST_CACHE,
} from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import type { LabNetwork, Namespace } from './lab-network.ts';
import { type Finished, missingCommands, pause, signalIfThere, tryRun } from './run.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

/** Debian's sshd and sudo, unpacked by tools/install. */
export const SSHD_DIRECTORY = join(TEST_CACHE, 'sshd');
export const UFW_DIRECTORY = join(TEST_CACHE, 'ufw');
/** Debian 13, and Debian 14 with sudo-rs and uutils in place of Ubuntu 26.04. */
export const SERVER_SUITES = ['trixie', 'forky'] as const;
export type ServerSuite = (typeof SERVER_SUITES)[number];
/** Bootstrapped by tools/install. */
export const serverDirectory = (suite: ServerSuite): string => join(TEST_CACHE, `server-${suite}`);
const BOOT = join(import.meta.dirname, 'ssh-host.sh');
const BOOT_DEBIAN = join(import.meta.dirname, 'debian-host.sh');
const ENVIRONMENT = [
  'HOME=/var/lib/home/root',
  'PATH=/usr/local/bin:/usr/sbin:/usr/bin',
  'USER=root',
];

/** The systemd cgroup driver would need D-Bus. */
const dockerUnit = (dockerd: string): string => `[Service]
Type=notify
Environment=PATH=${dirname(dockerd)}:/usr/sbin:/usr/bin
ExecStart=${dockerd} --storage-driver=overlay2 --exec-opt=native.cgroupdriver=cgroupfs
TimeoutStartSec=180
Delegate=yes
`;

export const cgroupRoot = (): string | undefined =>
  /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];

export function whyNoSshHosts(): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root';
  if (!existsSync(SSHD_DIRECTORY)) return 'needs sshd: run "npm test -- install"';
  if (cgroupRoot() === undefined) return 'needs a writable cgroup v2 hierarchy';
  const missing = missingCommands('ssh', 'systemctl', 'unshare', 'ip', 'iptables');
  return missing.length > 0 ? `needs ${missing.join(', ')}` : undefined;
}

export function removeCgroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    if (entry.isDirectory()) removeCgroup(join(path, entry.name));
  }
  rmdirSync(path);
}

export class SshHost {
  readonly namespace: Namespace;
  readonly #name: string;
  /** The boot script and its arguments. */
  readonly #boot: readonly string[];
  readonly #undo: Undo;
  #pid = 0;
  #boots = 0;

  private constructor(name: string, boot: readonly string[], network: LabNetwork, undo: Undo) {
    this.namespace = network.namespace();
    this.#name = name;
    this.#boot = boot;
    this.#undo = undo;
  }

  /** The users root, admin (who may use sudo) and guest accept `publicKey`. */
  static boot(name: string, publicKey: string, network: LabNetwork, undo: Undo): Promise<SshHost> {
    return new SshHost(name, [BOOT, name, SSHD_DIRECTORY, publicKey], network, undo).#start();
  }

  /** A whole Debian. Only the user admin, who may use sudo, accepts `publicKey`. */
  static bootDebian(
    { name, suite }: { readonly name: string; readonly suite: ServerSuite },
    publicKey: string,
    network: LabNetwork,
    undo: Undo,
  ): Promise<SshHost> {
    const disk = mkdtempSync(join(tmpdir(), `skein-${suite}-`));
    undo.add(`remove the disk of ${name}`, () => rmSync(disk, { recursive: true }));
    const boot = [BOOT_DEBIAN, name, serverDirectory(suite), publicKey, disk];
    return new SshHost(name, boot, network, undo).#start();
  }

  async #start(): Promise<SshHost> {
    const name = this.#name;
    this.#boots += 1;
    this.#pid = 0;
    const cgroup = join(cgroupRoot() ?? '', `skein-host-${this.namespace.name}-${this.#boots}`);
    mkdirSync(cgroup);
    const unshare = 'unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc';
    const script = `ip route del default && echo $$ > "$0/cgroup.procs" && exec ${unshare} sh "$@"`;
    const [nsenter = '', ...enter] = this.namespace.prefix;
    const child = spawn(nsenter, [...enter, 'sh', '-c', script, cgroup, ...this.#boot], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const { pid = 0 } = child;
    const boots = this.#boots;
    // Another process may get the ID, and a script for this host would then run on the real machine.
    child.once('exit', () => {
      if (this.#boots === boots) this.#pid = 0;
    });
    this.#undo.add(`stop ${name}`, () => {
      if ((child.exitCode ?? child.signalCode) === null && pid !== 0) signalIfThere(pid, 'SIGKILL');
      const isEmpty = (): boolean =>
        readFileSync(join(cgroup, 'cgroup.events'), 'utf8').includes('populated 0');
      for (let waits = 0; waits < 600 && !isEmpty(); waits += 1) pause(50);
      removeCgroup(cgroup);
    });
    this.#pid = await until(`systemd runs on ${name}`, 60_000, async () => {
      const [first = ''] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ');
      return (
        first !== '' && readFileSync(`/proc/${first}/comm`, 'utf8') === 'systemd\n' && Number(first)
      );
    });
    await until(`sshd listens on ${name}`, 60_000, async () =>
      (await this.sh('ss -Hltn')).includes(':22 '),
    );
    return this;
  }

  /** Shuts down cleanly, and boots again. Only a host of `bootDebian` keeps its files. */
  async reboot(): Promise<void> {
    // With a delay, so that the shutdown does not kill this command.
    await this.sh('systemd-run --on-active=2 --timer-property=AccuracySec=1 systemctl reboot');
    await this.#startAgain();
  }

  /** Cuts the power, and boots again. A host of `boot` is then empty, and has a new host key. */
  async reset(): Promise<void> {
    this.kill();
    await this.#startAgain();
  }

  async #startAgain(): Promise<void> {
    await until(`${this.#name} is off`, 300_000, () => !this.isOn);
    await this.powerOn();
  }

  get isOn(): boolean {
    return existsSync(`/proc/${this.#pid}`);
  }

  /** Boots a host that has shut down. */
  async powerOn(): Promise<void> {
    this.namespace.reset();
    await this.#start();
  }

  /** Kills all the host's processes at once. */
  kill(): void {
    if (this.isOn) signalIfThere(this.#pid, 'SIGKILL');
  }

  get address(): string {
    return this.namespace.address;
  }

  /** How this process reaches a file or socket of the host. The path must not contain an absolute link. */
  pathOf(path: string): string {
    return `/proc/${this.#pid}/root${path}`;
  }

  /** Put before a command, it runs as the host's root. */
  get prefix(): readonly [string, ...string[]] {
    return [
      'nsenter',
      '--all',
      `--target=${this.#pid}`,
      'env',
      '-i',
      '--chdir=/var/lib/home/root',
      ...ENVIRONMENT,
    ];
  }

  try(...command: readonly string[]): Promise<Finished> {
    return tryRun(...this.prefix, ...command);
  }

  /** The script's output. @throws Error if it fails */
  async sh(script: string, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.try('sh', '-ec', script, 'sh', ...args);
    if (code === 0) return stdout;
    throw new Error(`${script}: exit code ${code}\n${stdout}${stderr}`);
  }

  /** Starts Docker 28 as a systemd service, and loads these archives of `docker save`. */
  async installDocker(cli: string, archives: readonly string[]): Promise<void> {
    const { program } = requireDockerd('28');
    await this.sh(
      'ln -s "$1" /usr/local/bin/docker; ln -s "$2" /usr/local/bin/dockerd',
      cli,
      program,
    );
    await this.write('/etc/systemd/system/docker.service', dockerUnit(program));
    await this.sh('systemctl daemon-reload; systemctl start docker || journalctl -u docker >&2');
    await Promise.all(archives.map((archive) => this.sh('docker load -qi "$1"', archive)));
  }

  async write(path: string, text: string, mode = '644'): Promise<void> {
    await this.sh('printf %s "$2" | install -D -m "$3" /dev/stdin "$1"', path, text, mode);
  }
}
