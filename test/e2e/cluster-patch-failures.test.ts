/** `cluster patch` on three Debian servers, with a broken package, and with a client that is killed at each step. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPOSE_FILE } from '../support/guides/production.ts';
import { PatchLab, whyNoPatchLab } from '../support/patch/lab.ts';
import { Undo } from '../support/undo.ts';

const OPTIONS = { skip: whyNoPatchLab() ?? false, timeout: 2_400_000 };
const PATCH = 'skein cluster patch --yes';
const STEPS = ['downloading', 'moving', 'draining', 'installing', 'rebooting', 'serves'];
const STEP = new RegExp(`^server\\d: (?:${STEPS.join('|')})`);
/** A step is announced before it begins. A download from a local repository takes less time than this. */
const KILL_DELAY_MS = 500;

type Log = (text: string) => void;

async function meetBrokenPackage(lab: PatchLab): Promise<void> {
  await lab.publish(2, 'systemctl stop docker.socket docker; echo the package is broken; exit 1');
  for (const run of ['first', 'repeated']) {
    const output = await lab.reader.type(PATCH, {
      code: 1,
      prints: /the package is broken[^]*stays drained[^]*run "skein cluster patch" again/,
    });
    // The standby may be on the broken server, and then the next plan cannot move to it.
    if (run === 'first') assert.match(output, /to their standby[^]*the package is broken/);
    assert.doesNotMatch(output, /\\x0d/);
    const out = await lab.nodesOut();
    assert.equal(out.length, 1);
    assert.deepEqual(
      await lab.packages(),
      lab.guide.servers.map((each) =>
        lab.nameOf(each) === out[0] ? 'half-configured 2' : 'installed 1',
      ),
    );
    assert.deepEqual([lab.reboots, await lab.sql('table orders')], [[], ['0']]);
  }
}

/** Kills the command in the first step that is not in `seen`. Returns whether it has finished instead. */
async function runToNewStep(lab: PatchLab, seen: Set<string>, log: Log): Promise<boolean> {
  const { laptop } = lab.guide;
  const [program, ...prefix] = laptop.prefix;
  const child = spawn(program, [...prefix, 'sh', '-c', `echo $$ >pid; exec ${PATCH} 2>&1`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const lines: string[] = [];
  let killed: Promise<unknown> | undefined;
  createInterface(child.stdout).on('line', (line) => {
    lines.push(line);
    const [step] = STEP.exec(line) ?? [];
    if (step === undefined || seen.has(step)) return;
    seen.add(step);
    killed ??= sleep(step.endsWith('downloading') ? 0 : KILL_DELAY_MS).then(() =>
      laptop.try('sh', '-c', 'kill -KILL $(cat pid)'),
    );
  });
  const [code] = await exited;
  await killed;
  log(`$ ${PATCH}\n${lines.join('\n')}`);
  assert.ok(code === 0 || (killed !== undefined && code !== 1), lines.join('\n'));
  return code === 0;
}

async function killAtEachStep(lab: PatchLab, log: Log): Promise<void> {
  const before = await lab.volume();
  await lab.publish(3, 'sleep 3; systemctl restart docker');
  const seen = new Set<string>();
  while (!(await runToNewStep(lab, seen, log))) {
    const out = await lab.nodesOut();
    assert.ok(out.length <= 1, out.join());
  }
  assert.deepEqual(new Set([...seen].map((step) => step.split(' ')[1])), new Set(STEPS));
  await lab.assertHealthy();
  assert.deepEqual(await lab.packages(), Array(3).fill('installed 3'));
  assert.deepEqual([lab.reboots.toSorted(), lab.mostOff], [['server1', 'server2', 'server3'], 1]);
  await lab.assertSwapped(before);
  assert.deepEqual(await lab.sql('table orders'), ['0']);
  await lab.reader.type('skein cluster patch --dry-run');
}

test(
  'cluster patch leaves at most one server out, and the repeated command finishes',
  OPTIONS,
  async (t) => {
    using undo = new Undo();
    const log: Log = (text) => t.diagnostic(text);
    // Without managed DNS, a drain does not wait for the TTL.
    const composeFile = COMPOSE_FILE.replace(', dns: managed', '');
    await using lab = await PatchLab.boot(undo, { composeFile, latencies: {}, offMs: 3000, log });
    try {
      await lab.deploy();
      await lab.sql('insert into orders values (0)');
      await meetBrokenPackage(lab);
      await killAtEachStep(lab, log);
    } catch (cause) {
      throw new Error(await lab.guide.describe(), { cause });
    }
  },
);
