/** The stack `writers` on the cluster. The first step that needs it deploys it, and it stays until the run ends. */
import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Container } from '../checks/convergence.ts';
import { blindTo, type Event, harmsOf, type Reading } from '../checks/writers.ts';
import type { Cluster } from '../cluster.ts';
import type { Host } from '../lab/host.ts';
import { eventually } from '../remaining.ts';
import type { Scene, StepRun } from '../step.ts';
import {
  composeFileOf,
  FILES,
  IMAGE_WITH_VOLUME,
  PATHS,
  type Release,
  ROAMING_LABEL,
  STACK,
  type Writer,
  WRITERS,
} from './project.ts';

export type WriterContainer = Container & { readonly writer: Writer };

export const serviceOf = ({ name }: Pick<Writer, 'name'>): string => `${STACK}_${name}`;

const stacks = new WeakMap<Cluster, Writers>();

export class Writers {
  readonly #cluster: Cluster;
  /** The hosts that may run the service `roaming`. */
  readonly #roaming = new Set<Host>();
  #release: Release;

  /** The first release runs on the scene's host. Its update frees the services to run anywhere, and is checked like any other. */
  static async of({ step, cluster, host, peer }: Scene): Promise<Writers> {
    const known = stacks.get(cluster);
    if (known !== undefined) return known;
    const writers = new Writers(cluster, host);
    stacks.set(cluster, writers);
    await writers.#prepare();
    await writers.allowRoaming(step, host, true);
    await writers.#deploy(step, peer);
    cluster.lastChecks.push(async () => {
      const { code, stderr } = await cluster.host('h1').command('stack', 'rm', STACK);
      assert.equal(code, 0, stderr);
    });
    await writers.update(step, peer);
    await writers.allowRoaming(step, peer, true);
    return writers;
  }

  private constructor(cluster: Cluster, home: Host) {
    this.#cluster = cluster;
    this.#release = { version: 1, home: home.name, hasBackups: false };
  }

  get #directory(): string {
    return join(this.#cluster.options.work, STACK);
  }

  async #prepare(): Promise<void> {
    for (const [name, content] of Object.entries(FILES)) {
      const path = join(this.#directory, name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content);
    }
    copyFileSync(join(this.#cluster.options.work, '.env'), join(this.#directory, '.env'));
    await this.#cluster.host('h1').shell(`git init -q ${this.#directory}`);
    const commit = `id=$(docker create local/base true)
      docker commit --change 'VOLUME /data' $id ${IMAGE_WITH_VOLUME}; docker rm $id; sync -f /var/lib/docker`;
    await Promise.all(this.#cluster.hosts.map((host) => host.shell(commit)));
  }

  /** Without `--yes`: nothing in this project needs consent. */
  async #deploy(step: StepRun, host: Host): Promise<void> {
    const file = join(this.#directory, 'compose.yaml');
    writeFileSync(file, composeFileOf(this.#release));
    const socket = `--socket=${this.#cluster.managerFor(host).remoteSocket}`;
    await step.command(host, 'stack', 'deploy', socket, '--resolve-image=never', '-c', file, STACK);
  }

  async update(step: StepRun, host: Host): Promise<void> {
    const before = await this.write(step);
    this.#release = { ...this.#release, version: this.#release.version + 1 };
    await this.#deploy(step, host);
    await this.check(step, 'an update', before, { renews: () => true });
  }

  async addBackups(step: StepRun, host: Host): Promise<void> {
    this.#release = { ...this.#release, hasBackups: true };
    await this.#deploy(step, host);
  }

  async allowRoaming(step: StepRun, host: Host, isAllowed: boolean): Promise<void> {
    if (this.#roaming.has(host) === isAllowed) return;
    if (isAllowed) this.#roaming.add(host);
    else this.#roaming.delete(host);
    const label = `--label-add=${ROAMING_LABEL}=${isAllowed ? 'yes' : 'no'}`;
    await step.command(host, 'node', 'update', label, host.name);
  }

  /** Waits until each writer has its containers, and their programs have started. */
  containers(): Promise<WriterContainer[]> {
    return eventually('the writers run', async () => {
      const all = await this.#cluster.containers();
      const found = WRITERS.flatMap((writer) => {
        const own = all.filter(({ service }) => service === serviceOf(writer));
        assert.equal(own.length, writer.replicas ?? 1, `the containers of ${writer.name}`);
        return own.map((container) => ({ ...container, writer }));
      });
      await Promise.all(found.map((each) => this.#inside(each, `test -e .${PATHS.ready}`)));
      return found;
    });
  }

  /** Writes a new mark through one replica of each service, and into each container itself. Returns what they then have. */
  async write(step: StepRun, given?: readonly WriterContainer[]): Promise<Reading[]> {
    const containers = given ?? (await this.containers());
    const mark = this.#cluster.uniqueName('mark');
    const append = (path: string): string =>
      `echo ${mark} >>.${path}; sync .${path} .${dirname(path)}`;
    await Promise.all(
      containers.map((container) => {
        const { writer } = container;
        const isFirst = containers.find((each) => each.writer === writer) === container;
        const paths = isFirst ? [PATHS.own, statePathOf(writer)] : [PATHS.own];
        return this.#inside(container, paths.map(append).join('\n'));
      }),
    );
    const readings = await this.#read(containers);
    step.record('expected that replicas share their data', blindTo(mark, readings));
    return readings;
  }

  /** Records what the writers have lost, once the cluster has converged. */
  async check(
    step: StepRun,
    what: string,
    before: readonly Reading[],
    event: Event,
  ): Promise<void> {
    assert.ok(await this.#cluster.converges(`after ${what}`), 'the cluster converges');
    const after = await this.#read(await this.containers());
    step.record(`expected that the writers survive ${what}`, harmsOf(before, after, event));
  }

  #read(containers: readonly WriterContainer[]): Promise<Reading[]> {
    return Promise.all(
      containers.map(async (container) => {
        const { writer, host } = container;
        const script = [statePathOf(writer), PATHS.saved, PATHS.own]
          .map((path) => `[ ! -e .${path} ] || cat .${path}; echo %`)
          .join('\n');
        const [state = [], saved = [], own = []] = (await this.#inside(container, script))
          .split('%')
          .map((text) => text.match(/mark-\d+/g) ?? []);
        return { writer, host, state, saved, own };
      }),
    );
  }

  /** Runs a script in the container's root directory, which costs far less CPU time than `docker exec`. */
  async #inside({ host: name, id }: Container, script: string): Promise<string> {
    const host = this.#cluster.host(name);
    const { State } = await host.inspectContainer(id);
    return host.shell(`cd /proc/${State.Pid}/root\n${script}`);
  }
}

const statePathOf = ({ savesAtStop }: Writer): string =>
  savesAtStop ? PATHS.unsaved : PATHS.saved;
