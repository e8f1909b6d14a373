/**
 * `stack rollback --dry-run`: the plan, and the commands that go back from a migration.
 *
 * Those commands stop the services first and roll back last. If a script's rollback were refused then, the site would
 * stay down, so the script is refused here instead, before it gets the commands (CHG55).
 */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { textsNeedingConsent } from '../../../shared/client/consequences/consent.ts';
import { requireAccepted } from '../../../shared/client/deploy/apply/apply.ts';
import { requireApproved } from '../../../shared/client/deploy/apply/approval.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { forDryRun, wayBackWarnings } from '../../../shared/client/deploy/rollback/way-back.ts';
import type { WayBack } from '../../../shared/wire/gen/releases.ts';
import { CommandError } from '../command-error.ts';
import { type DangerFlags, needsYes, reportDangers } from '../confirm.ts';
import { planOf, warningsOf } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { printRollback } from './stack-release.ts';

const refusedAfter = async (cluster: Cluster, stack: string, way: WayBack): Promise<string[]> =>
  textsNeedingConsent(
    (await planRollback(cluster, stack, way.release, { wayBack: way })).plan.dangers,
  );

export async function dryRunRollback(
  cluster: Cluster,
  terminal: Terminal,
  { stack, number }: { readonly stack: string; readonly number: number | undefined },
  flags: DangerFlags,
): Promise<void> {
  const rollback = await planRollback(cluster, stack, number);
  const { plan, release } = rollback;
  requireAccepted(plan);
  await requireApproved(cluster, plan);
  await printRollback(cluster, terminal, rollback);
  terminal.out(planOf(plan.changes));
  reportDangers(plan, flags, terminal);
  const { warnings, way } = await forDryRun(cluster, release, flags.yes === true ? ['--yes'] : []);
  const refused = way?.isKept && needsYes(flags) ? await refusedAfter(cluster, stack, way) : [];
  if (way === undefined || refused.length === 0) return terminal.err(warningsOf(warnings));
  // The rollback that was asked for may be harmless, so this only refers to the other release's dry run.
  if (way.release !== release.number) return terminal.err(warningsOf(wayBackWarnings(stack, way)));
  throw new CommandError([
    'cannot print the way back from the migration: there is no terminal to ask, so its rollback would be refused and leave the services stopped',
    ...refused.map((text) => `  ${text}`),
    'To get commands that accept this, run the dry run with --yes',
  ]);
}
