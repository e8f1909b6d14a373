/** Faults and checks for tasks that are created with their node and addresses (SVC82 to SVC86). */
import assert from 'node:assert/strict';
import type { TaskRow } from '../../../src/main/cluster/store/view.ts';
import type { Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../src/shared/wire/gen/types.ts';
import type { World } from '../world.ts';
import type { Choices } from './choices.ts';
import type { Operator } from './operator.ts';
import type { Stage } from './stage.ts';

/** Drafts exist for a few milliseconds, so the other faults rarely meet them. */
const WITHIN_MS = 8;
/** Shorter and longer than the timeout of drafts. */
const HANGS_MS = [50, 1000, 5000] as const;
/** Longer than any hang, and than a partitioned leader lasts. */
const END_MS = 60_000;

export type Around = { readonly world: World; readonly stage: Stage; readonly operator: Operator };

/** Adds replicas, and injects a fault while they are being placed. Returns the fault's name. */
export async function disturbDrafts(
  { world, stage, operator }: Around,
  random: Choices,
): Promise<string> {
  const run = (work: Promise<void>): void => void work.catch((error) => world.fail(error));
  const name = operator.grow(random, run);
  const thread = random.pick(['placement', 'allocator'] as const);
  const [fault, inject] = random.pick([
    ['a thread crashes', () => stage.leader().breakThread(thread)],
    ['a thread hangs', () => stage.leader().hangThread(thread, random.pick(HANGS_MS))],
    ['a write fails', () => stage.leader().failNextCreation()],
    ['a node changes', () => run(operator.changeNode(random))],
    ['the service changes', () => run(operator.changeService(random, name))],
  ] as const);
  await world.pass(random.below(WITHIN_MS));
  world.note(`${fault} during early placement`);
  inject();
  return `${fault} during early placement`;
}

/** A task that is created with its node: the node takes tasks, and the task has all its addresses. */
export function checkPlacedEarly(row: TaskRow, node: Node | undefined): void {
  const isAvailable =
    node?.status.state === NodeStatusState.READY &&
    node.spec.availability === NodeSpecAvailability.ACTIVE;
  assert.ok(isAvailable, `${row.id} is created on ${row.nodeId}, which takes no tasks`);
  const { spec, networks, endpoint } = row.toTask();
  const needsSsd = (spec.placement?.constraints.length ?? 0) > 0;
  const isFit = !needsSsd || node.spec.annotations.labels['disk'] === 'ssd';
  assert.ok(isFit, `${row.id} is created on ${row.nodeId}, which does not meet its constraints`);
  const vips = endpoint?.virtualIps.map(({ networkId }) => networkId) ?? [];
  const ingress = vips.includes('ingress') ? ['ingress'] : [];
  const wanted = [...ingress, ...spec.networks.map(({ target }) => target)];
  const actual = networks.map(({ network, addresses }) => `${network?.id} ${addresses.length}`);
  assert.deepEqual(
    actual,
    wanted.map((id) => `${id} 1`),
    `${row.id} lacks an address`,
  );
  assert.deepEqual(vips.toSorted(), wanted.toSorted(), `${row.id} lacks a virtual IP`);
}

/** Each number that a thread has for a draft passes to a stored task, or is released. Its node and addresses go with it. */
export async function checkDraftsEnd({ world, stage }: Around): Promise<void> {
  const leader = stage.leader();
  const ids = new Set(leader.mirroredIds());
  const leaked = (): string | undefined =>
    stage.store.view(({ tasks }) =>
      leader.mirroredIds().find((id) => ids.has(id) && tasks.get(id) === undefined),
    );
  for (let waitedMs = 0; leader.isLeading && leaked() !== undefined; waitedMs += 1000) {
    assert.ok(waitedMs < END_MS, `draft ${leaked()} is neither created nor released`);
    await world.pass(1000);
  }
}
