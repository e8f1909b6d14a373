/** What a run notes on the server that it is patching, so that another run can continue (PAT7). */
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { STATE_DIR, valuesOf } from '../../setup/facts.ts';
import type { Port } from '../readiness.ts';
import type { Baseline } from './baseline.ts';

export const PROGRESS_FILE = `${STATE_DIR}.patching`;

export type Progress = {
  /** The availability that the node gets back. Undefined unless the command has begun a drain that it has not ended. */
  readonly restore: NodeSpecAvailability | undefined;
  readonly baseline: Baseline;
};

const RESTORED = [
  ['active', NodeSpecAvailability.ACTIVE],
  ['pause', NodeSpecAvailability.PAUSE],
] as const;

const KINDS: readonly Port['kind'][] = ['tcp', 'udp', 'routes'];

export const progressText = (nodeId: string, { restore, baseline }: Progress): string =>
  [
    `patching=${nodeId}`,
    ...RESTORED.flatMap(([word, value]) => (value === restore ? `restore=${word}` : [])),
    ...baseline.nodeIds.map((id) => `node=${id}`),
    ...baseline.ports.map((each) => `port=${each.nodeId} ${each.port} ${each.kind}`),
    ...baseline.services.map(({ id, ready, answers }) => `service=${id} ${ready} ${answers}`),
    ...baseline.volumeIds.map((id) => `volume=${id}`),
    ...baseline.records.map(({ host, count }) => `records=${host} ${count}`),
    '',
  ].join('\n');

/** Undefined without a note, or if the host has joined as another node since. */
export function progressIn(output: string, nodeId: string): Progress | undefined {
  if (!valuesOf(output, 'patching').includes(nodeId)) return undefined;
  const rows = (key: string): readonly string[][] =>
    valuesOf(output, key).map((line) => line.split(' '));
  return {
    restore: RESTORED.find(([word]) => valuesOf(output, 'restore').includes(word))?.[1],
    baseline: {
      nodeIds: valuesOf(output, 'node'),
      ports: rows('port').flatMap(([id = '', port, word]) =>
        KINDS.flatMap((kind) => (kind === word ? { nodeId: id, port: Number(port), kind } : [])),
      ),
      services: rows('service').map(([id = '', ready, answers]) => ({
        id,
        ready: Number(ready),
        answers: answers === 'true',
      })),
      volumeIds: valuesOf(output, 'volume'),
      records: rows('records').map(([host = '', count]) => ({ host, count: Number(count) })),
    },
  };
}
