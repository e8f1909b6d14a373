/** Which Docker Engine of this machine is meant, and whether it is there. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { pingEngine } from '../../base/kit/ping-engine.ts';
import type { DetectedEngine } from '../../runtime/node/executor/choice.ts';
import { CommandError } from '../command-error.ts';
import { dockerFile, field, SKEIN_CONTEXT_DESCRIPTION } from './docker-config.ts';

/** How long an engine may take to say that it is there. */
const ANSWER_TIMEOUT_MS = 2000;
const USUAL_SOCKET = '/var/run/docker.sock';

type Environment = Readonly<Record<string, string | undefined>>;

/** `closed`: it is there, and this user may not open it. `skein`: a node's own Docker API answers. */
type Answer = 'there' | 'silent' | 'closed' | 'skein';

export type Engine = {
  readonly socketPath: string;
  readonly isThere: boolean;
  /** In words, with the socket. */
  readonly description: string;
};

/** The path of `unix:///path` or a bare path; undefined for an engine elsewhere. */
export function pathOf(address: string): string | undefined {
  if (address.startsWith('unix://')) return address.slice('unix://'.length);
  return address.startsWith('/') ? address : undefined;
}

/** The host of the context that `docker context use` has chosen. */
function hostOfContext(environment: Environment): string | undefined {
  const read = (...path: string[]): unknown => dockerFile(environment, ...path);
  try {
    const name = environment['DOCKER_CONTEXT'] ?? field(read('config.json'), 'currentContext');
    if (typeof name !== 'string' || name === '' || name === 'default') return undefined;
    const id = createHash('sha256').update(name).digest('hex');
    const meta = read('contexts', 'meta', id, 'meta.json');
    if (field(field(meta, 'Metadata'), 'Description') === SKEIN_CONTEXT_DESCRIPTION)
      return undefined;
    const host = field(field(field(meta, 'Endpoints'), 'docker'), 'Host');
    return typeof host === 'string' ? host : undefined;
  } catch {
    return undefined; // without Docker's own files there is no context
  }
}

/** Where the engine of this user may listen, the likeliest first. */
export function engineSockets(environment: Environment): readonly string[] {
  const host = pathOf(environment['DOCKER_HOST'] ?? '');
  if (host !== undefined) return [host];
  const context = pathOf(hostOfContext(environment) ?? '');
  const runtime = environment['XDG_RUNTIME_DIR'];
  const home = environment['HOME'] ?? homedir();
  const sockets = [
    ...(context === undefined ? [] : [context]),
    USUAL_SOCKET,
    ...(runtime === undefined ? [] : [join(runtime, 'docker.sock')]),
    join(home, '.docker', 'desktop', 'docker.sock'),
  ];
  return [...new Set(sockets)];
}

async function ask(socketPath: string): Promise<Answer> {
  const failure = await pingEngine(socketPath, ANSWER_TIMEOUT_MS);
  if (failure === undefined) return 'there';
  if (failure.code === 'SKEIN') return 'skein';
  return failure.code === 'EACCES' ? 'closed' : 'silent';
}

const DEFAULT_SKEIN_SOCKET = /\/(?:skein[^/]*|control)-docker\.sock$/;

/**
 * Drops a DOCKER_HOST that points the Docker CLI at Skein, as far as its path shows: the node may not be running.
 *
 * @param own the socket on which this process is about to serve Docker's API
 */
export function withoutSkeinHost(environment: Environment, own?: string): Environment {
  const host = pathOf(environment['DOCKER_HOST'] ?? '');
  const isSkein = host !== undefined && (resolve(host) === own || DEFAULT_SKEIN_SOCKET.test(host));
  return isSkein ? { ...environment, DOCKER_HOST: undefined } : environment;
}

/**
 * The engine at `address`, as --engine-addr has it; without one that of the environment.
 * @throws CommandError for an address that is no socket
 */
export async function findEngine(
  address: string | undefined,
  inherited: Environment = process.env,
): Promise<Engine> {
  const environment = withoutSkeinHost(inherited);
  const given = address === undefined ? undefined : pathOf(address);
  if (address !== undefined && given === undefined) {
    throw new CommandError(`--engine-addr ${address}: only unix:///path is supported`);
  }
  const sockets = given === undefined ? engineSockets(environment) : [given];
  const answers = await Promise.all(sockets.map(ask));
  const host = environment['DOCKER_HOST'] ?? '';
  if (given === undefined && pathOf(host) !== undefined && answers[0] === 'skein') {
    return findEngine(undefined, { ...environment, DOCKER_HOST: undefined });
  }
  const first = Math.max(
    0,
    answers.includes('there') ? answers.indexOf('there') : answers.indexOf('closed'),
  );
  const socketPath = sockets[first] ?? USUAL_SOCKET;
  const passedOver =
    given === undefined && host !== '' && pathOf(host) === undefined
      ? `; DOCKER_HOST=${host} is ignored because tasks can only run on a local engine`
      : '';
  const texts: Readonly<Record<Answer, string>> = {
    there: `Docker Engine is reachable at ${socketPath}`,
    closed: `permission denied on the Docker Engine socket ${socketPath}`,
    silent: `no Docker Engine is reachable at ${socketPath}`,
    skein: `${socketPath} belongs to Skein, not to a Docker Engine`,
  };
  const answer = answers[first] ?? 'silent';
  return { socketPath, isThere: answer === 'there', description: `${texts[answer]}${passedOver}` };
}

/** Both exist if systemd runs and starts Docker at boot. */
const ENABLED_SERVICE = [
  '/run/systemd/system',
  '/etc/systemd/system/multi-user.target.wants/docker.service',
];

/**
 * As `findEngine`, and whether an engine that does not respond is worth waiting for: it was named with
 * --engine-addr, its socket exists, or systemd is set up to start it.
 */
export async function detectEngine(
  address: string | undefined,
  environment: Environment = process.env,
): Promise<DetectedEngine> {
  const found = await findEngine(address, environment);
  const host = address === undefined ? pathOf(environment['DOCKER_HOST'] ?? '') : undefined;
  if (host !== undefined && host !== found.socketPath) {
    // It names a socket of Skein's.
    return detectEngine(undefined, { ...environment, DOCKER_HOST: undefined });
  }
  const isNamed = address !== undefined || host !== undefined;
  if (found.isThere || address !== undefined) return { ...found, isNamed, isInstalled: true };
  const present = engineSockets(environment).find((path) => existsSync(path));
  if (present === undefined) {
    const isInstalled =
      process.getuid?.() === 0 && ENABLED_SERVICE.every((path) => existsSync(path));
    return { ...found, isNamed, isInstalled };
  }
  // Waiting does not help a user who may not open the socket.
  const isInstalled = !['closed', 'skein'].includes(await ask(present));
  const engine = present === found.socketPath ? found : await findEngine(present, environment);
  return { ...engine, isNamed, isInstalled };
}
