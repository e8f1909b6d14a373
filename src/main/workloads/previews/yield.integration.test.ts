/** What the manager enforces for a preview, with a client that knows none of these rules. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { tryRun } from '../../../../test/support/run.ts';
import { until } from '../../../../test/support/until.ts';
import { SKEIN } from '../../../../test/support/skein-command.ts';
import { claimPreview, inPreview } from '../../../shared/client/previews.ts';
import { stackPolicyName } from '../../../shared/model/data/stack-policy.ts';
import { STACK_LABEL } from '../../../shared/model/stack-names.ts';
import { containerOf, withResources, withTask } from '../../../shared/spec/edit.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { connect } from '../../api.ts';
import { readFacts } from '../../cli/doctor/production/facts.ts';
import { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { volumeRecords } from '../volumes/stored.ts';

const STACK = 'shop-pr-1';
const NO_PROTECTION = /a preview has no backups or standby copies/;
const CALL = inPreview(STACK);

/** It reserves more than any node has. */
const SPEC = ServiceSpec.create({
  annotations: { name: `${STACK}_web`, labels: { [STACK_LABEL]: STACK } },
  task: {
    runtime: { case: 'container', value: { image: 'app', oomScoreAdj: 1 } },
    resources: { reservations: { memoryBytes: 2 ** 50, nanoCpus: 1e15 } },
  },
  mode: { case: 'replicated', value: { replicas: 1n } },
});

const COMPOSE = `
x-skein:
  stacks: { shop-pr-*: {} }
  copies: 1
services:
  db: { image: db, mem_reservation: 1g, volumes: [data:/data] }
volumes: { data: {} }
`;

test('a preview yields to other stacks', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-yield-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  running.defer(() => nodes.stop('a'));
  const node = await nodes.start('a');
  using cluster = connect(nodes.socket('a'));
  const { control, problems, volumes, metrics } = cluster;
  await until('the name is claimed', TIMEOUT_MS, async () => {
    await claimPreview(cluster, STACK);
    return true;
  });
  const serviceId = (await control.CreateService({ spec: SPEC }, CALL)).service?.id ?? '';
  const skein = (...args: readonly string[]) =>
    tryRun(SKEIN, ...args, `--socket=${nodes.socket('a')}`);
  const seriesOf = async (stack: string): Promise<unknown> => {
    const { families } = await metrics.GetMetrics({ of: 'cluster', stack });
    return ['skein_preview_info', 'skein_problem_start_timestamp_seconds'].map((wanted) =>
      families.some(({ name, samples }) => name === wanted && samples.length > 0),
    );
  };
  const update = (spec: ServiceSpec) =>
    until('the update is stored', TIMEOUT_MS, async () => {
      const serviceVersion = (await control.GetService({ serviceId })).service?.meta.version;
      return (await control.UpdateService({ serviceId, serviceVersion, spec }, CALL)).service;
    });

  await t.test(
    '[PRV23] its tasks reserve nothing, have a limit, and are killed first',
    async () => {
      const task = await until('the task runs', TIMEOUT_MS, async () =>
        (await control.ListTasks({})).tasks.find(
          ({ status }) => status.state === TaskState.RUNNING,
        ),
      );
      const updated = await update(withResources(SPEC, 'limits', { memoryBytes: 2 ** 31 }));
      assert.deepEqual(
        [withTask(SPEC, task.spec), updated.spec].map((spec) => [
          spec.task.resources?.reservations,
          spec.task.resources?.limits?.memoryBytes,
          containerOf(spec).oomScoreAdj,
        ]),
        [
          [undefined, 2 ** 30, 1000],
          [undefined, 2 ** 31, 1000],
        ],
      );
    },
  );

  await t.test('[PRV20] its stack can get no standby copies', async () => {
    const request = {
      name: stackPolicyName(STACK),
      settings: { copies: { count: 1, every: { seconds: 300 } } },
      coverage: {},
    };
    await assert.rejects(volumes.SetSettings(request, CALL), NO_PROTECTION);
  });

  await t.test(
    '[PRV24] a deploy says what differs from the files, and then finds no change',
    async () => {
      const file = join(directory.path, 'compose.yaml');
      await writeFile(file, COMPOSE);
      const { code, stderr } = await skein('stack', 'deploy', '--detach', '-c', file, 'shop-pr-2');
      assert.equal(code, 0, stderr);
      assert.match(
        stderr,
        /^Note: in a preview, each task of shop-pr-2_db may use 1 GiB of memory/m,
      );
      const diff = await skein('stack', 'diff', '-c', file, 'shop-pr-2');
      assert.equal(diff.code, 0, diff.stdout + diff.stderr);
      assert.doesNotMatch(diff.stdout, /updated|created/);
    },
  );

  const labels = {
    ...SPEC.annotations.labels,
    'skein.sim.run-ms': '10',
    'skein.sim.exit-code': '4',
  };
  await update({
    ...SPEC,
    annotations: { ...SPEC.annotations, labels },
    task: { ...SPEC.task, forceUpdate: 1 },
  });
  await until('it crashes', TIMEOUT_MS, async () =>
    (await problems.ListProblems({})).previewProblems.some(({ code }) => code === 'crashing'),
  );

  await t.test('[PRV21] "problems" lists it apart, and fails only if it is named', async () => {
    const [all, json, own] = await Promise.all([
      skein('problems'),
      skein('problems', '--format=json'),
      skein('problems', `--stack=${STACK}`),
    ]);
    assert.deepEqual([all.code, json.code, own.code], [0, 0, 1]);
    assert.match(
      all.stdout,
      /^No problems found, except in previews\n\nPreviews:\n.*^crashing +service shop-pr-1_web /ms,
    );
    assert.match(json.stdout, /"code":"crashing".*"preview":true\}$/m);
    assert.doesNotMatch(own.stdout, /Previews:/);
  });

  await t.test(
    '[PRV21] [PRV22] only its own metrics have its problems, and doctor ignores it',
    async () => {
      assert.deepEqual(
        [await seriesOf(''), await seriesOf(STACK)],
        [
          [true, false],
          [true, true],
        ],
      );
      const facts = await readFacts(cluster);
      assert.deepEqual([facts.services, facts.problems], [[], []]);
    },
  );

  const store = node.manager?.store ?? assert.fail();

  await t.test('[PRV20] its volume gets no backup on request either', async () => {
    const record = VolumeRecord.create({ name: `${STACK}_data`, stack: STACK });
    await store.update((tx) => volumeRecords.create(tx, 'data', record));
    await assert.rejects(cluster.backups.CreateBackup({ recordIds: ['data'] }), NO_PROTECTION);
  });
});
