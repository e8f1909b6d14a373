/** Takes an application through a deploy, a crash, a second deploy and its end on one platform, and observes it after each. */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { WAIT_MS } from '../../support/hosts.ts';
import { until } from '../../support/until.ts';
import { type App, isServer, type Service } from './app.ts';
import { type Container, type ContainerEvent, isRunning, runIn } from './engines.ts';
import { editProject, writeProject } from './files.ts';
import {
  ENTRIES,
  type Kind,
  type Observation,
  OTHER_ADDRESS,
  type Phase,
  PHASES,
} from './observation.ts';
import { type Platform, VISITOR } from './platforms.ts';
import { BUSY_SCRIPT, crashScript, parseReport, readScript, writeScript } from './probes.ts';

export type Run = {
  readonly observations: readonly Observation[];
  readonly outputs: readonly { readonly phase: Phase; readonly text: string }[];
  /** The first deploy failed, and created nothing. */
  readonly isRefused: boolean;
  /** Why the run ended early. */
  readonly error?: string;
};

const AWAITED_EVENTS = {
  service_started: 'start',
  service_healthy: 'passed',
  service_completed_successfully: 'die',
} as const;

/** No generated service starts this often in one phase, unless it restarts without end. */
const ENDLESS_RUNS = 4;
const POLL_MS = 250;
const VISITS = 10;

class Scenario {
  readonly observations: Observation[] = [];
  readonly outputs: Run['outputs'][number][] = [];
  readonly #app: App;
  readonly #platform: Platform;
  #phase: Phase = PHASES[0];
  #eventsBefore = 0;
  #hostnames = new Map<string, string>();

  constructor(app: App, platform: Platform) {
    this.#app = app;
    this.#platform = platform;
  }

  #note(service: string, kind: Kind, value: string | number, subject = ''): void {
    this.observations.push({ phase: this.#phase, service, kind, subject, value: String(value) });
  }

  #begin(phase: Phase): void {
    this.#phase = phase;
    this.#eventsBefore = this.#platform.engines.events(this.#app.name).length;
  }

