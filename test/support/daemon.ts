/** One `skein manager` or `skein worker` process, which a test may kill and start again. */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync, readFileSync, readSync, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { signalTrafficProcess, trafficPids } from '../../src/main/network/traffic/locate.ts';
import { skeinCommand } from './skein-command.ts';
import type { Undo } from './undo.ts';

/** How much of a log stands in the text of a failure. */
const TAIL_LINES = 30;

export type DaemonOptions = {
  /** For texts of failures. */
  readonly name: string;
  readonly args: readonly string[];
  /** Stands before the command, such as `nsenter --net=…`; it must execute it in its own place. */
  readonly prefix?: readonly string[];
  /** Both outputs of every run, one after the other. */
  readonly logFile: string;
  /** Set in the environment of the process, and so of its children. */
  readonly env?: Readonly<Record<string, string>>;
  /** `bin/skein.ts` of another version; this one's by default. */
  readonly entry?: string | undefined;
  /** The single file, in place of `entry`. */
  readonly binary?: string | undefined;
  readonly undo: Undo;
};

export type Ended = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

function stateDirOf(args: readonly string[]): string | undefined {
  const words = args.flatMap((arg) => arg.split('='));
  return words.includes('--state-dir') ? words[words.indexOf('--state-dir') + 1] : undefined;
}

/** Workers listen on a control socket too, and by default on the machine's. This puts it beside their state. */
function privateSocket(args: readonly string[]): readonly string[] {
  const words = args.flatMap((arg) => arg.split('='));
  if (words[0] === 'companion' || words.includes('--listen-control-api')) return [];
  if (!words.includes('--state-dir')) throw new Error('a node in a test needs --state-dir');
  return [`--listen-control-api=${stateDirOf(args)}.sock`];
}

export class Daemon {
  readonly #options: DaemonOptions;
  #child: ChildProcess | undefined;
  #ended: Promise<Ended> = Promise.resolve({ code: 0, signal: null });

  constructor(options: DaemonOptions) {
    this.#options = options;
    options.undo.add(`end ${options.name}`, () => this.#signalAll('SIGKILL'));
  }

  get name(): string {
    return this.#options.name;
  }

  /** Of the process that runs now, or ran last. */
  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.name} never ran`);
    return pid;
  }

  get isRunning(): boolean {
    const child = this.#child;
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  /** Starts the process; whether it serves has to be asked elsewhere. */
  start(): void {
    if (this.isRunning) throw new Error(`${this.name} runs already`);
    const { args, logFile, env, entry, prefix = [] } = this.#options;
    const log = openSync(logFile, 'a');
    const { binary } = this.#options;
    const command = [...(binary ? [binary] : skeinCommand(entry)), ...args, ...privateSocket(args)];
    const [program = process.execPath, ...rest] = [...prefix, ...command];
    // Only a node in a network namespace of its own has a traffic process: the others start faster without.
    const hold = { SKEIN_HOLD_ON_RESTART: prefix.some((word) => /net/.test(word)) ? '1' : '0' };
    const child = spawn(program, rest, {
      stdio: ['ignore', log, log],
      env: {
        ...process.env,
        DOCKER_SERVICE_PREFER_OFFLINE_IMAGE: '1',
        SKEIN_DEFAULT_ACME: '0',
        ...hold,
        ...env,
      },
    });
    closeSync(log);
    this.#child = child;
    this.#ended = new Promise((resolve, reject) => {
      child.on('error', reject);
      child.on('exit', (code, signal) => resolve({ code, signal }));
    });
  }

  /** How the process ended, once it has. */
  get ended(): Promise<Ended> {
    return this.#ended;
  }

  /** Sends a signal to the daemon alone, and does not wait for what comes of it. */
  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  /** The node's traffic processes, oldest first. */
  get trafficPids(): readonly number[] {
    const stateDir = stateDirOf(this.#options.args);
    return stateDir === undefined ? [] : trafficPids(stateDir);
  }

  #signalAll(signal: NodeJS.Signals): void {
    this.signal(signal);
    for (const pid of this.trafficPids) signalTrafficProcess(pid, signal);
  }

  /** Kills the daemon and its traffic processes, as the host's death would. Resolves when they are gone. */
  async kill(): Promise<void> {
    this.#signalAll('SIGKILL');
    await this.#ended;
    while (this.trafficPids.length > 0) {
      this.#signalAll('SIGKILL');
      await sleep(5);
    }
  }

  /** Kills only the daemon. Its traffic process keeps serving. */
  async crash(): Promise<void> {
    this.signal('SIGKILL');
    await this.#ended;
  }

  /** Freezes the daemon and its traffic processes until {@link thaw}. Their connections stay open. */
  freeze(): void {
    this.#signalAll('SIGSTOP');
  }

  thaw(): void {
    this.#signalAll('SIGCONT');
  }

  /** Asks the daemon to end, leaving its tasks and its traffic process; resolves with how it did. */
  async stop(): Promise<Ended> {
    this.#child?.kill('SIGTERM');
    return this.#ended;
  }

  /**
   * Resolves as soon as the process has written a text, which it had not when this was called; false
   * when it ended, or `timeoutMs` went by, before.
   *
   * @param pauseMs between two reads of the log
   */
  async description(text: string, timeoutMs: number, pauseMs = 25): Promise<boolean> {
    const { logFile } = this.#options;
    const from = statSync(logFile, { throwIfNoEntry: false })?.size ?? 0;
    const giveUpMs = performance.now() + timeoutMs;
    let printed = '';
    while (this.isRunning && performance.now() < giveUpMs) {
      printed += textFrom(logFile, from + Buffer.byteLength(printed));
      if (printed.includes(text)) return true;
      await sleep(pauseMs);
    }
    return false;
  }

  /** The last lines that it wrote, under its name. */
  tail(): string {
    const lines = readFileSync(this.#options.logFile, 'utf8').trimEnd().split('\n');
    const state = this.isRunning ? 'runs' : 'has ended';
    return [`-- ${this.name} ${state}:`, ...lines.slice(-TAIL_LINES)].join('\n');
  }
}

/** What stands in a file from a position on. */
function textFrom(path: string, position: number): string {
  const file = openSync(path, 'r');
  try {
    const buffer = Buffer.alloc(1 << 16);
    return buffer.toString('utf8', 0, readSync(file, buffer, 0, buffer.length, position));
  } finally {
    closeSync(file);
  }
}
