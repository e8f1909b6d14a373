/** Whether a port admits clients that the chain DOCKER-USER would drop, and the rule that closes it (FWL3). Pure. */
import type { DockerUserRules, FilterRule, PortRange } from '../../wire/gen/routes.ts';
import type { PortConfig } from '../../wire/gen/types.ts';

export const DOCKER_USER = 'DOCKER-USER';

export type MappedPort = Pick<PortConfig, 'protocol' | 'publishedPort' | 'targetPort'>;

/** A new connection from a client that no rule names. Docker forwards it, whereas for Skein it is input. */
type Walk = {
  readonly host: DockerUserRules;
  readonly port: MappedPort;
  readonly isForwarded: boolean;
  /** Collects the conditions of the drops that it passes, with those of the jumps to them. */
  readonly drops: Set<string>;
};

const isIn = (ranges: readonly PortRange[], port: number): boolean =>
  ranges.length === 0 || ranges.some(({ first, last }) => first <= port && port <= last);

const applies = (rule: FilterRule, { port, isForwarded }: Walk): boolean =>
  (isForwarded || !rule.onlyForwarded) &&
  rule.protocols.includes(port.protocol) &&
  isIn(rule.originalPorts, port.publishedPort) &&
  isIn(rule.ports, isForwarded ? port.targetPort : port.publishedPort);

/** In doubt, DOCKER-USER drops and the input rules accept. The kernel refuses loops between chains. */
function verdictOf(walk: Walk, chain: string, outer = ''): string {
  for (const rule of walk.host.rules) {
    if (rule.chain !== chain || !applies(rule, walk)) continue;
    const { action, target } = rule;
    const conditions = rule.clients === 'all' ? outer : `${outer} ${rule.condition}`;
    if (action === 'drop') walk.drops.add(conditions);
    const verdict =
      action === 'jump' || action === 'goto' ? verdictOf(walk, target, conditions) : action;
    if (action === 'jump' && verdict === 'return') continue;
    if (rule.clients === 'all') return verdict;
    if (rule.clients === 'unknown' && !walk.isForwarded && verdict !== 'drop') return verdict;
  }
  return 'return';
}

/** The target of an input rule that closes the port; undefined if it bypasses no drop. */
export function closingTarget(host: DockerUserRules, port: MappedPort): string | undefined {
  const forwarded: Walk = { host, port, isForwarded: true, drops: new Set() };
  verdictOf(forwarded, DOCKER_USER);
  const isClosedBy = (chains: readonly string[]): boolean => {
    const input: Walk = { host, port, isForwarded: false, drops: new Set() };
    const verdicts = chains.map((chain) => verdictOf(input, chain));
    return verdicts.includes('drop') || forwarded.drops.isSubsetOf(input.drops);
  };
  if (isClosedBy(host.inputs)) return undefined;
  return isClosedBy([DOCKER_USER]) ? DOCKER_USER : 'DROP';
}
