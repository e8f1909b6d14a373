/** All published ports of this node: opens and closes them as the routes change, and reports their state. */
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import { whyOf } from '../../shared/kit/why.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import type { FromMesh, MeshPort } from '../../shared/lanes/mesh.ts';
import { protocolWord } from '../../shared/model/networks/port-options.ts';
import { PortConfigProtocol } from '../../shared/wire/gen/types.ts';
import type { Listeners } from '../../shared/host/listeners/listeners.ts';
import type { Destination, ServedPort, Backends } from '../../shared/host/peers/core/backends.ts';
import type { Dialler } from '../../shared/host/peers/dial.ts';
import { LocalAddresses } from './local-addresses.ts';
import { type HostLimits, PortLimits } from '../../shared/host/peers/port-limits.ts';
import type { PortHost } from './port-use.ts';
import { PublishedPort } from './published-port.ts';
import type { RefusingTasks } from './refusing-tasks.ts';
import { Traffic } from '../../shared/host/peers/traffic.ts';

/** How often counters are reported. */
const REPORT_PERIOD_MS = 5000;
const WARN_PERIOD_MS = 60_000;

export type PublishedPortsOptions = {
  readonly publish: readonly string[];
  readonly limits: HostLimits;
  readonly backends: Backends;
  readonly dialler: Dialler;
  readonly refusing: RefusingTasks;
  readonly lane: Sender<FromMesh | LogMessage>;
  readonly listeners: Listeners;
};

export class PublishedPorts {
  readonly host: PortHost;
  readonly #options: PublishedPortsOptions;
  readonly #ports = new Map<string, PublishedPort>();
  readonly #timer = setInterval(() => this.#report(), REPORT_PERIOD_MS);
  #reported = '[]';
  #isReportDue = false;
  #isStopping = false;
  #warnAtMs = 0;

  constructor(options: PublishedPortsOptions) {
    const { publish, dialler, limits, listeners } = options;
    this.#options = options;
    dialler.onError = (error) => this.#onDialError(whyOf(error));
    this.host = {
      publish,
      dialler,
      listeners,
      limits: new PortLimits(
        limits,
        (destination, text) => this.#onLimit(destination, text),
        (message) => options.lane.send(message),
      ),
      traffic: new Traffic(),
      addresses: new LocalAddresses((error) => {
        const text = "cannot list the host's addresses; UDP replies may have the wrong source";
        this.#warn(text, { reason: whyOf(error) });
      }),
      onChange: () => this.#changed(),
    };
  }

  /** Resolves when each port has been tried. */
  async opened(): Promise<void> {
    await Promise.all(this.#ports.values().map(({ opened }) => opened));
  }

  /** Opens new ports, and closes those that are no longer published. */
  update(): void {
    if (this.#isStopping || this.host.publish.length === 0) return;
    const wanted = new Map(this.#options.backends.ports().map((port) => [keyOf(port), port]));
    for (const [key, port] of this.#ports) {
      if (wanted.has(key)) continue;
      port.close();
      this.#ports.delete(key);
      this.#changed();
    }
    const added: ServedPort[] = [];
    for (const [key, served] of wanted) {
      const port = this.#ports.get(key);
      if (port === undefined) added.push(served);
      else port.update(served);
    }
    // Smallest first: if listeners run out, the services with the most ports are affected.
    const services = [...Map.groupBy(added, ({ serviceId }) => serviceId).values()];
    for (const served of services.toSorted((a, b) => a.length - b.length).flat()) {
      this.#ports.set(keyOf(served), new PublishedPort(served, this.host));
    }
  }

  /** Accepts no more connections. UDP ports keep working until `close`. */
  stopAccepting(): void {
    this.#isStopping = true;
    clearInterval(this.#timer);
    for (const port of this.#ports.values()) {
      if (port.served.protocol === PortConfigProtocol.TCP) port.close();
    }
  }

  close(): void {
    this.#isStopping = true;
    clearInterval(this.#timer);
    for (const port of this.#ports.values()) port.close();
  }

  #onLimit({ serviceId, protocol, target }: Destination, text: string): void {
    const service = this.#options.backends.routes.services.get(serviceId)?.name ?? serviceId;
    this.#warn(text, { service, targetPort: `${target}/${protocolWord(protocol)}` });
    this.#changed();
  }

  #onDialError(reason: string): void {
    if (performance.now() < this.#warnAtMs) return;
    this.#warnAtMs = performance.now() + WARN_PERIOD_MS;
    this.#warn("cannot connect to a task from the client's address", { reason });
  }

  #warn(text: string, fields: Readonly<Record<string, unknown>>): void {
    this.#options.lane.send(logMessage('warn', text, fields));
  }

  /** All changes of one event-loop iteration are reported together. */
  #changed(): void {
    if (this.#isReportDue) return;
    this.#isReportDue = true;
    setImmediate(() => {
      this.#isReportDue = false;
      if (!this.#isStopping) this.#report();
    });
  }

  #report(): void {
    const { backends, refusing } = this.#options;
    const ports = [...this.#ports.values()].flatMap(({ state, served }): MeshPort | [] => {
      const refusingTasks = backends
        .here(served)
        .filter(({ key }) => refusing.has(key, served)).length;
      return state === undefined ? [] : { ...state, refusingTasks };
    });
    const text = JSON.stringify(ports);
    if (text === this.#reported) return;
    this.#reported = text;
    this.#options.lane.send({ t: 'ports', ports });
  }
}

const keyOf = ({ published, protocol }: ServedPort): string => `${published}/${protocol}`;
