/** What a restore means for a whole stack: its restore point, the volumes left out, and its release (BAK50, BAK51). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { singleFileNotes } from '../../../shared/client/data-notes.ts';
import { stepsText } from '../../../shared/client/deploy/rollback/way-back.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { shortBackupId } from '../../../shared/model/backups/backups.ts';
import { defaultPoint, hasVolume } from '../../../shared/model/backups/default-point.ts';
import {
  apartText,
  pointIdOf,
  type RestorePoint,
  restorePoints,
} from '../../../shared/model/backups/restore-points.ts';
import { durationOf, durationText, timestampOf } from '../../../shared/model/time.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import { listVolumes } from '../volume/lookup.ts';
import { refuseEmptied } from './emptied.ts';
import { type Choice, type PlannedRestore, targetWords } from './plan.ts';
import { stackVolumes } from './stack-volumes.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { anonymousNotes, intoSuccessors, latestNameOf } from './anonymous.ts';

const usedVolumesOf = (stack: string, all: readonly NamedVolume[]): NamedVolume[] =>
  all.filter(
    ({ record, usedBy }) =>
      record?.stack === stack && !record.hasOnlySentFiles && usedBy.length > 0,
  );

const namesOf = (some: readonly { readonly name: string }[]): string =>
  some.map(({ name }) => name).join(', ');

const refusal = (stack: string, cause: string): Error =>
  new CommandError(`cannot restore stack ${stack}: ${cause}`);

function choosePoint(
  points: readonly RestorePoint[],
  volumes: readonly NamedVolume[],
  { id, note, target }: Choice,
  stack: string,
): RestorePoint | undefined {
  if (id !== undefined)
    return points.find((point) =>
      [point, ...point.backups].some((each) => each.id === shortBackupId(id)),
    );
  // The target may also have the points of a removed stack of this name, or of another cluster's.
  const own = points.filter(({ backups }) =>
    backups.some(({ recordId, isEmpty }) => !isEmpty && volumes.some((v) => v.id === recordId)),
  );
  const among = own.length > 0 ? own : points;
  const listed = new Set(among.flatMap(({ backups }) => backups.map(({ name }) => name)));
  const backedUp = volumes.filter(
    ({ name, backupAt }) => backupAt !== undefined || listed.has(name),
  );
  // A volume whose backups were turned off must not hold the stack at its last point.
  const regular = backedUp.filter(({ settings }) => settings?.backup !== undefined);
  const names = (regular.length > 0 ? regular : backedUp).map(({ name }) => name);
  const point = defaultPoint(among, names) ?? defaultPoint(among, []);
  // Without services, nothing tells which of its volumes the stack needs.
  const wanted = names.length > 0 ? names : [...listed];
  if (point !== undefined && !wanted.every((name) => hasVolume(point, name))) {
    throw refusal(
      stack,
      `its volumes were backed up separately, and restore point ${point.id} has only ${namesOf(point.backups)}. ` +
        `To restore only that, as when the stack no longer uses the others, add --separately --id ${point.id}. To restore all in one operation, with data that may not match, ` +
        `upgrade any older managers and run: ${skeinCommand('backup', 'restore', ...wanted)}`,
    );
  }
  if (point === undefined) return undefined;
  const complete = among.filter(({ isComplete }) => isComplete);
  refuseEmptied(point.backups, complete, wanted, [stack, ...targetWords(target)]);
  const newest = points.findLast((each) => wanted.some((name) => hasVolume(each, name)));
  if (newest !== undefined && point !== newest) {
    note(
      `Note: restore point ${newest.id} is newer, but ${newest.backups.some((each) => each.isOfOtherCluster) ? 'another cluster made it' : "lacks data of this stack's volumes"}. To use it, add --id ${newest.id}`,
    );
  }
  const former = points.findLast(
    ({ isComplete, backups }) =>
      isComplete &&
      backups.some(({ name, isEmpty }) => !isEmpty && wanted.includes(name)) &&
      backups.every(({ recordId }) => volumes.every((each) => each.id !== recordId)),
  );
  if (own.length > 0 && former !== undefined && former !== newest) {
    note(
      `Note: removed volumes of these names, or another cluster's, have restore points too. To use their newest, add --id ${former.id}`,
    );
  }
  return point;
}

/** The parts of a stack's restore point. Undefined if the name is a volume's, or no stack's. */
export async function planStack(
  cluster: Cluster,
  stack: string,
  all: readonly NamedVolume[],
  choice: Choice,
): Promise<PlannedRestore[] | undefined> {
  if (stack.includes('@') || all.some(({ name, id }) => name === stack || id === stack))
    return undefined;
  const { id, target, note } = choice;
  const ofVolume = await cluster.backups.ListBackups({ name: stack, target });
  if (ofVolume.backups.length > 0) return undefined;
  const { backups, errors, warnings } = await cluster.backups.ListBackups({ stack, target });
  const external = (await stackVolumes(cluster, stack)).filter(
    (volume) =>
      volume.record?.stack === '' && backups.some(({ recordId }) => recordId === volume.id),
  );
  const own = [...all.filter(({ record }) => record?.stack === stack), ...external];
  const originals = new Map(
    backups.map((each) => [{ ...each, name: latestNameOf(each, backups, all) }, each]),
  );
  // An older leader lists the backups of all stacks.
  const points = restorePoints([...originals.keys()]).filter(
    (point) =>
      point.stack === stack ||
      point.backups.some(({ name }) => own.some((volume) => volume.name === name)),
  );
  if (points.length + own.length === 0) return undefined;
  for (const warning of warnings) note(`Warning: ${warning}`);
  const refuse = (cause: string): Error => refusal(stack, cause);
  const used = [...usedVolumesOf(stack, all), ...external];
  const canChoose = errors.length === 0 || id !== undefined;
  const point = canChoose ? choosePoint(points, used, choice, stack) : undefined;
  if (errors.length > 0 && point?.isComplete !== true)
    throw refuse(`${errors[0]}. Choose another target with --target`);
  if (point === undefined) {
    const wanted = id === undefined ? 'complete restore point' : `restore point ${id}`;
    throw refuse(
      `it has no ${wanted}; see "skein backup ls"${id === undefined && backups.some((each) => each.isOfOtherCluster) ? ". Another cluster's needs --id" : ''}`,
    );
  }
  if (!point.isComplete && !choice.separately) {
    throw refuse(
      `restore point ${point.id} has no complete backup of ${namesOf(point.missing)}. Choose another, or add --separately`,
    );
  }
  const parts = point.backups.map((renamed) => {
    const backup = originals.get(renamed) ?? renamed;
    const { name, recordId } = backup;
    const namesakes = all.filter((each) => each.name === name && each.record !== undefined);
    const same = namesakes.find((each) => each.id === recordId);
    if (same === undefined && namesakes.length > 1)
      throw refuse(`several volumes are named ${name}; name each volume, as NAME@NODE`);
    return { backup, name, volume: same ?? namesakes[0] };
  });
  const planned = await intoSuccessors(cluster, parts, all, choice);
  const lacking = usedVolumesOf(stack, all).filter(
    (each) => each.backupAt === undefined && planned.every(({ volume }) => volume !== each),
  );
  if (lacking.length > 0)
    note(`Warning: these volumes have no backups, and keep their data: ${namesOf(lacking)}`);
  return planned;
}

