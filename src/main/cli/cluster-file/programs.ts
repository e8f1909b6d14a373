/** Which programs a server lacks, and whether that is a difference to the file (CFL15). Pure. */
import { versionProblem } from '../../../shared/model/nodes/programs.ts';
import type { Offers } from '../setup/requirements.ts';
import { packageName, PROGRAMS } from '../setup/system-packages.ts';
import type { ClusterFile } from './file.ts';
import type { Reachable } from './survey.ts';

export type ProgramPlan = {
  /** The packages to install. */
  readonly packages: readonly string[];
  /** What the file asks for and an apply cannot provide, each with its fix. */
  readonly obstacles: readonly string[];
  readonly notes: readonly string[];
};

export function programPlan(
  file: ClusterFile,
  { facts, pool }: Reachable,
  offers: Offers,
): ProgramPlan {
  const plan: Record<keyof ProgramPlan, string[]> = { packages: [], obstacles: [], notes: [] };
  const installs = file.install_programs ?? true;
  const isNeeded = (program: string): boolean =>
    (program === 'restic' && (file.backup_targets?.size ?? 0) > 0) ||
    (program === 'btrfs' && pool !== undefined);
  const linesOf = (program: string): string[] => (isNeeded(program) ? plan.obstacles : plan.notes);
  for (const [program, problem] of facts.outdatedPrograms) linesOf(program).push(problem);
  for (const each of PROGRAMS.filter((program) => facts.missing.includes(program.file))) {
    const { file: program, feature } = each;
    const name = packageName(each, facts.packageManager);
    const version = offers.versions.get(name);
    const need = `${feature} need the package ${name}`;
    if (!installs) linesOf(program).push(`${need}; install it there`);
    else if (version === undefined) {
      const otherwise = isNeeded(program)
        ? ''
        : ', or set "install_programs: false" to do without it';
      plan.obstacles.push(
        `${need}, which cannot be installed (${offers.whyNot}); install it by hand${otherwise}`,
      );
    } else {
      const hasMinimum = version !== '' && (program === 'rsync' || program === 'restic');
      const problem = hasMinimum ? versionProblem(program, version) : '';
      if (problem === '' || !isNeeded(program)) plan.packages.push(name);
      if (problem !== '') linesOf(program).push(`the distribution's ${problem}`);
    }
  }
  return plan;
}
