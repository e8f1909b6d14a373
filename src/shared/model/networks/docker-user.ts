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
  /** Collects the actions of the rules that name the port, each followed by its conditions. */
  readonly named: Set<string>;
};

const isIn = (ranges: readonly PortRange[], port: number): boolean =>
  ranges.length === 0 || ranges.some(({ first, last }) => first <= port && port <= last);

const applies = (rule: FilterRule, { port, isForwarded }: Walk): boolean =>
  (isForwarded || !rule.onlyForwarded) &&
  rule.protocols.includes(port.protocol) &&
  isIn(rule.originalPorts, port.publishedPort) &&
  isIn(rule.ports, isForwarded ? port.targetPort : port.publishedPort);

const namesPort = ({ ports, originalPorts }: FilterRule): boolean =>
  [...ports, ...originalPorts].some(({ first, last }) => first === last);

/** In doubt, DOCKER-USER drops and the input rules accept. The kernel refuses loops between chains. */
function verdictOf(walk: Walk, chain: string, outer = ''): string {
  for (const rule of walk.host.rules) {
    if (rule.chain !== chain || !applies(rule, walk)) continue;
    const { action, target } = rule;
    const conditions = rule.clients === 'all' ? outer : `${outer} ${rule.condition}`;
    if (action === 'drop') walk.drops.add(conditions);
    if (namesPort(rule)) walk.named.add(action + conditions);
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
  const walked = (
    chains: readonly string[],
    isForwarded: boolean,
  ): Walk & { isDropped: boolean } => {
    const walk: Walk = { host, port, isForwarded, drops: new Set(), named: new Set() };
    return { ...walk, isDropped: chains.map((chain) => verdictOf(walk, chain)).includes('drop') };
  };
  const [forwarded, input] = [walked([DOCKER_USER], true), walked(host.inputs, false)];
  const asInput = walked([DOCKER_USER], false);
  // A rule that opens this port to everyone outranks a default for all containers, such as ufw-docker's.
  if (input.named.has('accept') && forwarded.named.size === 0 && !asInput.isDropped)
    forwarded.drops.delete('');
  const closes = ({ isDropped, drops }: typeof input): boolean =>
    isDropped || forwarded.drops.isSubsetOf(drops);
  if (closes(input)) return undefined;
  return closes(asInput) ? DOCKER_USER : 'DROP';
}
