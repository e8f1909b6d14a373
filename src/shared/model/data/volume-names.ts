/** The names of volumes and the paths of bind mounts, which may be templates. */
import { WeakCache } from '../../kit/weak-cache.ts';
import { Budget, TEMPLATE_LIMITS } from '../../template/budget.ts';
import { TemplateError } from '../../template/error.ts';
import { Task } from '../../wire/gen/objects.ts';
import { expandTemplate, templateContext } from '../tasks/templates.ts';

/** What the name of a task's volume can depend on before the task has a node. */
export type VolumeOwner = Pick<Task, 'serviceId' | 'serviceAnnotations' | 'slot'>;

export type VolumeName = {
  /** For the scope `node`, as it is written: equal for tasks that share it on one node. */
  readonly name: string;
  /** Who shares the volume: the service's slots, one slot's tasks, a node's tasks, or nobody. */
  readonly scope: 'service' | 'slot' | 'node' | 'task';
};

const nameBudget = (): { readonly budget: Budget } => ({
  budget: new Budget(TEMPLATE_LIMITS.volumeName),
});

/** By the annotations of a service version, then by slot and template. */
const expanded = new WeakCache<object, Map<string, VolumeName>>();

/** Expands a mount's source for a slot, and finds out what else the result depends on. */
export function volumeNameOf(source: string, owner: VolumeOwner): VolumeName {
  if (!source.includes('{{')) return { name: source, scope: 'service' };
  let names = expanded.get(owner.serviceAnnotations);
  if (names === undefined) expanded.set(owner.serviceAnnotations, (names = new Map()));
  return names.getOrInsertComputed(`${owner.serviceId} ${owner.slot} ${source}`, () =>
    expandSource(source, owner),
  );
}

function expandSource(source: string, owner: VolumeOwner): VolumeName {
  const expand = (slot: number, id: string, node: string): string => {
    const task = Task.create({ ...owner, slot, id, nodeId: node });
    const platform = { architecture: node, os: node };
    return expandTemplate(
      source,
      templateContext(task, { hostname: node, platform }),
      nameBudget(),
    );
  };
  try {
    const name = expand(owner.slot, 'a', 'a');
    if (name !== expand(owner.slot, 'b', 'a')) return { name, scope: 'task' };
    if (name !== expand(owner.slot, 'a', 'b')) {
      return { name: expand(owner.slot, 'a', '{{.Node}}'), scope: 'node' };
    }
    return { name, scope: name === expand(owner.slot + 1, 'a', 'a') ? 'service' : 'slot' };
  } catch (error) {
    // The node rejects the task with this error, so there is no volume to track.
    if (error instanceof TemplateError) return { name: source, scope: 'task' };
    throw error;
  }
}

/** As Docker Engine checks it. The engine checks what a template expands to. */
export function volumeNameProblem(name: string): string | undefined {
  if (name.length <= 255 && name.includes('{{')) return templateProblem(name);
  return name.length <= 255 && /^[a-z0-9][\w.-]*$/i.test(name)
    ? undefined
    : `${JSON.stringify(name)} is not a volume name; use up to 255 letters, digits, "_", "." and "-"`;
}

function templateProblem(source: string): string | undefined {
  const node = { hostname: '', platform: { architecture: '', os: '' } };
  try {
    expandTemplate(source, templateContext(Task.create({ slot: 1 }), node), nameBudget());
    return undefined;
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    return `${JSON.stringify(source)} is not a valid template: ${error.message}`;
  }
}
