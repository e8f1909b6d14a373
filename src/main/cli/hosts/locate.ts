/** Finds the SSH address of each node. A host counts only if it has the node's certificate (UPG1). */
import { isIP } from 'node:net';
import { Flags } from '@oclif/core';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { addressText, type SshAddress, sshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { findContext, readContexts } from '../remote/contexts.ts';
import { contextOfSocket, isRemoteSocket, remoteOf } from '../remote/selection.ts';
import { identityIn, PRINT_CERTIFICATE, STATE_DIR, valuesOf } from '../setup/facts.ts';
import { ROLES, unitName } from '../setup/units.ts';

export const hostFlag = {
  host: Flags.string({
    description:
      'Address of a host that the context does not know, as ssh://[USER@]HOST[:PORT]; repeatable',
    multiple: true,
    multipleNonGreedy: true,
  }),
};

type Probe = {
  readonly nodeId?: string | undefined;
  readonly hostname?: string | undefined;
  readonly isRunning?: boolean;
  readonly error?: string;
};

async function probe(address: SshAddress): Promise<Probe> {
  try {
    const script = `${PRINT_CERTIFICATE}
echo "hostname=$(uname -n)"
if systemctl is-active --quiet ${ROLES.map(unitName).join(' ')} 2>/dev/null; then echo running=yes; fi`;
    const output = await runScript(address, script, { action: 'run commands', asRoot: true });
    return {
      nodeId: identityIn(output)?.nodeId,
      hostname: valuesOf(output, 'hostname')[0],
      isRunning: valuesOf(output, 'running').length > 0,
    };
  } catch (error) {
    return { error: whyOf(error) };
  }
}

export type Located =
  | { readonly address: SshAddress; readonly hasLeft: boolean }
  | { readonly address: undefined; readonly why: string };

type Known = {
  readonly managers: readonly SshAddress[];
  readonly given: readonly SshAddress[];
  readonly byNode: Readonly<Record<string, string>>;
};

export class Locator {
  readonly #known: Known;
  readonly #probes = new Map<string, Probe>();

  private constructor(known: Known) {
    this.#known = known;
  }

  /** @param given the values of `--host` */
  static async of(socket: string, given: readonly string[] = []): Promise<Locator> {
    const name = contextOfSocket(socket);
    const context = name === undefined ? undefined : findContext(await readContexts(), name);
    const managers = isRemoteSocket(socket) ? (await remoteOf(socket)).addresses : [];
    return new Locator({ managers, given: given.map(sshAddress), byNode: context?.hosts ?? {} });
  }

  /** The node's address in the cluster, with the user and port of the first manager. */
  #guess({ status: { addr } }: Node): readonly SshAddress[] {
    if (isIP(addr) === 0 || addr.includes('%')) return [];
    const { user, port } = this.#known.managers[0] ?? {};
    return [sshAddress(addressText({ user, host: addr, port }))];
  }

  /** Whether set-up may have logged in to the node's host. */
  knows({ id, managerStatus }: Node): boolean {
    const { managers, byNode } = this.#known;
    return id in byNode || (managerStatus !== undefined && managers.length > 0);
  }

  /** Makes `find` try again the addresses that have failed. */
  forgetFailures(): void {
    for (const [address, { error }] of this.#probes)
      if (error !== undefined) this.#probes.delete(address);
  }

  /** Tries one address at a time, because ssh may prompt. */
  async find(node: Node): Promise<Located> {
    const { managers, given, byNode } = this.#known;
    const stored = byNode[node.id];
    const own = stored === undefined ? [] : [sshAddress(stored)];
    const unassigned = managers.filter(({ text }) => !Object.values(byNode).includes(text));
    const named = [...own, ...unassigned, ...given];
    const causes = new Set<string>();
    for (const address of [...named, ...(stored === undefined ? this.#guess(node) : [])]) {
      const found = this.#probes.get(address.text) ?? (await probe(address));
      this.#probes.set(address.text, found);
      if (found.nodeId === node.id) return { address, hasLeft: false };
      if (found.nodeId !== undefined) {
        if (!unassigned.includes(address))
          causes.add(`${address.text} now has node ${found.nodeId}`);
        continue;
      }
      const isDown = node.status.state === NodeStatusState.DOWN;
      // Host names repeat, and a unit that runs without this certificate has another state directory.
      const isVacated = found.hostname === nodeName(node) && found.isRunning === false;
      if (isDown && isVacated && [...own, ...given].includes(address))
        return { address, hasLeft: true };
      if (node.managerStatus === undefined && unassigned.includes(address)) continue;
      causes.add(found.error ?? `${address.text} has no node in ${STATE_DIR}`);
    }
    const unreachable = this.#probes.get(stored ?? '')?.error;
    if (unreachable !== undefined)
      return {
        address: undefined,
        why: `${unreachable}; correct that or, if its address has changed, name the new one with --host`,
      };
    const cause = [...causes].join('; ') || 'the known addresses belong to other nodes';
    const why = `its host was not found (${cause}); name it with --host ssh://USER@HOST`;
    return { address: undefined, why };
  }
}
