/** A lab whose workers each have a Docker Engine. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Daemon } from './daemon.ts';
import type { DockerEngine } from './dockerd.ts';
import { WAIT_MS } from './hosts.ts';
import type { Namespace } from './lab-network.ts';
import { Lab } from './lab.ts';

export type Worker = {
  readonly name: string;
  readonly nodeId: string;
  readonly engine: DockerEngine;
  readonly namespace: Namespace;
  readonly daemon: Daemon;
};

export type WorkerOptions = {
  /** Default: only `a`. */
  readonly names?: readonly string[];
  /** A command that executes a worker in its own place. */
  readonly prefix?: readonly string[];
};

export class WorkerLab extends Lab {
  #workers: readonly Worker[] = [];

  /** Starts the manager and the workers. The engine of a worker keeps its data in `folder('engine-NAME')`. */
  async start({ names = ['a'], prefix = [] }: WorkerOptions = {}): Promise<void> {
    await this.startManager();
    this.#workers = await Promise.all(names.map((name) => this.#startWorker(name, prefix)));
  }

  get workers(): readonly Worker[] {
    return this.#workers;
  }

  worker(name = 'a'): Worker {
    return this.#workers.find((each) => each.name === name) ?? assert.fail(`no worker ${name}`);
  }

  /** Both outputs of `skein ...`, which must exit with 0. */
  async succeed(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.skein(...args);
    assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout + stderr;
  }

  async #startWorker(name: string, prefix: readonly string[]): Promise<Worker> {
    const { engine, namespace } = await this.startEngine(`engine-${name}`);
    const daemon = await this.startWorkerIn(
      [...namespace.prefix, ...prefix],
      name,
      '--executor=docker',
      `--engine-addr=unix://${engine.socketPath}`,
      `--listen-remote-api=${namespace.address}:2377`,
      `--listen-control-api=${join(this.folder('sockets'), name)}`,
    );
    const { id: nodeId } = await this.swarm.readyNode(name, WAIT_MS);
    return { name, nodeId, engine, namespace, daemon };
  }
}

/**
 * Gives the calling suite a lab, and runs `prepare` before its tests. The lab has the backup target `vault`.
 * `own` applies only if the suite does not share its lab.
 */
export type UseLab = (
  prepare: (lab: WorkerLab) => Promise<unknown> | void,
  own?: (lab: WorkerLab) => WorkerOptions,
) => void;
