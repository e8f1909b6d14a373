/** A node as `docker node inspect --pretty` shows it. */
import { advertisedAddress, tunnelAddress } from '../../../shared/model/nodes/engines.ts';
import { publicAddresses } from '../../../shared/model/networks/public-addresses.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { RaftMemberStatusReachability } from '../../../shared/wire/gen/types.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import { timeText, wordFor } from '../../../shared/spec/message-json.ts';
import {
  availabilityWord,
  statusMessage,
  statusWord,
} from '../../../shared/client/text/node-text.ts';
import { capitalized, entry, labelLines, section } from './pretty.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';

function managerLines({ managerStatus }: Node): readonly string[] {
  if (managerStatus === undefined) return [];
  const { addr, reachability, leader } = managerStatus;
  return section('Manager Status', [
    ...entry(1, 'Address', addr),
    ...entry(1, 'Raft Status', capitalized(wordFor(RaftMemberStatusReachability, reachability))),
    ...entry(1, 'Leader', leader ? 'Yes' : 'No'),
  ]);
}

const size = (bytes: number): string => sizeText(bytes, 'spaced');
const space = (used: number, free: number): string => `${size(used)} used, ${size(free)} free`;

function poolLines(pool: VolumePool | undefined): readonly string[] {
  if (pool === undefined) return [];
  const isKnown = pool.sizeBytes > 0;
  const isFile = pool.kind === 'file' && pool.fault === '';
  return section('Volume Pool', [
    ...entry(1, 'State', pool.fault === '' ? 'Ready' : 'Failed'),
    ...entry(1, 'Message', pool.fault),
    ...entry(1, capitalized(pool.kind), pool.source),
    ...entry(1, 'Mount Point', pool.path),
    ...(isKnown ? entry(1, 'Size', size(pool.sizeBytes)) : []),
    ...(isKnown ? entry(1, 'Data', space(pool.dataBytes, pool.freeBytes)) : []),
    ...(isKnown ? entry(1, 'Metadata', space(pool.metadataBytes, pool.metadataFreeBytes)) : []),
    ...(isFile ? entry(1, 'Direct I/O', pool.hasDirectIo ? 'Yes' : 'No') : []),
    ...(pool.unreservedBytes > 0 ? entry(1, 'Not Reserved', size(pool.unreservedBytes)) : []),
    ...entry(1, 'Unused Data', pool.orphans.join(', ')),
  ]);
}

export function prettyNode(node: Node, pool?: VolumePool): string {
  const { description, meta, spec } = node;
  const { platform, resources, engine, tlsInfo } = description ?? {};
  const plugins = Map.groupBy(engine?.plugins ?? [], ({ type }) => type);
  const lines = [
    ...entry(0, 'ID', node.id),
    ...labelLines('Labels', spec.annotations.labels),
    ...entry(0, 'Hostname', description?.hostname),
    ...entry(0, 'Joined at', meta.createdAt && timeText(meta.createdAt)),
    'Status:',
    ...entry(1, 'State', capitalized(statusWord(node))),
    ...entry(1, 'Message', statusMessage(node)),
    ...entry(1, 'Availability', capitalized(availabilityWord(node))),
    ...entry(1, 'Address', advertisedAddress(node)),
    ...entry(1, 'Tunnel Address', tunnelAddress(node)),
    ...entry(1, 'Public Addresses', Object.values(publicAddresses(node)).flat().join(', ')),
    ...managerLines(node),
    ...section('Platform', [
      ...entry(1, 'Operating System', platform?.os),
      ...entry(1, 'Architecture', platform?.architecture),
    ]),
    ...section('Resources', [
      ...entry(1, 'CPUs', resources && resources.nanoCpus / 1e9),
      ...entry(1, 'Memory', resources && sizeText(resources.memoryBytes, 'docker')),
    ]),
    ...poolLines(pool),
    ...section(
      'Plugins',
      [...plugins].flatMap(([type, each]) =>
        entry(1, type, each.map(({ name }) => name).join(', ')),
      ),
    ),
    ...entry(0, 'Engine Version', engine?.engineVersion),
    ...labelLines('Engine Labels', engine?.labels ?? {}),
    ...section('TLS Info', [
      ...section(
        ' TrustRoot',
        tlsInfo ? Buffer.from(tlsInfo.trustRoot).toString().split('\n') : [],
      ),
    ]),
  ];
  return printedLines(lines);
}
