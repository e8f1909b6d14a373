/** The main side of the companion's thread. It keeps what the thread was sent, for a new thread after a crash. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { type AccessCalls, controllerStopped } from '../../../../shared/lanes/access.ts';
import { Caller } from '../../../../shared/lanes/calls.ts';
import { identityMessage } from '../../../../shared/lanes/common.ts';
import type {
  CompanionThreadData,
  FromCompanion,
  PublishedTask,
  ToCompanion,
} from '../../../../shared/lanes/companion.ts';
import { STOP_GRACE_MS } from '../../../../shared/lanes/mesh.ts';
import { threadAccess } from '../../../workloads/exec/thread.ts';
import type { NodeIdentity } from '../../../cluster/ca/security-context.ts';
import type { Log } from '../../../log.ts';
import { workerEntry } from '../../../base/threads/entry.ts';
import { ThreadPool } from '../../../base/threads/thread-pool.ts';

const STOP_MS = STOP_GRACE_MS + 4000;

export class CompanionThread {
  readonly access = threadAccess(() => this.#calls);
  readonly #calls = new Caller<AccessCalls>(
    { send: (message) => this.#send(message) },
    controllerStopped,
  );
  readonly #identity: () => NodeIdentity;
  readonly #pool: ThreadPool<ToCompanion, FromCompanion>;
  readonly #open = new Map<string, PublishedTask>();
  readonly #revoked = new Set<string>();
  readonly #listening = Promise.withResolvers<void>();
  readonly #onMeshPort: () => void;
  #meshPort = 0;

  /** `onMeshPort` is called when that port changes. */
  constructor(
    data: CompanionThreadData,
    identity: () => NodeIdentity,
    onMeshPort: () => void,
    log: Log,
  ) {
    this.#onMeshPort = onMeshPort;
    this.#identity = identity;
    this.#pool = new ThreadPool({
      name: 'companion',
      entry: workerEntry('companion'),
      threads: 1,
      log,
      data,
      onStart: (lane) => {
        lane.send({ t: 'revoked', nodeIds: [...this.#revoked] });
        this.renew();
        for (const task of this.#open.values()) lane.send({ t: 'open', task });
      },
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => this.#calls.failAll(),
    });
  }

  /** 0 if the thread cannot listen. */
  get meshPort(): number {
    return this.#meshPort;
  }

  async start(): Promise<void> {
    await this.#pool.start();
    await this.#listening.promise;
  }

  stop(): Promise<void> {
    return this.#pool.stop(STOP_MS);
  }

  /** Call when the identity has changed. */
  renew(): void {
    this.#send(identityMessage(this.#identity()));
  }

  revoke(nodeIds: readonly string[]): void {
    for (const nodeId of nodeIds) this.#revoked.add(nodeId);
    if (nodeIds.length > 0) this.#send({ t: 'revoked', nodeIds });
  }

  open(task: PublishedTask): void {
    if (deepEqual(this.#open.get(task.taskId), task)) return;
    this.#open.set(task.taskId, task);
    this.#send({ t: 'open', task });
  }

  close(taskId: string): void {
    if (this.#open.delete(taskId)) this.#send({ t: 'close', taskId });
  }

  #send(message: ToCompanion): boolean {
    return this.#pool.lane(0)?.send(message) ?? false;
  }

  #handle(message: FromCompanion): void {
    if (message.t === 'reply') return this.#calls.receive(message);
    this.#listening.resolve();
    if (message.port === this.#meshPort) return;
    this.#meshPort = message.port;
    this.#onMeshPort();
  }
}
