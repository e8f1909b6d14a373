/** Commands that read an object and write it back, while another client or the leader writes it too. */
import assert from 'node:assert/strict';
import { Interface } from 'node:readline/promises';
import { describe, test, type TestContext } from 'node:test';
import { containerOf, withContainer, withTask } from '../../shared/spec/edit.ts';
import { LISTS } from '../../shared/spec/lists.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { UpdateStatus, UpdateStatusUpdateState } from '../../shared/wire/gen/types.ts';
import { withCluster } from '../cli/connection.ts';
import { labelNode } from '../cli/up/node-labels.ts';
import type { Transaction } from '../cluster/store/transaction.ts';
import { fails, json, run, socket, specOf, useCluster } from './testing/typed.ts';

type Write = (tx: Transaction) => unknown;

/** Commits one rival write just before each of the next writes, whose version is then stale. */
function interfere(t: TestContext, ...rivals: readonly Write[]): { callCount(): number } {
  const { store } = socket;
  const update = store.update.bind(store);
  const pending = [...rivals];
  return t.mock.method(store, 'update', async (write: Write) => {
    const rival = pending.shift();
    if (rival !== undefined) await update(rival);
    return await update(write);
  }).mock;
}

const web = (tx: Transaction) => tx.services.byName('web') ?? assert.fail();

const editWeb =
  (edit: (spec: ServiceSpec) => ServiceSpec): Write =>
  (tx) =>
    tx.services.update({ ...web(tx), spec: edit(web(tx).spec), previousSpec: web(tx).spec });

const addVariable = (variable: string): Write =>
  editWeb((spec) => withContainer(spec, { env: [...containerOf(spec).env, variable] }));

/** As the leader does during a rollout. */
const setStatus: Write = (tx) =>
  tx.services.update({
    ...web(tx),
    updateStatus: UpdateStatus.create({ state: UpdateStatusUpdateState.PAUSED }),
  });

const addNodeLabel: Write = (tx) => {
  const node = tx.nodes.get('node2') ?? assert.fail();
  const { annotations } = node.spec;
  const labels = { ...annotations.labels, rack: '7' };
  tx.nodes.update({ ...node, spec: { ...node.spec, annotations: { ...annotations, labels } } });
};

const VOLUME = 'source=data,target=/data';
const START_FIRST = ['--yes', '--update-order', 'start-first'];
const ONE_WARNING = /^Warning: .*write to volume data at the same time.*\n$/;

const createWeb = (...flags: readonly string[]) =>
  run('service:create', ['-d', '--name', 'web', ...flags, 'alpine:1']);
const container = () => containerOf(specOf('web'));
const nodeSpec = () => socket.store.view((view) => view.nodes.get('node2'))?.spec ?? assert.fail();

