/** Adds a move from Docker Compose to the lines of a plan (MOVE11). */
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import type { Change, Plan } from '../../../shared/client/deploy/steps.ts';
import { createdSpecs } from '../../../shared/client/deploy/warnings/warnings.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { cleanPath } from '../../../shared/model/tasks/docker-socket.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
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
  const { image, mounts } = containerOf(spec);
  const keeps = first.digest !== '' && image.endsWith(first.digest);
  const names = namesText(own.map(({ name }) => name));
  yield `replaces Compose's ${names}${keeps ? ', and keeps its image' : ''}`;
  for (const [at, { containerId, directory, target, volume }] of plan.copies.entries()) {
    if (own.every(({ id }) => id !== containerId)) continue;
    const bytes = survey?.sizes[at];
    const size = bytes === undefined ? '' : ` (${sizeText(bytes)})`;
    yield `copy ${directory || `the anonymous volume at ${target}`}${size} into volume ${volume}`;
  }
  for (const { kind, key, target } of new Map(first.mounts.map((m) => [m.target, m])).values()) {
    if (kind === 'directory' && mounts.every((mount) => cleanPath(mount.target) !== target))
      yield `the server's ${key} is no longer used`;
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
