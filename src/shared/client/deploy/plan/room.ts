/** Asks the leader for the room that a plan's new sent files need (RLS100). */
import { sizeText } from '../../../kit/size-text.ts';
import type { RoomRequest } from '../../../wire/gen/releases.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';
import { ClientError } from '../../errors.ts';
import { type Draft, isPlaceholder } from '../draft.ts';
import type { Plan } from '../steps.ts';
import { SENT_LABEL } from '../versions.ts';
import type { Versions } from './payloads.ts';

/** Undefined if the plan adds no sent bytes. */
export function roomFor({ desired }: Draft, secrets: Versions): RoomRequest | undefined {
  let addedBytes = 0;
  const usedIds: string[] = [];
  for (const { name, labels, data } of desired.secrets) {
    const id = secrets.get(name)?.id;
    if (id === undefined || !(SENT_LABEL in labels)) continue;
    if (isPlaceholder(id)) addedBytes += data.length;
    else usedIds.push(id);
  }
  return addedBytes === 0 ? undefined : { stack: desired.owner.value, addedBytes, usedIds };
}

/** Adds the leader's refusal to the plan, or a warning for each stack whose releases expire. */
export async function planRoom(
  { releases }: Cluster,
  draft: Draft,
  request: RoomRequest,
): Promise<void> {
  const room = await ifOffered(releases.GetRoom(request));
  if (room === undefined) return;
  if (room.refusal !== '')
    draft.refusals.push({ code: 'conflict', kind: 'secret', name: '', text: room.refusal });
  const warn = (what: string): void =>
    void draft.warnings.push(
      `${what} early, because the managers hold at most ${sizeText(room.budgetBytes)} ` +
        'of sent files. To keep more releases for rollbacks, build the files into the image',
    );
  for (const [stack, expiring] of Map.groupBy(room.expiring, (each) => each.stack)) {
    const numbers = expiring.map(({ number }) => number).join(', ');
    const [noun, verb] = expiring.length === 1 ? ['release', 'expires'] : ['releases', 'expire'];
    warn(`${noun} ${numbers} of stack ${stack} ${verb}`);
  }
  if (room.othersExpire) warn('old releases of other stacks expire');
}

/** @throws ClientError `refused` if another deploy has taken the room since the plan was made */
export async function makeRoom({ releases }: Cluster, { room }: Plan): Promise<void> {
  const { refusal = '' } = (room && (await ifOffered(releases.MakeRoom(room)))) ?? {};
  if (refusal !== '') throw new ClientError('refused', refusal);
}
