/** Decides whether a task's image is pulled, and how long the task waits for the pull (rule DOC3). */
import type Docker from 'dockerode';
import { type PullPolicy, pullPolicyOf } from '../../model/images/pull-policy.ts';
import {
  engineTagOf,
  parseStoredImage,
  type StoredImageName,
} from '../../model/images/stored-images.ts';
import type { Task } from '../../wire/gen/objects.ts';
import type { PullImageRequest } from '../../wire/gen/registries.ts';
import type { ContainerSpec } from '../../wire/gen/specs.ts';
import { Cancellation } from '../tasks/cancellation.ts';
import { CancelledError } from '../tasks/errors.ts';
import type { ExecutorLog } from '../tasks/output.ts';
import { callOptional } from './calls.ts';
import { pull, type PullLine } from './pull.ts';
import type { PulledImages } from './pulled-images.ts';
import type { StoredImages, AskForImageEndpoint } from './stored-images.ts';

/** How often a pull's progress is logged. */
const PROGRESS_MS = 5_000;

/** How long a task waits for a pull before it uses the engine's copy of the image. */
export type PullLimits = {
  /** For the registry's first answer. */
  readonly answerMs: number;
  /** The same, after an earlier task of the same service version timed out. */
  readonly answerAgainMs: number;
  /** For a download that makes no progress. */
  readonly stallMs: number;
};

/** `answerMs` is less than Swarm's default restart delay, during which a replacement task pulls. */
const LIMITS: PullLimits = { answerMs: 4_000, answerAgainMs: 500, stallMs: 30_000 };

/** A pull that its task stopped waiting for. It continues, so that a slow registry serves later tasks. */
type Overdue = { readonly specVersion: number | undefined; readonly abort: AbortController };

/** The image's name on the engine. A reference with a digest loses its tag: the digest alone decides. */
export function imageReference(image: string): string {
  const stored = parseStoredImage(image);
  if (stored !== undefined) return engineTagOf(stored);
  const [name = '', digest] = image.split('@');
  return digest === undefined ? image : `${repositoryAndTag(name)[0]}@${digest}`;
}

function repositoryAndTag(name: string): [repository: string, tag: string | undefined] {
  const colon = name.lastIndexOf(':');
  if (colon <= name.lastIndexOf('/')) return [name, undefined];
  return [name.slice(0, colon), name.slice(colon + 1)];
}

const isImageId = (reference: string): boolean => /^(?:sha256:|[\da-f]{64}$)/.test(reference);

export class EngineImages {
  /** Without it, pulled images are never removed. */
  pulled: PulledImages | undefined;
  /** Without it, the images of the cluster's store cannot be fetched. */
  endpoint: AskForImageEndpoint | undefined;
  #stored: StoredImages | undefined;
  readonly #docker: Docker;
  readonly #policy: PullPolicy;
  readonly #log: ExecutorLog;
  readonly #limits: PullLimits;
  /** By service id, until a pull for the service ends in time. */
  readonly #overdue = new Map<string, Overdue>();

  /** @param policy for services that have no policy of their own */
  constructor(docker: Docker, policy: PullPolicy, log: ExecutorLog, limits = LIMITS) {
    this.#docker = docker;
    this.#policy = policy;
    this.#log = log;
    this.#limits = limits;
  }

  /** Whether the task runs the engine's copy of its image, if there is one, without a pull. */
  acceptsLocal(task: Task, { image }: ContainerSpec): boolean {
    const policy = pullPolicyOf(task.serviceAnnotations.labels) ?? this.#policy;
    return policy !== 'always' || image.includes('@') || isImageId(image);
  }

  /**
   * Pulls the task's image if its policy asks for that.
   *
   * @returns why the pull failed, if it did: it matters only if the container cannot be created
   */
  async ensure(
    task: Task,
    spec: ContainerSpec,
    cancellation: Cancellation,
  ): Promise<string | undefined> {
    const reference = imageReference(spec.image);
    if (isImageId(reference)) return undefined;
    const image = this.#docker.getImage(reference);
    const isLocal = (await callOptional(async () => image.inspect(), cancellation)) !== undefined;
    if (isLocal && this.acceptsLocal(task, spec)) return undefined;
    const stored = parseStoredImage(spec.image);
    if (stored === undefined && pullPolicyOf(task.serviceAnnotations.labels) === 'never')
      return 'the node does not have the image, and the service has "pull_policy: never"';
    try {
      if (stored !== undefined) await this.#fetchStored(stored, cancellation.signal);
      else if (isLocal) await this.#refresh(task, spec, cancellation);
      else await this.#pull(spec, cancellation.signal);
      return undefined;
    } catch (error) {
      if (cancellation.cancelled) throw new CancelledError();
      const text = error instanceof Error ? error.message : String(error);
      const message = isLocal ? 'cannot pull image; using the local copy' : 'cannot pull image';
      this.#log.warn({ image: spec.image, error: text }, message);
      return text;
    }
  }

