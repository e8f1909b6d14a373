/** Waits for the `after_restore` commands of a restored stack, before which its other services do not start (BAK46). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withDependencies } from '../../../shared/model/depends-on.ts';
import { scopedName } from '../../../shared/model/stack-names.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import type { VolumeWatch } from '../volume/follow.ts';
import { listVolumes } from '../volume/lookup.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';

type Hook = {
  readonly volume: NamedVolume;
  readonly operationId: string;
  /** The services in which it may run. */
  readonly runners: readonly Service[];
};

type Output = { readonly note: (line: string) => void; readonly quiet: boolean };

const titleOf = ({ volume }: Hook): string => `the after_restore command of volume ${volume.name}`;

/** Those of the volume's stack that have yet to succeed, each after those of its dependencies. */
async function openHooks(cluster: Cluster, own: NamedVolume): Promise<readonly Hook[]> {
  const hooked = (await listVolumes(cluster)).filter(
    ({ settings }) => settings?.backup?.afterRestore.length,
  );
  if (hooked.length === 0) return [];
  const { services } = await cluster.control.ListServices({});
  const { states } = await cluster.backups.ListStates({});
  const usersOf = ({ usedBy }: NamedVolume): Service[] =>
    services.filter(({ spec }) => usedBy.includes(spec.annotations.name));
  const stacks = new Set(usersOf(own).flatMap((service) => stackOf(service) ?? []));
  const depthOf = ({ runners }: Hook): number => withDependencies(runners, services).size;
  return hooked
    .flatMap((volume): Hook | [] => {
      const state = states.find(({ recordId }) => recordId === volume.id);
      const users = usersOf(volume);
      const isOfStack = users.some(
        (user) => volume.id === own.id || stacks.has(stackOf(user) ?? ''),
      );
      if (!state?.hookOperationId || !isOfStack) return [];
      const key = volume.settings?.backup?.service || state.hookService;
      const named = users.filter((user) =>
        [key, scopedName(stackOf(user) ?? '', key)].includes(user.spec.annotations.name),
      );
      return {
        volume,
        operationId: state.hookOperationId,
        runners: named.length > 0 ? named : users,
      };
    })
    .toSorted((a, b) => depthOf(a) - depthOf(b));
}

function untilSuccess(
  cluster: Cluster,
  watch: VolumeWatch,
  hook: Hook,
  { note }: Output,
): Promise<void> {
  const { volume, operationId } = hook;
  let isRetried = false;
  return watch.until(async () => {
    const { states } = await cluster.backups.ListStates({});
    const state = states.find(({ recordId }) => recordId === volume.id);
    if (state?.hookError) {
      throw new CommandError(
        `the data was restored, but ${titleOf(hook)} failed: ${state.hookError}. The other services of its stack do not start without it. ` +
          `Run it again with "skein backup after-restore ${volume.name}", or add --skip`,
      );
    }
    if (!isRetried && state?.hookFailureOperationId === operationId) {
      isRetried = true;
      note(`Retrying ${titleOf(hook)} for up to five minutes: ${state.hookFailure?.error}`);
    }
    return state?.hookOperationId !== operationId;
  });
}

/**
 * Resolves with false if a command cannot run yet, because a user has stopped its service.
 * @throws CommandError if a command has failed and is no longer retried
 */
export async function awaitHooks(
  cluster: Cluster,
  watch: VolumeWatch,
  volume: NamedVolume,
  output: Output,
): Promise<boolean> {
  for (const hook of await resuming(cluster, () => openHooks(cluster, volume))) {
    if (hook.runners.every(({ spec }) => isStopped(spec))) {
      output.note(
        `Warning: ${titleOf(hook)} will run only when its stopped service starts. The other services of its stack start after that.`,
      );
      return false;
    }
    await watch.running(hook.runners);
    if (!output.quiet) output.note(`Waiting for ${titleOf(hook)}`);
    await untilSuccess(cluster, watch, hook, output);
  }
  return true;
}
