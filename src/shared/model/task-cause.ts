/**
 * Why a task waits or has failed, as a code. SwarmKit's task status has no field for one, and Docker Engines and older
 * nodes send only text, so the code travels as fixed words in `status.err`. Only this file reads those words.
 */
import { TaskState } from '../wire/gen/types.ts';

/**
 * Code that reports one of these causes builds its error from this entry. The words are stored and sent between
 * versions, so they cannot change; the rest of an error can.
 */
export const CAUSE_WORDS = {
  dependency: 'waits for ',
  nextDependency: '; and for ',
  dependencyBlocked: ', but ',
  dependencyFailed: ', but it failed: ',
  dependencyEnded: ', but it has ended',
  dependencyNeverCompletes: ', but it is started again whenever it ends',
  volume: 'waiting for volume ',
  volumeMissing: ' is missing on node ',
  directory: 'waiting for directory ',
  resources: 'insufficient resources',
  hostPort: 'port already in use',
  maxReplicas: 'max replicas per node',
  outOfMemory: 'out of memory',
  unhealthyContainer: 'dockerexec: unhealthy',
  unhealthyProcess: 'process: unhealthy',
} as const;

const W = CAUSE_WORDS;
const { REJECTED } = TaskState;
const HOPELESS = [W.dependencyFailed, W.dependencyEnded, W.dependencyNeverCompletes];
const OPERATION = new RegExp(
  `^${W.volume}\\S+ which is (?:moving|failing over|being restored|being reverted)[^,]*$`,
);
const MISSING = new RegExp(`^volume (\\S+)${W.volumeMissing}`);
/** A Docker Engine puts the exit code first if the container has exited. */
const UNHEALTHY = new RegExp(`(?:^|: )(?:${W.unhealthyContainer}|${W.unhealthyProcess})`);

type Status = { readonly state: TaskState; readonly err: string };

/** The first match counts, because a waiting task's error can quote another task's. */
const CAUSES_BY_TEXT = [
  /** The other service must be changed first. */
  [
    'dependency-failed',
    ({ err }) => err.startsWith(W.dependency) && HOPELESS.some((words) => err.includes(words)),
  ],
  /** The other service is missing or waits for this one, or the label is invalid. */
  [
    'dependency-blocked',
    ({ err }) => err.startsWith(W.dependency) && err.includes(W.dependencyBlocked),
  ],
  ['dependency-pending', ({ err }) => err.startsWith(W.dependency)],
  /** A move, failover or restore is under way, and is not stuck. */
  ['volume-operation', ({ err }) => OPERATION.test(err)],
  ['volume-wait', ({ err }) => err.startsWith(W.volume)],
  ['directory-wait', ({ err }) => err.startsWith(W.directory)],
  /** Docker Engine's own words, on both kinds of node. */
  ['image-unavailable', ({ state, err }) => state === REJECTED && err.includes('No such image')],
  ['out-of-memory', ({ err }) => err.endsWith(W.outOfMemory)],
  ['unhealthy', ({ err }) => UNHEALTHY.test(err)],
  ['insufficient-resources', ({ err }) => err.includes(W.resources)],
  ['host-port-in-use', ({ err }) => err.includes(W.hostPort)],
  ['max-replicas', ({ err }) => err.includes(W.maxReplicas)],
] as const satisfies readonly (readonly [string, (status: Status) => boolean])[];

export type TaskCause = (typeof CAUSES_BY_TEXT)[number][0];

/** Undefined if the task has no error, or one without a code. A task's row serves as its status. */
export const taskCause = (status: Status): TaskCause | undefined =>
  status.err === '' ? undefined : CAUSES_BY_TEXT.find(([, matches]) => matches(status))?.[0];

/** The volume for whose absence a task was rejected. */
export const missingVolumeOf = (err: string): string | undefined => MISSING.exec(err)?.[1];

/** Whether a waiting task's error names this dependency, as in `waits for db to start`. */
export const awaitsService = (err: string, name: string): boolean =>
  [W.dependency, W.nextDependency].some((words) => err.includes(`${words}${name} to `));
