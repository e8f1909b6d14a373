/** Stores, lists and expires releases. A transaction writes one release at most, since each may fill a raft entry. */
import { jobsSince, jobTest, OUTCOMES, RELEASES } from '../../shared/model/releases.ts';
import { specReferences } from '../../shared/model/spec-references.ts';
import { storedImageOf } from '../../shared/model/stored-images.ts';
import { timestampOf } from '../../shared/model/time.ts';
import { failedPrecondition, found, invalidArgument } from '../../shared/rpc/refusals.ts';
import {
  type BeginReleaseRequest,
  type GetReleaseRequest,
  type GetReleaseResponse,
  type ListReleasesResponse,
  type LockedStackRequest,
  type LockedStackResponse,
  type ReleaseResponse,
  StoredRelease,
  type UpdateReleaseRequest,
} from '../../shared/wire/gen/releases.ts';
import type { Transaction } from '../store/transaction.ts';
import type { View } from '../store/view.ts';
import { failBlamed } from './blame.ts';
import type { ReleasesContext } from './context.ts';
import { abandonJob, undoJob } from './jobs.ts';
import { liveLock, requireLock } from './locks.ts';
import { digestsOf, isRunning, servicesOf, specsOf, withSnapshot } from './snapshot.ts';
import { RELEASE, releaseKey, releasesOf } from './stored.ts';

const NAME_LENGTH_MAX = 256;

const clipped = (text: string, max: number = RELEASES.textLengthMax): string =>
  text.slice(0, max).toWellFormed();

const storedRelease = (view: View, request: GetReleaseRequest): StoredRelease =>
  found(RELEASE.get(view, releaseKey(request)), 'release', String(request.number));

function put({ env }: ReleasesContext, tx: Transaction, stored: StoredRelease): ReleaseResponse {
  RELEASE.put(tx, env.newId, stored, releaseKey(stored.release));
  return { release: stored.release };
}

export const list = ({ store, env }: ReleasesContext, stack: string): ListReleasesResponse =>
  store.view((view) => {
    const all = releasesOf(view, stack);
    if (all.length === 0) return { releases: [] };
    const now = digestsOf(view, stack);
    const running =
      all.find(({ digest }) => digest === now.digest) ??
      all.find(({ unscaledDigest }) => unscaledDigest === now.unscaledDigest);
    const held = liveLock(view, stack, env.nowMs())?.lockId;
    const releases = all.map(({ release, lockId, digest }) => ({
      ...release,
      outcome: release.outcome === 'deploying' && lockId !== held ? 'interrupted' : release.outcome,
      current: digest === running?.digest,
    }));
    return { releases };
  });

export const get = (
  { store, hasImage }: ReleasesContext,
  request: GetReleaseRequest,
): GetReleaseResponse =>
  store.view((view) => {
    const stored = storedRelease(view, request);
    if (!stored.release.restorable)
      throw failedPrecondition(`the specs of release ${request.number} were not stored`);
    const specs = specsOf(stored);
    const runsWhenStored = jobTest(specs.services);
    const restored = specs.services.filter((spec) => !runsWhenStored(spec));
    const needed = new Set(
      restored.flatMap(specReferences).map(({ kind, name }) => `${kind} ${name}`),
    );
    const payloads = stored.release.payloads
      .filter(({ id }) => (view.secrets.get(id) ?? view.configs.get(id)) === undefined)
      .map(({ kind, name }) => `${kind} ${name}`)
      .filter((text) => needed.has(text));
    const images = restored
      .flatMap(({ task }) => storedImageOf(task) ?? [])
      .filter(({ digest }) => !hasImage(view, digest))
      .map(({ name, digest }) => `image ${name}@${digest}`);
    return { specs, missing: [...new Set([...payloads, ...images])] };
  });

/** Makes what runs before a deploy a target for rollbacks, if no client has recorded its outcome (RLS6). */
function recordPrevious(
  context: ReleasesContext,
  tx: Transaction,
  request: BeginReleaseRequest,
): void {
  const { stack, lockId, changed } = request;
  requireLock(tx, request);
  const [newest] = releasesOf(tx, stack);
  if (newest === undefined) {
    if (changed.length === 0 || servicesOf(tx, stack).length === 0) return;
    const release = {
      stack,
      number: 1,
      time: timestampOf(context.env.nowMs()),
      message: 'the stack before its first recorded deploy',
      outcome: isRunning(tx, stack) ? 'succeeded' : 'unverified',
    };
    put(context, tx, withSnapshot(tx, StoredRelease.create({ release })));
    return;
  }
  const { release, unscaledDigest } = newest;
  if (repeats(tx, request, newest)) {
    put(context, tx, { ...newest, lockId, release: { ...release, outcome: 'deploying' } });
    return;
  }
  if (newest.lockId === lockId || ['succeeded', 'failed'].includes(release.outcome)) return;
  if (unscaledDigest !== digestsOf(tx, stack).unscaledDigest || !isRunning(tx, stack)) return;
  put(context, tx, { ...newest, release: { ...release, outcome: 'succeeded', error: '' } });
}

async function abandonJobs(
  { store }: ReleasesContext,
  request: LockedStackRequest,
  names: Iterable<string>,
  abandon = abandonJob,
): Promise<void> {
  for (const name of names) {
    await store.update((tx) => {
      requireLock(tx, request);
      abandon(tx, request.stack, name);
    });
  }
}

