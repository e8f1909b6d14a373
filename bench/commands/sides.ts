/** The compared tools. Each has a Docker Engine of its own, and runs shell scripts in a directory of its own. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { COMPOSE_PLUGIN, whyNoDockerPlugins } from '../../test/support/docker-plugins.ts';
import { DockerEngine, whyNoEngine } from '../../test/support/dockerd.ts';
import { Hosts } from '../../test/support/hosts.ts';
import { LabNetwork } from '../../test/support/lab-network.ts';
import { missingCommands, run, tryRun } from '../../test/support/run.ts';
import type { Undo } from '../../test/support/undo.ts';
import type { Tool } from '../support/binary.ts';

export function whyNoCommands(): string | undefined {
  const missing = missingCommands('restic', 'rsync', 'time');
  if (missing.length > 0) return `this machine lacks ${missing.join(', ')}`;
  return whyNoEngine() ?? whyNoDockerPlugins();
}

/** Shell text for Skein, and for its peer if that has an equivalent. A single text is for both. */
export type Script = string | readonly [skein: string, peer?: string];

export type Timed = {
  readonly seconds: number;
  /** The peak resident memory of the script's largest process. */
  readonly clientMib: number;
  readonly output: string;
};

/** `inside` runs a command in the project's service `worker`. */
const FUNCTIONS = {
  skein: 'inside() { skein exec "${STACK}_worker" -- "$@"; }',
  peer: `compose() { ${shellQuote(COMPOSE_PLUGIN)} "$@"; }
    inside() { docker exec "$STACK-worker-1" "$@"; }`,
};

export class Side {
  readonly name: string;
  readonly #tool: Tool;
  readonly #directory: string;
  /** The arguments of `env` with which a command reaches this side's engine and manager. */
  readonly #prefix: readonly string[];

  private constructor(tool: Tool, directory: string, prefix: readonly string[]) {
    this.name = tool.name;
    this.#tool = tool;
    this.#directory = directory;
    this.#prefix = prefix;
  }

  static async start(tool: Tool, undo: Undo): Promise<Side> {
    const directory = mkdtempSync(join(tmpdir(), 'skein-bench-commands-'));
    undo.add('remove the files', () => rmSync(directory, { recursive: true }));
    if (tool.skein !== undefined) {
      const { binary } = tool;
      const options = { undo, names: ['server'], images: false, ...(binary && { binary }) };
      return new Side(tool, directory, (await Hosts.start(options)).clientPrefix);
    }
    const { name, prefix } = new LabNetwork(undo).namespace();
    run('ip', '-n', name, 'route', 'del', 'default');
    const flags = ['--bip=172.31.255.1/24'];
    const { socketPath } = await DockerEngine.start({ directory, undo, prefix, flags });
    return new Side(tool, directory, [`DOCKER_HOST=unix://${socketPath}`, ...prefix]);
  }

  textOf(script: Script | undefined): string | undefined {
    return typeof script === 'string' ? script : script?.[this.#tool.skein === undefined ? 1 : 0];
  }

  write(stack: string, files: Readonly<Record<string, object>>): void {
    mkdirSync(this.#pathOf(stack), { recursive: true });
    for (const [name, content] of Object.entries(files))
      writeFileSync(join(this.#pathOf(stack), name), JSON.stringify(content));
  }

  /** Runs a script in the stack's directory; undefined if it has no text for this side. @throws Error if it fails */
  async run(stack: string, script: Script | undefined, round = 0): Promise<Timed | undefined> {
    const text = this.textOf(script);
    if (text === undefined) return undefined;
    const { skein } = this.#tool;
    const functions =
      skein === undefined
        ? FUNCTIONS.peer
        : `skein() { ${skein.map(shellQuote).join(' ')} "$@"; }\n${FUNCTIONS.skein}`;
    const usage = join(this.#directory, 'usage');
    const own = ['XDG_CONFIG_HOME', 'XDG_CACHE_HOME', 'DOCKER_CONFIG'].map(
      (name) => `${name}=${join(this.#directory, name.toLowerCase())}`,
    );
    const shell = ['bash', '-eo', 'pipefail', '-c', `exec </dev/null; ${functions}\n${text}`];
    const timed = ['time', '--format=%M', `--output=${usage}`];
    const startMs = performance.now();
    const { code, stdout, stderr } = await tryRun(
      'env',
      `--chdir=${this.#pathOf(stack)}`,
      `STACK=${stack}`,
      `ROUND=${round}`,
      ...own,
      ...this.#prefix,
      ...timed,
      ...shell,
    );
    const seconds = (performance.now() - startMs) / 1000;
    const output = stdout + stderr;
    if (code !== 0) throw new Error(`${this.name}: ${text}: exit code ${code}\n${output}`);
    return { seconds, clientMib: Number(readFileSync(usage, 'utf8')) / 1024, output };
  }

  #pathOf(stack: string): string {
    return join(this.#directory, 'projects', stack);
  }
}
