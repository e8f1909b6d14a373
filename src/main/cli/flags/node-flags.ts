/** The flags that `skein manager` and `skein worker` share, and their parsers. */
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { Flags } from '@oclif/core';
import type { ExecutorRequest } from '../../runtime/node/executor/choice.ts';
import { processStateDir } from '../../runtime/node/executor/record.ts';
import type { HostPort } from '../../runtime/node/manager-part.ts';
import type { MeshSettings } from '../../network/mesh/node.ts';
import type { NodeOffer } from '../../runtime/node/offer.ts';
import { advertiseAddrOf } from './address-flags.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { REFUSABLE, type Refusable } from '../../../shared/model/placement/host-refusals.ts';
import { hostnameProblem } from '../../../shared/model/nodes/hostname.ts';
import { LOG_STORE } from '../../../shared/model/monitoring/log-store.ts';
import { hostPullPolicy } from '../../../shared/model/images/pull-policy.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { type DockerApiFlags, dockerApiSocketOf } from './docker-api-flags.ts';
import { detectEngine, withoutSkeinHost } from '../docker/engine.ts';
import { flagMap, forFlag } from './flag-map.ts';
import { Places } from '../places.ts';
import { offeredResourcesOf } from '../../../shared/spec/syntax/container-settings.ts';
import { bytesOf, nanoCpusOf } from '../../../shared/spec/syntax/quantities.ts';
import { secretFile } from '../keys/secret-file.ts';

/** Docker Swarm's port. */
export const DEFAULT_PORT = 2377;
const MESH_PORT = 7947;

export const nodeFlags = {
  'state-dir': Flags.string({
    char: 'd',
    description: "Directory for the node's certificates, raft log and task state",
    default: () => Promise.resolve(new Places().stateDir),
  }),
  hostname: Flags.string({ description: "Name of the node (default: the host's name)" }),
  'join-addr': Flags.string({ description: 'HOST:PORT of a manager of the cluster to join' }),
  'join-token': Flags.string({
    description: 'Join token, as printed by "skein cluster token"',
    env: 'SKEIN_JOIN_TOKEN',
  }),
  'join-token-file': Flags.string({
    description: 'File that contains the join token; keeps the token out of the process list',
  }),
  availability: Flags.string({
    description:
      'Availability of the node for tasks when it first joins (default: active; drain with ' +
      '--executor none)',
    options: ['active', 'pause', 'drain'],
  }),
  executor: Flags.string({
    description:
      'How tasks run: docker, process, simulated, none (managers only) or auto. auto keeps ' +
      "the node's executor, and is docker for a new node",
    default: 'auto',
  }),
  'engine-addr': Flags.string({
    description:
      'Docker Engine socket, e.g. unix:///var/run/docker.sock (default: DOCKER_HOST, the ' +
      'current Docker context, or a standard location)',
  }),
  'publish-addr': Flags.string({
    description:
      'Host addresses on which published ports listen: all, none, or a list such as 127.0.0.1,::1',
    default: 'all',
  }),
  'advertise-addr': Flags.string({
    description:
      "IP address at which other nodes reach this node's mesh, tunnels and manager (default: the address from which it connects to the managers)",
    env: 'SKEIN_ADVERTISE_ADDR',
  }),
  'listen-mesh': Flags.string({
    description: 'HOST:PORT on which the node accepts routing mesh connections from other nodes',
    default: `0.0.0.0:${MESH_PORT}`,
  }),
  'listen-http': Flags.string({
    description:
      'HOST:PORT on which routes are served over HTTP, or none (default: port 80 of the --publish-addr addresses)',
    env: 'SKEIN_LISTEN_HTTP',
  }),
  'listen-https': Flags.string({
    description:
      'HOST:PORT on which routes are served over HTTPS, or none (default: port 443 of the --publish-addr addresses)',
    env: 'SKEIN_LISTEN_HTTPS',
  }),
  label: Flags.string({
    description:
      'Engine label for placement constraints, e.g. disk=ssd for engine.labels.disk==ssd',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
  }),
  'generic-node-resources': Flags.string({
    description:
      'Generic resources that the node offers to tasks, e.g. gpu=2 or gpu=uuid-1,gpu=uuid-2',
  }),
  refuse: Flags.option({
    description: 'Kinds of tasks that this node refuses to run; separate several kinds with commas',
    options: REFUSABLE,
    multiple: true,
    multipleNonGreedy: true,
    delimiter: ',',
  })(),
  cpus: Flags.string({
    description: "Number of CPUs that the node offers to tasks (default: all of the host's CPUs)",
  }),
  memory: Flags.string({
    description:
      "Memory that the node offers to tasks, e.g. 4g (default: all of the host's memory)",
  }),
  'task-threads': Flags.integer({
    description: 'Number of threads that start and monitor tasks',
    default: 1,
    min: 1,
    max: 64,
  }),
  'listen-images': Flags.string({
    description:
      'Loopback HOST:PORT from which Docker Engine pulls stored images; if it is taken, a free port is used',
    default: IMAGE_STORE.domain,
  }),
  'log-store': Flags.string({
    description:
      'Disk space for the task logs that "skein logs" searches; the request log takes an eighth more; 0 deletes both and keeps none',
    default: '512m',
  }),
  'log-level': Flags.string({
    char: 'l',
    description: 'Minimum level of the daemon log, which is written to standard error',
    options: ['debug', 'info', 'warn', 'error'],
    default: 'info',
  }),
};

