/** The few calls to the Docker Engine that this directory makes. The main thread does not load dockerode. */
import * as v from 'valibot';
import { callEngine } from '../../../../shared/host/engine-call.ts';

export type Engine = { readonly socketPath: string; readonly signal: AbortSignal };

/** Removing a large image takes minutes on a slow disk. */
const TIMEOUT_MS = 10 * 60_000;

const strings = v.nullish(v.array(v.string()), []);
const string = v.nullish(v.string(), '');

const Image = v.object({
  Id: v.string(),
  RepoTags: strings,
  RepoDigests: strings,
  Os: string,
  Architecture: string,
  RootFS: v.nullish(v.object({ Layers: strings }), {}),
  Config: v.nullish(
    v.object({ Env: strings, Entrypoint: strings, Cmd: strings, User: string, WorkingDir: string }),
    {},
  ),
});
const Containers = v.array(
  v.object({ ImageID: v.string(), Labels: v.nullish(v.record(v.string(), v.string()), {}) }),
);
const Event = v.object({ Actor: v.object({ ID: v.string() }) });

export type EngineImage = v.InferOutput<typeof Image>;

/** @param tolerated statuses that yield undefined, not an error */
async function call(
  { socketPath, signal }: Engine,
  method: 'GET' | 'DELETE',
  path: string,
  tolerated: readonly number[] = [],
): Promise<string | undefined> {
  const { status, body } = await callEngine(socketPath, path, {
    method,
    signal,
    timeoutMs: TIMEOUT_MS,
  });
  if (status === 200) return body;
  if (tolerated.includes(status)) return undefined;
  throw new Error(`Docker Engine responded with HTTP status ${status}: ${body.trim()}`);
}

const imagePath = (name: string): string => `/images/${encodeURIComponent(name)}`;

export async function inspectImage(engine: Engine, name: string): Promise<EngineImage | undefined> {
  const body = await call(engine, 'GET', `${imagePath(name)}/json`, [404]);
  return body === undefined ? undefined : v.parse(Image, JSON.parse(body));
}

/** Never by force, and without the parents, which may be somebody's build. The engine refuses an image in use. */
export async function removeImage(engine: Engine, name: string): Promise<void> {
  await call(engine, 'DELETE', `${imagePath(name)}?noprune=1`, [404, 409]);
}

export async function listImageIds(engine: Engine): Promise<string[]> {
  const body = await call(engine, 'GET', '/images/json');
  const images = v.parse(v.array(v.object({ Id: v.string() })), JSON.parse(body ?? ''));
  return images.map(({ Id }) => Id);
}

export async function listContainers(
  engine: Engine,
  which: 'all' | 'running',
): Promise<v.InferOutput<typeof Containers>> {
  const body = await call(engine, 'GET', `/containers/json?all=${which === 'all'}`);
  return v.parse(Containers, JSON.parse(body ?? ''));
}

/** The references that the engine has pulled since then, as far as its last 256 events show. */
export async function listPulls(engine: Engine, sinceMs: number): Promise<string[]> {
  const query = new URLSearchParams({
    since: (sinceMs / 1000).toFixed(3),
    until: (Date.now() / 1000).toFixed(3),
    filters: JSON.stringify({ type: ['image'], event: ['pull'] }),
  });
  const body = await call(engine, 'GET', `/events?${query.toString()}`);
  const lines = (body ?? '').split('\n').filter((line) => line !== '');
  return lines.map((line) => v.parse(Event, JSON.parse(line)).Actor.ID);
}
