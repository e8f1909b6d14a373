/** What a drain or a move leaves running, and what it prints, if the tasks fail only on the other nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LABELS } from '../../../src/shared/model/labels/table.ts';
import { hostOfferPlugins } from '../../../src/shared/model/placement/host-offer.ts';
import { SERVICE, type Shape, Site, VOLUME } from './site.ts';

const SHAPE: Shape = {
  replicas: 1,
  order: undefined,
  hasHealthCheck: false,
  hasVolume: false,
  hasRoute: true,
  crashesAfterMs: 400,
};

const setAvailability = (site: Site, node: string, availability: string) =>
  site.must('node:update', '--availability', availability, node);

/** Runs the shop and these other stacks on n1. Only n2 can take their tasks. */
async function open(site: Site, stacks: Readonly<Record<string, object>> = {}): Promise<void> {
  await site.open();
  for (const node of ['n2', 'n3']) await setAvailability(site, node, 'pause');
  await site.must('deploy', ...site.release('1'));
  for (const [name, compose] of Object.entries(stacks)) {
    const file = site.shell.write(`${name}.yaml`, JSON.stringify(compose));
    await site.must('deploy', '-c', file, '--resolve-image=never', '--yes', name);
  }
  await site.world.pass(15_000);
  await setAvailability(site, 'n2', 'active');
}

/** Makes the tasks of these services exit on n2. Returns a function that ends that. */
function crashOnTarget(site: Site, ...services: string[]): () => void {
  const { onStart } = site.cluster;
  site.cluster.onStart = (engine, container) => {
    if (engine.id !== 'n2' || !services.includes(container.task.serviceAnnotations.name))
      return onStart(engine, container);
    site.world.after(SHAPE.crashesAfterMs, () => {
      if (container.isRunning) engine.crash(container, 'task: non-zero exit (1)');
    });
  };
  return () => void (site.cluster.onStart = onStart);
}

async function failure(site: Site, ...line: Parameters<Site['must']>): Promise<string> {
  const { exitCode, output } = await site.shell.run(line);
  assert.equal(exitCode, 1, output);
  return output;
}

/** The command sets the exit code of the process, which is that of this test. */
async function problems({ shell }: Site): Promise<string> {
  const { exitCode } = process;
  const { output } = await shell.run(['problems']);
  process.exitCode = exitCode;
  return output;
}

const runningIds = ({ running }: Site): string[] => running.map(({ task }) => task.id).toSorted();

const nodesOf = ({ cluster }: Site, service: string): string[] =>
  cluster.runsOn(service).map(({ id }) => id);

const service = (more: object = {}) => ({ image: 'app', restart: 'always', ...more });

test('[VMOV12] only another drain takes a volume to a node on which its task has failed', async () => {
  using site = new Site(1, { ...SHAPE, hasVolume: true });
  await open(site);
  const repair = crashOnTarget(site, SERVICE);
  assert.match(await failure(site, 'node:drain', 'n1'), /cannot start on node n2.*keep running/);
  const returned = runningIds(site);
  await site.world.pass(60_000);
  assert.deepEqual([runningIds(site), nodesOf(site, SERVICE)], [returned, ['n1']]);
  assert.equal(site.cluster.records(VOLUME)[0]?.epoch, 3);
  repair();
  await site.must('node:drain', 'n1');
  assert.deepEqual(nodesOf(site, SERVICE), ['n2']);
});

test('[HOST5] a group stays on its drained node until the other has all its images', async () => {
  using site = new Site(1, SHAPE);
  for (const engine of site.cluster.engines) {
    engine.labels = { [LABELS.joins.key]: 'true', [LABELS.anyHost.worker]: 'true' };
    engine.plugins.push(
      ...hostOfferPlugins({ devices: [], drivers: new Map(), cpus: '0', isRemapped: false }),
    );
  }
  let error = 'no such host';
  site.cluster.stage.leader().answers = {
    puller: {
      canPull: () => true,
      pull: (_node, { spec }) => Promise.resolve(spec.annotations.name === 'pod_side' ? error : ''),
    },
  };
  const side = service({ network_mode: 'service:main' });
  await open(site, { pod: { services: { main: service(), side } } });
  const before = site.running.filter(({ task }) => task.serviceAnnotations.name !== SERVICE);
  const cause = /node n2 cannot get the image of service pod_side \(attempt \d+\): no such host/;
  assert.match(await failure(site, 'node:drain', 'n1'), cause);
  await site.world.pass(60_000);
  assert.match(await problems(site), cause);
  assert.deepEqual(
    before.map(({ isRunning }) => isRunning),
    [true, true],
  );
  await setAvailability(site, 'n1', 'active');
  await site.world.pass(10_000);
  assert.doesNotMatch(await problems(site), /move-failed/);
  error = '';
  await site.must('node:drain', 'n1');
  assert.deepEqual([nodesOf(site, 'pod_main'), nodesOf(site, 'pod_side')], [['n2'], ['n2']]);
});

test('[SVC125] a drain names each service that it has found broken, and the way back for one that it has stopped', async () => {
  using site = new Site(1, { ...SHAPE, order: 'stop-first' });
  const ordered = (order: string) => service({ deploy: { update_config: { order } } });
  await open(site, {
    app: {
      services: {
        api: ordered('start-first'),
        worker: ordered('stop-first'),
        db: service({ volumes: ['data:/data'] }),
      },
      volumes: { data: {} },
    },
  });
  site.fault = 'answers 500';
  crashOnTarget(site, 'app_api', 'app_worker', 'app_db');
  const output = await failure(site, 'node:drain', 'n1');
  assert.match(output, /service shop_web runs, but answers with errors/);
  assert.match(output, /service app_api keeps running there/);
  assert.match(output, /cannot move volume app_data: service app_db cannot start/);
  assert.match(
    output,
    /stopped a task of service app_worker.*--availability active n1 && skein node update --availability pause n2/,
  );
  await setAvailability(site, 'n1', 'active');
  await setAvailability(site, 'n2', 'pause');
  await site.world.pass(20_000);
  assert.deepEqual(nodesOf(site, 'app_worker'), ['n1']);
});

test('[SVC125] a drain fails if the replacement of a service without a route runs only for a moment', async () => {
  using site = new Site(1, { ...SHAPE, order: 'stop-first', hasRoute: false, crashesAfterMs: 800 });
  await open(site);
  site.fault = 'crashes';
  assert.match(await failure(site, 'node:drain', 'n1'), /not ready: task: non-zero exit/);
});

test('[EDG64] a move after which the route fails prints the command that moves the volume back', async () => {
  using site = new Site(1, { ...SHAPE, hasVolume: true });
  await open(site);
  site.fault = 'answers 500';
  assert.match(
    await failure(site, 'volume:move', VOLUME, 'n2'),
    /answers with errors.*\nTo move the volume back: skein volume move shop_data n1$/,
  );
});
