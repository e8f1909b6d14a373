/** Plans what each server of the file needs: to join, a role, an address, labels and a pool. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { askForRole, untilRole } from '../../../shared/client/nodes/roles.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import { DETECTED_ADDRESS_LABEL } from '../../../shared/model/networks/public-addresses.ts';
import { advertisedAddress, meshAddress } from '../../../shared/model/nodes/engines.ts';
import { retryingConflicts } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { isReady } from '../../../shared/model/states.ts';
import { rootCommand } from '../../cluster/ssh/address.ts';
import { CommandError } from '../command-error.ts';
import { newManagerWarnings } from '../hosts/key-access.ts';
import { recordHosts } from '../remote/context-hosts.ts';
import { timeoutMsOf } from '../rollout/wait.ts';
import { advertises } from '../setup/address-choice.ts';
import { ADD_AS_NEW, isExpiredWorker, isReplaced, mustRejoin, REPLACED } from '../setup/rejoin.ts';
import { plannedPublicAddresses, publicAddressNotes, redetectedLabels } from './addresses.ts';
import { type ClusterState, roleOf, silentManagers, userLabels } from './cluster-state.ts';
import type { Server } from './file.ts';
import type { Installer } from './installer.ts';
import { poolItems } from './pools.ts';
import type { Change, HostItem, Item, Leftover, Session } from './section.ts';
import type { Member, Reachable, Survey } from './survey.ts';

const subjectOf = ({ address }: Server): string => `server ${address.text}`;

const leftover = (server: Server, detail: string, ...commands: readonly string[]): Leftover => ({
  kind: 'leftover',
  subject: subjectOf(server),
  detail,
  commands,
});

const obstacle = (silent: ClusterState['silent']): string =>
  `cannot become a manager while ${silent.map(({ name }) => name).join(', ')} does not answer; start or retire that manager, and apply again`;

/** A further member raises the quorum before it can vote (CFL6). */
function asManager(server: Server, state: ClusterState, change: Change): Item {
  if (state.silent.length > 0) return leftover(server, obstacle(state.silent));
  const run = async (session: Session): Promise<void> => {
    const silent = await silentManagers(session.cluster);
    if (silent.length > 0) throw new CommandError(`${server.address.host} ${obstacle(silent)}`);
    await change.run(session);
  };
  return { ...change, run };
}

function joinText(server: Reachable, installer: Installer): string {
  const { role, facts, labels } = server;
  const ip = installer.addressOf(server)?.ip;
  return [
    role,
    ...(facts.docker === 'running' ? [] : ['install Docker']),
    ...(facts.skeinVersion === '' ? ['install Skein'] : []),
    ...(ip === undefined ? [] : [`advertise ${ip}`]),
    `public address ${plannedPublicAddresses(server, ip)}`,
    ...Object.entries(labels).map(([key, value]) => `label ${key}=${value}`),
  ].join(', ');
}

/** A blank server gets its programs with its set-up. */
export const programItems = (
  { members, blank }: Survey,
  installer: Installer,
): readonly HostItem[] =>
  [...members, ...blank].flatMap((server) => {
    const { packages, obstacles, notes } = installer.programsOf(server);
    const subject = `programs of ${server.address.text}`;
    const items: HostItem[] = [
      ...notes.map((detail) => ({ kind: 'note', subject, detail }) as const),
      ...obstacles.map((detail) => ({ ...leftover(server, detail), subject })),
    ];
    if (packages.length === 0 || blank.includes(server)) return items;
    const run = (): Promise<void> => installer.installPrograms(server);
    return [...items, { kind: 'add', subject, detail: packages.join(', '), run }];
  });

/** Repeats the set-up of a node, if an earlier one was interrupted, its address differs or its certificate has expired. */
function setupItems(server: Member, node: Node, installer: Installer): readonly Item[] {
  const { advertise_addr: ip, facts, address } = server;
  const change = {
    kind: 'change',
    subject: subjectOf(server),
    run: ({ socket }: Session) => installer.join(socket, server, roleOf(node)),
  } as const;
  // A node that the user has stopped stays stopped.
  const isExpired = facts.activeUnits.length > 0 && mustRejoin(facts, node);
  if (isExpired && isReplaced(facts, node)) return [leftover(server, REPLACED)];
  if (ip !== undefined && !advertises(node, ip)) {
    const danger = `Skein restarts there, and the other nodes must reach it at ${ip}`;
    return [{ ...change, detail: `advertise ${advertisedAddress(node)} -> ${ip}`, danger }];
  }
  if (isExpired) return [{ ...change, detail: 'restart it to renew its expired certificate' }];
  if (facts.hasUnfinishedFile || facts.isJoining)
    return [{ ...change, detail: 'finish its set-up' }];
  // Such a node reports no port that could be tested.
  if (ip !== undefined && meshAddress(node) === undefined && !server.host.own.includes(ip))
    return [
      leftover(
        server,
        `the host does not have ${ip}, and its mesh does not listen; restore that address, or correct "advertise_addr"`,
      ),
    ];
  if (isReady(node) && facts.hasDaemon) return [];
  const detail = 'its node is down; this starts it and tests its ports';
  return [leftover(server, detail, skeinCommand('node', 'add', address.text))];
}

