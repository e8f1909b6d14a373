/**
 * Sets up the compared paths to a task: direct, through Docker's userland proxy, through one node,
 * and through two.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { findDockerd } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { freePort } from '../../test/support/cluster.ts';
import { missingCommands } from '../../test/support/run.ts';
import { ProcessStat } from '../support/process-stat.ts';
import type { Setup } from './node.ts';

export type Variant = {
  readonly name: string;
  readonly port: number;
  /**
   * The proxy process between the client and the task; for two nodes, the one that the client
   * connects to.
   */
  readonly proxy?: ProcessStat;
};

const DOCKER_PROXY = 'docker-proxy';

const ECHO = new URL('./echo.ts', import.meta.url);
const NODE = new URL('./node.ts', import.meta.url);

type Reported = { readonly port: number; readonly peer?: string };

async function started(child: ChildProcess): Promise<Reported> {
  const [reported]: Reported[] = await once(child, 'message');
  assert(reported !== undefined);
  return reported;
}

/** The proxy that a Docker Engine starts for each published port; Docker 28's if it is installed. */
async function dockerProxy(children: ChildProcess[], task: number): Promise<Variant> {
  const port = await freePort();
  const host = ['-host-ip', '127.0.0.1', '-host-port', String(port)];
  const container = ['-container-ip', '127.0.0.1', '-container-port', String(task)];
  const child = spawn(DOCKER_PROXY, ['-proto', 'tcp', ...host, ...container], {
    env: { ...process.env, PATH: findDockerd('28')?.path ?? process.env['PATH'] },
    // docker-proxy reports on file descriptor 3 whether it could bind the port.
    stdio: ['ignore', 'inherit', 'inherit', 'pipe'],
  });
  children.push(child);
  const printed = child.stdio[3];
  assert(printed !== undefined && printed !== null);
  const [word]: unknown[] = await once(printed, 'data');
  assert.match(String(word), /^0/);
  return { name: DOCKER_PROXY, port, proxy: new ProcessStat(child.pid) };
}

export class Variants implements Disposable {
  readonly #children: ChildProcess[] = [];
  readonly all: Variant[] = [];

  async start(): Promise<void> {
    const cluster = await testCluster();
    const task = (await started(this.#fork(ECHO))).port;
    this.all.push({ name: 'direct', port: task });
    if (missingCommands(DOCKER_PROXY).length === 0) {
      this.all.push(await dockerProxy(this.#children, task));
    }
    const node = async (name: string, id: string, more: Omit<Setup, 'credentials'>) => {
      const credentials = await cluster.member(id, Role.WORKER);
      const child = this.#fork(NODE);
      const setup: Setup = { credentials, ...more };
      child.send(setup);
      const { port, peer = '' } = await started(child);
      this.all.push({ name, port, proxy: new ProcessStat(child.pid) });
      return peer;
    };
    const far = await node('one node', 'far', { task });
    await node('two nodes', 'entry', { far });
    // Let the processes finish starting, so that this work is not measured.
    await sleep(500);
  }

  [Symbol.dispose](): void {
    for (const child of this.#children) child.kill('SIGKILL');
  }

  #fork(file: URL): ChildProcess {
    const child = fork(file, [], { execArgv: [] });
    this.#children.push(child);
    return child;
  }
}
