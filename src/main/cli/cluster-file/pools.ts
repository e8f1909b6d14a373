/** Plans and exports a server's pool. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import type { ChangePoolRequest } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import { inspectHost } from '../setup/facts.ts';
import { poolNode, poolSize, poolSummary } from '../volume/pool.ts';
import type { Item, Session } from './section.ts';
import type { Reachable } from './survey.ts';

export function poolItems(
  server: Omit<Reachable, 'host'>,
  pool: VolumePool | undefined,
): readonly Item[] {
  const { address, facts, pool: source } = server;
  const subject = `pool of ${address.text}`;
  const running =
    (change: ChangePoolRequest['change']) =>
    async ({ cluster, err }: Session): Promise<void> => {
      const identity = facts.identity ?? (await inspectHost(address)).identity;
      if (identity === undefined) throw new CommandError(`${address.text} has left the cluster`);
      const { nodeId, name } = await poolNode(cluster, identity.nodeId, 'managers');
      err(`${poolSummary(name, await cluster.volumes.ChangePool({ nodeId, change }))}\n`);
    };
  if (pool === undefined) {
    if (source === undefined) return [];
    const detail = source.case === 'fileBytes' ? poolSize(source.value) : `on ${source.value}`;
    const danger = source.case === 'device' ? `${source.value} is formatted` : undefined;
    return [
      { kind: 'add', subject, detail, danger, run: running({ case: 'create', value: { source } }) },
    ];
  }
  if (pool.fault !== '') return [{ kind: 'leftover', subject, detail: pool.fault, commands: [] }];
  if (source?.case === 'fileBytes' && pool.kind === 'file') {
    if (pool.sizeBytes >= source.value) return [];
    const detail = `${poolSize(pool.sizeBytes)} -> ${poolSize(source.value)}`;
    return [
      {
        kind: 'change',
        subject,
        detail,
        run: running({ case: 'grow', value: { fileBytes: source.value } }),
      },
    ];
  }
  if (source?.case === pool.kind && source.value === pool.source) return [];
  const commands = [skeinCommand('node', 'pool', 'rm', facts.identity?.nodeId ?? facts.hostname)];
  return [
    {
      kind: 'leftover',
      subject,
      detail: `the pool on ${pool.source} is not in the file`,
      commands,
    },
  ];
}

export function exportedPool({ kind, source, sizeBytes }: VolumePool): Record<string, string> {
  if (kind !== 'file') return { [kind]: source };
  const mib = Math.floor(sizeBytes / 2 ** 20);
  return { size: mib % 1024 === 0 ? `${mib / 1024}G` : `${mib}M` };
}