/** An older version backed up each task by itself, so its backup stands for all these volumes of the stack (BAK59). */
export function withOlderParts(
  stack: string,
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
): string[] {
  const isOlder = planned.every(
    ({ backup, volume }) => backup.point === undefined && volume?.record?.stack === stack,
  );
  const rest = (isOlder ? usedVolumesOf(stack, all) : []).filter(
    (each) => each.backupAt !== undefined && planned.every(({ volume }) => volume !== each),
  );
  return [...referencesOf(planned, all), ...rest.map((each) => referenceOf(each, all))];
}

/** The other volumes of a stuck restore that this one completes. Their stack has not run since (BAK42). */
function fellowParts(
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
): NamedVolume[] {
  const names = new Set(
    planned.flatMap(({ volume, backup }) => {
      const { snapshot, otherNames = [] } = volume?.record?.operation ?? {};
      return snapshot?.id === backup.id ? otherNames : [];
    }),
  );
  return all.filter(({ name }) => names.has(name) && planned.every((each) => each.name !== name));
}

const idWords = (id: string | undefined): string[] => (id === undefined ? [] : ['--id', id]);

function* mixtureNotes(
  stack: string,
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
  chosenId: string | undefined,
): Iterable<string> {
  const [point, ...others] = restorePoints(planned.map(({ backup }) => backup));
  if (point === undefined) return;
  const lastMs = Math.max(...[point, ...others].map(({ timeMs, apartMs }) => timeMs + apartMs));
  const apart = durationText(durationOf(Math.ceil((lastMs - point.timeMs) / 1000) * 1000));
  if (others.length > 0)
    yield `Warning: the backups of ${namesOf(planned)} are from different restore points, so their data may not match (${apart} apart)`;
  else if (planned.length > 1)
    yield `${point.apartMs > 0 ? 'Warning' : 'Note'}: restore point ${point.id} has ${namesOf(planned)} (${apartText(point)})`;
  const isInPoint = ({ name }: NamedVolume): boolean =>
    point.missing.some((part) => part.name === name);
  const fellows = fellowParts(planned, all);
  const waiting = fellows.filter(({ record }) => record?.operation !== undefined);
  if (waiting.length > 0)
    yield `Note: stack ${stack} also waits for the restore of ${namesOf(waiting)}; see "skein volume ls"`;
  const rest = usedVolumesOf(stack, all)
    .filter((volume) => !fellows.includes(volume))
    .filter(({ id }) => planned.every(({ volume }) => volume?.id !== id))
    .filter((volume) => volume.backupAt !== undefined || isInPoint(volume));
  if (rest.length === 0) return;
  const names = [...referencesOf(planned, all), ...rest.map((each) => referenceOf(each, all))];
  const id = idWords(others.length === 0 && rest.every(isInPoint) ? point.id : chosenId);
  yield (
    `Warning: this leaves out ${namesOf(rest)} of stack ${stack}, whose data may then not match. ` +
    `To restore all, run: ${skeinCommand('backup', 'restore', ...names, ...id)}`
  );
}

