/** New volumes that would not have the data that they have under Docker Compose. */
import type { Draft } from '../draft.ts';
import { declaredIn } from '../volume-owners.ts';

export function* newVolumeWarnings({ desired, current }: Draft): Iterable<string> {
  const known = new Set(
    current.services.flatMap(({ spec }) => declaredIn(spec)).map(({ name }) => name),
  );
  for (const { stack, name, driverOptions } of desired.services.flatMap((spec) =>
    declaredIn(spec),
  )) {
    if (known.has(name)) continue;
    known.add(name);
    const { o = '', device = '' } = driverOptions;
    const lower = stack.toLowerCase();
    if (/(?:^|,)r?bind(?:,|$)/.test(o) && /^[^/{]/.test(device)) {
      yield (
        `volume ${name} has the relative device ${device}, which nodes cannot mount; use an absolute path, ` +
        'and a new name for the volume if a task has already failed with it'
      );
    } else if (lower !== stack && device === '' && name.startsWith(`${stack}_`)) {
      yield (
        `volume ${name} does not have the data of Docker Compose's ${lower}${name.slice(stack.length)}; ` +
        `to use that data, name the stack ${lower}`
      );
    }
  }
}
