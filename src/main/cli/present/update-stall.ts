/** The line that `ps` commands print for a service whose update is stalled. */
import { stallOf } from '../../../shared/model/update-stall.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { harmless } from '../log-lines.ts';

/** Empty unless the update is stalled. */
export function stallText({ spec, updateStatus }: Service): string {
  const reason = stallOf(updateStatus);
  if (reason === undefined) return '';
  return `the update of service ${spec.annotations.name} is stalled: ${harmless(reason)}\n`;
}