const referencesOf = (planned: readonly PlannedRestore[], all: readonly NamedVolume[]): string[] =>
  planned.map(({ volume, name }) => (volume === undefined ? name : referenceOf(volume, all)));

async function* releaseNotes(
  { releases }: Cluster,
  stack: string,
  planned: readonly PlannedRestore[],
  restore: readonly string[],
): AsyncIterable<string> {
  const [point] = restorePoints(planned.map(({ backup }) => backup));
  if (point === undefined) return;
  const asked = { stack, number: point.release, dataAt: timestampOf(point.timeMs) };
  const way = await unless(Code.UNIMPLEMENTED, releases.GetWayBack(asked));
  const release = point.release || (way?.release ?? 0);
  const name = release === 0 ? 'an earlier release' : `release ${release}`;
  const belongs = `this data belongs to ${name} of stack ${stack}`;
  if (point.unfinishedRelease > 0)
    yield `Warning: release ${point.unfinishedRelease} was unfinished during this backup, so the data may have a part of its migrations`;
  if (way === undefined || way.jobs.length === 0) {
    if (release > 0) yield `Note: ${belongs}`;
    return;
  }
  yield (
    `Warning: ${belongs}, and ${way.jobs.join(', ')} ran between that and the current release. ` +
    'A restore changes no service and runs no job; the next deploy runs the awaited jobs that the data lacks'
  );
  if (!way.isStopped)
    yield `To use the data only with its own release, ${stepsText(stack, way, restore)}`;
  else if (way.isKept)
    yield `To start its own release afterwards, run: ${skeinCommand('stack', 'rollback', stack, String(way.release))}`;
}

/** What the user should know before confirming. */
export async function* stackNotes(
  cluster: Cluster,
  planned: readonly PlannedRestore[],
  chosenId: string | undefined,
): AsyncIterable<string> {
  const all = await listVolumes(cluster);
  const byStack = Map.groupBy(
    planned,
    ({ volume, backup }) => volume?.record?.stack || (backup.point?.stack ?? ''),
  );
  byStack.delete('');
  yield* anonymousNotes(planned);
  for (const [stack, own] of byStack) {
    yield* mixtureNotes(stack, own, all, chosenId);
    const [pointId, ...others] = new Set(own.map(({ backup }) => pointIdOf(backup)));
    const id = idWords(others.length === 0 ? pointId : chosenId);
    // The backups of an earlier anonymous volume are not listed under its successor's name.
    const names = own.some(({ backup, name }) => backup.name !== name)
      ? [stack]
      : referencesOf(own, all);
    yield* releaseNotes(cluster, stack, own, [...names, ...id]);
  }
  const volumes = planned.flatMap(({ volume }) => volume ?? []);
  for (const text of await singleFileNotes(cluster, volumes)) yield `Warning: ${text}`;
}