  /** In this phase. */
  #events(service: string, action: ContainerEvent['action']): readonly ContainerEvent[] {
    return this.#platform.engines
      .events(this.#app.name)
      .slice(this.#eventsBefore)
      .filter((event) => event.container.service === service && event.action === action);
  }

  /** Returns whether the application can be observed. */
  async deploy(phase: Phase): Promise<boolean> {
    this.#begin(phase);
    const { name, services, crash, edit } = this.#app;
    const running = new Set(this.#platform.engines.running(name).map(({ service }) => service));
    // `up --detach` does not wait for a service, but a deploy has to report one that fails or stays down.
    const mayFail = services.filter(
      (each) =>
        (each.exitCode ?? 0) !== 0 ||
        (phase === 'second deploy' && each.name === crash.service && !running.has(each.name)),
    );
    // The containers have appended to a writable file, so its edit replaces what they wrote.
    const confirms =
      phase === 'second deploy' &&
      edit.kind === 'file' &&
      services.some(({ mounts }) =>
        mounts.some((each) => each.kind === 'file' && !each.isReadOnly),
      );
    const { code, stdout, stderr } = await this.#platform.deploy(name, confirms);
    this.outputs.push({ phase, text: stderr + stdout });
    const error = /^Error: .*/m.exec(stderr)?.[0] ?? '';
    const isDone = code === 0 || mayFail.some((each) => error.includes(` ${name}_${each.name}`));
    this.#note(name, 'deploy', isDone ? 'done' : 'failed');
    return isDone;
  }

  async crash(): Promise<void> {
    this.#begin('crash');
    const { service, exitCode } = this.#app.crash;
    const victims = this.#platform.engines
      .running(this.#app.name)
      .filter((container) => container.service === service);
    await Promise.all(victims.map((container) => runIn(container, crashScript(exitCode))));
    await until(
      `${service} exits`,
      WAIT_MS,
      () => this.#events(service, 'die').length >= victims.length,
    );
  }

  /** Stops or removes the application while the services that depend on others are slow to stop. */
  async end(): Promise<void> {
    const { name, services, ending } = this.#app;
    const { engines, stop, down } = this.#platform;
    this.#begin(ending);
    const containers = engines.running(name);
    const busy = containers.filter(({ service }) => this.#needsOf(service).length > 0);
    await Promise.all(busy.map((container) => runIn(container, BUSY_SCRIPT)));
    const names = services.map((service) => service.name);
    const { code, stdout, stderr } = await (ending === 'stop' ? stop(name, names) : down(name));
    this.outputs.push({ phase: ending, text: stderr + stdout });
    this.#note(name, 'deploy', code === 0 ? 'done' : 'failed');
    if (code !== 0) return;
    const left = await Promise.all(containers.map(isRunning));
    this.#note(name, 'running', left.filter(Boolean).length);
    await until(`${name} ends`, WAIT_MS, () => engines.running(name).length === 0);
    const ends = (service: string) => this.#events(service, 'die').map(({ timeNano }) => timeNano);
    for (const service of names) {
      for (const other of this.#needsOf(service)) {
        const isFirst = Math.max(...ends(service)) < Math.min(...ends(other));
        this.#note(service, 'order', isFirst ? 'ended first' : 'ended later', other);
      }
    }
  }

  /** Also through other services. */
  #needsOf(service: string): readonly string[] {
    const { dependsOn = {} } = this.#app.services.find(({ name }) => name === service) ?? {};
    return [...new Set(Object.keys(dependsOn).flatMap((name) => [name, ...this.#needsOf(name)]))];
  }

  /** The running containers, once the platform has nothing left to do and the engines' events agree with it. */
  async #settle(): Promise<readonly Container[]> {
    const { name, services } = this.#app;
    const oneShots = new Set(services.filter((each) => !isServer(each)).map((each) => each.name));
    const endless = (): Service | undefined =>
      services.find(
        (each) => this.#events(each.name, 'start').length >= ENDLESS_RUNS * each.replicas,
      );
    const containers = await until(
      `${name} settles after the ${this.#phase}`,
      WAIT_MS,
      async () => {
        const ids = await this.#platform.settled(name);
        const running = this.#platform.engines.running(name);
        const isSettled =
          ids?.length === running.length &&
          running.every(({ id, service }) => ids.includes(id) && !oneShots.has(service));
        if (isSettled || endless() !== undefined) return running;
        return sleep(POLL_MS, undefined);
      },
    );
    const service = endless();
    if (service !== undefined) throw new Error(`${service.name} restarts without end`);
    return containers;
  }

  async observe(): Promise<void> {
    const app = this.#app;
    const running = Map.groupBy(await this.#settle(), ({ service }) => service);
    const inEach = async (script: (service: Service, replica: number) => string) => {
      const reports = app.services.flatMap((service) =>
        (running.get(service.name) ?? []).map(async (container, replica) =>
          parseReport(await runIn(container, script(service, replica)), this.#phase, service.name),
        ),
      );
      return (await Promise.all(reports)).flat();
    };
    const reported = [
      ...(await inEach((service, replica) => writeScript(app, service, this.#phase, replica))),
      ...(await inEach((service) =>
        readScript(app, service, this.#phase, new Set(running.keys())),
      )),
    ];
    this.observations.push(...reported.filter(({ kind }) => kind !== 'hostname'));
    for (const service of app.services) {
      const containers = running.get(service.name) ?? [];
      this.#note(service.name, 'running', containers.length);
      this.#note(service.name, 'runs', this.#events(service.name, 'start').length);
      if (this.#phase === 'first deploy') this.#observeOrder(service);
      if (containers.length === 0) continue;
      this.#observeHostnames(service, reported);
      await this.#observeAddress(service, containers);
    }
  }

  #observeOrder({ name, dependsOn }: Service): void {
    const first = (service: string, action: ContainerEvent['action']): number =>
      Math.min(...this.#events(service, action).map(({ timeNano }) => timeNano));
    for (const [other, condition] of Object.entries(dependsOn)) {
      const hasWaited = first(other, AWAITED_EVENTS[condition]) < first(name, 'start');
      this.#note(name, 'order', hasWaited ? 'waited' : 'did not wait', `${other} ${condition}`);
    }
  }

  /** A default host name is arbitrary, but replicas have different ones, and a crash keeps them. */
  #observeHostnames({ name, hostname }: Service, reported: readonly Observation[]): void {
    const names = reported
      .filter(({ kind, service }) => kind === 'hostname' && service === name)
      .map(({ value }) => value);
    const text = names.toSorted().join();
    this.#note(name, 'hostname', hostname === undefined ? `${new Set(names).size} distinct` : text);
    if (this.#phase === 'crash')
      this.#note(name, 'hostname', this.#hostnames.get(name) === text ? 'yes' : 'no', 'is kept');
    this.#hostnames.set(name, text);
  }

  async #observeAddress(service: Service, containers: readonly Container[]): Promise<void> {
    const { hosts, visit } = this.#platform;
    if (service.published === undefined) return;
    const seenAt = async ({ address }: Container['host']): Promise<string> => {
      for (let visits = 0; visits < VISITS; visits += 1) {
        const seen = await visit(`http://${address}:${service.published}/cgi-bin/visitor`);
        if (seen !== '') return seen === VISITOR ? seen : OTHER_ADDRESS;
        await sleep(2 * POLL_MS);
      }
      return 'no answer';
    };
    const local = hosts.filter((host) => containers.some((each) => each.host === host));
    const remote = hosts.filter((host) => !local.includes(host));
    // The only host of Compose stands for both kinds of node.
    for (const [subject, entries] of [
      [ENTRIES.local, local],
      [ENTRIES.remote, remote.length === 0 ? local : remote],
    ] as const) {
      for (const seen of new Set(await Promise.all(entries.map(seenAt))))
        this.#note(service.name, 'address', seen, subject);
    }
  }
}

export async function runScenario(app: App, platform: Platform): Promise<Run> {
  const scenario = new Scenario(app, platform);
  const { observations, outputs } = scenario;
  const directory = platform.directoryOf(app.name);
  writeProject(app, directory);
  try {
    if (!(await scenario.deploy('first deploy')))
      return { observations, outputs, isRefused: !(await platform.exists(app.name)) };
    await scenario.observe();
    await scenario.crash();
    await scenario.observe();
    editProject(app, directory);
    if (await scenario.deploy('second deploy')) {
      await scenario.observe();
      await scenario.end();
    }
    return { observations, outputs, isRefused: false };
  } catch (cause) {
    const error = `${String(cause)}\n${await platform.describe(app.name)}`;
    return { observations, outputs, isRefused: false, error };
  } finally {
    await platform.remove(app.name);
    platform.engines.forget(app.name);
    rmSync(directory, { recursive: true });
  }
}
