/** Networks that flags name by ID. */
import type { Control } from '../../../shared/client/cluster.ts';
import { findNetwork } from '../../../shared/client/lookup.ts';
import type { RawFlags } from './spec-of-flags.ts';

/** The flags of an update, with the networks that go by name too, whatever the user called them. */
export async function networksByName(control: Control, flags: RawFlags): Promise<RawFlags> {
  const words = flags['network-rm'];
  if (typeof words !== 'object') return flags;
  const networks = await Promise.all(words.map((word) => findNetwork(control, word)));
  return { ...flags, 'network-rm': networks.map(({ spec }) => spec.annotations.name) };
}
