/** The keys with which a service uses the namespaces or volumes of another one (MNG60, MNG61). */
import { VOLUMES_OF_LABEL } from '../../model/data/data-groups.ts';
import { JOIN_PREFIX, type Namespace } from '../../model/tasks/host-access.ts';
import { HOST_VALUES } from '../../spec/host-access.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Tree } from '../source/tree.ts';
import type { Diagnostics } from './diagnostics.ts';
import { joinsContainer, withSharedShm } from './host-keys.ts';
import { entriesOf, itemsOf, textOf, wordOf } from './trees.ts';
import { scopedName } from '../../model/stack-names.ts';

type Project = { readonly tree: Tree; readonly stack: string; readonly diagnostics: Diagnostics };

const KEYS: readonly (readonly [string, Namespace])[] = [
  ['network_mode', 'network'],
  ['pid', 'pid'],
  ['ipc', 'ipc'],
];

/** Docker refuses these together with another container's network. */
const OF_NETWORK_OWNER = ['networks', 'ports', 'hostname', 'dns', 'extra_hosts'];

/** The key of the service that `service:NAME`, or `container:NAME` with its `container_name`, refers to. */
function serviceOf(
  reference: string,
  at: Tree,
  { tree, diagnostics }: Project,
): string | undefined {
  const services = entriesOf(entriesOf(tree).get('services')?.value);
  const name = reference.slice(reference.indexOf(':') + 1);
  if (reference.startsWith(JOIN_PREFIX)) {
    if (services.has(name)) return name;
    diagnostics.missing(at.place, name, 'services', services);
    return undefined;
  }
  const [key] =
    [...services].find(([, { value }]) => textOf(value, 'container_name') === name) ?? [];
  if (key === undefined) {
    const text = `cannot use container ${name}: no service of this project has that container_name; add it to the project, and refer to that service`;
    diagnostics.wrong(at.place, text);
  }
  return key;
}

function withNamespaces(spec: ServiceSpec, service: Tree, project: Project): ServiceSpec {
  let result = spec;
  for (const [key, namespace] of KEYS) {
    const value = entriesOf(service).get(key)?.value;
    const mode = wordOf(value) ?? '';
    const other = value && joinsContainer(mode) ? serviceOf(mode, value, project) : undefined;
    if (other === undefined) continue;
    result = HOST_VALUES[namespace].set(
      result,
      `${JOIN_PREFIX}${scopedName(project.stack, other)}`,
    );
    if (namespace === 'ipc') result = withSharedShm(result);
    for (const own of namespace === 'network' ? OF_NETWORK_OWNER : []) {
      const entry = entriesOf(service).get(own);
      if (entry === undefined || itemsOf(entry.value).length + entriesOf(entry.value).size === 0)
        continue;
      const text = `"${own}" cannot be combined with network_mode: ${mode}; set it on service ${other}`;
      project.diagnostics.wrong(entry.place, text);
    }
  }
  return result;
}

/** Only the plan can copy the mounts, because a remote deploy first replaces relative paths. */
function withVolumeSources(spec: ServiceSpec, service: Tree, project: Project): ServiceSpec {
  const sources = itemsOf(entriesOf(service).get('volumes_from')?.value).flatMap((item) => {
    const [, kind = JOIN_PREFIX, name, mode = ''] =
      /^(service:|container:)?([^:]+)(:r[ow])?$/.exec(wordOf(item) ?? '') ?? [];
    if (name === undefined) {
      project.diagnostics.wrong(item.place, 'volumes_from: expected SERVICE, or SERVICE:ro');
      return [];
    }
    const other = serviceOf(kind + name, item, project);
    return other === undefined
      ? []
      : `${scopedName(project.stack, other)}${mode === ':ro' ? mode : ''}`;
  });
  if (sources.length === 0) return spec;
  const labels = { ...spec.annotations.labels, [VOLUMES_OF_LABEL]: sources.join(',') };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

export const withJoins = (spec: ServiceSpec, service: Tree, project: Project): ServiceSpec =>
  withVolumeSources(withNamespaces(spec, service, project), service, project);
