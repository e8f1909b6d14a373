/** Bare hosts with a real systemd and sshd, each in its own namespaces. Nothing is installed on this machine. */
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync } from 'node:fs';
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
const BOOT = join(import.meta.dirname, 'ssh-host.sh');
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

const cgroupRoot = (): string | undefined =>
  /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];

export function whyNoSshHosts(): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root';
  if (!existsSync(SSHD_DIRECTORY)) return 'needs sshd: run "npm test -- install"';
  if (cgroupRoot() === undefined) return 'needs a writable cgroup v2 hierarchy';
  const missing = missingCommands('ssh', 'systemctl', 'unshare', 'ip', 'iptables');
  return missing.length > 0 ? `needs ${missing.join(', ')}` : undefined;
}

function removeCgroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    if (entry.isDirectory()) removeCgroup(join(path, entry.name));
  }
  rmdirSync(path);
}

export class SshHost {
  readonly namespace: Namespace;
  readonly #pid: number;

  private constructor(namespace: Namespace, pid: number) {
    this.namespace = namespace;
    this.#pid = pid;
  }

  /** The users root, admin (who may use sudo) and guest accept `publicKey`. */
  static async boot(
    name: string,
    publicKey: string,
    network: LabNetwork,
    undo: Undo,
  ): Promise<SshHost> {
    const namespace = network.namespace();
    const cgroup = join(cgroupRoot() ?? '', `skein-host-${namespace.name}`);
    mkdirSync(cgroup);
    const unshare = 'unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc';
    const script = `ip route del default && echo $$ > "$0/cgroup.procs" && exec ${unshare} sh "$@"`;
    const [nsenter = '', ...enter] = namespace.prefix;
    const child = spawn(
      nsenter,
      [...enter, 'sh', '-c', script, cgroup, BOOT, name, SSHD_DIRECTORY, publicKey],
      {
        stdio: ['ignore', 'ignore', 'inherit'],
      },
    );
    const { pid = 0 } = child;
    undo.add(`stop ${name}`, () => {
      if (child.exitCode === null && pid !== 0) signalIfThere(pid, 'SIGKILL');
      const isEmpty = (): boolean =>
        readFileSync(join(cgroup, 'cgroup.events'), 'utf8').includes('populated 0');
      for (let waits = 0; waits < 600 && !isEmpty(); waits += 1) pause(50);
      removeCgroup(cgroup);
    });
    const init = await until(`systemd runs on ${name}`, 60_000, async () => {
      const [first = ''] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ');
      return (
        first !== '' && readFileSync(`/proc/${first}/comm`, 'utf8') === 'systemd\n' && Number(first)
      );
    });
    const host = new SshHost(namespace, init);
    await until(`sshd listens on ${name}`, 60_000, async () =>
      (await host.sh('ss -Hltn')).includes(':22 '),
    );
    return host;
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
