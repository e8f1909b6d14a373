/** Deploys a project under Docker Compose and then on Skein, and records what the engine shows. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { removeStack } from '../../../src/shared/client/deploy/remove.ts';
import { NETWORK_LABEL } from '../../../src/shared/host/docker/network-settings.ts';
import { TASK_ID_LABEL } from '../../../src/shared/model/names.ts';
import { addressesOf, portOptionsOf } from '../../../src/shared/model/networks/port-options.ts';
import { taskCause } from '../../../src/shared/model/tasks/task-cause.ts';
import { Code, unless } from '../../../src/shared/rpc/errors.ts';
import { ofStack } from '../../../src/shared/stack/labels.ts';
import type { Network, Service } from '../../../src/shared/wire/gen/objects.ts';
import { PortConfigPublishMode, TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Finished } from '../../support/run.ts';
import { until } from '../../support/until.ts';
import { externalNames, HOME, type Model, namesOf, whyUnsafe } from './model.ts';
import type { Inspection, Recording, Served } from './recording.ts';
import type { Sandbox } from './sandbox.ts';
import { addStandIns, overrideOf } from './stand-ins.ts';

const WAIT_MS = 150_000;
/** A task that has no node for this long will get none. */
const PLACEMENT_MS = 60_000;
const PREDEFINED: ReadonlySet<string> = new Set(['bridge', 'host', 'none']);
const OVERRIDE = 'stand-ins.yaml';

/** The files that Compose reads by default. */
const filesIn = (directory: string): readonly string[] =>
  ['', '.override'].flatMap(
    (part) =>
      ['compose', 'docker-compose']
        .flatMap((name) => [`${name}${part}.yaml`, `${name}${part}.yml`])
        .find((name) => existsSync(join(directory, name))) ?? [],
  );

function servedOf({ spec }: Service, networks: readonly Network[]): Served {
  const ports = (spec.endpoint?.ports ?? [])
    .filter(({ publishMode }) => publishMode === PortConfigPublishMode.INGRESS)
    .flatMap((port) => {
      const addresses = addressesOf(portOptionsOf(spec.annotations.labels, port));
      const rest = `${port.publishedPort || ''}:${port.targetPort}/${['tcp', 'udp', 'sctp'][port.protocol]}`;
      return (addresses.length > 0 ? addresses : ['']).map((address) => `${address}:${rest}`);
    });
  const nameOf = (target: string): string =>
    networks.find(({ id }) => id === target)?.spec.annotations.name ?? target;
  const joined = spec.task.networks.map(
    ({ target, aliases }) => [`skein-${target}`, { name: nameOf(target), aliases }] as const,
  );
  return { ports, networks: Object.fromEntries(joined) };
}

export class Recorder {
  readonly #sandbox: Sandbox;
  readonly #stack: string;
  readonly #directory: string;
  readonly #files: string[] = [];

  /** @param stack a name that the sandbox has not had */
  constructor(sandbox: Sandbox, stack: string) {
    this.#sandbox = sandbox;
    this.#stack = stack;
    this.#directory = join(HOME, stack);
  }

  async record(source: string): Promise<Recording> {
    this.#files.push(...filesIn(source));
    await this.#sandbox.copy(source, this.#directory);
    try {
      const { code, stdout, stderr } = await this.#compose('config', '--format=json');
      if (code !== 0) return { kind: 'fails under Compose', output: stderr };
      const model: Model = JSON.parse(stdout);
      using _ = await this.#sandbox.admit(model);
      return (await this.#prepare(model)) ?? (await this.#deploy(model));
    } finally {
      await this.#sandbox.sh('rm -rf "$1"', this.#directory);
    }
  }

  /** Undefined if the project can be deployed. */
  async #prepare(model: Model): Promise<Recording | undefined> {
    const danger = whyUnsafe(model);
    if (danger !== undefined) return { kind: 'unsafe', output: danger };
    try {
      await addStandIns(this.#sandbox, model);
    } catch (error) {
      return { kind: 'no stand-in', output: String(error) };
    }
    const path = join(this.#directory, OVERRIDE);
    await this.#sandbox.sh('rm -f "$1"; printf %s "$2" > "$1"', path, overrideOf(model));
    this.#files.push(OVERRIDE);
    return undefined;
  }

  async #deploy(model: Model): Promise<Recording> {
    const compose = await this.#underCompose(model, { starts: false });
    if (typeof compose === 'string') return { kind: 'fails under Compose', output: compose };
    const recording = await this.#onSkein(model, compose);
    await this.#clearCluster(model);
    await this.#clearEngine(model);
    if (recording.kind === 'deployed' && recording.errors.length === 0) return recording;
    const started = await this.#underCompose(model, { starts: true });
    return typeof started === 'string'
      ? { kind: 'fails under Compose', output: started }
      : recording;
  }

  #compose(...args: readonly string[]): Promise<Finished> {
    const files = this.#files.map((file) => `--file=${file}`);
    const flags = ['--progress=quiet', `--project-name=${this.#stack}`, ...files];
    return this.#sandbox.try(this.#directory, 'docker-compose', ...flags, ...args);
  }

