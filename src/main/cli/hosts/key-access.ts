/** What commands that add and remove managers do for the SSH keys of tokens (TOK25, TOK27). */
import { poll } from '../../../shared/client/poll.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { SSH_ADDRESS_FILE } from '../../../shared/model/tokens.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { ListSshManagersResponse, SshManager } from '../../../shared/wire/gen/tokens.ts';
import { addressText, type SshAddress } from '../../cluster/ssh/address.ts';
import { resolved } from '../../cluster/ssh/learned.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { addressesOf } from '../remote/refresh.ts';
import { STATE_DIR } from '../setup/facts.ts';

const REPORT_WAIT_MS = 20_000;
/** A manager that has just been set up has yet to report. One that was set up by hand never does. */
const FIRST_REPORT_WAIT_MS = 3000;

type Clients = {
  readonly tokens: Pick<Cluster['tokens'], 'ListSshManagers'>;
  readonly clock: Pick<Cluster['clock'], 'nowMs' | 'sleep'>;
};

/**
 * Tells the node at which address and as which user it is reached. As a manager, it then installs the keys of tokens
 * for that user. Returns a warning, or an empty string.
 */
export async function recordAddress(
  address: SshAddress,
  earlier: 'keep' | 'replace',
): Promise<string> {
  const file = `${STATE_DIR}/${SSH_ADDRESS_FILE}`;
  const script = `read -r address
[ -d ${STATE_DIR}/certificates ] || exit 0
${earlier === 'keep' ? `[ ! -e ${file} ] || exit 0` : ''}
umask 077; printf '%s\\n' "$address" >${file}.new; mv ${file}.new ${file}`;
  const input = `${addressText(resolved(address))}\n`;
  try {
    await runScript(address, script, { action: 'record the SSH address', asRoot: true, input });
    return '';
  } catch (error) {
    if (!hasClientCode(error, 'failed')) throw error;
    return `Warning: ${whyOf(error)}\n`;
  }
}

/** Undefined for a Docker Engine, or a cluster without a leader, which the command's own calls report. */
const sshManagers = ({ tokens }: Clients): Promise<ListSshManagersResponse | undefined> =>
  tokens.ListSshManagers({}, { timeoutMs: 5000 }).catch((error: unknown) => {
    if (error instanceof RpcError) return undefined;
    throw error;
  });

const accepts = ({ host }: SshManager, token: string): boolean =>
  host?.accepted.includes(token) === true;

const hasReported = ({ host }: SshManager, token: string): boolean =>
  host !== undefined &&
  (host.error !== '' ||
    [...host.accepted, ...host.unknownKeys, ...host.unlimitedKeys].includes(token));

/** The managers, once those that `isAwaited` selects have reported on every key, or the time is up. */
async function afterReports(
  cluster: Clients,
  isAwaited: (manager: SshManager) => boolean,
): Promise<ListSshManagersResponse | undefined> {
  const isDone = (list: ListSshManagersResponse | undefined): boolean =>
    list?.managers
      .filter((manager) => isAwaited(manager) && !manager.isDown)
      .every((manager) => list.tokens.every((token) => hasReported(manager, token))) ?? true;
  return await poll(cluster, REPORT_WAIT_MS, () => sshManagers(cluster), isDone);
}

/** The managers that do not accept a new token's key. Undefined if that is not known. */
export async function managersWithout(
  cluster: Clients,
  token: string,
  { isRemote }: { readonly isRemote: boolean },
): Promise<readonly SshManager[] | undefined> {
  const { clock } = cluster;
  const endMs = isRemote ? clock.nowMs() + FIRST_REPORT_WAIT_MS : -Infinity;
  const list = await afterReports(
    cluster,
    ({ host }) => host !== undefined || clock.nowMs() < endMs,
  );
  return list?.managers.filter((manager) => !accepts(manager, token));
}

/** Waits until new managers have installed the keys. Returns a warning for each that has not. */
export async function newManagerWarnings(
  cluster: Clients,
  nodeIds: readonly string[],
): Promise<string> {
  const isNew = ({ nodeId }: SshManager): boolean => nodeIds.includes(nodeId);
  // In a cluster that was set up by hand, no manager ever reports.
  const isExpected = (await sshManagers(cluster))?.managers.some(({ host }) => host) === true;
  const list = await afterReports(cluster, (manager) => isExpected && isNew(manager));
  const warningOf = (manager: SshManager): string => {
    const lacking = list?.tokens.filter((token) => !accepts(manager, token)) ?? [];
    if (lacking.length === 0) return '';
    const fix =
      manager.host === undefined
        ? `run "skein node add ${addressesOf([manager]).join('')}", or copy their lines in authorized_keys from another manager`
        : '"skein problems" has the cause';
    return `Warning: ${manager.hostname} has not installed the SSH keys of these tokens: ${lacking.join(', ')}; ${fix}\n`;
  };
  return list?.managers.filter(isNew).map(warningOf).join('') ?? '';
}

export function lostKeysWarning(
  { managers, tokens }: ListSshManagersResponse,
  nodes: readonly Node[],
): string {
  const remaining = managers.filter(({ nodeId }) => nodes.every(({ id }) => id !== nodeId));
  // A manager that does not report may have lines that were added by hand.
  const isCertain = remaining.every(({ host }) => host !== undefined);
  if (remaining.length === 0 || (remaining.length === managers.length && !isCertain)) return '';
  const lost = tokens.filter(
    (token) => !remaining.some((manager) => !manager.isDown && accepts(manager, token)),
  );
  if (lost.length === 0) return '';
  return (
    `Warning: without ${nodes.map(nodeName).join(', ')}, no manager ${isCertain ? 'accepts' : 'is known to accept'} ` +
    `the SSH keys of these tokens: ${lost.join(', ')}. Run "skein problems" for the cause, or create them again with "skein token create --ssh-key"\n`
  );
}

/** Call it before the nodes are demoted or removed. @param isRetired adds a reminder about fixed addresses */
export async function accessWarnings(
  cluster: Clients,
  nodes: readonly Node[],
  isRetired = false,
): Promise<string> {
  const list = await sshManagers(cluster);
  if (list === undefined || nodes.length === 0) return '';
  const remaining = list.managers.filter(({ nodeId }) => nodes.every(({ id }) => id !== nodeId));
  const live = remaining.filter(({ isDown }) => !isDown);
  const reminder =
    isRetired && remaining.length < list.managers.length && live.length > 0
      ? `CI jobs, and contexts that were not used since the other managers joined, may know only this host. Give them ${addressesOf(live).join(',')}\n`
      : '';
  return lostKeysWarning(list, nodes) + reminder;
}