describe('a version conflict', () => {
  useCluster();

  test('concurrent service updates all take effect', async () => {
    await createWeb();
    const variables = ['A=1', 'B=2', 'C=3', 'D=4', 'E=5'];
    await Promise.all(
      variables.map((variable) => run('service:update', ['-d', '--env-add', variable, 'web'])),
    );
    assert.deepEqual(container().env.toSorted(), variables);
  });

  test('service update applies its flags to the fresh spec, and warns once', async (t) => {
    await createWeb('--mount', VOLUME);
    const force = editWeb((spec) => withTask(spec, { forceUpdate: 5 }));
    const writes = interfere(t, addVariable('A=1'), force);
    const words = ['-d', '--force', '--env-add', 'B=2', ...START_FIRST, 'web'];
    const { stdout, stderr } = await run('service:update', words);
    assert.equal(writes.callCount(), 3);
    assert.deepEqual([container().env, specOf('web').task.forceUpdate], [['A=1', 'B=2'], 6]);
    assert.match(stdout, /^\w+\n$/);
    assert.match(stderr, ONE_WARNING);
  });

  test('service update gives a warning that only the fresh spec causes', async (t) => {
    await createWeb();
    const mounts = LISTS.mounts.read(VOLUME);
    interfere(
      t,
      editWeb((spec) => withContainer(spec, { mounts })),
    );
    const { stderr } = await run('service:update', ['-d', ...START_FIRST, 'web']);
    assert.match(stderr, ONE_WARNING);
  });

  test('[CHG21] in a terminal, "no" changes nothing, and a retry asks only about a new danger', async (t) => {
    await createWeb('--mount', VOLUME);
    for (const stream of [process.stdin, process.stderr]) {
      const { isTTY } = stream;
      t.after(() => Object.assign(stream, { isTTY }));
      stream.isTTY = true;
    }
    const answers = ['n', 'y', 'y', 'unused'];
    t.mock.method(Interface.prototype, 'question', async () => answers.shift() ?? '');
    const words = ['-d', '--update-order=start-first', '--env-add=B=2', 'web'];
    await fails('service:update', words, /^cancelled; nothing was changed$/);
    assert.deepEqual(container().env, []);
    const mounts = [VOLUME, 'source=more,target=/more'].flatMap((each) => LISTS.mounts.read(each));
    const addMount = editWeb((spec) => withContainer(spec, { mounts }));
    interfere(t, addVariable('A=1'), addMount);
    await run('service:update', words);
    assert.deepEqual([container().env, answers], [['A=1', 'B=2'], ['unused']]);
  });

  test('service update gives up after ten attempts', async (t) => {
    await createWeb();
    const writes = interfere(t, ...Array.from({ length: 20 }, (_, at) => addVariable(`V${at}=1`)));
    await fails('service:update', ['-d', '--image', 'alpine:2', 'web'], /out of sequence/);
    assert.deepEqual([writes.callCount(), container().image], [10, 'alpine:1']);
  });

  for (const [name, ...flags] of [
    ['service:update', '--rollback'],
    ['service:rollback'],
  ] as const) {
    const typed = [name.replace(':', ' '), ...flags].join(' ');

    test(`${typed} is retried if only the status has changed`, async (t) => {
      await createWeb();
      await run('service:update', ['-d', '--image', 'alpine:2', 'web']);
      const writes = interfere(t, setStatus);
      await run(name, ['-d', ...flags, 'web']);
      assert.deepEqual([writes.callCount(), container().image], [2, 'alpine:1']);
    });

    test(`${typed} does not undo a concurrent rollback`, async (t) => {
      await createWeb();
      await run('service:update', ['-d', '--image', 'alpine:2', 'web']);
      interfere(
        t,
        editWeb((spec) => withContainer(spec, { image: 'alpine:1' })),
      );
      await fails(name, ['-d', ...flags, 'web'], /^cannot roll back web: it was changed in the/);
      assert.equal(container().image, 'alpine:1');
    });
  }

  test('service scale keeps the other change', async (t) => {
    await createWeb();
    interfere(t, addVariable('A=1'));
    assert.equal((await run('service:scale', ['-d', 'web=3'])).stdout, 'web scaled to 3\n');
    assert.deepEqual(container().env, ['A=1']);
    assert.partialDeepStrictEqual(await json('service:ls', '-f', 'name=web'), [{ desired: 3 }]);
  });

  test('node update keeps the other change', async (t) => {
    interfere(t, addNodeLabel);
    const words = ['--availability', 'pause', '--label-add', 'disk=ssd', '--label-rm', 'zone'];
    assert.equal((await run('node:update', [...words, 'w1'])).stdout, 'node2\n');
    assert.deepEqual({ ...nodeSpec().annotations.labels }, { rack: '7', disk: 'ssd' });
    assert.equal(nodeSpec().availability, NodeSpecAvailability.PAUSE);
  });

  test("up keeps the other change when it sets a worker's labels", async (t) => {
    interfere(t, addNodeLabel);
    await withCluster(socket.path, ({ control }) => labelNode(control, 'node2', { disk: 'ssd' }));
    assert.deepEqual({ ...nodeSpec().annotations.labels }, { zone: 'a', rack: '7', disk: 'ssd' });
  });
});
