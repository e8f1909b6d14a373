/**
 * Scenarios with data, each in a stack of its own. In CI they share one worker with Docker. Their long steps stop
 * hosts, so each then gets its own cluster.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe } from 'node:test';
import { whyNoEngine } from '../support/dockerd.ts';
import { RUNS_LONG } from '../support/long.ts';
import { missingCommands } from '../support/run.ts';
import { type UseLab, WorkerLab, type WorkerOptions } from '../support/worker-lab.ts';
import { describeAnonymousVolumes } from './anonymous-volumes-scenario.ts';
import { describeDrills } from './drills-scenario.ts';
import { describeForeignData } from './foreign-data-scenario.ts';
import { describePoolMoves } from './pool-moves-scenario.ts';
import { describeRuns } from './runs-scenario.ts';
import { describeWayBack } from './way-back-scenario.ts';

const missing = missingCommands('restic', 'rsync');
const skip = whyNoEngine() ?? (missing.length > 0 && `needs ${missing.join(', ')}`);

function labOfSuite(optionsOf?: (lab: WorkerLab) => WorkerOptions): () => WorkerLab {
  let lab: WorkerLab;
  before(async () => {
    lab = new WorkerLab();
    await lab.start(optionsOf?.(lab));
    const passphrase = join(lab.folder('files'), 'passphrase');
    writeFileSync(passphrase, 'for this test only\n');
    const target = ['vault', lab.folder('vault'), `--passphrase-file=${passphrase}`];
    await lab.succeed('backup', 'target', 'create', ...target);
  });
  after(() => lab[Symbol.dispose]());
  return () => lab;
}

describe('stacks with data', { skip }, () => {
  const shared = RUNS_LONG ? undefined : labOfSuite();
  const useLab: UseLab = (prepare, own) => {
    const lab = shared ?? labOfSuite(own);
    before(() => prepare(lab()));
  };

  describe('on a node without a pool', { concurrency: RUNS_LONG ? 1 : 3 }, () => {
    describeWayBack(useLab);
    describeForeignData(useLab);
    describeAnonymousVolumes(useLab);
    describeDrills(useLab);
    describeRuns(useLab);
  });
  // Last, because new volumes go into the pool that it creates.
  describePoolMoves(useLab);
});
