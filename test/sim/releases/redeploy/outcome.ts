/** What a cluster has after a deploy, without IDs and times, and the ways in which that may depend on its history. */
import { inspect } from 'node:util';
import assert from 'node:assert/strict';
import { listVolumes } from '../../../../src/main/workloads/volumes/listing.ts';
import { volumePolicies } from '../../../../src/main/workloads/volumes/stored.ts';
import { fileName } from '../../../../src/shared/client/deploy/versions.ts';
import { withDefaults } from '../../../../src/shared/model/services/service-defaults.ts';
import { type Edit, editIn, pullPolicyOf, SIDES } from './edits.ts';
import { isMapping } from './keys.ts';
import type { Site } from './site.ts';

/** Values by path, such as `service shop_web.task.restart.condition`. */
type Outcome = ReadonlyMap<string, string>;

const UNORDERED = /\.(?:capabilityAdd|capabilityDrop|aliases|mounts|ports)$/;

const sorted = (items: readonly unknown[]): unknown[] =>
  items.toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)));

function* leaves(path: string, value: unknown): Iterable<readonly [string, string]> {
  if (value instanceof Uint8Array) yield [path, Buffer.from(value).toString()];
  else if (isMapping(value)) {
    const ordered = Array.isArray(value) && UNORDERED.test(path) ? sorted(value) : value;
    for (const [key, inner] of Object.entries(ordered)) yield* leaves(`${path}.${key}`, inner);
  } else if (value !== undefined) yield [path, typeof value === 'string' ? value : inspect(value)];
}

export function outcomeOf({ cluster, digests }: Site): Outcome {
  return cluster.stage.store.view((view) => {
    const payloads = [...view.secrets.all(), ...view.configs.all()];
    const networks = [...view.networks.all()];
    const services = [...view.services.all()];
    const parts = new Map<string, unknown>();
    // A rollback may need the networks, secrets and configs that no service uses.
    const used = new Set(
      services.flatMap(({ spec }) => spec.task.networks.map(({ target }) => target)),
    );
    for (const { id, spec } of networks)
      if (used.has(id)) parts.set(`network ${spec.annotations.name}`, spec);
    for (const { spec } of services)
      parts.set(`service ${spec.annotations.name}`, withDefaults(spec));
    for (const { task } of cluster.engines.flatMap(({ running }) => running)) {
      const path = `task ${task.serviceAnnotations.name}.${task.slot}`;
      const service = view.services.get(task.serviceId)?.spec;
      const stored = view.tasks.get(task.id)?.toTask().spec;
      assert.ok(service && stored, `${path} still runs`);
      const spec = withDefaults({ ...service, task: stored }).task;
      // A new placement leaves running the tasks that still fit.
      parts.set(path, { ...spec, placement: undefined, digest: digests.get(task.id) });
    }
    for (const { name, usedBy, mode, writtenMode, settings } of listVolumes(view, () => undefined))
      if (usedBy.length > 0) parts.set(`volume ${name}`, { mode, writtenMode, settings });
    for (const { value } of volumePolicies.all(view))
      if (value.coverage) parts.set('stack', { settings: value.settings, ...value.coverage });
    // A reference stands for the object's content, whichever version has it.
    const meanings = new Map<string, string>([
      ...networks.map(({ id, spec }) => [id, spec.annotations.name] as const),
      ...payloads.flatMap((each) => {
        const { name, labels } = each.spec.annotations;
        const own = Object.entries(labels).filter(([key]) => !key.startsWith('com.skein.'));
        const content = `${Buffer.from(each.spec.data).toString()} ${sorted(own).join(' ')}`;
        return [[each.id, content] as const, [name, fileName(each)] as const];
      }),
    ]);
    const all = [...parts].flatMap(([path, part]) => [...leaves(path, part)]);
    return new Map(all.map(([path, value]) => [path, meanings.get(value) ?? value]));
  });
}

type Difference = {
  readonly path: string;
  /** After A. */
  readonly before: string | undefined;
  /** After B over A. */
  readonly over: string | undefined;
  /** After B alone. */
  readonly alone: string | undefined;
  readonly edit: Edit | undefined;
};

const withoutDigest = (image = ''): string => image.replace(/@?sha256:.*/, '');

function keepsImage({ path, over, alone, edit }: Difference): boolean {
  if (edit === undefined || !/\.(?:image|digest)$/.test(path)) return false;
  const [before, after] = SIDES.map((side) => pullPolicyOf(edit, side));
  const wasPinned = before === 'always' || (before === undefined && !edit.isUnresolved);
  const isLookedUp = after === 'always' || (after === undefined && wasPinned);
  return !isLookedUp && withoutDigest(over) === withoutDigest(alone);
}

/** Every intended difference, by its reason. */
const INTENDED: Readonly<Record<string, (difference: Difference, fresh: Outcome) => boolean>> = {
  'a volume keeps its data and its protection while no task runs': ({ path, edit }, fresh) =>
    /^volume .*\.(?:mode|settings\..*)$/.test(path) &&
    !fresh.keys().some((each) => each.startsWith(`task shop_${edit?.name}.`)),
  'a tag is not resolved again if the policy forbids it, or by default if the service has no digest':
    keepsImage,
  // Or else every deploy would restart the service.
  'the count of forced restarts stays': ({ path }) => path.endsWith('.forceUpdate'),
  // An update would run a job again, and replace the rollback target.
  "the record of variables waits for the service's next change": ({ path, before, over }) =>
    path.endsWith('.skein.variables') && over === before,
  'the labels that place new data matter only until it has a node': ({ path }, fresh) =>
    path.endsWith('.data-group.reservations') ||
    (path.endsWith('.data-group.constraints') &&
      !fresh.has(path.replace(/constraints$/, 'one-host'))),
};

export function differences(
  outcomes: Readonly<Record<'before' | 'over' | 'alone', Outcome>>,
  edits: readonly Edit[],
): (Difference & { readonly reason: string | undefined })[] {
  const paths = new Set([...outcomes.over.keys(), ...outcomes.alone.keys()]);
  return [...paths].flatMap((path) => {
    const [over, alone] = [outcomes.over.get(path), outcomes.alone.get(path)];
    if (over === alone) return [];
    const edit = editIn(edits, path);
    const difference = { path, before: outcomes.before.get(path), over, alone, edit };
    const [reason] =
      Object.entries(INTENDED).find(([, applies]) => applies(difference, outcomes.alone)) ?? [];
    return { ...difference, reason };
  });
}
