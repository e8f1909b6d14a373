/**
 * Debian 13 servers in qemu, with their own kernel, systemd, Docker and 1 GB of memory, and a laptop that reaches them
 * through SSH. They share a bridge in a network namespace that has no route out. `tools/install/vm-image.sh` builds the image.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { endProcess, type Finished, missingCommands, run, signalIfThere, tryRunIn } from './run.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

export const VM_IMAGE: string = join(TEST_CACHE, 'vm-trixie');

const FAKETIME = '/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1';
const SUBNET = '203.0.113';
/** The limit of a boot or a command. Emulation is slow, and more so on a busy host. */
const LIMIT_SECONDS = 1200;

/** They slow the boot down, and neither Docker nor Skein uses them. */
const MASKED_UNITS = [
  // It compiles the profiles of desktop programs for minutes. Docker loads its own profile without it.
  'apparmor.service',
  'e2scrub_reap.service',
  'getty.target',
  'modprobe@.service',
  'systemd-binfmt.service',
  'user@.service',
];

const KERNEL_OPTIONS = [
  'root=/dev/vda ro console=ttyS0 quiet systemd.ssh_auto=no',
  // The checks of the clock fail when qemu waits for a CPU.
  'no_timer_check tsc=reliable',
  // These save CPU time. With fixed addresses, qemu can reuse the code that it has translated.
  'mitigations=off cryptomgr.notests init_on_alloc=0 preempt=none norandmaps',
  'systemd.default_timeout_start_sec=600 systemd.default_device_timeout_sec=600',
  ...MASKED_UNITS.map((unit) => `systemd.mask=${unit}`),
];

/**
 * The laptop's `ssh`. Commands share one connection to each server, because a login is expensive. The first value of
 * an option counts, so Skein uses that connection too, and never one of another lab with the same addresses.
 */
function sshScript(directory: string): string {
  const options = [
    `IdentityFile=${VM_IMAGE}/key`,
    'IdentitiesOnly=yes',
    `UserKnownHostsFile=${VM_IMAGE}/known_hosts`,
    'BatchMode=yes',
    'ConnectTimeout=300',
    'ServerAliveInterval=60',
    'KexAlgorithms=curve25519-sha256',
    'ControlMaster=auto',
    `ControlPath=${directory}/ssh-%h`,
    'ControlPersist=yes',
  ].map((option) => `-o ${shellQuote(option)}`);
  return `#!/bin/sh\nunset LD_PRELOAD\nexec /usr/bin/ssh -F none ${options.join(' ')} "$@"\n`;
}

export function whyNoVms(): string | undefined {
  if (process.getuid?.() !== 0 || process.arch !== 'x64') return 'needs root on x64';
  const isInstalled =
    existsSync(VM_IMAGE) && missingCommands('qemu-system-x86_64', 'qemu-img').length === 0;
  return isInstalled ? undefined : 'needs qemu and its image: run "npm test -- install"';
}

function outputOf(script: string, { code, stdout, stderr }: Finished): string {
  assert.equal(code, 0, `${script}: exit code ${code}\n${stdout}${stderr}`);
  return stdout.trim();
}

/** The network and the laptop. The laptop's commands run on this host, without emulation. */
export class VmLab {
  /** The laptop's home and working directory. */
  readonly directory: string = mkdtempSync(join(tmpdir(), 'skein-vms-'));
  readonly address: string = `${SUBNET}.254`;
  readonly slowdown: number;
  /** The arguments of `nsenter` before a command of the laptop. */
  readonly #prefix: readonly string[];
  readonly #startMs = Date.now();
  #machines = 0;

