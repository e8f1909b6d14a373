/** Runs the real command classes against a simulated manager. Their connection and their clock are the only mocks. */
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Config } from '@oclif/core';
import { ClientCommand } from '../../../src/main/cli/base-commands/client-command.ts';
import { asCommandError } from '../../../src/main/cli/command-error.ts';
import { FakeTerminal } from '../../../src/main/cli/testing/control-socket.ts';
import { Channel } from '../../../src/main/cluster/rpc/client.ts';
import { realClock } from '../../../src/main/cluster/rpc/cluster.ts';
import { COMMANDS } from '../../../src/main/commands/index.ts';
import type { Cluster } from '../../../src/shared/client/cluster.ts';
import type { World } from '../world.ts';

export type Name = keyof typeof COMMANDS;

/** A command's name and its arguments. */
export type Line = readonly [Name, ...string[]];

export type Result = { readonly exitCode: number; readonly output: string };

const STEP_MS = 100;
const LIMIT_MS = 3_600_000;

const config = await Config.load(join(import.meta.dirname, '../../..'));

const usesFiles = (): boolean =>
  process.getActiveResourcesInfo().some((kind) => /^(?:FSReq|CloseReq|ProcessWrap)/.test(kind));

export class Shell implements Disposable {
  readonly #directory = mkdtempDisposableSync(join(tmpdir(), 'skein-exit-codes-'));
  readonly #socket = this.write('control.sock', '');
  readonly #world: World;
  readonly #realClock = { ...realClock };
  readonly #realChannel = Object.getOwnPropertyDescriptors(Channel.prototype);

  constructor(world: World, client: Cluster) {
    this.#world = world;
    const { clock, releases } = client;
    const clients = new Map<string, unknown>(
      Object.entries(client).map(([key, value]) => [key.toLowerCase(), value]),
    );
    // A command renews its lock in real time. The simulated manager does that for this author.
    clients.set('releases', {
      ...releases,
      LockStack: (request: object) => releases.LockStack({ ...request, author: 'user' }),
    });
    // Node's mocks would record the stack of each call.
    Object.assign(Channel.prototype, {
      service: (name: string) => clients.get(name.toLowerCase()),
    });
    Object.assign(realClock, clock);
  }

  /** Returns the file's path. */
  write(name: string, text: string): string {
    const path = join(this.#directory.path, name);
    writeFileSync(path, text);
    return path;
  }

  async run([name, ...words]: Line): Promise<Result> {
    const Named = await COMMANDS[name]();
    const command = new Named(['--socket', this.#socket, ...words], config);
    if (!(command instanceof ClientCommand)) throw new Error(`${name} calls no manager`);
    const terminal = (command.terminal = new FakeTerminal());
    const failure = await this.#during(command.run()).then(
      () => undefined,
      (error: unknown) => asCommandError(error) ?? Promise.reject(error),
    );
    const output = terminal.stdout + terminal.stderr + (failure?.message ?? '');
    return { exitCode: failure?.exitCode ?? 0, output };
  }

  /** Virtual time stands still while the command reads files, so that the disk's speed changes no run. */
  async #during(work: Promise<unknown>): Promise<void> {
    const done = new AbortController();
    void Promise.allSettled([work]).then(() => done.abort());
    for (let ms = 0; ; ms += STEP_MS) {
      do await nextTurn();
      while (usesFiles());
      if (done.signal.aborted) return void (await work);
      if (ms > LIMIT_MS) throw new Error('the command does not end');
      await this.#world.pass(STEP_MS);
    }
  }

  [Symbol.dispose](): void {
    Object.defineProperties(Channel.prototype, this.#realChannel);
    Object.assign(realClock, this.#realClock);
    this.#directory.remove();
  }
}
