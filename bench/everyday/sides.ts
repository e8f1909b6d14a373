/** The tools that are compared. Each has a server of its own, and they share one laptop. */
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { installDockerPlugins, whyNoDockerPlugins } from '../../test/support/docker-plugins.ts';
import { LabNetwork } from '../../test/support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../../test/support/laptop.ts';
import { whyNoLatency } from '../../test/support/latency.ts';
import type { SshHost } from '../../test/support/ssh-hosts.ts';
import type { Undo } from '../../test/support/undo.ts';
import type { Tool } from '../support/binary.ts';
import { COMPOSE_IMAGE, forCompose, forSkein, projectFiles, type Shape } from './project.ts';

const IMAGES = ['node', 'postgres'];

/** Where the deploy command runs: on the server itself (`local`), or on the laptop (`far`). */
export type Place = 'local' | 'far';

export const whyNoSides = (): string | undefined =>
  whyNoLaptop() ?? whyNoLatency() ?? whyNoDockerPlugins();

/**
 * The image is built separately, because Compose refuses `--build` with conda-forge's buildx, which
 * reports no version.
 */
const COMPOSE_UP = `docker build -t ${COMPOSE_IMAGE} .; docker compose up --no-build --wait`;

export class Side {
  readonly name: string;
  readonly address: string;
  readonly #skein: Tool['skein'];
  readonly #hosts: Readonly<Record<Place, SshHost>>;
  #edits = 0;

  constructor({ name, skein }: Tool, server: SshHost, laptop: SshHost) {
    this.name = name;
    this.address = server.address;
    this.#skein = skein;
    this.#hosts = { local: server, far: laptop };
  }

  /**
   * The response of the most recently edited code. It includes the side's name, so that sides
   * cannot share a cached build.
   */
  get version(): string {
    return `${this.name}-${this.#edits}`;
  }

  async install(): Promise<void> {
    if (this.#skein === undefined) return;
    const script = `#!/bin/sh\nexec ${this.#skein.map(shellQuote).join(' ')} "$@"\n`;
    for (const host of Object.values(this.#hosts))
      await host.write(`sides/${this.name}/skein`, script, '755');
    await this.#run('far', `./skein cluster init ${SETUP.join(' ')} ssh://root@${this.address}`);
  }

  /** Writes the project's files, with one changed line. */
  async edit(place: Place, shape: Shape): Promise<void> {
    this.#edits += 1;
    const compose = this.#skein === undefined ? forCompose(shape) : forSkein(shape);
    for (const [path, text] of Object.entries(projectFiles(compose, this.version)))
      await this.#hosts[place].write(`sides/${this.name}/shop/${path}`, text);
  }

  /** Builds and deploys, and returns the output. @throws Error if that fails */
  deploy(place: Place): Promise<string> {
    return this.#inProject(place, 'deploy', COMPOSE_UP);
  }

  /** Removes the stack and its data. The build cache stays. */
  remove(place: Place): Promise<string> {
    return this.#inProject(place, 'stack rm --volumes --yes shop', 'docker compose down --volumes');
  }

  #inProject(place: Place, skein: string, compose: string): Promise<string> {
    const engine = place === 'far' ? `export DOCKER_HOST=ssh://root@${this.address}` : '';
    const script = this.#skein === undefined ? `${engine}\n${compose}` : `../skein ${skein}`;
    return this.#run(place, `cd shop\n${script}`);
  }

  /** Runs a script in this side's directory, with its own configuration and cache directories. */
  #run(place: Place, script: string): Promise<string> {
    const own = 'cd "sides/$1"; export XDG_CONFIG_HOME="$PWD/config" XDG_CACHE_HOME="$PWD/cache"';
    return this.#hosts[place].sh(`exec 2>&1 </dev/null; ${own}\n${script}`, this.name);
  }
}

export async function startSides(
  undo: Undo,
  tools: readonly Tool[],
  roundTripMs: number,
): Promise<Side[]> {
  const lab = await bootLaptop(undo, new LabNetwork(undo), { stack: 'shop', images: IMAGES });
  const { laptop } = lab;
  await installDockerPlugins(laptop);
  const sides = await Promise.all(
    tools.map(async (tool) => {
      const server = await lab.addServer(tool.name, ...IMAGES, ...(tool.skein ? [] : ['nginx']));
      await installDockerPlugins(server);
      const side = new Side(tool, server, laptop);
      await side.install();
      return side;
    }),
  );
  laptop.namespace.delay({ roundTripMs });
  return sides;
}
