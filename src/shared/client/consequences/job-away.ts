/** A job that would run away from a volume's node. It would get an empty volume there, and could still succeed (CHG14). */
import { constraintTest } from '../../model/placement/constraints.ts';
import { nodesOfGroup } from '../../model/data/data-groups.ts';
import { concurrencyOf, replicasShare } from '../../model/data/data-sharing.ts';
import type { DataUse } from '../../model/data/data.ts';
import { isSticky } from '../../model/data/volumes.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { type Finding, homeOf, type Version, warning } from './facts.ts';
import { chosenMode, refusesEmptyVolume, type Update } from './update.ts';

function awayText({ facts, deploy }: Update, job: Version, use: DataUse): string | undefined {
  const { name, spec } = job;
  if (spec.mode?.case !== 'replicatedJob' || use.kind !== 'volume' || use.scope !== 'service')
    return undefined;
  const mode = chosenMode(facts, use, deploy);
  const home = homeOf(facts, job, use);
  const volume =
    home?.volume ??
    facts.volumes().find((each) => each.name === use.key && each.record?.home !== undefined);
  if (volume === undefined || mode === VolumeMode.PER_NODE) return undefined;
  const lead = `job ${name} mounts volume ${volume.name}, which is on node ${volume.hostname}`;
  if (home === undefined) {
    const isBrought = isSticky(volume.mode) && nodesOfGroup(spec, facts.nodes()).length > 0;
    return isBrought
      ? undefined
      : `${lead}. Its constraints exclude that node, so it runs on a separate volume without that data; change them`;
  }
  const staysHome =
    concurrencyOf(spec) === 1 || !use.writes || mode !== undefined || replicasShare(spec, use);
  const matches = constraintTest(spec.task.placement?.constraints ?? []);
  return staysHome ||
    facts.nodes().every((node) => home.nodeIds.includes(node.id) || !matches(node))
    ? undefined
    : `${lead}. It runs several tasks at once, and those on other nodes get a separate volume without that data; constrain it to that node`;
}

export function* jobAway(update: Update): Iterable<Finding> {
  const { facts, before, after } = update;
  const known = before?.uses.map((use) => awayText(update, before, use)) ?? [];
  for (const use of after.uses) {
    const text = awayText(update, after, use);
    if (text === undefined || known.includes(text)) continue;
    const hasHome = homeOf(facts, after, use) !== undefined;
    const isEmpty = !hasHome && !facts.keysOfVolume(use.name, after.spec)?.length;
    const severity = isEmpty && refusesEmptyVolume(update) ? 'refusal' : 'warning';
    yield { ...warning('left-behind', after.name, use.name, text), severity, dangerous: hasHome };
  }
}
