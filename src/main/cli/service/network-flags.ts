/** Networks that flags name by ID. */
import type { Control } from '../../../shared/client/cluster.ts';
import { findNetwork } from '../../../shared/client/lookup.ts';
import { NO_NETWORK } from './lists.ts';
import type { RawFlags } from './spec-of-flags.ts';

/** The flags of an update, with the networks that go by name too, whatever the user called them. */
export async function networksByName(control: Control, flags: RawFlags): Promise<RawFlags> {
  const words = flags['network-rm'];
  if (typeof words !== 'object') return flags;
  const nameOf = async (word: string): Promise<string> =>
    word === NO_NETWORK ? word : (await findNetwork(control, word)).spec.annotations.name;
  return { ...flags, 'network-rm': await Promise.all(words.map(nameOf)) };
}
