/** The restore point that several volumes return to, and what that means for their stack and its release (BAK50, BAK51). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { singleFileNotes } from '../../../shared/client/data-notes.ts';
import { stepsText } from '../../../shared/client/deploy/rollback/way-back.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { defaultPoint, hasVolume } from '../../../shared/model/backups/default-point.ts';
import {
  apartText,
  isUnknown,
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
import { type Choice, type PlannedRestore, plannedTitle, targetWords } from './plan.ts';
import { stackVolumes } from './stack-volumes.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { anonymousNotes, intoSuccessors, latestNameOf } from './anonymous.ts';
import { unknownBackupError } from './unknown.ts';
import { isNamedBy } from './same-pause.ts';
import { dataOfStack } from '../../../shared/model/data/failover-mismatch.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';

const namesOf = (some: readonly { readonly name: string }[]): string =>
  some.map(({ name }) => name).join(', ');

/** A volume that is no longer used, or whose backups were turned off, must not hold the others at its last point. */
export function neededOf(backedUp: readonly NamedVolume[]): readonly NamedVolume[] {
  const used = backedUp.filter(({ usedBy }) => usedBy.length > 0);
  const regular = used.filter(({ settings }) => settings?.backup !== undefined);
  return [regular, used].find(({ length }) => length > 0) ?? backedUp;
}

/** The target may also have the points of a removed stack of this name, or of another cluster's. */
function preferOwn(points: readonly RestorePoint[], volumes: readonly NamedVolume[]) {
  const own = points.filter(({ backups }) =>
    backups.some(({ recordId, isEmpty }) => !isEmpty && volumes.some((v) => v.id === recordId)),
  );
  return own.length > 0 ? own : points;
}

type Subject = {
  /** Such as "stack shop". */
  readonly title: string;
  /** The arguments that name it in a printed command. */
  readonly words: readonly string[];
  readonly volumes: readonly NamedVolume[];
  /** The names of the volumes that the default point must have. */
  readonly wanted: readonly string[];
};

export const restoreCommand = (
  words: readonly string[],
  { target, id }: Pick<Choice, 'target' | 'id'>,
): string => skeinCommand('backup', 'restore', ...words, ...targetWords(target), ...idWords(id));

/**
 * The point with the chosen ID, or else the newest complete one, whether the user has named a stack, its volumes or `--lost`.
 * @throws CommandError if the user has to decide
 */
export function choosePoint(
  points: readonly RestorePoint[],
  { title, words, volumes, wanted }: Subject,
  choice: Choice,
): RestorePoint | undefined {
  const { id, note, target, separately } = choice;
  if (id !== undefined) {
    const named = points.find((point) =>
      point.backups.some((each) => isNamedBy(each, id) && pointIdOf(each) === point.id),
    );
    if (named === undefined || named.isComplete || separately) return named;
    throw new CommandError(
      `cannot restore ${title}: restore point ${named.id} has no complete backup of ${namesOf(named.missing)}. ` +
        `Choose another, or accept data of different times with: ${restoreCommand([...words, '--separately'], choice)}`,
    );
  }
  const among = preferOwn(points, volumes);
  const point = defaultPoint(among, wanted);
  const unknown = points.filter(isUnknown);
  const rival = unknown.findLast(({ isComplete }) => isComplete) ?? unknown.at(-1);
  if (rival !== undefined) throw unknownBackupError(title, rival, point);
  if (point === undefined) return undefined;
  const isWhole = (each: RestorePoint): boolean =>
    each.isComplete && wanted.every((name) => hasVolume(each, name));
  refuseEmptied(point.backups, among.filter(isWhole), [...words, ...targetWords(target)]);
  const last = among.findLast((each) => wanted.some((name) => hasVolume(each, name)));
  if (last !== undefined && !isWhole(last))
    note(`Note: restore point ${last.id} is newer, but does not have all the volumes`);
  const newest = points.findLast(isWhole);
  if (newest !== undefined && point !== newest) {
    note(
      `Note: restore point ${newest.id} has a later date, but ${newest.backups.some((each) => each.isOfOtherCluster) ? 'another cluster made it' : "lacks data of this stack's volumes"}. To use it, add --id ${newest.id}`,
    );
  }
  const former = points.findLast(
    (other) =>
      isWhole(other) &&
      other.backups.some(({ name, isEmpty }) => !isEmpty && wanted.includes(name)) &&
      other.backups.every(({ recordId }) => volumes.every((each) => each.id !== recordId)),
  );
  if (among !== points && former !== undefined && former !== newest) {
    note(
      `Note: removed volumes of these names, or another cluster's, have restore points too. To use their newest, add --id ${former.id}`,
    );
  }
  return point;
}

