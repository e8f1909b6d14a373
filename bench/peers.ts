/**
 * Skein beside Docker Swarm, Nomad and plain `docker run`, with real containers. Each has a Docker 28 engine of
 * its own in a network namespace, and they take turns. bench/README.md describes the method.
 *
 *     npm run bench -- peers
 *     npm run bench -- peers --subjects skein,docker --rows one,thirty --rounds 5 --binary out/skein
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { type Figure, targetLines } from './peers/figures.ts';
import { Host } from './peers/host.ts';
import { startNomad } from './peers/nomad.ts';
import { type Plan, planOf, type SubjectName } from './peers/plan.ts';
import { MEASURE, warmUp } from './peers/rows.ts';
import { startDockerRun, startSkein, startSwarm } from './peers/services.ts';
import type { Subject } from './peers/subject.ts';
import { onDisk } from './raft/disk.ts';
import { skeinBinary } from './support/binary.ts';
import { requireProgram } from './support/programs.ts';

async function startSubjects(plan: Plan, session: Session, undo: Undo): Promise<Subject[]> {
  const nomad = plan.subjects.includes('nomad') ? requireProgram('nomad') : '';
  const binary = plan.subjects.includes('skein') ? skeinBinary(plan.binary, session) : undefined;
  const starters: Record<SubjectName, (host: Host) => Promise<Subject>> = {
    skein: (host) => startSkein(host, binary, undo),
    swarm: startSwarm,
    nomad: (host) => startNomad(host, nomad, undo),
    docker: startDockerRun,
  };
  const directory = mkdtempSync(join(onDisk(), 'skein-peers-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const network = new LabNetwork(undo);
  const subjects: Subject[] = [];
  // Start the subjects sequentially, so that nothing is still starting when a failure is cleaned
  // up.
  for (const name of plan.subjects) {
    subjects.push(await starters[name](await Host.start(join(directory, name), network, undo)));
  }
  if (plan.base !== undefined) {
    const file = skeinBinary(plan.base, session);
    const host = await Host.start(join(directory, 'base'), network, undo);
    subjects.push({ ...(await startSkein(host, file, undo)), name: 'base' });
  }
  return subjects;
}

async function run(session: Session): Promise<void> {
  const plan = planOf(session.args, session.size);
  const why = whyNoEngine('28');
  if (why !== undefined) throw new CannotRun(why);
  if (!existsSync('/proc/self/schedstat')) {
    throw new CannotRun('the kernel has no /proc/PID/schedstat (CONFIG_SCHED_INFO)');
  }
  using undo = new Undo();
  const subjects = await startSubjects(plan, session, undo);
  for (const { name, version } of subjects) session.note(`${name}: ${version}`);
  const settleMs = session.pick({ tiny: 0, short: 15_000, full: 60_000 });
  // A node refreshes its description every 20 s. The median of shorter rounds would miss that cost.
  const windowMs = session.pick({ tiny: 100, short: 20_000, full: 20_000 });
  const figures: Figure[] = [];
  let needsWarmUp = session.size !== 'tiny';
  for (const { row, rounds } of plan.rows) {
    if (needsWarmUp && row !== 'idle') {
      await Promise.all(subjects.map(warmUp));
      needsWarmUp = false;
    }
    const measured = await MEASURE[row]({ subjects, rounds, settleMs, windowMs });
    for (const { label, samples } of measured) session.record(label, samples);
    figures.push(...measured);
  }
  session.note('targets');
  for (const line of targetLines(figures)) session.note(`  ${line}`);
}

export const bench: Bench = {
  about: 'starts, updates, recovery, CPU and memory with real containers, beside Swarm and Nomad',
  run,
};