  /** For a task that does not exist yet. Resolves with why the engine lacks the image; empty if it has it. */
  async pullAhead({ task, checkOnly }: PullImageRequest, signal: AbortSignal): Promise<string> {
    const { runtime } = task.spec;
    if (runtime?.case !== 'container') return '';
    const cancellation = new Cancellation();
    signal.throwIfAborted();
    signal.addEventListener('abort', () => cancellation.cancel(), { once: true });
    const problem = checkOnly ? undefined : await this.ensure(task, runtime.value, cancellation);
    const image = this.#docker.getImage(imageReference(runtime.value.image));
    const found = await callOptional(async () => image.inspect(), cancellation);
    return found === undefined ? (problem ?? 'the node does not have it') : '';
  }

  /** Aborts the pulls that no task waits for. */
  close(): void {
    for (const { abort } of this.#overdue.values()) abort.abort();
    this.#overdue.clear();
  }

  async #fetchStored(image: StoredImageName, signal: AbortSignal): Promise<void> {
    if (this.endpoint === undefined) throw new Error('this node has no endpoint for stored images');
    const loaded = await import('./stored-images.ts');
    const stored = (this.#stored ??= new loaded.StoredImages(
      this.#docker,
      this.endpoint,
      this.#log,
    ));
    const run = (): Promise<void> => stored.fetch(image, signal);
    await (this.pulled?.during(engineTagOf(image), run) ?? run());
  }

  /** Pulls a tag that the engine already has. @throws also when the registry exceeds a limit */
  async #refresh(task: Task, spec: ContainerSpec, cancellation: Cancellation): Promise<void> {
    const { answerMs, answerAgainMs, stallMs } = this.#limits;
    const { serviceId } = task;
    const specVersion = task.specVersion?.index;
    const earlier = this.#overdue.get(serviceId);
    const isRepeat = earlier !== undefined && earlier.specVersion === specVersion;
    const abort = new AbortController();
    const { promise: timedOut, resolve } = Promise.withResolvers<string>();
    let timer = setTimeout(resolve, isRepeat ? answerAgainMs : answerMs, 'did not respond in time');
    let isWaiting = true;
    const onProgress = (): void => {
      clearTimeout(timer);
      if (isWaiting) timer = setTimeout(resolve, stallMs, 'stopped sending the image');
    };
    const signal = AbortSignal.any([abort.signal, cancellation.signal]);
    let problem: string | void = undefined;
    try {
      problem = await Promise.race([this.#pull(spec, signal, onProgress), timedOut]);
    } finally {
      isWaiting = false;
      clearTimeout(timer);
      // At most one overdue pull per service stays open.
      this.#overdue.get(serviceId)?.abort.abort();
      if (problem === undefined) this.#overdue.delete(serviceId);
      else this.#overdue.set(serviceId, { specVersion, abort });
    }
    if (problem !== undefined) throw new Error(`the registry ${problem}`);
  }

  #pull(spec: ContainerSpec, signal: AbortSignal, onProgress?: () => void): Promise<void> {
    const image = imageReference(spec.image);
    const [name = '', digest] = image.split('@');
    const [repository, tag] = repositoryAndTag(name);
    let loggedMs = performance.now();
    const request = {
      repository,
      version: digest ?? tag ?? 'latest',
      auth: spec.pullOptions?.registryAuth ?? '',
      signal,
      onProgress: ({ status, progress }: PullLine) => {
        onProgress?.();
        if (performance.now() - loggedMs < PROGRESS_MS) return;
        loggedMs = performance.now();
        this.#log.info({ image, status, progress }, 'pulling an image');
      },
    };
    const run = (): Promise<void> => pull(this.#docker, request);
    return this.pulled?.during(image, run) ?? run();
  }
}
