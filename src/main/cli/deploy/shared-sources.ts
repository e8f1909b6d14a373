/** Finds the variables that cannot be outdated on this machine, because Git or the cluster has them (CHG25). */
import { realpathSync, statSync } from 'node:fs';
import { relative } from 'node:path';
import type { Outside } from '../../../shared/stack/outside.ts';
import type { SharedSource } from '../../../shared/stack/variable-uses.ts';
import { isTracked } from '../git.ts';
import type { Fetched } from '../project-variables.ts';

/** @throws CommandError if Git cannot read the repository */
export async function sharedSources(
  outside: Outside,
  fetched: Fetched | undefined,
): Promise<readonly SharedSource[]> {
  const stored = [...(fetched?.values?.keys() ?? [])];
  const shared: SharedSource[] = fetched
    ? [{ source: 'cluster', names: stored, removed: fetched.removed ?? [] }]
    : [];
  const local = new Set<string>();
  for (const [path, names] of outside.namesByFile) {
    if (fetched !== undefined && outside.isDotEnv(path)) continue;
    // A tracked link may lead to an untracked file. A pipe has no real path.
    const file = statSync(path, { throwIfNoEntry: false })?.isFile()
      ? realpathSync(path)
      : undefined;
    if (file !== undefined && (await isTracked(file)))
      shared.push({ source: `./${relative(outside.project.directory, path)}`, names: [...names] });
    else for (const name of names) local.add(name);
  }
  return shared.map(({ names, ...source }) => ({
    ...source,
    names: names.filter((name) => !local.has(name) && !outside.isSetHere(name)),
  }));
}
