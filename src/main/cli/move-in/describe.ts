/** Adds a move from Docker Compose to the lines of a plan (MOVE11, MOVE15). */
import { keepsImage, writtenImage } from '../../../shared/client/deploy/move-in/unchanged.ts';
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import type { Change, Plan } from '../../../shared/client/deploy/steps.ts';
import { createdSpecs } from '../../../shared/client/deploy/warnings/warnings.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { declaredSpecData, isWithin } from '../../../shared/model/data/data.ts';
import { isBuilt } from '../../../shared/model/images/built.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { hasDataOf } from '../../../shared/stack/foreign-data.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { namesText } from '../present/plan.ts';
import { type Survey, variablesIn } from './survey.ts';

/** A variable that the container has from its image is not the user's. */
function changedVariables(spec: ServiceSpec, { own, ofImage }: Survey['variables'][number]) {
  const wanted = variablesIn(containerOf(spec).env);
  return [...new Set([...own.keys(), ...wanted.keys()])]
    .filter((name) => own.get(name) !== (wanted.get(name) ?? ofImage.get(name)))
    .toSorted();
}

function* detailsOf(spec: ServiceSpec, plan: MoveIn, survey?: Survey): Iterable<string> {
  const own = plan.replaced.filter(({ service }) => service === spec.annotations.name);
  const [first] = own;
  if (first === undefined) return;
  const [{ image }, uses] = [containerOf(spec), declaredSpecData(spec)];
  const keeps = first.digest !== '' && image.endsWith(first.digest);
  const names = namesText(own.map(({ name }) => name));
  yield `replaces Compose's ${names}${keeps ? ', and keeps its image' : ''}`;
  if (!isBuilt(spec) && !keepsImage(first, spec))
    yield `image: ${first.image} -> ${writtenImage(spec)}`;
  for (const [at, { containerId, directory, target, volume }] of plan.copies.entries()) {
    if (own.every(({ id }) => id !== containerId)) continue;
    const bytes = survey?.sizes[at];
    const size = bytes === undefined ? '' : ` (${sizeText(bytes)})`;
    yield `copy ${directory || `the anonymous volume at ${target}`}${size} into volume ${volume}`;
  }
  for (const old of new Map(first.mounts.map((mount) => [mount.target, mount])).values()) {
    if (!uses.some((use) => use.target === old.target || hasDataOf(old, use)))
      yield `the server's ${old.key} is no longer used`;
  }
  const variables = survey?.variables[plan.replaced.indexOf(first)];
  const changed = variables === undefined ? [] : changedVariables(spec, variables);
  if (changed.length > 0) yield `variables that differ: ${namesText(changed, Infinity)}`;
}

export function withMoveIn(plan: Plan, survey?: Survey): readonly Change[] {
  const { changes, moveIn } = plan;
  if (moveIn === undefined) return changes;
  const created = new Map(createdSpecs(plan).map((spec) => [spec.annotations.name, spec]));
  return changes.map((change) => {
    const spec = created.get(change.name);
    if (change.kind !== 'service' || spec === undefined) return change;
    return { ...change, details: [...detailsOf(spec, moveIn, survey), ...(change.details ?? [])] };
  });
}

/** The original of a copy no longer changes, so a backup of it would silently become useless. */
export function* staleReaders({ copies, replaced }: MoveIn, mounts: Survey['mounts']) {
  for (const { containerId, target, volume } of copies) {
    const own = replaced.find(({ id }) => id === containerId)?.mounts ?? [];
    const keys = own.flatMap((mount) => (mount.target === target ? mount.key : []));
    for (const [name = '', source = ''] of mounts) {
      if (replaced.some((each) => each.name === name)) continue;
      if (!keys.some((key) => isWithin(key, source) || isWithin(source, key))) continue;
      const text = `container ${name} keeps reading ${source}, but new data goes to volume ${volume}. Mount that volume there`;
      yield { code: 'move-in', service: '', text };
    }
  }
}