/** Abandons the jobs that a rollback undoes, and those of gone clients before the new release can run them again. */
async function endEarlierJobs(
  context: ReleasesContext,
  request: BeginReleaseRequest,
): Promise<void> {
  const { store } = context;
  const all = store.view((view) => releasesOf(view, request.stack));
  if (request.restores > 0) {
    const releases = all.map(({ release }) => release);
    await abandonJobs(context, request, jobsSince({ number: request.restores }, releases));
  }
  for (const { release, lockId, openJobs } of all) {
    if (lockId === request.lockId || openJobs.length === 0) continue;
    await abandonJobs(context, request, openJobs);
    await store.update((tx) => put(context, tx, { ...storedRelease(tx, release), openJobs: [] }));
  }
}

/** Whether a deploy has changed nothing, and has only waited for the newest release, which had no outcome (RLS6). */
const repeats = (view: View, request: BeginReleaseRequest, newest: StoredRelease): boolean =>
  request.changed.length + request.jobs.length + request.restores === 0 &&
  ['deploying', 'interrupted', 'unverified'].includes(newest.release.outcome) &&
  newest.release.commit === request.commit &&
  newest.digest === digestsOf(view, request.stack).digest;

export async function begin(
  context: ReleasesContext,
  request: BeginReleaseRequest,
): Promise<ReleaseResponse> {
  const { store, env } = context;
  const { stack, lockId, restores } = request;
  if (!/^[\da-f]{0,64}$/.test(request.commit))
    throw invalidArgument('the commit must be a hexadecimal ID');
  // A rollback has the commit of its release.
  const { commit, dirty } =
    store.view((view) => RELEASE.get(view, releaseKey({ stack, number: restores })))?.release ??
    request;
  await failBlamed(context, request);
  await endEarlierJobs(context, request);
  await store.update((tx) => recordPrevious(context, tx, request));
  // Also here, because a client may never finish its release.
  await expire(context, stack);
  return store.update((tx) => {
    const { author } = requireLock(tx, request).holder;
    const [newest] = releasesOf(tx, stack);
    if (newest?.lockId === lockId && newest.release.outcome === 'deploying')
      return { release: newest.release };
    const jobs = request.jobs
      .slice(0, RELEASES.jobsMax)
      .map((name) => clipped(name, NAME_LENGTH_MAX));
    const release = {
      stack,
      number: (newest?.release.number ?? 0) + 1,
      time: timestampOf(env.nowMs()),
      author,
      commit,
      dirty,
      message: clipped(request.message),
      changed: request.changed
        .slice(0, RELEASES.changedMax)
        .map((name) => clipped(name, NAME_LENGTH_MAX)),
      restores,
      jobs,
      answered: request.answered
        .filter(({ serviceId, route }) => serviceId.length + route.length <= NAME_LENGTH_MAX)
        .slice(0, RELEASES.changedMax),
      outcome: 'deploying',
    };
    return put(context, tx, StoredRelease.create({ lockId, release, openJobs: jobs }));
  });
}

export async function update(
  context: ReleasesContext,
  request: UpdateReleaseRequest,
): Promise<ReleaseResponse> {
  const { stack, number, lockId, outcome } = request;
  if (!OUTCOMES.some((each) => each === outcome))
    throw invalidArgument(`invalid outcome; use ${OUTCOMES.join(', ')}`);
  const before = context.store.view((view) => RELEASE.get(view, releaseKey(request)));
  if (before?.lockId === lockId && (outcome === 'failed' || outcome === 'interrupted'))
    await abandonJobs(context, request, before.openJobs);
  const restores = before?.lockId === lockId ? before.release.restores : 0;
  if (restores > 0 && (outcome === 'succeeded' || outcome === 'unverified')) {
    const all = context.store.view((view) => releasesOf(view, stack)).map(({ release }) => release);
    await abandonJobs(context, request, jobsSince({ number: restores }, all), undoJob);
  }
  const response = await context.store.update((tx) => {
    requireLock(tx, request);
    const stored = storedRelease(tx, request);
    if (stored.lockId !== lockId)
      throw failedPrecondition(`release ${number} belongs to another deploy`);
    const { release, digest } = stored;
    if (release.outcome !== 'deploying') return { release };
    if (outcome === 'deploying')
      return digest === '' ? put(context, tx, withSnapshot(tx, stored)) : { release };
    return put(context, tx, {
      ...stored,
      openJobs: [],
      release: { ...release, outcome, error: clipped(request.error) },
    });
  });
  await expire(context, stack);
  return response;
}

async function expire({ store }: ReleasesContext, stack: string): Promise<void> {
  const all = store.view((view) => releasesOf(view, stack));
  const [good, ...older] = all.filter(
    ({ release }) => release.outcome === 'succeeded' && release.restorable,
  );
  // Commits that change nothing must not displace the target of a rollback.
  const previous =
    good?.release.changed.length === 0
      ? older.find(({ digest }) => digest !== good.digest)
      : undefined;
  for (const { release } of all.slice(RELEASES.kept)) {
    if (release !== good?.release && release !== previous?.release)
      await store.update((tx) => RELEASE.remove(tx, releaseKey(release)));
  }
}

export async function removeAll(
  { store }: ReleasesContext,
  request: LockedStackRequest,
): Promise<LockedStackResponse> {
  const { stack } = request;
  for (const { release } of store.view((view) => releasesOf(view, stack))) {
    await store.update((tx) => {
      requireLock(tx, request);
      if (servicesOf(tx, stack).length > 0)
        throw failedPrecondition(`cannot remove the releases of stack ${stack}: it has services`);
      RELEASE.remove(tx, releaseKey(release));
    });
  }
  return {};
}
