/** A compressed year of a small manager. See "The compressed year" in test/e2e/README.md. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { whyNoEngine } from '../support/dockerd.ts';
import { whyNoFakeClock } from '../support/fake-clock.ts';
import { Undo } from '../support/undo.ts';
import { type Figures, YearLab } from '../support/year-lab.ts';

const MIB = 1 << 20;
const DEPLOYS = Number(process.env['SKEIN_TEST_YEAR_DEPLOYS'] ?? 100);
/** Ten releases are kept, so the stores still fill during the first third of a shorter run. */
const DEPLOYS_MIN = 30;
const STACKS_PER_DEPLOY = 0.3;
/** The node renews by a timer, which a jump of the clock does not shorten. */
const RENEWAL_DAYS = 45;

const project = (name: string, volume: string): string => `name: ${name}
services:
  web:
    build: ./image
    command: [httpd, -f, -h, /www]
    stop_signal: SIGKILL
    volumes: ["${volume}"]
    deploy: { update_config: { monitor: 1s } }
    x-skein: { routes: [{ host: ${name}.test, port: 80, tls: "off" }] }
`;

const image = (version: string): Record<string, string | Uint8Array> => ({
  'image/Dockerfile': 'FROM busybox\nCOPY www /www\n',
  'image/www/version': version,
  'image/www/code': randomBytes(2 * MIB),
});

async function deployShop(lab: YearLab, number: number): Promise<void> {
  const version = `release ${number}`;
  lab.write('shop', {
    'compose.yaml': project('shop', './dist:/www/dist:ro'),
    ...image(version),
    'dist/version': version,
    'dist/bundle': randomBytes(10 * MIB),
  });
  await lab.skein('shop', 'deploy', '--timeout=3m');
  assert.equal(await lab.get('shop.test', '/version'), version);
  assert.equal(await lab.get('shop.test', '/dist/version'), version);
}

/** Removes the previous short-lived stack, in each of the two ways by turns, and deploys the next. */
async function replaceStack(lab: YearLab, number: number): Promise<void> {
  const [previous, name] = [`preview${number - 1}`, `preview${number}`];
  if (number % 2 === 0) await lab.skein(previous, 'stack', 'rm', '--volumes', '--yes', previous);
  else if (number > 1) {
    await lab.skein(previous, 'stack', 'rm', previous);
    await lab.skein(previous, 'volume', 'rm', '--yes', `${previous}_data`);
  }
  lab.write(name, {
    'compose.yaml': `${project(name, 'data:/data')}volumes: { data: }\n`,
    ...image(name),
  });
  await lab.skein(name, 'deploy', '--timeout=3m');
  assert.equal(await lab.get(`${name}.test`, '/version'), name);
}

type Measure = {
  readonly read: (lab: YearLab) => Figures | Promise<Figures>;
  /** How far the last third of the year may exceed this peak of the second. */
  readonly margin: (peak: number) => number;
  readonly text: (value: number) => string;
};

const mebibytes = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

/** A third of the full year has 33 deploys and 10 stacks, so anything that each leaves behind exceeds these margins. */
const MEASURES: readonly Measure[] = [
  {
    read: ({ cgroup }) => ({ memory: cgroup.anonymousBytes }),
    margin: (peak) => 0.1 * peak,
    text: mebibytes,
  },
  { read: (lab) => lab.diskBytes(), margin: (peak) => 0.1 * peak + MIB, text: mebibytes },
  // A file's content decides where it is split, so the number of its parts varies.
  {
    read: async (lab) => ({ 'parts of sent files': await lab.sentParts() }),
    margin: (peak) => 0.15 * peak,
    text: String,
  },
  { read: (lab) => lab.counts(), margin: () => 2, text: String },
];

/** A line for each figure, with its peak in each third of the year. */
function trends({ margin, text }: Measure, samples: readonly Figures[]) {
  const peakIn = (third: number, name: string): number => {
    const [from, to] = [third, third + 1].map((at) => Math.round((at * samples.length) / 3));
    return Math.max(...samples.slice(from, to).map((sample) => sample[name] ?? 0));
  };
  return Array.from(new Set(samples.flatMap((sample) => Object.keys(sample))), (name) => {
    const [first, second, last] = [peakIn(0, name), peakIn(1, name), peakIn(2, name)];
    return {
      line: `${name}: ${[first, second, last].map(text).join(', ')}`,
      isLevel: last <= second + margin(second),
    };
  });
}

const skip = whyNoEngine() ?? whyNoFakeClock();

test(
  'a year of deploys and short-lived stacks fits a manager with 512 MiB',
  { skip },
  async (t) => {
    assert.ok(DEPLOYS >= DEPLOYS_MIN, `SKEIN_TEST_YEAR_DEPLOYS must be at least ${DEPLOYS_MIN}`);
    using undo = new Undo();
    const lab = await YearLab.start(undo, 512 * MIB);
    const series = MEASURES.map((measure) => ({ measure, samples: new Array<Figures>() }));
    let [stacks, renewedOn] = [0, 0];

    for (let number = 1; number <= DEPLOYS; number += 1) {
      const day = (365 * number) / DEPLOYS;
      await lab.setDay(day);
      if (day - renewedOn >= RENEWAL_DAYS) {
        await lab.skein('shop', 'cluster', 'ca', '--rotate');
        renewedOn = day;
      }
      const work = [deployShop(lab, number)];
      if (stacks < Math.round(number * STACKS_PER_DEPLOY))
        work.push(replaceStack(lab, (stacks += 1)));
      // The lab must not be removed under a command that still runs.
      await Promise.allSettled(work);
      await Promise.all(work);
      for (const { measure, samples } of series) samples.push(await measure.read(lab));
      const memory = mebibytes(lab.cgroup.anonymousBytes);
      console.log(`day ${Math.round(day)}: deploy ${number}, stack ${stacks}, memory ${memory}`);
    }

    const all = series.flatMap(({ measure, samples }) => trends(measure, samples));
    t.diagnostic(`peaks in each third of ${DEPLOYS} deploys and ${stacks} stacks:`);
    for (const { line } of all) t.diagnostic(line);
    assert.equal(lab.cgroup.kills, 0);
    assert.ok(lab.daemon.isRunning, lab.daemon.tail());
    assert.deepEqual(
      all.filter(({ isLevel }) => !isLevel).map(({ line }) => line),
      [],
      'these figures still grow',
    );
  },
);
