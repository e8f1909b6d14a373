/** Which cluster a command addresses. */
import { Flags } from '@oclif/core';
import { isSshAddress, loginCommand, sshAddress, sshAddresses } from '../../cluster/ssh/address.ts';
import type { Remote } from '../../cluster/ssh/dialer.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { requireLinux } from '../linux-only.ts';
import { Places } from '../places.ts';
import {
  contextsFile,
  type Environment,
  findContext,
  LOCAL_CONTEXT,
  readContexts,
} from './contexts.ts';

export const contextFlag = {
  context: Flags.string({
    description: `Context of the cluster to connect to; ${LOCAL_CONTEXT} is this host's node (default: SKEIN_CONTEXT, or the current context)`,
    helpGroup: 'GLOBAL',
  }),
};

/** For commands that only act on this host. */
export const localContextFlag = {
  context: Flags.string({
    description: `Use ${LOCAL_CONTEXT} to run the command on this host while a remote context is selected`,
    helpGroup: 'GLOBAL',
  }),
};

export type Given = {
  readonly socket?: string | undefined;
  readonly context?: string | undefined;
  /** `x-skein.context` of the Compose files. */
  readonly ofFile?: string | undefined;
};

export type Selection = {
  /** For `withCluster`: a path, an `ssh://` address or `context://NAME`. */
  readonly socket: string;
  /** Undefined if a socket or an address was given. */
  readonly context: string | undefined;
  /** Empty for a node on this host. */
  readonly addresses: readonly string[];
  /** The flag, variable or key that decided. */
  readonly source: string;
};

const CONTEXT_SCHEME = 'context://';

export const isRemoteSocket = (socket: string): boolean =>
  isSshAddress(socket) || socket.startsWith(CONTEXT_SCHEME);

export const socketOfContext = (name: string): string => `${CONTEXT_SCHEME}${name}`;

export const contextOfSocket = (socket: string): string | undefined =>
  socket.startsWith(CONTEXT_SCHEME) ? socket.slice(CONTEXT_SCHEME.length) : undefined;

/** The addresses behind a remote `Selection.socket`. It also makes their learned host keys available to ssh. */
export async function remoteOf(socket: string): Promise<Remote> {
  const name = contextOfSocket(socket);
  if (name === undefined) return { addresses: sshAddresses(socket) };
  const { addresses, cluster, learned } = findContext(await readContexts(), name);
  if (learned !== undefined) {
    const { useLearned } = await import('../../cluster/ssh/learned.ts');
    for (const [address, what] of Object.entries(learned)) useLearned(address, what);
  }
  return { addresses: addresses.map(sshAddress), clusterId: cluster };
}

const ofSocket = (socket: string, source: string): Selection => {
  const addresses = isSshAddress(socket) ? sshAddresses(socket).map(({ text }) => text) : [];
  return { socket, context: undefined, addresses, source };
};

/** The first setting that is present decides; an unknown context is an error (REM1). */
export async function select(
  given: Given,
  environment: Environment = process.env,
): Promise<Selection> {
  const contexts = () => readContexts(contextsFile(environment));
  const ofContext = async (context: string, source: string): Promise<Selection> => {
    if (context === LOCAL_CONTEXT) {
      return { socket: new Places(environment).socketThere, context, addresses: [], source };
    }
    const { addresses } = findContext(await contexts(), context, source);
    return { socket: socketOfContext(context), context, addresses, source };
  };
  const { SKEIN_SOCKET = '', SKEIN_CONTEXT = '' } = environment;
  if (given.socket !== undefined) return ofSocket(given.socket, '--socket');
  if (given.context !== undefined) return ofContext(given.context, '--context');
  if (SKEIN_SOCKET !== '') return ofSocket(SKEIN_SOCKET, 'SKEIN_SOCKET');
  if (SKEIN_CONTEXT !== '') return ofContext(SKEIN_CONTEXT, 'SKEIN_CONTEXT');
  if (given.ofFile !== undefined) return ofContext(given.ofFile, 'x-skein.context');
  return ofContext((await contexts()).current, '"skein context use"');
}

/** Whether a flag or variable decides, so that neither the files nor the current context matter. */
export const isClusterChosen = ({ socket, context }: Given): boolean =>
  (socket ?? context) !== undefined ||
  Boolean(process.env['SKEIN_SOCKET'] || process.env['SKEIN_CONTEXT']);

type Token = { readonly type: string; readonly flag?: string; readonly input: string };

/** The flags as they were typed. oclif's own result does not distinguish `--socket` from its variable and default. */
export function givenIn(tokens: readonly Token[]): Given {
  const typed = (name: string): string | undefined =>
    tokens.findLast(({ type, flag }) => type === 'flag' && flag === name)?.input;
  return { socket: typed('socket'), context: typed('context') };
}

/** Such as `prod (ssh://root@203.0.113.1)`. */
export const clusterName = ({ context, addresses }: Selection): string =>
  context === undefined ? addresses.join(', ') : `${context} (${addresses.join(', ')})`;

/**
 * For a command that only acts on this host (REM3). Returns the local socket.
 *
 * @param instead what to do to reach the remote cluster; by default, to run the command there
 * @throws CommandError if a remote cluster is selected, or this machine cannot be a node
 */
export async function requireLocal(
  command: string,
  given: Given,
  instead?: string,
): Promise<string> {
  const selection = await select(given);
  const [first] = selection.addresses;
  if (first === undefined) {
    requireLinux(command);
    return selection.socket;
  }
  const there = `To run it on a remote node, log in there, e.g. "${loginCommand(sshAddress(first))} skein ${command}"`;
  throw new CommandError(
    `"skein ${command}" only acts on this host, but ${selection.source} selects the remote cluster ` +
      `${clusterName(selection)}. To run it here, use --context ${LOCAL_CONTEXT}. ${instead ?? there}`,
    ExitCode.USAGE,
  );
}

/** The last words of commands that change nothing. Every other command names a remote cluster first (REM2). */
const READING = new Set(
  'ls ps inspect logs diff history services status info events problems top metrics backup root export'.split(
    ' ',
  ),
);

export const isReading = (commandId: string): boolean =>
  READING.has(commandId.split(':').at(-1) ?? '');
