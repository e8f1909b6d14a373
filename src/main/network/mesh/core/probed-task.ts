/** What the port probe knows about one running task: which of its ports are closed, and since when. Pure. */
import type { Listener } from '../../../../shared/host/listening.ts';
import type { TaskAddress } from '../../../../shared/lanes/edge.ts';
import { isLoopback } from '../../../../shared/model/nodes/engines.ts';
import { startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
import type { EdgeService } from '../../../../shared/wire/gen/edge.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ClosedPorts, ProbeResult } from '../../../../shared/wire/gen/routes.ts';
import {
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../../../shared/wire/gen/types.ts';

/** How long a port may be closed before that is a problem. One that was never open also has the start timeout. */
const GRACE_MS = 30_000;

/** Where a task must listen for a port of its service. */
export type ProbedPort = {
  readonly target: number;
  readonly host: string;
  readonly port: number;
  /** Published in host mode, so Skein does not connect to it, and does not know the address. */
  readonly isHostMode: boolean;
  /** In a published range and without a route. A program may open it only for a transfer, as passive FTP does. */
  readonly isOptional: boolean;
};

type PortState = {
  readonly wasOpen: boolean;
  readonly closed?: { readonly sinceMs: number; readonly onlyOn: string };
};

const isLocal = (host: string): boolean => host === '[::1]' || isLoopback(host);

function accepts({ host, isV6Only }: Listener, wanted: ProbedPort): boolean {
  if (wanted.isHostMode) return isLocal(wanted.host) || !isLocal(host);
  return host === '0.0.0.0' || host === wanted.host || (host === '[::]' && isV6Only !== true);
}

/** A spec stores a range as single ports, so adjacent ports that lead to adjacent targets count as one. */
function targetsInRanges(ports: readonly PortConfig[]): ReadonlySet<number> {
  const targets = new Map(
    ports.map(({ publishedPort, targetPort }) => [publishedPort, targetPort]),
  );
  return new Set(
    ports.flatMap(({ publishedPort, targetPort }) =>
      targets.get(publishedPort + 1) === targetPort + 1 ? [targetPort, targetPort + 1] : [],
    ),
  );
}

export type ProbedTaskOptions = {
  readonly task: Pick<Task, 'id' | 'serviceId' | 'endpoint' | 'serviceAnnotations'>;
  readonly address: TaskAddress;
  readonly isContainer: boolean;
  readonly runningSinceMs: number;
};

export class ProbedTask {
  readonly id: string;
  readonly serviceId: string;
  ports: readonly ProbedPort[] = [];
  /** A connection was accepted without a listener, as under gVisor or behind a redirect. A missing one then proves nothing. */
  hidesListeners = false;
  readonly #address: TaskAddress;
  readonly #isContainer: boolean;
  /** By target port: whether it is published only in host mode. */
  readonly #published = new Map<number, boolean>();
  readonly #inRanges: ReadonlySet<number>;
  readonly #runningSinceMs: number;
  readonly #startsUntilMs: number;
  /** By target port. Undefined before the first check. */
  #states: Map<number, PortState> | undefined;
  #hasListened = false;

  constructor({ task, address, isContainer, runningSinceMs }: ProbedTaskOptions) {
    this.id = task.id;
    this.serviceId = task.serviceId;
    this.#address = address;
    this.#isContainer = isContainer;
    this.#runningSinceMs = runningSinceMs;
    // A timeout of zero turns off the wait for the ports, and does not say that the start is quick.
    const timeoutMs = startTimeoutMsOf(task.serviceAnnotations.labels) || startTimeoutMsOf({});
    this.#startsUntilMs = runningSinceMs + timeoutMs;
    const tcp = (task.endpoint?.ports ?? []).filter(
      ({ protocol }) => protocol === PortConfigProtocol.TCP,
    );
    this.#inRanges = targetsInRanges(tcp);
    for (const { targetPort, publishMode } of tcp) {
      if (this.#published.get(targetPort) === false) continue;
      this.#published.set(targetPort, publishMode === PortConfigPublishMode.HOST);
    }
    this.setRouted(undefined);
  }

  /** Routes can change while the task runs. */
  setRouted(service: Pick<EdgeService, 'ports' | 'oldPorts'> | undefined): void {
    const ports = new Map(
      Array.from(this.#published, ([target, isHostMode]) => [
        target,
        { ...this.#place(target, target, isHostMode), isOptional: this.#inRanges.has(target) },
      ]),
    );
    for (const { target } of service?.ports ?? []) {
      const old = service?.oldPorts.find(
        (each) => each.target === target && each.taskIds.includes(this.id),
      );
      ports.set(target, this.#place(target, old?.port ?? target, false));
    }
    this.ports = this.#address.host === '' ? [] : [...ports.values()];
  }

  /** A container listens on the port itself, also where its engine maps that to another. */
  #place(target: number, own: number, isHostMode: boolean): ProbedPort {
    const mapped = this.#isContainer
      ? undefined
      : this.#address.mapped.find((each) => each.target === own);
    return {
      target,
      host: mapped?.host ?? this.#address.host,
      port: mapped?.port ?? own,
      isHostMode,
      isOptional: false,
    };
  }

  /** @param listeners by port; undefined if they cannot be read */
  observe(listeners: ReadonlyMap<number, readonly Listener[]> | undefined, nowMs: number): void {
    // A restart of the node does not begin the grace period again.
    const newSinceMs = this.#states === undefined ? this.#runningSinceMs : nowMs;
    const states = new Map<number, PortState>();
    for (const wanted of listeners === undefined ? [] : this.ports) {
      const onPort = listeners?.get(wanted.port) ?? [];
      const old = this.#states?.get(wanted.target);
      if (onPort.some((listener) => accepts(listener, wanted))) {
        this.#hasListened = true;
        states.set(wanted.target, { wasOpen: true });
      } else if (!this.hidesListeners) {
        const [onlyOn = ''] = onPort.map(({ host }) => host).toSorted();
        const closed = { sinceMs: old?.closed?.sinceMs ?? newSinceMs, onlyOn };
        states.set(wanted.target, { wasOpen: old?.wasOpen === true, closed });
      }
    }
    if (states.values().some(({ closed }) => closed === undefined)) {
      for (const { target, isOptional } of this.ports)
        if (isOptional && states.get(target)?.closed?.onlyOn === '') states.delete(target);
    }
    this.#states = states;
  }

  /** A closed port to which the proxy or the mesh would connect directly. A refusal there reaches no program. */
  get portToConfirm(): ProbedPort | undefined {
    if (!this.#isContainer) return undefined;
    return this.ports.find(
      ({ target, port, isHostMode }) =>
        !isHostMode &&
        this.#states?.get(target)?.closed !== undefined &&
        !this.#address.mapped.some((each) => each.target === port),
    );
  }

  #isStarting(nowMs: number): boolean {
    return !this.#hasListened && nowMs < this.#startsUntilMs;
  }

  /** Whether a closed port may well open at any moment. */
  isExpecting(nowMs: number): boolean {
    return [...(this.#states?.values() ?? [])].some(
      ({ closed }) =>
        closed !== undefined && (this.#isStarting(nowMs) || nowMs < closed.sinceMs + GRACE_MS),
    );
  }

  /** Undefined if no port could be checked. */
  result(nowMs: number): ProbeResult | undefined {
    const open: number[] = [];
    const groups = new Map<string, Omit<ClosedPorts, 'ports'> & { readonly ports: number[] }>();
    const isStarting = this.#isStarting(nowMs);
    for (const [target, { wasOpen, closed }] of this.#states ?? []) {
      if (closed === undefined) open.push(target);
      else {
        const { onlyOn, sinceMs } = closed;
        const isLasting = nowMs >= sinceMs + GRACE_MS && (wasOpen || nowMs >= this.#startsUntilMs);
        const group = { ports: [], onlyOn, wasOpen, isStarting, isLasting };
        groups.getOrInsert(`${onlyOn} ${wasOpen} ${isLasting}`, group).ports.push(target);
      }
    }
    return open.length + groups.size === 0 ? undefined : { open, closed: [...groups.values()] };
  }
}
