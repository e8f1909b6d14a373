/** The difference `client-address` (MNG31). */
import type { NetworkSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import { addressLoss } from '../client-address.ts';
import type { Draft } from './draft.ts';

function networkOf({ current, desired, steps }: Draft, id: string): NetworkSpec | undefined {
  const created = steps.find((step) => 'id' in step && step.id === id);
  if (created === undefined) return current.networks.find((network) => network.id === id)?.spec;
  return desired.networks.find(({ annotations }) => annotations.name === created.name);
}

export const losesClientAddress = (spec: ServiceSpec, draft: Draft): boolean =>
  addressLoss(spec, draft.current.nodes, (id) => networkOf(draft, id)) !== undefined;
