/** What happens to the stack `writers`. Each operation writes, causes its event, and checks what is left. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isFailoverReady } from '../../../../src/shared/model/data/volume-failover.ts';
import type { Event } from '../checks/writers.ts';
import { awaitDown } from '../failovers.ts';
import { type Fault, FAULTS, LASTING_FAULTS, ORDERLY_FAULTS } from '../faults.ts';
import { COPY_EVERY_MS } from '../traits.ts';
import { FAILOVER_AFTER_MS } from '../observations.ts';
import { eventually } from '../remaining.ts';
import type { Operation, Scene } from '../step.ts';
import { STACK, WRITERS } from './project.ts';
import { serviceOf, Writers } from './stack.ts';

/** For the leader to start tasks elsewhere, if it is going to. */
const SETTLE_MS = 15_000;
const VOLUME = `${STACK}_data`;

type Run = (scene: Scene, writers: Writers) => Promise<unknown>;

/** @param alerts the codes that a person needs to get, because the writers are affected */
const withWriters = (run: Run, alerts: readonly string[] = []): Operation => ({
  changes: ['writers'],
  weight: 0,
  faults: [],
  alerts,
  run: async (scene) => run(scene, await Writers.of(scene)),
});

const afterFault = (
  what: string,
  fault: Fault,
  event: Event,
  lasts: (scene: Scene) => Promise<unknown> = () => Promise.resolve(),
): Operation =>
  withWriters(
    async (scene, writers) => {
      const { step, host } = scene;
      const before = await writers.write(step);
      await step.inject(fault, host, () => lasts(scene));
      await writers.check(step, what, before, event);
    },
    ['outage', 'node-down'],
  );

async function untilReplaced({ cluster, host, peer }: Scene): Promise<void> {
  await awaitDown(cluster, host, peer);
  await sleep(SETTLE_MS);
}

const crash: Run = async ({ step, cluster }, writers) => {
  const containers = await writers.containers();
  const before = await writers.write(step, containers);
  for (const { host: name, id } of containers) {
    const host = cluster.host(name);
    await host.shell(`kill -KILL ${(await host.inspectContainer(id)).State.Pid}`);
  }
  await writers.check(step, 'a crash', before, { isAbrupt: true });
};

const restart: Run = async ({ step, host }, writers) => {
  const before = await writers.write(step);
  await step.command(host, 'service', 'restart', ...WRITERS.map(serviceOf));
  await writers.check(step, 'service restart', before, { renews: () => true });
};

/** A volume, a directory and a service without either go to another node and back. Their old containers are outdated then. */
const moveAndReturn: Run = async ({ step, cluster, host }, writers) => {
  const before = await writers.write(step);
  const volumes = { volume: VOLUME, directory: `${STACK}_dir-uploads` };
  for (const [name, volume] of Object.entries(volumes)) {
    const from = await cluster.hostOf(serviceOf({ name }));
    for (const to of [cluster.others(from)[0], from])
      await step.command(host, 'volume', 'move', volume, to.name);
  }
  const roaming = serviceOf({ name: 'roaming' });
  const from = await cluster.hostOf(roaming);
  const [other] = cluster.others(from);
  for (const to of [other, from]) {
    for (const each of [to, ...cluster.others(to)])
      await writers.allowRoaming(step, each, each === to);
    await eventually(`${roaming} moves`, async () => (await cluster.hostOf(roaming)) === to);
  }
  await writers.allowRoaming(step, other, true);
  await writers.check(step, 'a move', before, {
    renews: ({ name, roams = false }) => roams || name in volumes,
  });
};

const restore: Run = async ({ step, host }, writers) => {
  await writers.addBackups(step, host);
  const backup = await writers.write(step);
  await step.command(host, 'backup', 'create', STACK);
  const before = await writers.write(step);
  await step.command(host, 'backup', 'restore', '--yes', STACK);
  await writers.check(step, 'a restore', before, {
    backup,
    renews: ({ place }) => place !== 'container',
  });
};

/** The containers keep writing for longer than a failover waits. That setting is no consent to losing their writes. */
const withoutSkein = (fault: Fault): Operation =>
  withWriters(
    async (scene, writers) => {
      const { step, cluster, host, peer } = scene;
      const update = (...flags: readonly string[]): Promise<string> =>
        step.command(peer, 'volume', 'update', ...flags, VOLUME);
      await update(
        '--copies=1',
        `--copy-every=${COPY_EVERY_MS / 1000}s`,
        '--failover=auto',
        `--failover-after=${FAILOVER_AFTER_MS / 1000}s`,
      );
      step.afterwards(() => update('--copies=0', '--failover=manual'));
      await eventually('the volume is ready to fail over', async () =>
        isFailoverReady(await cluster.volume(VOLUME)),
      );
      const containers = (await writers.containers()).filter((each) => each.host === host.name);
      const alerts = (): number =>
        cluster.alerts().filter(({ code, name }) => code === 'standby-stale' && name === VOLUME)
          .length;
      const earlier = alerts();
      let before = await writers.write(step);
      await step.inject(fault, host, async () => {
        await untilReplaced(scene);
        await sleep(FAILOVER_AFTER_MS);
        await step.expect('the containers keep running', async () => {
          const elsewhere = before.filter((each) => each.host !== host.name);
          before = [...elsewhere, ...(await writers.write(step, containers))];
        });
        if (containers.some(({ writer }) => writer.name === 'volume'))
          await step.expect('an alert names the volume, whose standby gets old', () =>
            eventually('it arrives', async () => alerts() > earlier),
          );
      });
      await writers.check(step, 'the absence of Skein', before, {});
    },
    ['outage', 'node-down', 'standby-stale', 'copy-partial'],
  );

export const WRITER_OPERATIONS = {
  'writers-crash': withWriters(crash),
  'writers-restart-docker': afterFault("Docker's restart", ORDERLY_FAULTS.restartDocker, {}),
  'writers-reboot': afterFault('a reboot', ORDERLY_FAULTS.reboot, {}),
  'writers-power-cut': afterFault(
    'a power cut',
    FAULTS['power-cut'],
    { isAbrupt: true },
    untilReplaced,
  ),
  'writers-stop-skein': withoutSkein(FAULTS['stop-skein']),
  'writers-freeze-skein': withoutSkein(LASTING_FAULTS.freeze),
  'writers-update': withWriters(({ step, host }, writers) => writers.update(step, host)),
  'writers-restart': withWriters(restart),
  'writers-move': withWriters(moveAndReturn),
  'writers-restore': withWriters(restore),
} as const satisfies Record<string, Operation>;
