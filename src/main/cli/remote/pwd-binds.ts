/** `$PWD/data` means a path on this machine, as `./data` does (REM15). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { bindKey, type RelativeBinds } from '../../../shared/stack/outside.ts';
import { MountType } from '../../../shared/wire/gen/types.ts';
import { bindSources, type BindUse, normalTarget } from './bind-sources.ts';

type Files = DesiredStack & {
  readonly relativeBinds: RelativeBinds;
  readonly pwdBinds?: RelativeBinds;
};

/** Older versions stored such a path as it is, and the nodes may have data there. */
export async function withPwdBinds<T extends Files>(
  { control }: Pick<Cluster, 'control'>,
  files: T,
): Promise<T> {
  if (files.pwdBinds === undefined || files.pwdBinds.size === 0) return files;
  const { services } = await control.ListServices({});
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, containerOf(spec)]));
  const isBound = ({ service, target }: BindUse): boolean =>
    (stored.get(service)?.mounts ?? []).some(
      (mount) => mount.type === MountType.BIND && normalTarget(mount.target) === target,
    );
  const added = bindSources(files.services, files.pwdBinds)
    .filter(({ uses }) => !uses.some(isBound))
    .flatMap(({ name, uses }) => uses.map(({ mount }) => [bindKey(mount), name] as const));
  return { ...files, relativeBinds: new Map([...files.relativeBinds, ...added]) };
}
