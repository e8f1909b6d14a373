/**
 * How well each kind of transfer fills a distant link, beside `ssh cat`. bench/README.md describes the method.
 *
 *     npm run bench -- transfers --rows image-push,cp-to -- --mib 16 --ms 200 --mbit 25
 */
import assert from 'node:assert/strict';
import { whyNoLaptop } from '../test/support/laptop.ts';
import { whyNoLatency } from '../test/support/latency.ts';
import type { SshHost } from '../test/support/ssh-hosts.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { skeinBinary } from './support/binary.ts';
import { BASELINE, type Row, ROWS } from './transfers/rows.ts';
import { receivedBytes, Site } from './transfers/site.ts';

const GOAL = { atLeast: 0.7 } as const;
const SAMPLE_MS = 10;
/**
 * The fraction of the bytes at the start and at the end that is not timed, because it includes a
 * command's small calls.
 */
const MARGIN = 0.05;

type Result = { readonly mibPerSecond: number; readonly seconds: number };

async function measureRow(site: Site, name: string, row: Row, mib: number): Promise<Result> {
  const bytes = mib * 2 ** 20;
  const samples: { readonly ms: number; readonly received: number }[] = [];
  async function measure<T>(receiver: SshHost, work: () => Promise<T>): Promise<T> {
    const [startMs, before] = [performance.now(), receivedBytes(receiver)];
    const sample = (): void =>
      void samples.push({
        ms: performance.now() - startMs,
        received: receivedBytes(receiver) - before,
      });
    using _ = setInterval(sample, SAMPLE_MS);
    return await work().finally(sample);
  }
  await site.setRole(row.role ?? 'worker');
  await row.run({ site, name, bytes, measure });
  const last = samples.at(-1);
  assert.ok(
    last !== undefined && last.received >= bytes,
    `${name}: the data did not cross the link`,
  );
  const msAt = (share: number): number =>
    (samples.find(({ received }) => received >= share * last.received) ?? last).ms;
  const timedSeconds = (msAt(1 - MARGIN) - msAt(MARGIN)) / 1000;
  return { mibPerSecond: (mib * (1 - 2 * MARGIN)) / timedSeconds, seconds: last.ms / 1000 };
}

const line = (title: string, ...cells: readonly string[]): string =>
  title.padEnd(38) + cells.map((cell) => cell.padStart(12)).join('');

async function run(session: Session): Promise<void> {
  const text = { type: 'string' } as const;
  const flags = parseFlags({
    args: [...session.args],
    options: { rows: text, binary: text, mib: text, ms: text, mbit: text },
  });
  const all = Object.keys(ROWS);
  const names = flags.rows === undefined ? all : select('rows', flags.rows, all);
  const size = count('mib', flags.mib) ?? session.pick({ tiny: 2, short: 48, full: 128 });
  const path = {
    roundTripMs: count('ms', flags.ms) ?? 50,
    mbitPerSecond: count('mbit', flags.mbit) ?? 100,
  };
  const why = whyNoLaptop() ?? whyNoLatency();
  if (why !== undefined) throw new CannotRun(why);
  const binary = skeinBinary(flags.binary, session);
  session.note(
    `starting three hosts, ${path.roundTripMs} ms apart at ${path.mbitPerSecond} Mbit/s ...`,
  );
  using undo = new Undo();
  const site = await Site.start(undo, path, binary);
  session.note(line('', 'MiB', 'MiB/s', 'of ssh cat', 'whole, s'));

  function report({ title }: Row, mib: number, result: Result, baseline: Result): void {
    const { mibPerSecond, seconds } = result;
    const ratio = mibPerSecond / baseline.mibPerSecond;
    const label = { scenario: `${mib} MiB`, side: title, better: 'more' } as const;
    session.record({ ...label, metric: 'rate', unit: 'MiB/s' }, [mibPerSecond]);
    session.record({ ...label, metric: 'of ssh cat', unit: 'times', goal: GOAL }, [ratio]);
    session.record({ ...label, metric: 'whole', unit: 's', better: 'less' }, [seconds]);
    session.note(
      line(title, String(mib), mibPerSecond.toFixed(1), ratio.toFixed(2), seconds.toFixed(1)),
    );
  }

  /**
   * The `ssh cat` baseline for each size, because TCP's slow start weighs more in a small transfer.
   */
  const baselines = new Map<number, Result>();
  for (const [name, row] of Object.entries(ROWS)) {
    if (!names.includes(name)) continue;
    const mib = Math.min(size, row.mibMax ?? size);
    let baseline = baselines.get(mib);
    if (baseline === undefined) {
      baseline = await measureRow(site, 'ssh', { ...row, ...BASELINE }, mib);
      baselines.set(mib, baseline);
      report(BASELINE, mib, baseline, baseline);
    }
    report(row, mib, await measureRow(site, name, row, mib), baseline);
  }
}

export const bench: Bench = {
  about: 'images, files, exec, volumes, raft and HTTP/2 over a distant link, beside "ssh cat"',
  onRequest: true,
  hasTable: true,
  run,
};
