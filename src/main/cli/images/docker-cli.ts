/** Runs the Docker CLI, which brings BuildKit, Docker Desktop, contexts and logins with it. */
import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { addAbortListener, once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { codeOf, whyOf } from '../../../shared/kit/why.ts';
import { briefOf } from '../brief-terminal.ts';
import { CommandError } from '../command-error.ts';
import { field } from '../docker/docker-config.ts';
import { findEngine } from '../docker/engine.ts';
import type { Terminal } from '../terminal/terminal.ts';
import type { ImagePlatform } from './platforms.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** How much of the end of a command's output is kept for its error. */
const TAIL_LENGTH = 8192;

/** Enough for BuildKit's summary of a failed step: its last output, and the lines of the Dockerfile. */
const BRIEF_TAIL_LINES = 22;

function briefTail(tail: string): string {
  const lines = tail.split('\n').filter((line) => line.trim() !== '');
  return [
    ...lines.slice(-BRIEF_TAIL_LINES).map((line) => `    ${line}`),
    "No service was changed. Correct the error and deploy again; --verbose shows all of Docker's output",
  ].join('\n');
}

export type DockerOptions = {
  readonly terminal: Terminal;
  readonly isQuiet: boolean;
  /** By default the engine that the Docker CLI selects. */
  readonly socketPath?: string;
  readonly signal?: AbortSignal;
};

export type LocalImage = {
  readonly id: string;
  readonly platform: ImagePlatform;
  readonly diffIds: readonly string[];
  readonly repoDigests: readonly string[];
  readonly hasTag: boolean;
  /** In bytes. containerd's image store counts compressed layers. */
  readonly size: number;
  /** What containers inherit, as JSON. */
  readonly settings: string;
  /** 0 if the image does not say. */
  readonly createdMs?: number;
};

/** The Docker CLI is missing, or failed. The message is the cause alone. */
export class DockerError extends Error {}

export class NoDockerError extends DockerError {}

/** The failure of a command whose output was shown as progress. */
export class ProgressError extends DockerError {
  /** The end of the output. Undefined if Docker wrote directly to the terminal. */
  readonly tail: string | undefined;

  constructor(message: string, tail: string | undefined) {
    super(message);
    this.tail = tail;
  }
}

/** Names the action in the error of a Docker command. */
export async function explained<T>(action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof DockerError)) throw error;
    throw new CommandError(`cannot ${action}: ${error.message}`.split('\n'));
  }
}

const textAt = (json: unknown, name: string): string => {
  const value = field(json, name);
  return typeof value === 'string' ? value : '';
};

const textsAt = (json: unknown, name: string): readonly string[] => {
  const value = field(json, name);
  return Array.isArray(value) ? value.map(String) : [];
};

const onSocket = (socketPath: string): Environment => ({
  ...process.env,
  DOCKER_HOST: `unix://${socketPath}`,
  DOCKER_CONTEXT: undefined,
  DOCKER_TLS_VERIFY: undefined,
});

/** Tags an image, prints a line, and removes the tag when its input ends. */
const TEMPORARY_TAG = `trap '' PIPE
docker tag -- "$1" "$2" || exit
echo
read -r line
exec docker rmi --no-prune -- "$2" >/dev/null`;

export class DockerCli {
  readonly #options: DockerOptions;
  #environment: Promise<Environment> | undefined;

  constructor(options: DockerOptions) {
    this.#options = options;
  }

  /** What `docker ARGS` prints. `stop` ends it early. @throws DockerError */
  async output(args: readonly string[], stop?: AbortSignal): Promise<string> {
    return this.#read(args, await this.#engine(), text, stop);
  }

  /** A process in a session of its own removes the tag, so that it also does when this one is killed. @throws DockerError */
  async temporaryTag(id: string, name: string): Promise<AsyncDisposable> {
    const env = await this.#engine();
    const child = spawn('sh', ['-c', TEMPORARY_TAG, 'sh', id, name], { env, detached: true });
    const ended = Promise.all([failureOf(child, ['tag']), text(child.stderr)]);
    const remove = async (): Promise<void> => {
      child.stdin.destroy();
      const [failure, stderr] = await ended;
      if (failure !== undefined) throw new DockerError(stderr.trim() || failure);
    };
    await Promise.race([once(child.stdout, 'data'), ended.then(remove)]);
    return { [Symbol.asyncDispose]: remove };
  }

  /** Passes the output of `docker ARGS` to `consume`. @throws DockerError */
  async read<T>(args: readonly string[], consume: (stdout: Readable) => Promise<T>): Promise<T> {
    return this.#read(args, await this.#engine(), consume);
  }

