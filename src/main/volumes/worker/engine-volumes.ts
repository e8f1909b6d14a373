/** The volume calls of this node's Docker Engine. They are few, so the main thread loads no client library. */
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import * as v from 'valibot';

const CALL_TIMEOUT_MS = 30_000;

/** Engines name anonymous volumes like this. */
const ANONYMOUS = /^[0-9a-f]{64}$/;

const Volume = v.object({
  Name: v.string(),
  Driver: v.string(),
  Mountpoint: v.string(),
  Options: v.nullish(v.record(v.string(), v.string())),
});
const Volumes = v.object({ Volumes: v.nullish(v.array(Volume)) });
const Containers = v.array(v.object({ Id: v.string() }));
const Refusal = v.object({ message: v.string() });

export type EngineVolume = {
  readonly name: string;
  readonly isLocal: boolean;
  /** Its `_data` directory, in the engine's view of the file system. */
  readonly path: string;
};

/** The engine refuses to delete a volume that a container refers to. */
export class VolumeInUseError extends Error {
  override readonly name = 'VolumeInUseError';
}

const filters = (value: Readonly<Record<string, readonly string[]>>): string =>
  `filters=${encodeURIComponent(JSON.stringify(value))}`;

export class EngineVolumes {
  readonly #socketPath: string;

  constructor(socketPath = '/var/run/docker.sock') {
    this.#socketPath = socketPath;
  }

  /** The named volumes. */
  async list(signal: AbortSignal): Promise<readonly EngineVolume[]> {
    const volumes = v.parse(Volumes, await this.#call('GET', '/volumes', signal)).Volumes ?? [];
    return volumes
      .filter(({ Name }) => !ANONYMOUS.test(Name))
      .map(({ Name, Driver, Mountpoint, Options }) => ({
        name: Name,
        isLocal: Driver === 'local' && Object.keys(Options ?? {}).length === 0,
        path: Mountpoint,
      }));
  }

  /** Calls `onChange` once it watches, and then whenever a volume may have changed, until the stream ends. */
  async watch(onChange: () => void, signal: AbortSignal): Promise<void> {
    // A marker is written just before the mount.
    const query = filters({ type: ['volume'], event: ['create', 'destroy', 'mount'] });
    const response = await this.#open('GET', `/events?${query}`, signal);
    if (response.statusCode !== 200) throw new Error(await refusalOf(response));
    onChange();
    for await (const _ of response) onChange();
  }

  /**
   * Deletes a volume, after the containers of ended tasks that still refer to it.
   * @throws VolumeInUseError if any other container does
   */
  async remove(name: string, signal: AbortSignal): Promise<void> {
    const query = filters({
      volume: [name],
      status: ['exited', 'dead'],
      label: ['com.docker.swarm.task.id'],
    });
    const ended = v.parse(
      Containers,
      await this.#call('GET', `/containers/json?all=1&${query}`, signal),
    );
    for (const { Id } of ended) await this.#call('DELETE', `/containers/${Id}?v=1`, signal);
    await this.#call('DELETE', `/volumes/${encodeURIComponent(name)}`, signal);
  }

  /** Deleting what does not exist succeeds. */
  async #call(method: 'GET' | 'DELETE', path: string, signal: AbortSignal): Promise<unknown> {
    const response = await this.#open(
      method,
      path,
      AbortSignal.any([signal, AbortSignal.timeout(CALL_TIMEOUT_MS)]),
    );
    const { statusCode = 0 } = response;
    if (statusCode === 409) throw new VolumeInUseError(await refusalOf(response));
    const isGone = method === 'DELETE' && statusCode === 404;
    if (statusCode >= 300 && !isGone) throw new Error(await refusalOf(response));
    const body = await text(response);
    return method === 'GET' ? JSON.parse(body) : undefined;
  }

  #open(method: string, path: string, signal: AbortSignal): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      request({ socketPath: this.#socketPath, method, path, signal, agent: false }, resolve)
        .on('error', reject)
        .end();
    });
  }
}

async function refusalOf(response: IncomingMessage): Promise<string> {
  const body = await text(response);
  const isJson = response.headers['content-type']?.startsWith('application/json') === true;
  const refusal = v.safeParse(Refusal, isJson ? JSON.parse(body) : undefined);
  return refusal.success
    ? refusal.output.message
    : `Docker Engine responded with status ${response.statusCode}`;
}
