/** Nodes as lists show them. */
import { advertisedAddress } from '../../../shared/model/nodes/engines.ts';
import type { Companion } from '../../../shared/wire/gen/companions.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, RaftMemberStatusReachability } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { certificateNotice } from './certificate-notice.ts';
import { type Json, wordFor } from '../../../shared/spec/message-json.ts';
import type { Column } from './table.ts';
import {
  statusWord,
  availabilityWord,
  statusMessage,
  managerWord,
} from '../../../shared/client/text/node-text.ts';
import { nodeVersion } from '../../../shared/model/nodes/node-version.ts';

/** What the node's state comes from, and what its certificate wants of somebody. */
const messageText = (node: Node): string =>
  [statusMessage(node), certificateNotice(node, realEnv.nowMs())].filter(Boolean).join('; ');

function engineText({ description }: Node, companion: Companion | undefined): string {
  const version = description?.engine?.engineVersion ?? '';
  return companion === undefined ? version : `${version}, companion ${companion.version}`;
}

export const nodeColumns = (
  short: (id: string) => string,
  companions?: ReadonlyMap<string, Companion>,
): readonly Column<Node>[] => [
  { title: 'id', cell: (node) => short(node.id) },
  { title: 'hostname', cell: (node) => node.description?.hostname ?? '' },
  { title: 'status', cell: statusWord },
  { title: 'availability', cell: availabilityWord },
  { title: 'manager', cell: managerWord },
  { title: 'engine', cell: (node) => engineText(node, companions?.get(node.id)) },
  { title: 'version', cell: (node) => nodeVersion(node) ?? '' },
  { title: 'message', wraps: 'below', cell: messageText },
];

export function nodeJson(node: Node, companion?: Companion): Json {
  const { description, managerStatus } = node;
  const resources = description?.resources;
  return {
    id: node.id,
    hostname: description?.hostname ?? null,
    role: wordFor(NodeRole, node.role),
    desiredRole: wordFor(NodeRole, node.spec.desiredRole),
    status: statusWord(node),
    message: statusMessage(node),
    certificate: certificateNotice(node, realEnv.nowMs()) || null,
    address: advertisedAddress(node),
    availability: availabilityWord(node),
    leader: managerStatus?.leader ?? false,
    reachability:
      managerStatus === undefined
        ? null
        : wordFor(RaftMemberStatusReachability, managerStatus.reachability),
    managerAddress: managerStatus?.addr ?? null,
    cpus: resources === undefined ? null : resources.nanoCpus / 1e9,
    memoryBytes: resources?.memoryBytes ?? null,
    platform: description?.platform ?? null,
    engineVersion: description?.engine?.engineVersion ?? null,
    version: nodeVersion(node) ?? null,
    companion: companion?.version ?? null,
    engineLabels: description?.engine?.labels ?? {},
    labels: node.spec.annotations.labels,
  };
}