  /** Runs `docker ARGS` and shows its output as progress. @throws DockerError */
  async show(
    args: readonly string[],
    { input = '', variables = {} }: { input?: string; variables?: Environment } = {},
  ): Promise<void> {
    const { terminal, isQuiet } = this.#options;
    // On a terminal, Docker draws its own progress.
    const output = terminal.live && !isQuiet ? 2 : 'pipe';
    const environment = { ...(await this.#engine()), ...variables };
    const child = this.#spawn(args, environment, ['pipe', output, output]);
    // A command that exits without reading its input reports why by itself.
    child.stdin?.on('error', () => undefined).end(input);
    let tail = '';
    for (const stream of [child.stdout, child.stderr]) {
      if (stream === null) continue;
      // Progress meters end their lines with a carriage return alone.
      createInterface({ input: stream, crlfDelay: Infinity }).on('line', (line) => {
        tail = `${tail}${line}\n`.slice(-TAIL_LENGTH);
        if (!isQuiet) terminal.err(`${line}\n`);
        // The title of a step, from BuildKit or the legacy builder.
        const step = /^(?:#\d+ (?=\[[^\]]*\d\])|(?=Step \d))(.*)/.exec(line)?.[1];
        if (step !== undefined) briefOf(terminal)?.status(`Building: ${step.slice(0, 200)}`);
      });
    }
    const failure = await failureOf(child, args);
    if (failure === undefined) return;
    const unseen = isQuiet ? tail : '';
    const shown = briefOf(terminal) === undefined ? unseen : briefTail(unseen);
    throw new ProgressError(`${failure}\n${shown}`.trimEnd(), output === 'pipe' ? tail : undefined);
  }

  /** Undefined if the engine has no such image. @throws DockerError */
  async inspect(image: string): Promise<LocalImage | undefined> {
    let json: unknown;
    try {
      json = JSON.parse(
        await this.output(['image', 'inspect', '--format={{json .}}', '--', image]),
      );
    } catch (error) {
      if (error instanceof DockerError && /no such image|image not known/i.test(error.message)) {
        return undefined;
      }
      throw error;
    }
    return {
      id: textAt(json, 'Id'),
      platform: {
        os: textAt(json, 'Os'),
        architecture: textAt(json, 'Architecture'),
        variant: textAt(json, 'Variant'),
      },
      diffIds: textsAt(field(json, 'RootFS'), 'Layers'),
      repoDigests: textsAt(json, 'RepoDigests'),
      hasTag: textsAt(json, 'RepoTags').some((name) => !name.includes('@')),
      size: Number(field(json, 'Size')) || 0,
      createdMs: Math.max(Date.parse(textAt(json, 'Created')) || 0, 0),
      settings: JSON.stringify(field(json, 'Config') ?? null),
    };
  }

  #engine(): Promise<Environment> {
    this.#environment ??= this.#findEngine();
    return this.#environment;
  }

  /** After `skein context docker` the Docker CLI talks to the cluster, which builds nothing. */
  async #findEngine(): Promise<Environment> {
    const { socketPath } = this.#options;
    if (socketPath !== undefined) return onSocket(socketPath);
    const server = await this.#read(['version', '--format={{json .Server}}'], process.env, text);
    if (!/"Name":\s*"Skein"/.test(server)) return process.env;
    const local = await findEngine(undefined);
    if (local.isThere) return onSocket(local.socketPath);
    throw new DockerError(`the Docker CLI points at a Skein cluster, and ${local.description}`);
  }

  async #read<T>(
    args: readonly string[],
    environment: Environment,
    consume: (stdout: Readable) => Promise<T>,
    stop?: AbortSignal,
  ): Promise<T> {
    const { signal } = this.#options;
    const child = spawn('docker', args, {
      env: environment,
      stdio: ['ignore', 'pipe', 'pipe'],
      ...(signal && { signal }),
    });
    using _ = stop && addAbortListener(stop, () => child.kill('SIGKILL'));
    const consumed = consume(child.stdout);
    // Nothing reads the rest of the output, so the command would never end.
    consumed.catch(() => child.kill());
    const [failure, stderr] = await Promise.all([failureOf(child, args), text(child.stderr)]);
    if (failure === undefined || (child.killed && stderr === '')) return consumed;
    throw new DockerError(stderr.trim() || failure);
  }

  #spawn(args: readonly string[], env: Environment, stdio: StdioOptions): ChildProcess {
    const { signal } = this.#options;
    return spawn('docker', args, { env, stdio, ...(signal && { signal }) });
  }
}

/** Undefined if the command succeeds. @throws DockerError if it cannot be started */
async function failureOf(
  child: ChildProcess,
  args: readonly string[],
): Promise<string | undefined> {
  try {
    await once(child, 'close');
  } catch (error) {
    if (!(error instanceof Error) || error.name === 'AbortError') throw error;
    if (codeOf(error) !== 'ENOENT') throw new DockerError(`cannot run docker: ${whyOf(error)}`);
    throw new NoDockerError(
      'the docker command is not installed on this machine; install Docker Engine or Docker Desktop',
    );
  }
  if (child.exitCode === 0) return undefined;
  const how =
    child.exitCode === null ? `signal ${child.signalCode}` : `exit code ${child.exitCode}`;
  return `"docker ${args[0]}" ended with ${how}`;
}
