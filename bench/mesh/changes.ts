/** What the leader's network changes cost a node, at two sizes: a burst of new tasks, and one task's restart. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Nftables } from '../../src/shared/host/nftables.ts';
import type { Session } from '../kit/bench.ts';
import type { ChangeCosts, ChangeOptions, Cost } from './changes-host.ts';

const SMALL_SERVICE = 10;

const METRICS: readonly (readonly [keyof Cost, metric: string, unit: string])[] = [
  ['mainMs', 'main thread', 'ms'],
  ['meshMs', 'mesh thread', 'ms'],
  ['commandsMs', 'commands, cpu', 'ms'],
  ['commands', 'commands', 'runs'],
  ['bytes', 'commands, input and output', 'bytes'],
];

async function costsOf(options: ChangeOptions): Promise<ChangeCosts> {
  const host = [join(import.meta.dirname, 'changes-host.ts'), JSON.stringify(options)];
  const { stdout } = await promisify(execFile)('unshare', ['--net', process.execPath, ...host]);
  return JSON.parse(stdout);
}

export async function networkChanges(session: Session): Promise<void> {
  const problem = await new Nftables().probe();
  if (problem !== '') return session.note(`network changes are not measured: ${problem}`);
  const sizes = session.pick({ tiny: [50], short: [500, 5000], full: [5000, 50_000] });
  const restarts = session.pick({ tiny: 1, short: 10, full: 20 });
  for (const tasks of sizes) {
    for (const services of [1, tasks / SMALL_SERVICE]) {
      const { burst, restart, saveMs } = await costsOf({ tasks, services, restarts });
      const size = `${tasks} tasks of ${services === 1 ? 'one service' : `${services} services`}`;
      const record = (scenario: string, metric: string, unit: string, value: number): void =>
        session.record({ scenario, side: 'node', metric, unit, better: 'less' }, [value]);
      for (const [key, metric, unit] of METRICS) record(`${size} arrive`, metric, unit, burst[key]);
      for (const [key, metric, unit] of METRICS)
        record(`one of ${size} restarts`, metric, unit, restart[key]);
      record(`one of ${size} restarts`, 'encoding mesh.bin', 'ms', saveMs);
    }
  }
}
