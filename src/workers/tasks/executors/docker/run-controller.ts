/** The controller of a one-off command. Its container starts when the client has attached, and so at most once (RUN3). */
import type { Duplex } from 'node:stream';
import { attachTo, converse } from '../../../../shared/host/docker/exec.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import {
  CancelledError,
  ExitError,
  FatalError,
  InterruptedError,
} from '../../../../shared/host/tasks/errors.ts';
import { abortable } from '../../../../shared/kit/abortable.ts';
import { DETACHED_LABEL } from '../../../../shared/model/services/runs.ts';
import type { AccessCall, AccessOutput } from '../../../../shared/model/tasks/task-access.ts';
import { outcomeOf } from '../outcome.ts';
import { NEVER } from './interruption.ts';
import type { DockerParts } from './parts.ts';
import { VolumeController } from './volumes/volume-controller.ts';

const CLIENT_WAIT_MS = 60_000;
const STOPPED =
  'the task was stopped before the command had ended: it was removed, its node was drained, or its volume was moved or restored';
const CUT_OFF =
  'the command exited with code 0, but Docker Engine restarted meanwhile, so its input and output may be incomplete';

const unlessCancelled = (event: Promise<void>, { signal }: Cancellation): Promise<void> =>
  abortable(event, signal).catch(() => Promise.reject(new CancelledError()));

export class RunController extends VolumeController {
  readonly #docker: DockerParts['docker'];
  readonly #events: DockerParts['events'];
  readonly #isDetached: boolean;
  #client: 'awaited' | 'connecting' | 'attached' | 'gone' = 'awaited';
  /** The client has attached, or will not. */
  readonly #decided = Promise.withResolvers<void>();
  readonly #started = Promise.withResolvers<Error | undefined>();
  readonly #exitCode = Promise.withResolvers<Error | number>();
  readonly #clientLeft = Promise.withResolvers<void>();

  constructor(...args: ConstructorParameters<typeof VolumeController>) {
    super(...args);
    const [{ docker, events }, { serviceAnnotations }] = args;
    this.#docker = docker;
    this.#events = events;
    this.#isDetached = DETACHED_LABEL in serviceAnnotations.labels;
  }

  override async start(cancellation: Cancellation): Promise<void> {
    try {
      if ((await this.container.inspect(cancellation))?.State.StartedAt === NEVER) {
        using _ = setTimeout(() => this.#decided.resolve(), CLIENT_WAIT_MS);
        await unlessCancelled(this.#decided.promise, cancellation);
        if (this.#client !== 'attached')
          throw new FatalError('not started, because its client has gone');
      }
      await super.start(cancellation);
      this.#started.resolve(undefined);
    } catch (error) {
      const outcome = outcomeOf(error);
      if (outcome.kind === 'fatal') this.#fail(outcome.text);
      throw error;
    }
  }

  override async wait(cancellation: Cancellation): Promise<void> {
    // As after a restart of this node.
    if (!this.#isDetached && this.#client !== 'attached') {
      await super.shutdown(cancellation);
      throw new FatalError('stopped, because its client has gone');
    }
    try {
      await super.wait(cancellation);
    } catch (error) {
      const outcome = outcomeOf(error);
      const hasExited = error instanceof ExitError && !(error instanceof InterruptedError);
      if (outcome.kind === 'fatal')
        await this.#deliver(hasExited ? error.exitCode : new Error(outcome.text), cancellation);
      throw error;
    }
    await this.#deliver(0, cancellation);
  }

  override shutdown(cancellation: Cancellation): Promise<void> {
    this.#fail(STOPPED);
    return super.shutdown(cancellation);
  }

  override remove(): Promise<void> {
    this.#fail(STOPPED);
    return super.remove();
  }

  override close(): void {
    this.#fail('Skein is stopping on this node');
    super.close();
  }

  override access(call: AccessCall): AccessOutput {
    return call.kind === 'Attach' ? this.#attach(call) : super.access(call);
  }

  async *#attach(call: AccessCall): AccessOutput {
    const found = await this.container.inspect();
    if (found?.State.StartedAt !== NEVER || this.#client !== 'awaited')
      throw new Error('the command has already been started');
    this.#client = 'connecting';
    const { breaks } = this.#events;
    let socket: Duplex | undefined;
    try {
      if (!this.#isDetached)
        socket = await attachTo(this.#docker, found.Id, found.Config.OpenStdin);
      call.signal.throwIfAborted();
      this.#client = 'attached';
      this.#decided.resolve();
      const failure = await this.#started.promise;
      if (failure !== undefined) throw failure;
      if (socket !== undefined) yield* converse(this.#docker.getContainer(found.Id), socket, call);
      const exitCode = this.#isDetached ? 0 : await abortable(this.#exitCode.promise, call.signal);
      if (exitCode instanceof Error) throw exitCode;
      // With live-restore the command continues, and the end of its connection looks like the end of its output.
      if (socket !== undefined && exitCode === 0 && breaks !== this.#events.breaks)
        throw new Error(CUT_OFF);
      yield { exited: true, exitCode };
    } finally {
      socket?.destroy();
      this.#client = 'gone';
      this.#decided.resolve();
      this.#clientLeft.resolve();
      if (!this.#isDetached) await super.shutdown(new Cancellation());
    }
  }

  /** The task ends, and is then removed, only when a slow client has read all output. */
  async #deliver(result: Error | number, cancellation: Cancellation): Promise<void> {
    this.#exitCode.resolve(result);
    if (this.#client === 'attached') await unlessCancelled(this.#clientLeft.promise, cancellation);
  }

  /** A program may exit with 0 when it is stopped, which must not look like success. */
  #fail(reason: string): void {
    this.#started.resolve(new Error(reason));
    this.#exitCode.resolve(new Error(reason));
  }
}
