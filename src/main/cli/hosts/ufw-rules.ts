/** Deletes the rules that set-up has added to ufw for a node. Its provider will give the address to a stranger (RET5). */
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { advertisedAddress, isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { nodeSources, sourceOf } from '../../../shared/model/networks/mesh-sources.ts';
import { publicAddresses } from '../../../shared/model/networks/public-addresses.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import type { Locator } from './locate.ts';

const OWN_RULE =
  /^ufw (allow from ([\da-f.:]+) to any port [\d,]+ proto (?:tcp|udp)) comment 'skein'$/gm;

export type Departure = {
  readonly node: Node;
  /** Undefined to leave the node's own host as it is. */
  readonly address: SshAddress | undefined;
  readonly others: readonly Node[];
  readonly locator: Pick<Locator, 'knows' | 'find'>;
  readonly report: (line: string) => void;
};

const sourcesOf = (node: Node): readonly string[] => [
  ...nodeSources(node),
  ...[advertisedAddress(node), ...publicAddresses(node).ipv4].flatMap((ip) => sourceOf(ip) ?? []),
];

/** A host that cannot be changed is a warning. */
export async function deleteUfwRules({
  node,
  address,
  others,
  locator,
  report,
}: Departure): Promise<void> {
  const warn = (on: Node, why: string): void =>
    report(
      `Warning: if ${nodeName(on)} uses ufw, delete the rules with the comment "skein" that only ${nodeName(node)} needed: ${why}`,
    );
  async function deleteOn(
    on: Node,
    at: SshAddress,
    isUnused: (ip: string) => boolean,
  ): Promise<void> {
    const run = (script: string): Promise<string> =>
      runScript(at, script, { action: 'delete rules of ufw', asRoot: true });
    try {
      const rules = await run('if command -v ufw >/dev/null; then ufw show added; fi');
      for (const [, rule, ip = ''] of rules.matchAll(OWN_RULE)) {
        if (!isUnused(ip)) continue;
        await run(`ufw delete ${rule}`);
        report(`${nodeName(on)}: ran ufw delete ${rule}`);
      }
    } catch (error) {
      if (!hasClientCode(error, 'failed')) throw error;
      warn(on, whyOf(error));
    }
  }

  if (address !== undefined) await deleteOn(node, address, () => true);
  // Nodes behind one gateway share its address.
  const unused = new Set(sourcesOf(node)).difference(new Set(others.flatMap(sourcesOf)));
  for (const other of others.filter((each) => !isEngineNode(each) && locator.knows(each))) {
    // In a restored cluster, it may be a running server of the original.
    if (other.status.state === NodeStatusState.DOWN) {
      warn(other, 'the node is down');
      continue;
    }
    const found = await locator.find(other);
    if (found.address === undefined) warn(other, found.why);
    else await deleteOn(other, found.address, (ip) => unused.has(sourceOf(ip) ?? ''));
  }
}