  /** A string is the reason of a failure. */
  async #underCompose(
    model: Model,
    { starts }: { readonly starts: boolean },
  ): Promise<Inspection | string> {
    const { docker } = this.#sandbox;
    try {
      for (const Name of externalNames(model.networks)) await docker.createNetwork({ Name });
      for (const Name of externalNames(model.volumes)) await docker.createVolume({ Name });
      const { code, stderr } = await this.#compose('create', '--pull=never', '--no-build');
      if (code !== 0) return stderr;
      const inspection = await this.#inspect();
      // Compose has created them in the order of their dependencies.
      for (const { Id } of starts ? inspection.containers : [])
        await docker.getContainer(Id).start();
      return inspection;
    } catch (error) {
      if (error instanceof Error && 'statusCode' in error) return error.message;
      throw error;
    } finally {
      await this.#clearEngine(model);
    }
  }

  async #onSkein(model: Model, compose: Inspection): Promise<Recording> {
    const {
      docker,
      swarm: { control },
    } = this.#sandbox;
    const stack = this.#stack;
    for (const name of externalNames(model.networks))
      await control.CreateNetwork({
        spec: { annotations: { name }, driverConfig: { name: 'overlay' } },
      });
    for (const Name of externalNames(model.volumes)) await docker.createVolume({ Name });
    const flags = [
      '--socket=ssh://root@sandbox/run/skein.sock',
      '--detach',
      '--resolve-image=never',
      ...this.#files.map((file) => `--compose-file=${file}`),
    ];
    const command = ['env', `COMPOSE_PROJECT_NAME=${stack}`, 'skein', 'stack', 'deploy', ...flags];
    const { code, stdout, stderr } = await this.#sandbox.try(this.#directory, ...command);
    const output = stderr + stdout;
    if (code !== 0 && (await this.#services()).length === 0)
      return { kind: 'refused by Skein', output };
    const errors = code === 0 ? await this.#settle(compose.containers.length) : [stderr];
    const services = await this.#services();
    const { networks } = await control.ListNetworks({});
    const served = Object.fromEntries(
      services.map((service) => [service.spec.annotations.name, servedOf(service, networks)]),
    );
    // The containers of failing tasks come and go.
    const skein = await until('the containers are inspected', WAIT_MS, () => this.#inspect());
    return { kind: 'deployed', stack, model, compose, skein, served, output, errors };
  }

  /** Waits until each container has started or waits for a dependency. Returns the errors of tasks that get no further. */
  async #settle(count: number): Promise<readonly string[]> {
    const { swarm } = this.#sandbox;
    for (const startMs = Date.now(); ; await sleep(1000)) {
      const tasks = (await swarm.control.ListTasks({})).tasks.filter(({ serviceAnnotations }) =>
        serviceAnnotations.name.startsWith(`${this.#stack}_`),
      );
      const containers = await this.#containers();
      const open = tasks.filter(({ id, status }) => {
        const container = containers.find(({ Labels }) => Labels[TASK_ID_LABEL] === id);
        if (
          container === undefined ||
          status.state < TaskState.READY ||
          status.state > TaskState.COMPLETE
        )
          return true;
        return container.State === 'created' && taskCause(status) !== 'dependency-pending';
      });
      if (open.length === 0 && tasks.length >= count) return [];
      const waitedMs = Date.now() - startMs;
      const hasFailed = open.some(({ status }) =>
        status.state === TaskState.PENDING
          ? waitedMs > PLACEMENT_MS && taskCause(status) !== 'dependency-pending'
          : status.state > TaskState.COMPLETE,
      );
      if (hasFailed || waitedMs > WAIT_MS)
        return open.map(
          ({ serviceAnnotations, status }) =>
            `${serviceAnnotations.name}: ${status.err || status.message}`,
        );
    }
  }

  async #inspect(): Promise<Inspection> {
    const { docker } = this.#sandbox;
    const listed = await this.#containers();
    return {
      containers: await Promise.all(
        listed.toReversed().map(({ Id }) => docker.getContainer(Id).inspect()),
      ),
      networks: await docker.listNetworks(),
      volumes: (await docker.listVolumes()).Volumes,
    };
  }

  async #services(): Promise<readonly Service[]> {
    return ofStack(this.#stack, (await this.#sandbox.swarm.control.ListServices({})).services);
  }

  async #containers(): Promise<readonly Docker.ContainerInfo[]> {
    return (await this.#sandbox.docker.listContainers({ all: true })).filter(
      ({ Labels }) =>
        (Labels['com.docker.stack.namespace'] ?? Labels['com.docker.compose.project']) ===
        this.#stack,
    );
  }

  async #clearCluster(model: Model): Promise<void> {
    const { docker, swarm } = this.#sandbox;
    const { control, volumes } = swarm.client;
    const networks = (await control.ListNetworks({})).networks.filter(({ spec }) =>
      namesOf(model.networks).includes(spec.annotations.name),
    );
    if ((await this.#services()).length > 0) await removeStack(swarm.client, this.#stack);
    await until('the networks and volumes are removed', WAIT_MS, async () => {
      for (const { id } of networks) {
        await unless(Code.NOT_FOUND, control.RemoveNetwork({ networkId: id }));
        await docker.pruneNetworks({ filters: { label: [`${NETWORK_LABEL}=${id}`] } });
      }
      // No other project can use a volume that is named after this stack.
      const shared = namesOf(model.volumes).filter((name) => !name.startsWith(`${this.#stack}_`));
      for (const { id, name } of (await volumes.ListNamedVolumes({})).volumes)
        if (shared.includes(name)) await volumes.Remove({ id, name });
      return true;
    });
  }

  async #clearEngine(model: Model): Promise<void> {
    const { docker } = this.#sandbox;
    await until('the project has left the engine', WAIT_MS, async () => {
      for (const { Id } of await this.#containers())
        await docker.getContainer(Id).remove({ force: true, v: true });
      for (const { Name } of (await docker.listVolumes()).Volumes)
        if (namesOf(model.volumes).includes(Name)) await docker.getVolume(Name).remove();
      for (const { Id, Name } of await docker.listNetworks())
        if (namesOf(model.networks).includes(Name) && !PREDEFINED.has(Name))
          await docker.getNetwork(Id).remove();
      return true;
    });
  }
}
