/** A client that never rests: it creates services and scales them, through whichever manager takes it. */
import { setTimeout as sleep } from 'node:timers/promises';
import Docker from 'dockerode';
import type { ServiceClient } from '../../src/shared/rpc/service.ts';
import type { Undo } from './undo.ts';

const COMMAND = ['sleep', '99999'] as const;
const CALL = { timeoutMs: 5000 } as const;

/** One manager, of either make. */
export type Door = {
  readonly name: string;
  /** Resolves when the cluster has said that the service is to have so many replicas. */
  readonly put: (service: string, replicas: number) => Promise<void>;
};

export function skeinDoor(name: string, control: ServiceClient<'Control'>): Door {
  const put: Door['put'] = async (service, replicas) => {
    const mode = { case: 'replicated', value: { replicas: BigInt(replicas) } } as const;
    const { services } = await control.ListServices({ filters: { names: [service] } }, CALL);
    const [known] = services;
    if (known === undefined) {
      const container = { image: 'busybox', command: COMMAND, stopGracePeriod: { seconds: 1 } };
      const task = { runtime: { case: 'container', value: container } } as const;
      await control.CreateService({ spec: { annotations: { name: service }, task, mode } }, CALL);
      return;
    }
    const { id: serviceId, meta, spec } = known;
    const update = { serviceId, serviceVersion: meta.version, spec: { ...spec, mode } };
    await control.UpdateService(update, CALL);
  };
  return { name, put };
}

export function dockerDoor(name: string, socketPath: string): Door {
  const docker = new Docker({ socketPath, host: undefined, protocol: 'http', timeout: 5000 });
  const put: Door['put'] = async (service, replicas) => {
    const Mode = { Replicated: { Replicas: replicas } };
    const filters = { name: [service] };
    const found = await docker.listServices({ filters });
    const known = found.find(({ Spec }) => Spec?.Name === service);
    if (known === undefined) {
      const ContainerSpec = { Image: 'busybox', Command: [...COMMAND], StopGracePeriod: 1e9 };
      await docker.createService({ Name: service, TaskTemplate: { ContainerSpec }, Mode });
      return;
    }
    const version = known.Version?.Index;
    await docker.getService(known.ID).update({ ...known.Spec, Mode, version });
  };
  return { name, put };
}

export type RestlessOptions = {
  readonly services: number;
  readonly replicasMax: number;
  readonly pauseMs: number;
};

export class Restless {
  /** What the cluster has acknowledged last of each service. */
  readonly acknowledged = new Map<string, number>();
  /** The longest time without any acknowledgement. */
  longestGapMs = 0;
  writes = 0;
  /** Those that let it in; may change at any time. */
  readonly doors: Door[] = [];
  readonly #options: RestlessOptions;
  #stopped = false;
  /** The test is over, whatever came of it. */
  #isGivenUp = false;
  #running: Promise<void> | undefined;

  constructor(undo: Undo, options: RestlessOptions) {
    this.#options = options;
    undo.add('end the client', () => (this.#isGivenUp = this.#stopped = true));
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /** Resolves when its last write is acknowledged. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    const { services, replicasMax, pauseMs } = this.#options;
    for (let turn = 0; !this.#stopped; turn += 1) {
      const service = `busy-${turn % services}`;
      const replicas = (turn + Math.floor(turn / services)) % (replicasMax + 1);
      const beganMs = performance.now();
      await this.#put(service, replicas);
      this.acknowledged.set(service, replicas);
      this.writes += 1;
      this.longestGapMs = Math.max(this.longestGapMs, performance.now() - beganMs);
      await sleep(pauseMs);
    }
  }

  /** Asks one manager after the other until one has acknowledged it: to ask for the same twice does no harm. */
  async #put(service: string, replicas: number): Promise<void> {
    for (let attempt = 0; !this.#isGivenUp; attempt += 1) {
      const door = this.doors[attempt % this.doors.length];
      try {
        if (door !== undefined) {
          await door.put(service, replicas);
          return;
        }
      } catch {
        // Another one may know more.
      }
      await sleep(20);
    }
  }
}
