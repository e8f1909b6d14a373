/** Deploys the services of a Compose file as the stack `s`, to a control API without nodes. */
import assert from 'node:assert/strict';
import { readStack } from '../../../stack/in-memory.ts';
import { ManagerFeatures } from '../../../wire/gen/operations.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { apply } from '../apply/apply.ts';
import { plan } from '../plan/plan.ts';
import { readState } from '../state.ts';
import type { Plan } from '../steps.ts';

/** @param options `isOlder` plans as if the leader had no features */
export async function deployFile(
  cluster: Cluster,
  file: object,
  { isOlder = false, name = 's', prune = false } = {},
): Promise<Plan> {
  const desired = readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });
  const state = await readState(cluster, desired);
  const managers = isOlder
    ? [ManagerFeatures.create({ name: 'old', leader: true })]
    : state.managers;
  const planned = plan(desired, { ...state, managers }, { prune });
  await apply(cluster, planned);
  return planned;
}

export async function storedSpec({ control }: Cluster, key: string): Promise<ServiceSpec> {
  const { services } = await control.ListServices({});
  const found = services.find(({ spec }) => spec.annotations.name === `s_${key}`);
  assert.ok(found, `no service ${key}`);
  return found.spec;
}
