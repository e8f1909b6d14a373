/** The few calls to the Docker Engine that this directory makes. */
import { text } from 'node:stream/consumers';
import * as v from 'valibot';
import { askEngine } from '../../../../shared/host/docker/ask-engine.ts';
import { type EngineError, ignoring } from '../../../../shared/host/docker/calls.ts';
import type { EngineClient } from '../../../../shared/host/docker/client.ts';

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

const describe = ({ statusCode, message }: EngineError): string =>
  `Docker Engine responded with HTTP status ${statusCode}: ${message}`;

const ask = <T>(engine: Engine, use: (docker: EngineClient) => Promise<T>): Promise<T> =>
  askEngine({ ...engine, timeoutMs: TIMEOUT_MS, describe }, use);

/** dockerode puts the name into the path as it is. */
const imageOf = (docker: EngineClient, name: string) => docker.getImage(encodeURIComponent(name));

export async function inspectImage(engine: Engine, name: string): Promise<EngineImage | undefined> {
  const asked = ask(engine, (docker) => imageOf(docker, name).inspect());
  return v.parse(v.optional(Image), await ignoring([404], asked));
}

/** Never by force, and without the parents, which may be somebody's build. The engine refuses an image in use. */
export async function removeImage(engine: Engine, name: string): Promise<void> {
  const asked = ask(engine, (docker) => imageOf(docker, name).remove({ noprune: true }));
  await ignoring([404, 409], asked);
}

export const listImageIds = async (engine: Engine): Promise<string[]> =>
  (await ask(engine, (docker) => docker.listImages())).map(({ Id }) => Id);

export async function listContainers(
  engine: Engine,
  which: 'all' | 'running',
): Promise<v.InferOutput<typeof Containers>> {
  const all = which === 'all';
  return v.parse(Containers, await ask(engine, (docker) => docker.listContainers({ all })));
}

/** The references that the engine has pulled since then, as far as its last 256 events show. */
export async function listPulls(engine: Engine, sinceMs: number): Promise<string[]> {
  const filters = JSON.stringify({ type: ['image'], event: ['pull'] });
  const query = { since: sinceMs / 1000, until: Date.now() / 1000, filters };
  const body = await ask(engine, async (docker) => text(await docker.getEvents(query)));
  const lines = body.split('\n').filter((line) => line !== '');
  return lines.map((line) => v.parse(Event, JSON.parse(line)).Actor.ID);
}
