/** Bugs in the handling of volumes, planted to show that the simulation finds them. */
import type { Bug } from '../planted.ts';

const VOLUMES = 'src/main/leader/volumes';

export const VOLUME_BUGS: Readonly<Record<string, Bug>> = {
  'volume-home-ignored': {
    what: 'a task is placed away from its data, on an empty volume',
    seed: 1,
    file: 'src/shared/model/volumes.ts',
    changes: [{ right: 'mode === VolumeMode.FOLLOW || ', wrong: '' }],
  },
  'volume-guard-missing': {
    what: 'a deleted volume is created again, empty',
    seed: 2,
    file: 'src/main/volumes/guard.ts',
    changes: [{ right: 'record.state === VolumeRecordState.NEW', wrong: 'true' }],
  },
  'volume-writer-not-awaited': {
    what: 'a task starts while the one before it still writes to the volume',
    seed: 5,
    file: `${VOLUMES}/start-gate.ts`,
    changes: [{ right: 'return { ...SILENT, text };', wrong: 'continue;' }],
  },
  'volume-writer-forgotten': {
    what: 'the task of a removed service is deleted while its node is cut off',
    seed: 64,
    file: 'src/main/leader/history/history.ts',
    changes: [{ right: '!writesLocalVolume(row.shared().spec)', wrong: 'true' }],
  },
};