/** The join token of the flags, the file or the environment. @throws CommandError that names the file */
export async function joinTokenOf(flags: {
  readonly 'join-token'?: string | undefined;
  readonly 'join-token-file'?: string | undefined;
}): Promise<string | undefined> {
  const path = flags['join-token-file'];
  if (path === undefined) return flags['join-token'];
  const token = (await secretFile('join-token-file', path)).trim();
  if (token === '')
    throw new CommandError(
      `--join-token-file ${path} is empty; "skein cluster token" on a manager prints the token`,
    );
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
  const { hasIdentity } = await import('../../runtime/node/identity-files.ts');
  if (await hasIdentity(flags['state-dir'])) return hostname;
  throw new CommandError(problem, ExitCode.USAGE);
}

/** The labels and resources that the flags give the node. @throws CommandError that names the flag */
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

/** @throws CommandError that names the flag */
export function logStoreBytesOf({ 'log-store': text }: { readonly 'log-store': string }): number {
  const bytes = forFlag('log-store', () => bytesOf(text));
  if (bytes === 0 || bytes >= LOG_STORE.bytesMin) return bytes;
  throw new CommandError(`--log-store ${text}: expected at least 4m, or 0`, ExitCode.USAGE);
}

/** The endpoint has no authentication. @throws CommandError that names the flag */
export function listenImagesOf({
  'listen-images': text,
}: {
  readonly 'listen-images': string;
}): HostPort {
  const address = hostPort('listen-images', text, IMAGE_STORE.listen.port);
  if (/^127(?:\.(?:25[0-5]|2[0-4]\d|1?\d?\d)){3}$/.test(address.host)) return address;
  throw new CommandError(
    `--listen-images ${text}: expected an IPv4 loopback address, e.g. ${IMAGE_STORE.domain}`,
    ExitCode.USAGE,
  );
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

/** The default listener would not accept connections to an IPv6 address. */
export const listenerFor = (advertise: string | undefined, listen: HostPort): HostPort =>
  isIP(advertise ?? '') === 6 && listen.host === '0.0.0.0' ? { ...listen, host: '::' } : listen;

/** @throws CommandError that names the flag */
export function meshSettingsOf(flags: {
  readonly 'publish-addr': string;
  readonly 'listen-mesh': string;
  readonly 'advertise-addr'?: string | undefined;
  readonly 'listen-http'?: string | undefined;
  readonly 'listen-https'?: string | undefined;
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
  const publish = text === 'none' ? [] : addresses;
  const listeners = (flag: 'listen-http' | 'listen-https', port: number): HostPort[] => {
    const given = flags[flag];
    if (given === undefined) return publish.map((host) => ({ host, port }));
    if (/^\d+$/.test(given)) {
      throw new CommandError(
        `--${flag} ${given}: expected HOST:PORT, e.g. 0.0.0.0:${given}`,
        ExitCode.USAGE,
      );
    }
    return given === 'none' ? [] : [hostPort(flag, given, port)];
  };
  const advertise = advertiseAddrOf(flags['advertise-addr']);
  const listen = listenerFor(advertise, hostPort('listen-mesh', flags['listen-mesh'], MESH_PORT));
  return {
    publish,
    edge: { http: listeners('listen-http', 80), https: listeners('listen-https', 443) },
    listen,
    ...(advertise !== undefined && { advertise }),
    outlivesDaemon: process.env['SKEIN_HOLD_ON_RESTART'] !== '0',
  };
}

/** The address to advertise: the given one, else the listener's, else the host's first external one. */
export function advertised(given: HostPort | undefined, listen: HostPort): HostPort {
  if (given !== undefined && !isUnspecified(given.host)) return given;
  if (!isUnspecified(listen.host)) return listen;
  const addresses = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const first = addresses.find((a) => a.family === 'IPv4' && !a.internal);
  return { host: first?.address ?? '127.0.0.1', port: listen.port };
}

/** The executor that the flags request; undefined for none. The node resolves `auto` from its state. */
export async function executorOf(
  flags: DockerApiFlags & {
    readonly executor: string;
    readonly 'state-dir': string;
  },
): Promise<ExecutorRequest> {
  const [kind = '', seed] = flags.executor.split(':');
  switch (kind) {
    case 'auto':
    case 'docker':
      return {
        kind: kind === 'auto' ? kind : 'engine',
        engine: await detectEngine(
          flags['engine-addr'],
          withoutSkeinHost(process.env, dockerApiSocketOf(flags)),
        ),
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
