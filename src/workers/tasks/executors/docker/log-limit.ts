/**
 * Bounds a container's `json-file` log, if neither its task nor the engine sets a size limit.
 * The engine's API does not show its default log options, except in a container that has got them. So
 * the first container after each start of the engine is inspected, and created again if its log is unbounded.
 */
import type Docker from 'dockerode';
import { SilenceError, within } from '../../../../shared/kit/async-streams.ts';
import { call } from '../../../../shared/host/docker/calls.ts';
import { LOG_ROTATION } from '../../../../shared/model/tasks/log-rotation.ts';
import type { EngineEvents } from './events.ts';

const BOUNDED = { Type: 'json-file', Config: LOG_ROTATION } as const;

/** How long other containers wait for the first one, before they find out for themselves. */
const FIRST_MS = 5000;

type Settings = Docker.ContainerCreateOptions;
type LogConfig = { readonly Type: string; readonly Config?: Record<string, string> | null };
type Create = (settings: Settings) => Promise<Docker.Container>;
/** `answer` is whether the default is unbounded; undefined if the first container failed. */
type Known = { readonly connection: unknown; readonly answer: Promise<boolean | undefined> };

const isUnbounded = (config: LogConfig | undefined): boolean =>
  config?.Type === 'json-file' && config.Config?.['max-size'] === undefined;

/** Other options, such as a tag, leave the size to the engine's default. */
const decidesSize = (config: LogConfig | undefined): boolean =>
  config !== undefined &&
  (!['', BOUNDED.Type].includes(config.Type) || config.Config?.['max-size'] !== undefined);

function bounded(settings: Settings): Settings {
  const own: LogConfig | undefined = settings.HostConfig?.LogConfig;
  const config = { ...BOUNDED, Config: { ...BOUNDED.Config, ...own?.Config } };
  return { ...settings, HostConfig: { ...settings.HostConfig, LogConfig: config } };
}

export class LogLimit {
  readonly #events: Pick<EngineEvents, 'connection'>;
  /** By the driver that the task names: the engine's default options apply only to its default driver. */
  readonly #known = new Map<string, Known>();

  constructor(events: Pick<EngineEvents, 'connection'>) {
    this.#events = events;
  }

  /** Calls `create` once or twice, and returns the container that is left. */
  async create(settings: Settings, create: Create): Promise<Docker.Container> {
    if (decidesSize(settings.HostConfig?.LogConfig)) return await create(settings);
    const connection = await this.#events.connection();
    const driver = settings.HostConfig?.LogConfig?.Type ?? '';
    const known = this.#known.get(driver);
    if (known !== undefined && connection !== undefined && known.connection === connection) {
      const needsLimit = await within(FIRST_MS, known.answer).catch((error: unknown) => {
        if (!(error instanceof SilenceError)) throw error;
      });
      if (needsLimit !== undefined) return await create(needsLimit ? bounded(settings) : settings);
    }
    const { promise: answer, resolve } = Promise.withResolvers<boolean | undefined>();
    this.#known.set(driver, { connection, answer });
    try {
      const container = await create(settings);
      const { HostConfig } = await call(() => container.inspect());
      const needsLimit = isUnbounded(HostConfig.LogConfig);
      resolve(needsLimit);
      if (!needsLimit) return container;
      await call(() => container.remove({ v: true }));
      return await create(bounded(settings));
    } catch (error) {
      resolve(undefined);
      if (this.#known.get(driver)?.answer === answer) this.#known.delete(driver);
      throw error;
    }
  }
}
