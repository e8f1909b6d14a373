/** The flags that `skein manager` and `skein worker` share, and what they mean. */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { Flags } from '@oclif/core';
import { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import type { ExecutorRequest } from '../node/executor/choice.ts';
import { processStateDir } from '../node/executor/record.ts';
import type { HostPort } from '../node/manager-part.ts';
import type { MeshSettings } from '../node/node-mesh.ts';
import type { NodeOffer } from '../node/offer.ts';
import { CommandError, ExitCode } from './command-error.ts';
import { REFUSABLE, type Refusable } from '../../shared/model/host-refusals.ts';
import { hostnameProblem } from '../../shared/model/hostname.ts';
import { hostPullPolicy } from '../../shared/model/pull-policy.ts';
import { detectEngine } from './engine.ts';
import { flagMap, forFlag } from './flag-map.ts';
import { Places } from './places.ts';
import { offeredResourcesOf } from '../../shared/spec/syntax/container-settings.ts';
import { bytesOf, nanoCpusOf } from '../../shared/spec/syntax/quantities.ts';
import { whyOf } from '../../shared/kit/why.ts';

/** Docker Swarm's port. */
export const DEFAULT_PORT = 2377;
const MESH_PORT = 7947;

export const nodeFlags = {
  'state-dir': Flags.string({
    char: 'd',
    description: 'where the node keeps its identity, log and tasks',
    default: () => Promise.resolve(new Places().stateDir),
  }),
  hostname: Flags.string({ description: "the node's name; the machine's own by default" }),
  'join-addr': Flags.string({ description: 'host:port of a manager of the cluster to join' }),
  'join-token': Flags.string({
    description: 'the token that "skein cluster token" prints',
    env: 'SKEIN_JOIN_TOKEN',
  }),
  'join-token-file': Flags.string({
    description: 'a file with the token, which no list of processes shows then',
  }),
  availability: Flags.string({
    description: 'whether the node takes tasks',
    options: ['active', 'pause', 'drain'],
  }),
  executor: Flags.string({
    description:
      'where tasks run: docker, process, simulated, none, or auto (the executor of the first start: docker if an engine is found)',
    default: 'auto',
  }),
  'engine-addr': Flags.string({
    description:
      "the Docker Engine's socket, as unix:///var/run/docker.sock; without it that of DOCKER_HOST, of Docker's " +
      'current context, or of a usual place',
  }),
  'publish-addr': Flags.string({
    description:
      'addresses of this machine on which published ports are served, as 127.0.0.1,::1; all, or none',
    default: 'all',
  }),
  'listen-mesh': Flags.string({
    description: 'host:port where other nodes reach tasks of this one, for published ports',
    default: `0.0.0.0:${MESH_PORT}`,
  }),
  label: Flags.string({
    description: 'label of the engine, as disk=ssd, for constraints on engine.labels.disk',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
  }),
  'generic-node-resources': Flags.string({
    description: 'what tasks can ask for by kind, as gpu=2 or gpu=uuid-1,gpu=uuid-2',
  }),
  refuse: Flags.option({
    description: 'Tasks that this node never runs: privileged, devices, or privileged,devices',
    options: REFUSABLE,
    multiple: true,
    multipleNonGreedy: true,
    delimiter: ',',
  })(),
  cpus: Flags.string({ description: "processors to offer; the machine's by default" }),
  memory: Flags.string({ description: "memory to offer, as 4g; the machine's by default" }),
  'task-threads': Flags.integer({ description: 'controller threads', default: 1, min: 1, max: 64 }),
  'log-level': Flags.string({
    char: 'l',
    description: 'what is logged on stderr',
    options: ['debug', 'info', 'warn', 'error'],
    default: 'info',
  }),
};

/** The join token of the flags, the file or the environment. @throws CommandError that names the file */
export function joinTokenOf(flags: {
  readonly 'join-token'?: string | undefined;
  readonly 'join-token-file'?: string | undefined;
}): string | undefined {
  const path = flags['join-token-file'];
  if (path === undefined) return flags['join-token'];
  let token: string;
  try {
    token = readFileSync(path, 'utf8').trim();
  } catch (error) {
    const why = whyOf(error);
    throw new CommandError(`--join-token-file ${path} can't be read: ${why}`);
  }
  if (token === '') throw new CommandError(`--join-token-file ${path} holds no token`);
  return token;
}

/**
 * The name from --hostname, or '' for the host's own. A node that has already joined may keep an invalid one.
 *
 * @throws CommandError for a new node with an invalid name
 */
export async function hostnameOf(flags: {
  readonly hostname?: string | undefined;
  readonly 'state-dir': string;
}): Promise<string> {
  const { hostname = '' } = flags;
  const problem = hostnameProblem(hostname);
  if (problem === undefined) return hostname;
  const { hasIdentity } = await import('../node/identity-files.ts');
  if (await hasIdentity(flags['state-dir'])) return hostname;
  throw new CommandError(problem, ExitCode.USAGE);
}

/** What the flags say that the node offers. @throws CommandError that names the flag */
export function offerOf(flags: {
  readonly label: readonly string[];
  readonly 'generic-node-resources'?: string | undefined;
  readonly cpus?: string | undefined;
  readonly memory?: string | undefined;
  readonly refuse?: readonly Refusable[] | undefined;
}): NodeOffer {
  const { cpus, memory, 'generic-node-resources': generic } = flags;
  return {
    labels: flagMap('label', flags.label),
    refused: [...new Set(flags.refuse)],
    generic:
      generic === undefined
        ? []
        : forFlag('generic-node-resources', () => offeredResourcesOf(generic)),
    nanoCpus: cpus === undefined ? undefined : forFlag('cpus', () => nanoCpusOf(cpus)),
    memoryBytes: memory === undefined ? undefined : forFlag('memory', () => bytesOf(memory)),
  };
}

const AVAILABILITY = new Map([
  ['active', NodeSpecAvailability.ACTIVE],
  ['pause', NodeSpecAvailability.PAUSE],
  ['drain', NodeSpecAvailability.DRAIN],
]);

export function availabilityOf(text: string | undefined): NodeSpecAvailability {
  return AVAILABILITY.get(text ?? 'active') ?? NodeSpecAvailability.ACTIVE;
}

/** Reads `host:port`, `[v6]:port` or `host`; the flag's name is for the error. */
export function hostPort(flag: string, text: string, defaultPort: number): HostPort {
  const match = /^(?:\[([^\]]+)\]|([^:]*))(?::(\d+))?$/.exec(text);
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (match === null || port > 65_535) {
    throw new CommandError(`--${flag} ${text}: expected HOST:PORT, e.g. 10.0.0.1:${defaultPort}`);
  }
  const host = match[1] ?? match[2] ?? '';
  return { host: host === '' ? '0.0.0.0' : host, port };
}