  /** @param slowdown makes the lab's clocks so many times slower, so that timeouts hold under emulation */
  constructor(undo: Undo, slowdown = 1) {
    this.slowdown = slowdown;
    const { directory } = this;
    const namespace = basename(directory);
    undo.add('remove the disks', () => rmSync(directory, { recursive: true, force: true }));
    run('ip', 'netns', 'add', namespace);
    undo.add('remove the namespace', () => run('ip', 'netns', 'del', namespace));
    undo.add("stop the machines and the laptop's processes", () => {
      const pids = run('ip', 'netns', 'pids', namespace).match(/\d+/g)?.map(Number) ?? [];
      for (const pid of pids) signalIfThere(pid, 'SIGKILL');
      for (const pid of pids) endProcess(pid, 10_000);
    });
    for (const line of [
      'link set lo up',
      'link add lan address 52:54:00:00:00:0f up type bridge',
      `addr add ${this.address}/24 dev lan`,
    ])
      run('ip', '-n', namespace, ...line.split(' '));
    this.write('bin/ssh', sshScript(directory), 0o755);
    this.#prefix = [
      `--net=/run/netns/${namespace}`,
      'env',
      '--ignore-environment',
      `HOME=${directory}`,
      `PATH=${directory}/bin:${process.env['PATH']}`,
      'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1',
      'SKEIN_DEFAULT_ACME=0',
    ];
  }

  nowMs(): number {
    return this.#startMs + (Date.now() - this.#startMs) / this.slowdown;
  }

  /** Put before a command of the laptop that starts now, these words give it the machines' clock. */
  clock(): readonly string[] {
    const behindSeconds = (Date.now() - this.nowMs()) / 1000;
    return ['env', `LD_PRELOAD=${FAKETIME}`, `FAKETIME=-${behindSeconds} x${1 / this.slowdown}`];
  }

  write(name: string, text: string, mode = 0o644): void {
    const path = join(this.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode });
  }

  /** Runs a command on the laptop, whatever its exit code. */
  try(...words: readonly string[]): Promise<Finished> {
    const limit = ['timeout', '--signal=KILL', String(LIMIT_SECONDS)];
    return tryRunIn(this.directory, 'nsenter', ...this.#prefix, ...limit, ...words);
  }

  /** Runs a script on the laptop, and returns its output. @throws if one of its commands fails */
  async sh(script: string, ...args: readonly string[]): Promise<string> {
    return outputOf(script, await this.try('sh', '-ec', script, 'sh', ...args));
  }

  /** Starts a process on the laptop, which ends with the lab. `logOf(name)` returns its output. */
  start(name: string, ...words: readonly string[]): ChildProcess {
    const log = openSync(join(this.directory, `${name}.log`), 'a');
    const child = spawn('nsenter', [...this.#prefix, ...words], {
      cwd: this.directory,
      stdio: ['ignore', log, log],
    });
    closeSync(log);
    return child;
  }

  logOf(name: string): string {
    return readFileSync(join(this.directory, `${name}.log`), 'utf8');
  }

  /** Boots the next of up to nine servers: h1, h2 and so on. Skein will not contact a registry or an ACME server there. */
  async boot(): Promise<Vm> {
    const vm = new Vm(this, (this.#machines += 1));
    await this.sh(`ip tuntap add ${vm.name} mode tap
      ip link set ${vm.name} master lan up
      qemu-img create -q -f qcow2 -F raw -b ${VM_IMAGE}/disk ${vm.name}.qcow2`);
    await vm.powerOn();
    await vm.sh(`printf '%s\\n' DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 SKEIN_DEFAULT_ACME=0 |
      tee /etc/default/skein-manager /etc/default/skein-worker`);
    return vm;
  }
}

/** A kernel that overestimates the frequency of its cycle counter has a slow clock. */
function clockOptions(slowdown: number): readonly string[] {
  if (slowdown === 1) return [];
  const [, bogomips] =
    /^bogomips\s*: (\S+)/m.exec(readFileSync('/proc/cpuinfo', 'utf8')) ?? assert.fail();
  return ['pmtmr=0 nohpet', `tsc_early_khz=${Math.round(Number(bogomips) * 500 * slowdown)}`];
}

export class Vm {
  readonly name: string;
  readonly address: string;
  /** The argument of `cluster init` and `node add`. */
  readonly login: string;
  readonly #lab: VmLab;
  readonly #qemuArguments: readonly string[];
  #qemu: ChildProcess | undefined;

  constructor(lab: VmLab, number: number) {
    this.#lab = lab;
    this.name = `h${number}`;
    this.address = `${SUBNET}.${number}`;
    this.login = `ssh://root@${this.address}`;
    const options = [
      ...KERNEL_OPTIONS,
      ...clockOptions(lab.slowdown),
      `systemd.hostname=${this.name}`,
    ];
    this.#qemuArguments = [
      // With cx16, Linux 6.12 can crash in qemu 7.2.
      ['-accel', 'tcg,tb-size=1024', '-cpu', 'Westmere,-cx16', '-m', '1024'],
      ['-nodefaults', '-no-reboot', '-display', 'none', '-serial', 'stdio'],
      ['-kernel', `${VM_IMAGE}/kernel`, '-initrd', `${VM_IMAGE}/initrd`],
      ['-append', options.join(' ')],
      // A flush then reaches only this host's page cache, which outlives qemu.
      ['-drive', `file=${this.name}.qcow2,if=virtio,cache=unsafe`],
      ['-netdev', `tap,id=lan,ifname=${this.name},script=no,downscript=no`],
      ['-device', `virtio-net-pci,netdev=lan,mac=52:54:00:00:00:0${number},romfile=`],
      ['-device', 'virtio-rng-pci'],
    ].flat();
  }

  get isOn(): boolean {
    return this.#qemu !== undefined;
  }

  /** Runs a script as root, up to the first command that fails. */
  try(script: string): Promise<Finished> {
    return this.#lab.try('ssh', '-n', this.login, `exec sh -ec ${shellQuote(script)}`);
  }

  /** The same, and returns its output. @throws if one of its commands fails */
  async sh(script: string): Promise<string> {
    return outputOf(`${this.name}: ${script}`, await this.try(script));
  }

  /** Creates an image from `/bin/busybox` and the files in the laptop's directory of that name, if there is one. */
  async importImage(name: string): Promise<void> {
    await this.#lab.sh(
      'mkdir -p "$1"; tar -c -C "$1" . -C /usr bin/busybox | ssh "$2" "docker import - $1 && sync"',
      name,
      this.login,
    );
  }

  /** Resolves when SSH and Docker are ready. */
  async powerOn(): Promise<void> {
    const clock = ['-rtc', `base=${new Date(this.#lab.nowMs()).toISOString().slice(0, 19)}`];
    this.#qemu = this.#lab.start(this.name, 'qemu-system-x86_64', ...clock, ...this.#qemuArguments);
    this.#qemu.once('exit', () => (this.#qemu = undefined));
    await until(
      `${this.name} boots`,
      LIMIT_SECONDS * 1000,
      async () => !this.isOn || (await this.try('true')).code === 0,
    );
    assert.ok(this.isOn, `qemu has exited:\n${this.#lab.logOf(this.name)}`);
    // The hardware clock is not slowed. Long time slices save CPU time, because each switch empties qemu's caches.
    await this.sh(`date -s @${this.#lab.nowMs() / 1000}
      echo 20000000 >/sys/kernel/debug/sched/base_slice_ns
      systemctl start docker`);
  }

  /** The server loses what it has not written to its disk. */
  async cutPower(): Promise<void> {
    const qemu = this.#qemu ?? assert.fail(`${this.name} is off`);
    qemu.kill('SIGKILL');
    await once(qemu, 'exit');
    await this.#closeSsh();
  }

  async reboot(): Promise<void> {
    // The connection may end before the command does.
    const command = this.try('systemctl reboot');
    await Promise.all([command, this.startWhenOff()]);
  }

  /** Completes a reboot, at which qemu exits. */
  async startWhenOff(): Promise<void> {
    await until(`${this.name} shuts down`, LIMIT_SECONDS * 1000, () => !this.isOn);
    await this.#closeSsh();
    await this.powerOn();
  }

  async #closeSsh(): Promise<void> {
    await this.#lab.try('ssh', '-O', 'exit', this.login);
  }
}
