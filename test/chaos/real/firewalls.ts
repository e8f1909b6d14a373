/** The operations in which a firewall is enabled on running hosts. No request fails, so only Skein can report it. */
import assert from 'node:assert/strict';
import { unlistedPorts } from './checks/status.ts';
import { type Fault, FIREWALLS } from './faults.ts';
import { CLUSTER_PORTS, HOST_NAMES, seconds } from './observations.ts';
import { remaining } from './remaining.ts';
import type { Operation, Scene } from './step.ts';

/** A minute, and what a busy machine may add. */
const NOTICE_MS = 90_000;
const ANY_HOST_MAY_DIE = 'Keeps running if any one host dies';

async function doctorReport({ step, peer }: Scene): Promise<string> {
  const { stdout, stderr } = await step.attempt(peer, ['doctor', '--production']);
  assert.match(stdout, /^Cluster$/m, stderr);
  return stdout;
}

function expectSoon({ step }: Scene, what: string, ask: () => Promise<string[]>): Promise<void> {
  return step.expect(what, async () => {
    const startMs = Date.now();
    const wrong = await remaining(ask, NOTICE_MS);
    assert.ok(wrong.length === 0, wrong.join('; '));
    step.measure(`${what} after ${seconds(Date.now() - startMs)} s`);
  });
}

async function expectWarnings(scene: Scene, closed: readonly string[]): Promise<void> {
  const { step, cluster } = scene;
  await expectSoon(scene, 'the closed ports are listed', async () =>
    unlistedPorts(await cluster.problemLists(), closed),
  );
  await step.expect('the doctor warns', async () =>
    assert.ok(
      !(await doctorReport(scene)).includes(ANY_HOST_MAY_DIE),
      `it says "${ANY_HOST_MAY_DIE}"`,
    ),
  );
}

const expectNoWarnings = (scene: Scene): Promise<void> =>
  expectSoon(scene, 'the warnings end', async () => {
    const listed = (await scene.cluster.problemLists())
      .flatMap(({ problems }) => problems.map(({ reason }) => reason))
      .filter((reason) => CLUSTER_PORTS.some((port) => new RegExp(`\\b${port}\\b`).test(reason)));
    if (listed.length > 0) return listed;
    const report = await doctorReport(scene);
    return report.includes(ANY_HOST_MAY_DIE) ? [] : [report];
  });

const behind = (firewall: Fault): Operation => ({
  changes: [],
  weight: 0,
  faults: [],
  async run(scene) {
    const { step, host } = scene;
    const closed = firewall.hits === 'all' ? HOST_NAMES : [host.name];
    await step.inject(firewall, host, () => expectWarnings(scene, closed));
    await expectNoWarnings(scene);
  },
});

export const FIREWALL_OPERATIONS = {
  'late-firewall': behind(FIREWALLS.one),
  'late-firewall-all': behind(FIREWALLS.all),
} as const satisfies Record<string, Operation>;