const isUnspecified = (host: string): boolean => host === '0.0.0.0' || host === '::';

/** @throws CommandError that names the flag */
export function meshSettingsOf(flags: {
  readonly 'publish-addr': string;
  readonly 'listen-mesh': string;
}): MeshSettings {
  const text = flags['publish-addr'];
  const words = text.split(',').map((word) => word.trim());
  const wrong = words.find((word) => isIP(word) === 0);
  if (text !== 'all' && text !== 'none' && wrong !== undefined) {
    throw new CommandError(
      `--publish-addr ${text}: expected all, none, or addresses such as 127.0.0.1,::1`,
      ExitCode.USAGE,
    );
  }
  const addresses = text === 'all' ? ['::'] : words;
  return {
    publish: text === 'none' ? [] : addresses,
    listen: hostPort('listen-mesh', flags['listen-mesh'], MESH_PORT),
    holdsOnRestart: process.env['SKEIN_HOLD_ON_RESTART'] !== '0',
  };
}

/** The address others reach: as given, else the listener's, else the machine's first one. */
export function advertised(given: HostPort | undefined, listen: HostPort): HostPort {
  if (given !== undefined && !isUnspecified(given.host)) return given;
  if (!isUnspecified(listen.host)) return listen;
  const addresses = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const first = addresses.find((a) => a.family === 'IPv4' && !a.internal);
  return { host: first?.address ?? '127.0.0.1', port: listen.port };
}

/** The executor that the flags request; undefined for none. The node resolves `auto` from its state. */
export async function executorOf(flags: {
  readonly executor: string;
  readonly 'engine-addr'?: string | undefined;
  readonly 'state-dir': string;
}): Promise<ExecutorRequest> {
  const [kind = '', seed] = flags.executor.split(':');
  switch (kind) {
    case 'auto':
    case 'docker':
      return {
        kind: kind === 'auto' ? kind : 'engine',
        engine: await detectEngine(flags['engine-addr']),
        pull: hostPullPolicy(process.env),
      };
    case 'process':
      return { kind, stateDir: processStateDir(flags['state-dir']) };
    case 'simulated':
      return { kind, seed: Number(seed ?? 1) };
    case 'none':
      return undefined;
    default:
      throw new CommandError(
        `--executor ${flags.executor}: expected auto, docker, process, simulated[:SEED] or none`,
      );
  }
}
