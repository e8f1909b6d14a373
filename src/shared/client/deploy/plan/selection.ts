/** Limits a deploy to some services of the files (CHG12). */
import { mountsOf } from '../../../model/tasks/docker-socket.ts';
import { needsOf } from '../../../model/depends-on.ts';
import { specReferences } from '../../../model/services/spec-references.ts';
import { scopedName, serviceKey } from '../../../model/stack-names.ts';
import { ofStack } from '../../../stack/labels.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { nameOf } from '../draft.ts';
import type { DesiredStack } from '../steps.ts';
import { volumeSourcesOf } from '../../../model/data/data-groups.ts';

/**
 * The named services, the jobs that they await, the services whose volumes they take, the dependencies that do not exist yet, and the objects of all these.
 *
 * @param names as in the files, or with the stack's prefix; none selects the whole stack
 * @throws ClientError `not-found` if the files have no such service
 */
export async function limitedTo<T extends DesiredStack>(
  cluster: Pick<Cluster, 'control'>,
  files: T,
  names: readonly string[],
): Promise<T> {
  if (names.length === 0) return files;
  const stack = files.owner.value;
  const written = new Map(files.services.map((spec) => [spec.annotations.name, spec]));
  const named = names.map((name) => {
    const full = [scopedName(stack, name), name].find((each) => written.has(each));
    if (full !== undefined) return full;
    const known = files.services
      .map(({ annotations, task }) => serviceKey(annotations, task.networks))
      .toSorted();
    throw new ClientError(
      'not-found',
      `cannot deploy service ${name}: the files do not have it, or its profile is not active; their services are ${known.join(', ')}`,
    );
  });
  const stored = await storedSpecs(cluster, files);
  const needs = (name: string) => needsOf(written.get(name)?.annotations.labels ?? {});
  const reached = new Set(named);
  for (const name of reached) for (const need of needs(name)) reached.add(need.name);
  const chosen = new Set([...named, ...reached.difference(stored)]);
  for (const name of chosen) {
    for (const need of needs(name)) if (need.condition === 'completed') chosen.add(need.name);
    const spec = written.get(name);
    for (const { service } of spec === undefined ? [] : volumeSourcesOf(spec)) chosen.add(service);
  }
  return selected(files, { named, chosen, stored });
}

/** The services of exactly these names, and their objects. */
export async function withOnly<T extends DesiredStack>(
  cluster: Pick<Cluster, 'control'>,
  files: T,
  named: readonly string[],
): Promise<T> {
  const stored = await storedSpecs(cluster, files);
  return selected(files, { named, chosen: new Set(named), stored });
}

async function storedSpecs({ control }: Pick<Cluster, 'control'>, { owner }: DesiredStack) {
  const { services } = await control.ListServices({});
  return new Map(ofStack(owner.value, services).map((service) => [nameOf(service), service.spec]));
}

type Choice = {
  readonly named: readonly string[];
  readonly chosen: ReadonlySet<string>;
  readonly stored: ReadonlyMap<string, ServiceSpec>;
};

function selected<T extends DesiredStack>(files: T, { named, chosen, stored }: Choice): T {
  const services = files.services.filter(({ annotations }) => chosen.has(annotations.name));
  const used = new Set([
    ...services.flatMap(specReferences).map(({ kind, name }) => `${kind} ${name}`),
    ...services.flatMap(({ task }) => mountsOf(task)).map(({ source }) => `volume ${source}`),
  ]);
  const inUse =
    (kind: string) =>
    ({ name }: { readonly name: string }): boolean =>
      used.has(`${kind} ${name}`);
  const others = files.services.flatMap(({ annotations: { name } }) =>
    chosen.has(name) ? [] : (stored.get(name) ?? []),
  );
  // The stack's policy changes as a whole, and so do the settings that volumes derive from it.
  const elsewhere = files.stackPolicy ? others.flatMap(({ task }) => mountsOf(task)) : [];
  return {
    ...files,
    services,
    networks: files.networks.filter(({ annotations }) => inUse('network')(annotations)),
    secrets: files.secrets.filter(inUse('secret')),
    configs: files.configs.filter(inUse('config')),
    volumes: files.volumes.filter(inUse('volume')),
    volumeProtections: (files.volumeProtections ?? []).filter(
      (each) => inUse('volume')(each) || elsewhere.some(({ source }) => source === each.name),
    ),
    selection: {
      named,
      others,
      pending: files.services.filter(
        ({ annotations: { name } }) => !chosen.has(name) && !stored.has(name),
      ),
    },
  };
}