export const noCommonPoint = (
  title: string,
  references: readonly string[],
  choice: Choice,
): Error =>
  new CommandError(
    `cannot restore ${title}: no complete restore point has all the volumes. Choose a point with --id, or give each volume ` +
      `its newest backup, whose data may not match: ${restoreCommand([...references, '--separately'], choice)}`,
  );

/** The names of the volumes that the stack's default point must have. */
function wantedOf(points: readonly RestorePoint[], used: readonly NamedVolume[]): string[] {
  const listed = new Set(
    preferOwn(points, used).flatMap(({ backups }) => backups.map(({ name }) => name)),
  );
  const backedUp = used.filter(({ name, backupAt }) => backupAt !== undefined || listed.has(name));
  // Without services, nothing tells which of its volumes the stack needs.
  return backedUp.length > 0 ? neededOf(backedUp).map(({ name }) => name) : [...listed];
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
  const points = restorePoints([...originals.keys()]).filter(
    (point) =>
      point.stack === stack ||
      point.backups.some(({ name }) => own.some((volume) => volume.name === name)),
  );
  if (points.length + own.length === 0) return undefined;
  for (const warning of warnings) note(`Warning: ${warning}`);
  const title = `stack ${stack}`;
  const refuse = (cause: string): Error => new CommandError(`cannot restore ${title}: ${cause}`);
  const used = [...dataOfStack(stack, all), ...external];
  const canChoose = errors.length === 0 || id !== undefined;
  const subject = { title, words: [stack], volumes: used, wanted: wantedOf(points, used) };
  const point = canChoose ? choosePoint(points, subject, choice) : undefined;
  const last = canChoose && id === undefined ? defaultPoint(points, []) : undefined;
  if (last && !point) throw noCommonPoint(title, subject.wanted, choice);
  // A removed stack may have stopped using the volumes that its last point lacks.
  if (used.length === 0 && point && last && last.timeMs > point.timeMs)
    throw refuse(
      `its last restore point has only ${namesOf(last.backups)}. Add --id ${last.id} for that, or --id ${point.id} for the last with all volumes`,
    );
  if (errors.length > 0 && point?.isComplete !== true)
    throw refuse(`${errors[0]}. Choose another target with --target`);
  if (point === undefined) {
    const wanted = id === undefined ? 'complete restore point' : `restore point ${id}`;
    throw refuse(
      `it has no ${wanted}; see "skein backup ls"${id === undefined && backups.some((each) => each.isOfOtherCluster) ? ". Another cluster's needs --id" : ''}`,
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
  const lacking = dataOfStack(stack, all).filter(
    (each) => each.backupAt === undefined && planned.every(({ volume }) => volume !== each),
  );
  if (lacking.length > 0)
    note(
      `Warning: these volumes have no backups, and keep their data: ${lacking.map(volumeTitle).join(', ')}`,
    );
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
  const rest = (isOlder ? dataOfStack(stack, all) : []).filter(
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

async function* mixtureNotes(
  cluster: Cluster,
  { stack, target }: { readonly stack: string; readonly target: string },
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
): AsyncIterable<string> {
  const [point, ...others] = restorePoints(planned.map(({ backup }) => backup));
  if (point === undefined) return;
  const lastMs = Math.max(...[point, ...others].map(({ timeMs, apartMs }) => timeMs + apartMs));
  const apart = durationText(durationOf(Math.ceil((lastMs - point.timeMs) / 1000) * 1000));
  const titles = planned.map(plannedTitle).join(', ');
  if (others.length > 0)
    yield `Warning: the backups of ${titles} are from different restore points, so their data may not match (${apart} apart)`;
  else if (planned.length > 1)
    yield `${point.apartMs > 0 ? 'Warning' : 'Note'}: restore point ${point.id} has ${titles} (${apartText(point)})`;
  const isInPoint = ({ name }: NamedVolume): boolean =>
    point.missing.some((part) => part.name === name);
  const fellows = fellowParts(planned, all);
  const waiting = fellows.filter(({ record }) => record?.operation !== undefined);
  if (waiting.length > 0)
    yield `Note: stack ${stack} also waits for the restore of ${namesOf(waiting)}; see "skein volume ls"`;
  const rest = dataOfStack(stack, all)
    .filter((volume) => !fellows.includes(volume))
    .filter(({ id }) => planned.every(({ volume }) => volume?.id !== id))
    .filter((volume) => volume.backupAt !== undefined || isInPoint(volume));
  const unused = planned.filter(
    ({ volume, name }) => !volume?.usedBy.length && !ANONYMOUS.test(name),
  );
  if (unused.length > 0 && dataOfStack(stack, all).length > 0)
    yield `Warning: no service mounts ${namesOf(unused)}, so stack ${stack} will not see that restored data until a release mounts it`;
  if (rest.length === 0) return;
  const names = [...referencesOf(planned, all), ...rest.map((each) => referenceOf(each, all))];
  const points = restorePoints((await cluster.backups.ListBackups({ stack, target })).backups);
  const wanted = [...planned, ...rest].map(({ name }) => name);
  const same = points.filter(({ id }) => id === point.id);
  const whole = defaultPoint(same, wanted) ?? defaultPoint(points, wanted);
  const words = whole === undefined ? [...names, '--separately'] : names;
  const command = restoreCommand(words, { target, id: (whole ?? point).id });
  yield `Warning: this leaves out ${rest.map(volumeTitle).join(', ')} of stack ${stack}, whose data may then not match. To restore all, run: ${command}`;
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
    yield `Warning: release ${point.unfinishedRelease} was being deployed or had failed at the time of this backup, so the data may have some of its migrations`;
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
  choice: Omit<Choice, 'note'>,
): AsyncIterable<string> {
  const all = await listVolumes(cluster);
  const byStack = Map.groupBy(
    planned,
    ({ volume, backup }) => volume?.record?.stack || (backup.point?.stack ?? ''),
  );
  byStack.delete('');
  yield* anonymousNotes(planned);
  for (const [stack, parts] of byStack) {
    yield* mixtureNotes(cluster, { stack, target: choice.target }, parts, all);
    // The older backup of an unused volume says nothing about the release of the data in use.
    const inUse = parts.flatMap(({ volume, backup }) =>
      volume?.usedBy.length ? pointIdOf(backup) : [],
    );
    const own = parts.filter(
      ({ backup }) => inUse.length === 0 || inUse.includes(pointIdOf(backup)),
    );
    const [pointId, ...others] = new Set(own.map(({ backup }) => pointIdOf(backup)));
    const id = idWords(others.length === 0 ? pointId : choice.id);
    const flags = [
      ...(choice.separately ? ['--separately'] : []),
      ...targetWords(choice.target),
      ...id,
    ];
    // The backups of an earlier anonymous volume are not listed under its successor's name.
    const names = own.some(({ backup, name }) => backup.name !== name)
      ? [stack]
      : referencesOf(own, all);
    yield* releaseNotes(cluster, stack, own, [...names, ...flags]);
  }
  const volumes = planned.flatMap(({ volume }) => volume ?? []);
  for (const text of await singleFileNotes(cluster, volumes)) yield `Warning: ${text}`;
}
