/** A service without `restart`, port, route or health check fails long after its deploy. The stack lasts for one step. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { FAULTS } from './faults.ts';
import { eventually } from './remaining.ts';
import type { Operation } from './step.ts';

/** Several times the delay of a restart. */
const RESTART_MS = 20_000;

const stackOn = (host: string): string => `
services:
  mailing:
    image: local/base
    pull_policy: never
    command: [sh, -c, 'echo >>/data/starts; sync /data/starts /data; until [ -e /data/bad-row ]; do sleep 1; done; exit 1']
    stop_grace_period: 0s
    volumes: ['\${RUNTIME}/usr:/usr:ro', 'data:/data']
    deploy: { placement: { constraints: [node.hostname==${host}] } }
volumes:
  data:
`;

export const FAIL_ONCE: Operation = {
  changes: ['files'],
  weight: 0,
  faults: [],
  alerts: ['outage', 'node-down', 'stopped'],
  async run({ step, cluster, host, peer }) {
    const stack = cluster.uniqueName('once');
    const service = `${stack}_mailing`;
    const directory = `/var/lib/docker/volumes/${stack}_data/_data`;
    const starts = async (): Promise<number> =>
      Number(await host.shell(`wc -l <${directory}/starts`));
    const alerts = (): number => cluster.alerts().filter(({ name }) => name === service).length;
    const file = cluster.write('once.yaml', stackOn(host.name));
    await step.command(peer, 'stack', 'deploy', '--resolve-image=never', '-c', file, stack);
    step.afterwards(() => step.command(peer, 'volume', 'rm', '--yes', `${stack}_data`));
    await step.expect('it returns after a power cut, and then fails once', async () => {
      await step.inject(FAULTS['power-cut'], host, () => Promise.resolve());
      assert.ok(await cluster.converges('after the power cut'));
      await eventually('it has started again', async () => (await starts()) === 2);
      const earlier = alerts();
      await host.shell(`touch ${directory}/bad-row`);
      await sleep(RESTART_MS);
      assert.equal(await starts(), 2, 'it was restarted after its own failure');
      await eventually('an alert names it', async () => alerts() > earlier);
    });
    await step.command(peer, 'stack', 'rm', stack);
  },
};
