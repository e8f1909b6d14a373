/**
 * Decides what a stack's first deploy does about the Compose project of its name (MOVE3, MOVE4).
 *
 * Whatever is in the way is first a refusal: a writer or an empty volume from the leader, a port or a subnet from
 * here. A client that has a shell on the project's host gets steps in place of the refusals that it can lift. So no
 * client can skip a step, and the plan after the steps must pass without them.
 */
import { shellQuote } from '../../../kit/shell-quote.ts';
import { overlaps, parseSubnet } from '../../../model/addresses.ts';
import type { Consequence, MoveInStep } from '../../../wire/gen/consequences.ts';
import type { NetworkSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import type { ComposeNetwork } from '../../../wire/gen/volumes.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import { collides, neededPorts, portText } from './ports.ts';
import type { OldContainer } from './project.ts';
import { changeRefusals, type Surroundings } from './unchanged.ts';

export type Copy = Omit<MoveInStep, 'refusal'>;

export type MoveIn = {
  readonly nodeId: string;
  readonly hostname: string;
  /** They are stopped and get no restart policy. One that the files have no service for has its `cause`. */
  readonly replaced: readonly (OldContainer & { readonly cause: string })[];
  /** The project's other containers. */
  readonly left: readonly OldContainer[];
  readonly copies: readonly Copy[];
  /** They are removed, because they hold a subnet. */
  readonly networks: readonly ComposeNetwork[];
};

type Given = Surroundings & {
  readonly found: readonly Consequence[];
  readonly steps: readonly MoveInStep[];
  readonly created: {
    readonly services: readonly ServiceSpec[];
    readonly networks: readonly NetworkSpec[];
  };
  readonly isAllowed: boolean;
};

const finding = (severity: Finding['severity'], text: string, service = ''): Finding => ({
  ...warning('move-in', service, '', text),
  severity,
  dangerous: severity === 'warning',
});

function heldPorts({ containers, created }: Given) {
  return created.services.flatMap((spec) => {
    const needed = neededPorts(spec);
    return containers.flatMap((container) => {
      const port = container.ports.find((held) => needed.some((each) => collides(each, held)));
      if (port === undefined || !container.isRunning) return [];
      const text =
        `cannot start service ${spec.annotations.name}: Docker Compose's container ${container.name} on node ${container.hostname} ` +
        `holds ${portText(port)}. Stop it on that node: docker stop ${shellQuote(container.name)}`;
      return { container, port, refusal: finding('refusal', text, spec.annotations.name) };
    });
  });
}

function isOverlap(a: string, b: string): boolean {
  const [first, second] = [parseSubnet(a), parseSubnet(b)];
  return first !== undefined && second !== undefined && overlaps(first, second);
}

function heldSubnets({ containers, created }: Given) {
  const all = containers.flatMap(({ networks, hostname }) =>
    networks.map((network) => [network.id, { network, hostname }] as const),
  );
  return [...new Map(all).values()].flatMap(({ network, hostname }) => {
    const wanting = created.networks.find(({ ipam }) =>
      ipam?.configs.some(({ subnet }) => network.subnets.some((held) => isOverlap(held, subnet))),
    );
    if (wanting === undefined) return [];
    const text =
      `cannot create network ${wanting.annotations.name}: Docker Compose's network ${network.name} on node ${hostname} holds its subnet. ` +
      `Stop its containers, and run on that node: docker network rm ${shellQuote(network.name)}`;
    return { network, refusal: finding('refusal', text) };
  });
}

/** Services and replicas may share a directory, but two sources cannot become one volume. */
function copiesOf(steps: readonly MoveInStep[]): { copies: Copy[]; refusals: Finding[] } {
  const copying = steps.filter(({ volume }) => volume !== '');
  const [copies, refusals]: [Copy[], Finding[]] = [[], []];
  for (const [volume, group] of Map.groupBy(copying, (step) => step.volume)) {
    const sources = new Set(group.map((each) => each.directory || each.containerId + each.target));
    const text = `cannot fill volume ${volume}: Docker Compose's containers have ${sources.size} different directories or anonymous volumes for it. Give each its own volume, or stop and remove the containers whose data you do not need`;
    if (sources.size > 1) refusals.push(finding('refusal', text));
    else copies.push(...group.slice(0, 1));
  }
  return { copies, refusals };
}

function dangerOf({ hostname, replaced, copies }: MoveIn): readonly Finding[] {
  const running = replaced.filter(({ isRunning }) => isRunning);
  const actions = [
    ...(running.length > 0 ? [`stops ${running.map(({ name }) => name).join(', ')}`] : []),
    ...(copies.length > 0 ? ['copies its data'] : []),
  ];
  if (actions.length === 0) return [];
  const text = `this takes the place of the Compose project on node ${hostname}: it ${actions.join(', and ')}`;
  const outage = '. The application is down until the new services answer';
  return [finding('warning', running.length > 0 ? text + outage : text)];
}

function* notesOf({ replaced, left, networks }: MoveIn): Iterable<string> {
  for (const { name } of networks) yield `network ${name} is removed, because it holds a subnet`;
  for (const { name, cause } of replaced.filter((each) => each.cause !== ''))
    yield `${name} is not in the files, and is stopped because it ${cause}`;
  for (const { name } of left.filter(({ isRunning }) => isRunning))
    yield `${name} is not in the files. It keeps running, but cannot find the new services by name`;
}

export function planMoveIn(given: Given): {
  readonly found: readonly Consequence[];
  readonly moveIn?: MoveIn;
} {
  const { steps, containers, created, names, isAllowed } = given;
  const changes = created.services.flatMap((spec) => [...changeRefusals(spec, given)]);
  const found = [...given.found, ...[...new Set(changes)].map((text) => finding('refusal', text))];
  const [ports, subnets] = [heldPorts(given), heldSubnets(given)];
  const refused = [...found, ...[...ports, ...subnets].map((each) => each.refusal)];
  const causeOf = (container: OldContainer): string | undefined => {
    if (names.includes(container.service)) return '';
    const held = ports.find((each) => each.container === container);
    if (held !== undefined) return `holds ${portText(held.port)}`;
    const isWriter = steps.some(({ containerId }) => containerId === container.id);
    return isWriter ? 'writes to data that the stack takes over' : undefined;
  };
  const replaced = containers.flatMap((each) => {
    const cause = causeOf(each);
    return cause === undefined ? [] : { ...each, cause };
  });
  const isCreated = ({ service }: OldContainer): boolean =>
    created.services.some(({ annotations }) => annotations.name === service);
  const first = replaced.find((each) => each.cause !== '' || isCreated(each));
  const isKnown = steps.every((step) => replaced.some(({ id }) => id === step.containerId));
  if (!isAllowed || first === undefined || !isKnown) return { found: refused };
  const { nodeId, hostname } = first;
  const other = replaced.find((each) => each.nodeId !== nodeId);
  if (other !== undefined) {
    const text = `cannot take the place of the Compose project: it has containers on node ${hostname} and on node ${other.hostname}. Remove it from one of them`;
    return { found: [...refused, finding('refusal', text)] };
  }
  const { copies, refusals } = copiesOf(steps);
  const moveIn = {
    nodeId,
    hostname,
    replaced,
    left: containers.filter((each) => each.nodeId === nodeId && causeOf(each) === undefined),
    copies,
    networks: subnets.map(({ network }) => network),
  };
  const rest = found.filter(({ text }) => steps.every((step) => step.refusal !== text));
  const notes = Array.from(notesOf(moveIn), (text) => finding('note', `Compose's ${text}`));
  return { found: [...rest, ...refusals, ...notes, ...dangerOf(moveIn)], moveIn };
}
