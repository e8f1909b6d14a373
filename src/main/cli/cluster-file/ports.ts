/** Tests the ports between the running servers with new connections, and plans to open them in ufw (CFL13, CFL14). */
import type { MemberRow } from '../../../shared/client/nodes/cluster-status.ts';
import { isReady } from '../../../shared/model/states.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { advertises, endpointsOf } from '../setup/address-choice.ts';
import type { Host } from '../setup/host-network.ts';
import { testAlone } from '../setup/node-addresses.ts';
import { closedLines, Paths, type PortResult } from '../setup/paths.ts';
import { type PortTest, portTests, unusedPort } from '../setup/peers.ts';
import { endpointOf } from '../setup/ports.ts';
import { withKeys } from './checks.ts';
import type { HostItem, Item, Session } from './section.ts';
import type { Survey } from './survey.ts';

const RECONNECT_MS = 60_000;
const POLL_MS = 500;

type Probe = { readonly from: Host; readonly to: Host; readonly test: PortTest };
type Finding = Probe & { readonly results: readonly PortResult[] };

const pairsOf = <T>(all: readonly T[]): (readonly [T, T])[] =>
  all.flatMap((to) => all.filter((from) => from !== to).map((from) => [from, to] as const));

function openingText(findings: readonly Finding[]): string {
  const ports = new Set(
    findings.flatMap(({ results }) => results.flatMap(({ rulePorts = [] }) => rulePorts)),
  );
  const names = (side: 'from' | 'to'): string =>
    [...new Set(findings.map((each) => each[side].name))].toSorted().join(', ');
  return `allow ${[...ports].toSorted().join(', ')} in ufw on ${names('to')}, from the advertised addresses of ${names('from')}`;
}

/** The next comparison reports a node that stays down. */
async function untilUp({ cluster, err }: Session, ids: readonly string[]): Promise<void> {
  const { control, clock } = cluster;
  const endMs = clock.nowMs() + RECONNECT_MS;
  const isWaiting = async (): Promise<boolean> =>
    (await control.ListNodes({})).nodes.some((node) => ids.includes(node.id) && !isReady(node));
  if (await isWaiting()) err('Waiting for the nodes to reconnect\n');
  while (clock.nowMs() < endMs && (await isWaiting())) await clock.sleep(POLL_MS);
}

export class PortCheck {
  readonly #opensUfw: boolean;
  readonly #report: (line: string) => void;
  /** An apply plans up to three times, and tests again only if a node or a firewall has changed. */
  #last: { readonly key: string; readonly findings: readonly Finding[] } | undefined;
  /** The receivers on which a rule in ufw has not helped. */
  readonly #stillClosed = new Set<string>();

  constructor(opensUfw: boolean, err: (text: string) => void) {
    this.#opensUfw = opensUfw;
    this.#report = (line) => err(`${line}\n`);
  }

  /** Leaves out the servers whose set-up the plan repeats, because that tests their ports. */
  async ofNodes(
    { members }: Survey,
    nodes: readonly Node[],
    session: Session,
  ): Promise<readonly Item[]> {
    const peers = members.flatMap(({ identity, facts, host, advertise_addr: ip }) => {
      const node = nodes.find(({ id }) => id === identity.nodeId);
      const isSetUp = facts.hasDaemon && !facts.hasUnfinishedFile && !facts.isJoining;
      return node && isSetUp && (ip === undefined || advertises(node, ip)) ? { node, host } : [];
    });
    const probes: Probe[] = pairsOf(peers).flatMap(([from, to]) =>
      portTests(from, to, isReady(to.node)).map((test) => ({ from: from.host, to: to.host, test })),
    );
    for (const { node, host } of peers.length === 1 ? peers : []) {
      const test: PortTest = (paths) =>
        Promise.all(endpointsOf(node).map((each) => testAlone(paths, host, each)));
      probes.push({ from: host, to: host, test });
    }
    const key = JSON.stringify(
      peers.map(({ node }) => [node.id, isReady(node), endpointsOf(node)]),
    );
    if (this.#last?.key !== key) {
      const unused = await unusedPort(session.cluster.control, nodes);
      this.#last = { key, findings: await this.#test(probes, unused) };
    }
    const ids = peers.map(({ node }) => node.id);
    return this.#items('ports between the servers', this.#last.findings, () =>
      untilUp(session, ids),
    );
  }

  /** Without a leader, only the addresses of the raft members are known. */
  async ofManagers({ members }: Survey, rows: readonly MemberRow[]): Promise<readonly HostItem[]> {
    const managers = members.flatMap(({ identity, facts, host }) => {
      const endpoint = endpointOf(
        rows.find(({ nodeId }) => nodeId === identity.nodeId)?.address ?? '',
      );
      return endpoint && facts.hasDaemon ? { host, endpoint } : [];
    });
    // A manager that is starting does not listen yet.
    const probes = pairsOf(managers).map(([{ host: from }, { host: to, endpoint }]): Probe => {
      const isListening = to.listeners.some(({ port }) => port === endpoint.port);
      return {
        from,
        to,
        test: async (paths) => [await paths.tcp(from, to, endpoint, isListening)],
      };
    });
    return this.#items('ports between the managers', await this.#test(probes));
  }

  /** Keeps only the results of needed ports that are not open. */
  #test(probes: readonly Probe[], unused?: string): Promise<readonly Finding[]> {
    const paths = new Paths(false, this.#report);
    const isWrong = ({ port, state }: PortResult): boolean => state !== 'open' && port !== unused;
    return Promise.all(
      probes.map(async (each) => ({ ...each, results: (await each.test(paths)).filter(isWrong) })),
    );
  }

  #items(
    subject: string,
    findings: readonly Finding[],
    afterwards?: () => Promise<void>,
  ): readonly HostItem[] {
    const canOpen = ({ from, to, results }: Finding): boolean =>
      this.#opensUfw &&
      to.firewall === 'ufw' &&
      to !== from &&
      !this.#stillClosed.has(to.name) &&
      closedLines(results).length > 0;
    const rest = findings.filter((each) => !canOpen(each)).flatMap(({ results }) => results);
    const items = Array.from(
      new Map(rest.map(({ line, state }) => [withKeys(line), state])),
      ([detail, state]): HostItem =>
        state === 'closed'
          ? { kind: 'leftover', subject, detail, commands: [] }
          : { kind: 'note', subject, detail },
    );
    const blocked = findings.filter(canOpen);
    if (blocked.length === 0) return items;
    const run = async (): Promise<void> => {
      this.#last = undefined;
      await Promise.all(
        Map.groupBy(blocked, ({ to }) => to)
          .values()
          .map((each) => this.#open(each)),
      );
      if (this.#stillClosed.size === 0) await afterwards?.();
    };
    const hasFailed = (): boolean => this.#stillClosed.size > 0;
    return [...items, { kind: 'change', subject, detail: openingText(blocked), run, hasFailed }];
  }

  /** One rule at a time on a host, because ufw rewrites its whole file. */
  async #open(findings: readonly Finding[]): Promise<void> {
    const paths = new Paths(true, this.#report);
    for (const { to, test, results } of findings) {
      const now = (await test(paths)).filter(({ port }) =>
        results.some((each) => each.port === port),
      );
      for (const line of closedLines(now)) {
        this.#stillClosed.add(to.name);
        this.#report(`Warning: ${withKeys(line)}`);
      }
    }
  }
}
