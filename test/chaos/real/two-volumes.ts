/** Two servers have a volume of one name before its stack is first deployed. The stack lasts for one step. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { awaitDown } from './failovers.ts';
import { FAULTS } from './faults.ts';
import type { Host } from './lab/host.ts';
import type { Operation } from './step.ts';

/** For the nodes to report their volumes, or for the leader to start the task elsewhere if it is going to. */
const SETTLE_MS = 15_000;

const stackOf = (constraints: string): string => `
services:
  db:
    image: local/base
    pull_policy: never
    restart: always
    command: [sh, -c, 'echo started >>/data/starts; sync /data/starts /data; exec sleep 9999']
    stop_grace_period: 0s
    volumes: ['\${RUNTIME}/usr:/usr:ro', 'data:/data']
    deploy: { placement: { constraints: [${constraints}] } }
volumes:
  data:
`;

/** The step's host has the right data, and the next one an old copy. */
export const TWO_VOLUMES: Operation = {
  changes: ['files'],
  weight: 0,
  faults: [],
  alerts: ['outage', 'node-down'],
  async run({ step, cluster, host, peer }) {
    const stack = cluster.uniqueName('moved');
    const volume = `${stack}_data`;
    const directory = `/var/lib/docker/volumes/${volume}/_data`;
    const deploy = (constraints = ''): string[] => {
      const file = cluster.write('moved.yaml', stackOf(constraints));
      return ['stack', 'deploy', '--resolve-image=never', '-c', file, stack];
    };
    const hasStartedOn = async (each: Host): Promise<boolean> =>
      (await each.shell(`ls ${directory}`)).includes('starts');
    const mounts = `-v ${volume}:/data -v $RUNTIME/usr:/usr:ro`;
    for (const each of [host, peer])
      await each.shell(`. '${cluster.options.work}/.env'
        docker run --rm --network=none ${mounts} local/base sh -c 'echo ${each.name} >/data/rows; sync -f /data'`);
    await sleep(SETTLE_MS);
    step.afterwards(async () => {
      await step.command(peer, 'stack', 'rm', stack);
      assert.ok(await cluster.converges(`${stack} is not removed`));
      for (const each of [host, peer]) await each.shell(`docker volume rm -f ${volume}`);
      await step.command(peer, 'volume', 'rm', '--yes', volume);
    });
    const { code, stdout, stderr } = await step.attempt(peer, deploy());
    await step.expect('the deploy asks which volume is right', async () => {
      assert.notEqual(code, 0, 'it has exited with 0');
      for (const name of [volume, host.name, peer.name])
        assert.match(stdout + stderr, new RegExp(name));
      for (const each of [host, peer])
        assert.ok(!(await hasStartedOn(each)), `a task has started on ${each.name}`);
    });
    await step.command(peer, ...deploy(`node.hostname==${host.name}`));
    await step.command(peer, ...deploy());
    await step.inject(FAULTS['power-cut'], host, async () => {
      await awaitDown(cluster, host, peer);
      await sleep(SETTLE_MS);
    });
    await step.claim('the answer lasts without its constraint', async () => {
      assert.equal((await cluster.hostOf(`${stack}_db`)).name, host.name);
      assert.ok(!(await hasStartedOn(peer)), 'a task has started on the old data');
    });
  },
};
