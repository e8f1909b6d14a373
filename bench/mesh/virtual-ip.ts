/**
 * Measures the cost of a virtual IP: its traffic compared with a direct connection on the same
 * bridge, and one change of the nftables rules.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Nftables } from '../../src/shared/host/nftables.ts';
import type { Session } from '../kit/bench.ts';
import type { HostOptions, HostSamples } from './virtual-ip-host.ts';

export async function virtualIps(session: Session): Promise<void> {
  const problem = await new Nftables().probe();
  if (problem !== '') return session.note(`virtual IPs are not measured: ${problem}`);
  const count = (tiny: number, short: number, full: number): number =>
    session.pick({ tiny, short, full });
  const options: HostOptions = {
    services: count(10, 1000, 1000),
    rounds: count(1, 3, 7),
    changes: count(2, 10, 20),
    counts: { connections: count(32, 3200, 6400), MiB: count(2, 500, 3000) },
  };
  const host = [join(import.meta.dirname, 'virtual-ip-host.ts'), JSON.stringify(options)];
  const { stdout } = await promisify(execFile)('unshare', ['--net', process.execPath, ...host]);
  const { rates, changeCpuMs }: HostSamples = JSON.parse(stdout);
  for (const { work, direct, virtual } of rates) {
    const scenario = `${work} on a bridge`;
    const rate = { scenario, metric: 'rate', unit: `${work}/s`, better: 'more' } as const;
    session.record({ ...rate, side: 'direct' }, direct);
    session.record({ ...rate, side: 'virtual IP' }, virtual);
    session.record(
      { ...rate, side: 'virtual IP', metric: 'of direct', unit: 'x', goal: { atLeast: 0.9 } },
      virtual.map((value, at) => value / (direct[at] ?? value)),
    );
  }
  const scenario = `one change among ${options.services} services`;
  const cpu = { metric: 'cpu', unit: 'ms', better: 'less', goal: { atMost: 50 } } as const;
  session.record({ ...cpu, scenario, side: 'virtual IP' }, changeCpuMs);
}
