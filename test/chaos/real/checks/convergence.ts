/** Compares what the cluster should run, what it reports, and what Docker and the kernel have. */
import { UpdateStatusUpdateState } from '../../../../src/shared/wire/gen/types.ts';
import { HOST_NAMES, type Order, PATHS, type Path, type Sample } from '../observations.ts';

export type Container = {
  readonly id: string;
  readonly host: string;
  readonly service: string;
  readonly state: string;
};

export type Snapshot = {
  readonly nodes: readonly {
    readonly name: string;
    readonly isReady: boolean;
    readonly isDrained: boolean;
  }[];
  readonly services: readonly {
    readonly name: string;
    readonly replicas: number | 'global';
    readonly isUpdating: boolean;
  }[];
  /** The containers of the tasks that Skein lists as running. */
  readonly reported: readonly string[];
  readonly busyVolumes: readonly string[];
  readonly containers: readonly Container[];
  /** The requests of the last seconds. */
  readonly samples: readonly Sample[];
  /** The orders of the last seconds, if the probes have connection pools. */
  readonly orders?: readonly Order[];
};

/** A drained node runs no probe. */
const DRAINED_PATHS: readonly Path[] = ['port', 'route', 'order'];

export const isUpdating = (state: UpdateStatusUpdateState | undefined): boolean =>
  state === UpdateStatusUpdateState.UPDATING || state === UpdateStatusUpdateState.ROLLBACK_STARTED;

function* nodeDifferences({ nodes, samples, orders }: Snapshot): Generator<string> {
  for (const host of HOST_NAMES) {
    const node = nodes.find(({ name }) => name === host);
    if (!node?.isReady) yield `${host} is not ready`;
    if (!node?.isDrained && orders?.every(({ pool }) => pool !== host))
      yield `the pool on ${host} places no orders`;
    for (const path of node?.isDrained ? DRAINED_PATHS : PATHS) {
      const own = samples.filter((sample) => sample.host === host && sample.path === path);
      const error =
        own.length === 0
          ? 'no request has ended'
          : own.find((sample) => sample.error !== undefined)?.error;
      if (error !== undefined) yield `${path} at ${host}: ${error}`;
    }
  }
}

function* taskDifferences({ nodes, services, reported, containers }: Snapshot): Generator<string> {
  for (const service of services) {
    const wanted =
      service.replicas === 'global'
        ? nodes.filter(({ isDrained }) => !isDrained).length
        : service.replicas;
    const count = containers.filter((container) => container.service === service.name).length;
    if (count !== wanted) yield `${service.name} has ${count} containers instead of ${wanted}`;
    if (service.isUpdating) yield `${service.name} is still updating`;
  }
  for (const { id, host, service, state } of containers) {
    if (state !== 'running') yield `container ${id} of ${service} on ${host} is ${state}`;
    if (!reported.includes(id))
      yield `container ${id} of ${service} on ${host} belongs to no running task`;
  }
  for (const id of reported) {
    if (!containers.some((container) => container.id === id))
      yield `a task is listed as running, but its container ${id} is not`;
  }
}

export const differences = (snapshot: Snapshot): string[] => [
  ...nodeDifferences(snapshot),
  ...taskDifferences(snapshot),
  ...snapshot.busyVolumes.map((name) => `an operation on ${name} has not ended`),
];

/** Commands that list a host's objects, and the lines that must be gone once the stack is removed. */
export const INVENTORY = {
  rule: { command: 'nft list tables', leftover: /skein_(vip|trial|start)_/ },
  interface: { command: 'ip -brief link', leftover: /^(skvx|skwg|br-)/ },
  mount: {
    command: 'findmnt -rno TARGET',
    leftover: /^\/(var\/lib\/(docker|skein)\/(?!skein-pool$)|run\/skein-)/,
  },

  process: { command: 'ps -eo args=', leftover: /^(\S*\/)?(rsync|restic|postgres|node)\b/ },
} as const;

export const leftovers = ({ leftover }: { readonly leftover: RegExp }, output: string): string[] =>
  output.split('\n').filter((line) => leftover.test(line));
