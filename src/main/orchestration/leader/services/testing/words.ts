/** Shorthands for the specs, setup and assertions of tests that use `World`. */
import assert from 'node:assert/strict';
import type { ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import { type Fact, World } from './world.ts';

export const replicated = (replicas: bigint) =>
  ({ case: 'replicated', value: { replicas } }) as const;
export const global = { case: 'global', value: {} } as const;

export const scale =
  (replicas: bigint) =>
  (spec: ServiceSpec): ServiceSpec => ({ ...spec, mode: replicated(replicas) });
export const image =
  (name: string) =>
  (spec: ServiceSpec): ServiceSpec => {
    const { runtime } = spec.task;
    if (runtime?.case !== 'container') return spec;
    const value = { ...runtime.value, image: name };
    return { ...spec, task: { ...spec.task, runtime: { case: 'container', value } } };
  };

export const slots = (facts: readonly Fact[]): number[] => facts.map((fact) => fact.slot);
export const idsOf = (facts: readonly Fact[]): string[] => facts.map((fact) => fact.id);

export async function world(): Promise<World> {
  const made = new World();
  await made.cluster();
  await made.node();
  made.lead();
  return made;
}

export function noErrors(w: World): void {
  assert.deepEqual(w.errors, []);
}
