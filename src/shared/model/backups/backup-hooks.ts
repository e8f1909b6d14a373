/** The commands that run before and after a volume's backups, and after its restores. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Mount } from '../../wire/gen/types.ts';
import type { VolumeBackupSettings } from '../../wire/gen/volume_records.ts';

type User = { readonly spec: ServiceSpec; readonly mount: Mount };

export const hasHooks = ({ before, after, afterRestore }: VolumeBackupSettings): boolean =>
  before.length + after.length + afterRestore.length > 0;

function rankOf({ spec: { mode }, mount }: User): number {
  const isJob = mode?.case === 'replicatedJob' || mode?.case === 'globalJob';
  return 2 * Number(mount.readonly) + Number(isJob);
}

/** The services that could run the hooks if none is named: writers before readers, and of those, jobs last. */
export function hookCandidates(users: readonly User[]): readonly string[] {
  const best = Math.min(...users.map(rankOf));
  const names = users
    .filter((each) => rankOf(each) === best)
    .map(({ spec }) => spec.annotations.name);
  return [...new Set(names)].toSorted();
}

export const severalWritersText = (services: readonly string[]): string =>
  `its hooks could run in any of the services ${services.join(', ')}; ` +
  'name one with the key "service" of its backup settings, or with --backup-service';

/** A word of a hook that only a shell would act on. The program gets it as an argument, and may still succeed. */
export const shellWordIn = (...commands: readonly (readonly string[])[]): string | undefined =>
  commands
    // A shell's script is one word, and may begin with a redirection.
    .flatMap((words) => words.filter((_, at) => words[at - 1] !== '-c'))
    .find((word) => /^(?:\||\|\||&&|\d?(?:<|>>?)(?:[/&]\S*)?)$/.test(word));

export const shellWordOf = ({
  before,
  after,
  afterRestore,
}: VolumeBackupSettings): string | undefined => shellWordIn(before, after, afterRestore);