function roleItems(
  server: Member,
  node: Node,
  state: ClusterState,
  installer: Installer,
): readonly Item[] {
  if (server.role === 'worker') {
    const demote = skeinCommand('node', 'demote', node.id);
    return roleOf(node) === 'worker'
      ? []
      : [leftover(server, 'it is a manager, and the file says worker', demote)];
  }
  if (!isReady(node) || (roleOf(node) === 'manager' && node.managerStatus !== undefined)) return [];
  const run = async ({ cluster, socket, err }: Session): Promise<void> => {
    const subject = { reference: server.address.host, node, role: NodeRole.MANAGER, isOwn: false };
    const wait = {
      timeoutMs: timeoutMsOf(installer.flags.timeout),
      signal: new AbortController().signal,
    };
    const report = (line: string): void => err(`${line}\n`);
    await askForRole(cluster.control, subject, report);
    await untilRole(cluster, subject, wait, report);
    err(await recordHosts(socket, [{ node, role: 'manager', address: server.address.text }]));
    err(await newManagerWarnings(cluster, [node.id]));
  };
  const subject = `role of ${server.address.text}`;
  return [asManager(server, state, { kind: 'change', subject, detail: 'worker -> manager', run })];
}

function labelItems(server: Member, node: Node): readonly Item[] {
  const subject = `labels of ${server.address.text}`;
  const wantedFor = (now: Node): Server['labels'] => {
    const labels = {
      ...now.spec.annotations.labels,
      ...redetectedLabels(server, now),
      ...server.labels,
    };
    return server.public_addr?.change(labels) ?? labels;
  };
  const items: Item[] = userLabels(node)
    .filter(([key]) => !Object.hasOwn(server.labels, key))
    .map(([key]) => ({
      kind: 'leftover',
      subject,
      detail: `${key} is not in the file`,
      commands: [skeinCommand('node', 'update', '--label-rm', key, node.id)],
    }));
  const before = new Map(Object.entries(node.spec.annotations.labels));
  const after = new Map(Object.entries(wantedFor(node)));
  const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
    (key) => before.get(key) !== after.get(key),
  );
  if (changed.length === 0) return items;
  const run = ({ cluster: { control } }: Session): Promise<void> =>
    retryingConflicts(async () => {
      const now = await findNode(control, node.id);
      const spec = {
        ...now.spec,
        annotations: { ...now.spec.annotations, labels: wantedFor(now) },
      };
      await control.UpdateNode({ nodeId: node.id, nodeVersion: now.meta.version, spec });
    });
  const shown = changed.filter((key) => key !== DETECTED_ADDRESS_LABEL);
  if (shown.length === 0)
    return [
      ...items,
      { kind: 'change', subject, detail: 'the public address no longer counts as detected', run },
    ];
  const detail = shown
    .map((key) => `${key} ${before.get(key) ?? '(none)'} -> ${after.get(key) ?? '(none)'}`)
    .join(', ');
  const danger = `tasks, routes and DNS records that depend on ${shown.join(', ')} can move or stop`;
  return [...items, { kind: 'change', subject, detail, danger, run }];
}

/** In the order of execution: existing nodes, new managers, new workers, labels, pools. */
export function serverItems(
  survey: Survey,
  state: ClusterState,
  installer: Installer,
): readonly Item[] {
  const { members, blank, unreachable } = survey;
  const nodeOf = ({ identity }: Member): Node | undefined =>
    state.nodes.find(({ id }) => id === identity.nodeId);
  const eachNode = (plan: (server: Member, node: Node) => readonly Item[]): readonly Item[] =>
    members.flatMap((server) => {
      const node = nodeOf(server);
      return node === undefined ? [] : plan(server, node);
    });
  const { refused = [], allowed = [] } = Object.groupBy(blank, (server) =>
    state.whyNoPublicJoin !== undefined && isPublicIpv4(installer.addressOf(server)?.ip)
      ? 'refused'
      : 'allowed',
  );
  const joining = allowed.filter(({ role }) => role === 'worker' || state.silent.length === 0);
  const join = (server: Reachable): Change => ({
    kind: 'add',
    subject: subjectOf(server),
    detail: joinText(server, installer),
    run: async ({ socket }) => {
      await installer.install(joining);
      await installer.join(socket, server, server.role);
    },
  });
  const { manager = [], worker = [] } = Object.groupBy(allowed, ({ role }) => role);
  return [
    ...unreachable.map((server) =>
      leftover(
        server,
        `skipped: ${server.why}. If it is permanently gone, replace or delete its line`,
      ),
    ),
    ...members
      .filter((server) => nodeOf(server) === undefined)
      .map((server) =>
        isExpiredWorker(server.facts)
          ? leftover(
              server,
              `its node is no longer in the cluster, and its certificate has expired; delete its line if you no longer need it. ${ADD_AS_NEW}`,
            )
          : leftover(
              server,
              'its node is no longer in the cluster; delete its line, or run this and apply again',
              rootCommand(server.address, 'skein leave'),
            ),
      ),
    ...eachNode((server, node) => setupItems(server, node, installer)),
    ...eachNode((server, node) => roleItems(server, node, state, installer)),
    ...refused.map((server) => leftover(server, `cannot join: ${state.whyNoPublicJoin}`)),
    ...manager.map((server) => asManager(server, state, join(server))),
    ...worker.map(join),
    ...joining.flatMap((server): readonly Item[] => {
      const detail = installer.addressOf(server)?.note;
      return detail === undefined ? [] : [{ kind: 'note', subject: subjectOf(server), detail }];
    }),
    ...eachNode(publicAddressNotes),
    ...eachNode(labelItems),
    ...eachNode((server, node) =>
      isReady(node) && server.facts.hasDaemon ? poolItems(server, state.pools.get(node.id)) : [],
    ),
    ...joining.flatMap((server) => poolItems(server, undefined)),
  ];
}
