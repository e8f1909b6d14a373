/** Bugs in the handling of volumes, planted to show that the simulation finds them. */
import type { Bug } from '../planted.ts';

const VOLUMES = 'src/main/orchestration/leader/volumes';
const MOVES = 'src/main/orchestration/leader/volume-moves';
const SHARING = 'src/shared/model/data/data-sharing.ts';

export const VOLUME_BUGS: Readonly<Record<string, Bug>> = {
  'volume-home-ignored': {
    what: 'a task is placed away from its data, on an empty volume',
    seed: 1,
    file: 'src/shared/model/data/volumes.ts',
    changes: [{ right: 'mode === VolumeMode.FOLLOW || ', wrong: '' }],
  },
  'volume-guard-missing': {
    what: 'a deleted volume is created again, empty',
    seed: 28,
    file: 'src/main/workloads/volumes/guard.ts',
    changes: [{ right: 'record.state === VolumeRecordState.NEW', wrong: 'true' }],
  },
  'volume-writer-not-awaited': {
    what: 'a task starts while the one before it still writes to the volume',
    seed: 1,
    file: `${VOLUMES}/start-gate.ts`,
    changes: [
      {
        right: 'return { ...SILENT, text: text + formerNodeNote(view, other, row) };',
        wrong: 'continue;',
      },
    ],
  },
  'volume-writer-forgotten': {
    what: 'the task of a removed service is deleted while its node is cut off',
    seed: 162,
    file: 'src/main/orchestration/leader/history/history.ts',
    changes: [{ right: '!writesSharableData(row.shared().spec)', wrong: 'true' }],
  },
  'volume-operation-not-void': {
    what: 'an operation continues after an adopt or a reset',
    seed: 7,
    file: `${MOVES}/operate.ts`,
    changes: [{ right: 'epoch !== operation.epoch || isMoved', wrong: 'false' }],
  },
  'volume-last-pass-too-early': {
    what: 'the last pass of a move does not wait for the tasks to stop',
    seed: 1,
    file: `${MOVES}/operate.ts`,
    changes: [{ right: '() => haveTasksStopped(view, members)', wrong: '() => true' }],
  },
  'volume-failover-overstates': {
    what: 'a failover states a later time than its copy has',
    seed: 11,
    file: 'src/main/workloads/volumes/moves/failover.ts',
    changes: [
      {
        right: '.at(-1)?.at,',
        wrong: '.map(({ at }) => ({ ...at, seconds: at.seconds + 20 })).at(-1),',
      },
    ],
  },
  'data-directory-not-awaited': {
    what: 'a task waits for its predecessor on a named volume only',
    seed: 6,
    file: `${VOLUMES}/stopping-writers.ts`,
    changes: [{ right: "kind !== 'anonymous'", wrong: "kind === 'volume'" }],
  },
  'data-rename-not-awaited': {
    what: 'a renamed service starts while the old one still writes',
    seed: 6,
    file: SHARING,
    changes: [{ right: '!staysOnData && !hasRunBeside', wrong: 'false' }],
  },
  'data-remote-not-awaited': {
    what: 'a task does not wait for its predecessor on NFS on another node',
    seed: 139,
    file: `${VOLUMES}/start-gate.ts`,
    changes: [{ right: "use.kind === 'remote' && mayRun(other)", wrong: 'false' }],
  },
  'data-replicas-apart': {
    what: 'replicas that should share their data get their own on each node',
    seed: 13,
    file: SHARING,
    changes: [{ right: 'byDefault = sharesData(spec)', wrong: 'byDefault = false' }],
  },
  'data-anonymous-dropped': {
    what: 'a restarted task gets a new anonymous volume',
    seed: 6,
    file: `${VOLUMES}/anonymous.ts`,
    changes: [{ right: 'from?.nodeId !== row.nodeId', wrong: 'true' }],
  },
  'data-split-unwarned': {
    what: 'scaling up splits the data without a warning',
    seed: 48,
    file: 'src/shared/client/consequences/left-behind.ts',
    changes: [{ right: 'introduced(update, isSplit)', wrong: '[]' }],
  },
  'data-split-unlisted': {
    what: 'a split volume is no problem',
    seed: 26,
    file: 'src/main/status/problems/data/split-data.ts',
    changes: [{ right: '!split?.problem', wrong: 'true' }],
  },
};
