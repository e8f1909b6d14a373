/** Whether the tasks of a service see the address of a client of its published ports (MNG30, MNG31). */
import { hasComposeDefaults } from '../compose-defaults.ts';
import { LABELS } from '../labels/table.ts';

/** A service label: `keep` or `hide`. */
export const CLIENT_ADDRESS_LABEL = LABELS.clientAddress.key;
export const CLIENT_ADDRESS_MODES = ['keep', 'hide'] as const;

/** The value of `FACTS.clientAddress` on a node that publishes ports only on loopback, or not at all. */
export const NO_VISITORS = 'local';

type Annotations = { readonly labels: Readonly<Record<string, string>> };

export function keepsClientAddress(annotations: Annotations): boolean {
  const mode = annotations.labels[CLIENT_ADDRESS_LABEL];
  return mode === undefined ? hasComposeDefaults(annotations) : mode === 'keep';
}
