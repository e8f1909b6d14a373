import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { fc } from '../../../../test/support/fast-check.ts';
import * as control from '../../../shared/wire/gen/control.ts';
import * as objects from '../../../shared/wire/gen/objects.ts';
import { Config, Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import * as specs from '../../../shared/wire/gen/specs.ts';
import * as types from '../../../shared/wire/gen/types.ts';
import * as watch from '../../../shared/wire/gen/watch.ts';
import { NodeStatusState, PlacementPreference, TaskState } from '../../../shared/wire/gen/types.ts';
import { ageText } from './age.ts';
import { messageJson, withoutEmpty } from '../../../shared/spec/message-json.ts';
import { nodeJson } from './nodes.ts';
import { tableOf, wrap } from './table.ts';
import { taskColumns, taskJson } from './tasks.ts';

type Row = readonly [string, string];
const shape = [
  { title: 'name', cell: (row: Row) => row[0] },
  { title: 'error', cell: (row: Row) => row[1], wraps: 'below' },
] as const;

test('columns are as wide as they need, and only a terminal makes a long one wrap', () => {
  const rows: readonly Row[] = [
    ['web.1', ''],
    ['web.10', 'no suitable node (insufficient resources on 2 nodes)'],
  ];
  assert.equal(
    tableOf(rows, shape, undefined),
    'NAME     ERROR\nweb.1\nweb.10   no suitable node (insufficient resources on 2 nodes)\n',
  );
  assert.equal(
    tableOf(rows, shape, 40),
    'NAME     ERROR\nweb.1\nweb.10   no suitable node (insufficient\n         resources on 2 nodes)\n',
  );
});

test('a long text stands below its line where its column would be too narrow', () => {
  const why = 'no suitable node (insufficient resources on 2 nodes)';
  const rows: readonly Row[] = [
    ['web.10', ''],
    ['web.11', why],
  ];
  const text =
    'NAME\nweb.10\nweb.11\n    no suitable node (insufficient\n    resources on 2 nodes)\n';
  assert.equal(tableOf(rows, shape, 35), text);
  const [name, error] = shape;
  const inColumn = tableOf(rows, [name, { ...error, wraps: 'in column' }], 35);
  assert.match(inColumn, /^NAME +ERROR\nweb\.10\nweb\.11 +no suitable node\n/);
});

test('a column without a word is left out where there is no room for it', () => {
  const rows: readonly Row[] = [['web.10', '']];
  assert.equal(tableOf(rows, shape, 14), 'NAME     ERROR\nweb.10\n');
  assert.equal(tableOf(rows, shape, 13), 'NAME\nweb.10\n');
});

test('a table fits a narrow terminal, ids whole and nothing lost', () => {
  const columns = ['id', 'name', 'image'].map((title, at) => ({
    title,
    cell: (row: readonly string[]) => row[at] ?? '',
  }));
  const rows = [['abcdefghijkl', 'a-service-with-a-name', 'registry.example.com/team/web:1.2.3']];
  const lines = tableOf(rows, columns, 50).trimEnd().split('\n');
  assert.ok(lines.every((line) => line.length <= 50) && lines.length > 2, lines.join('\n'));
  assert.match(lines[1] ?? '', /^abcdefghijkl /);
});

test('a cell cannot move the cursor', () => {
  assert.equal(
    tableOf([['a\u001B[2Jb', 'x\ny']], shape, undefined),
    'NAME     ERROR\na [2Jb   x y\n',
  );
});

test('wrapping loses nothing but the spaces it breaks at', async () => {
  const text = fc
    .array(fc.stringMatching(/^[a-z()]{1,30}$/), { minLength: 1 })
    .map((w) => w.join(' '));
  await fc.assert(
    fc.property(text, fc.integer({ min: 1, max: 40 }), (value, width) => {
      const lines = wrap(value, width);
      assert.ok(lines.every((line) => line.length <= width));
      assert.equal(lines.join('').replaceAll(' ', ''), value.replaceAll(' ', ''));
    }),
  );
});

const dataJson = (bytes: Uint8Array): unknown =>
  withoutEmpty(messageJson(Config, Config.create({ spec: { data: bytes } })));

test('messages as JSON have readable enums, times, durations, counts and bytes', () => {
  const service = Service.create({
    id: 'x',
    meta: { createdAt: { seconds: 1_700_000_000, nanos: 5_000_000 } },
    spec: {
      mode: { case: 'replicated', value: { replicas: 3n } },
      task: {
        restart: { condition: 1, delay: { seconds: 90, nanos: 0 } },
        runtime: { case: 'container', value: { image: 'a', init: { value: true } } },
      },
    },
  });
  assert.deepEqual(withoutEmpty(messageJson(Service, service)), {
    id: 'x',
    meta: { createdAt: '2023-11-14T22:13:20.005Z' },
    spec: {
      mode: { replicated: { replicas: 3 } },
      task: {
        restart: { condition: 'on-failure', delay: '1m30s' },
        runtime: { container: { image: 'a', init: true, isolation: 'isolation-default' } },
      },
    },
  });
  assert.deepEqual(dataJson(Buffer.from('text\n')), { spec: { data: 'text\n' } });
  assert.deepEqual(dataJson(Uint8Array.of(0xff, 0)), { spec: { data: { base64: '/wA=' } } });
});

const keys = (value: unknown): readonly string[] => Object.keys(Object(value)).toSorted();

test('messages as JSON have each group of fields under its own name', () => {
  const codecs = [control, objects, specs, types, watch].flatMap((module) =>
    Object.values(module).filter((value) => typeof value === 'object' && 'decode' in value),
  );
  assert.ok(codecs.length > 200);
  for (const codec of codecs) {
    const message: unknown = codec.create();
    assert.deepEqual(keys(messageJson<unknown>(codec, message)), keys(message), codec.name);
  }
  const preference = { preference: { case: 'spread', value: { spreadDescriptor: 'a' } } } as const;
  assert.deepEqual(messageJson(PlacementPreference, preference), {
    preference: { spread: { spreadDescriptor: 'a' } },
  });
});

test('a task row says where it is, since when, and why', () => {
  const task = Task.create({
    id: 'abcdefghijklmnop',
    slot: 2,
    nodeId: 'n1',
    serviceAnnotations: { name: 'web' },
    status: {
      state: TaskState.FAILED,
      err: 'exit 3',
      timestamp: { seconds: 100, nanos: 0 },
      runtimeStatus: { case: 'container', value: { exitCode: 3 } },
    },
    desiredState: TaskState.SHUTDOWN,
  });
  const cells = taskColumns(400_000)((id) => id.slice(0, 4)).map(({ cell }) =>
    cell({ task, node: undefined }),
  );
  assert.deepEqual(cells, [
    'abcd',
    'web.2',
    '',
    'n1',
    'shutdown',
    'failed 5 minutes',
    'exit 3',
    '',
  ]);
  const json = taskJson({ task, node: undefined });
  assert.partialDeepStrictEqual(json, {
    state: 'failed',
    exitCode: 3,
    since: '1970-01-01T00:01:40.000Z',
  });
});

test('a task that ran on a node that is down is told apart', () => {
  const status = { state: TaskState.RUNNING, timestamp: { seconds: 100, nanos: 0 } };
  const task = Task.create({ id: 'a', nodeId: 'n1', status });
  const current = (state: NodeStatusState): unknown => {
    const row = { task, node: Node.create({ id: 'n1', status: { state } }) };
    const column = taskColumns(400_000)((id) => id).find(({ title }) => title === 'current');
    return [column?.cell(row), Reflect.get(Object(taskJson(row)), 'nodeState')];
  };
  assert.deepEqual(current(NodeStatusState.READY), ['running 5 minutes', 'ready']);
  assert.deepEqual(current(NodeStatusState.DOWN), ['running 5 minutes (node down)', 'down']);
});

test('tasks show their digests only where one tag has several', () => {
  const [a, b] = ['a', 'b'].map((digit) => `sha256:${digit.repeat(64)}`);
  const rows = [`web:1@${a}`, `web:1@${b}`, `db:1@${a}`, `db:1@${a}`].map((image) => ({
    task: Task.create({ spec: { runtime: { case: 'container', value: { image } } } }),
    node: undefined,
  }));
  const column = taskColumns(0, rows)((id) => id).find(({ title }) => title === 'image');
  assert.deepEqual(
    rows.map((row) => column?.cell(row)),
    ['web:1@sha256:aaaaaaaaaaaa', 'web:1@sha256:bbbbbbbbbbbb', 'db:1', 'db:1'],
  );
});

test('a task that is kept on a node that is away says why', () => {
  const { RUNNING, SHUTDOWN } = TaskState;
  const error = (desiredState: TaskState, state: NodeStatusState, message: string): string => {
    const task = Task.create({ desiredState, status: { state: RUNNING } });
    const column = taskColumns(0)((id) => id).find(({ title }) => title === 'error');
    return (
      column?.cell({ task, node: Node.create({ status: { state, message } }) }) ?? assert.fail()
    );
  };
  const { DOWN, DISCONNECTED } = NodeStatusState;
  assert.match(error(RUNNING, DOWN, NODE_MESSAGE.heldWithMost), /most nodes became unreachable/);
  assert.match(error(RUNNING, DOWN, NODE_MESSAGE.lost), /kept until its replacement has a node/);
  assert.match(
    error(RUNNING, DOWN, 'Docker Engine is down: x'),
    /Engine is down; the task is kept/,
  );
  assert.match(error(RUNNING, DISCONNECTED, NODE_MESSAGE.restarting), /restarting/);
  assert.equal(error(SHUTDOWN, DOWN, NODE_MESSAGE.lost), '');
});

test('an engine outage shows in the lists of tasks and nodes, whatever the leader made of it', () => {
  const engine = { plugins: [{ type: 'EngineDown', name: 'no socket at /d.sock' }] };
  const node = Node.create({ status: { state: NodeStatusState.READY }, description: { engine } });
  const column = taskColumns(400_000)((id) => id).find(({ title }) => title === 'current');
  const current = (state: TaskState): string | undefined =>
    column?.cell({ node, task: Task.create({ status: { state, timestamp: { seconds: 100 } } }) });
  assert.equal(current(TaskState.RUNNING), 'running 5 minutes (engine down)');
  assert.equal(current(TaskState.FAILED), 'failed 5 minutes');
  const message = 'Docker Engine is down: no socket at /d.sock';
  assert.partialDeepStrictEqual(nodeJson(node), { message });
});

test('an age is printed in seconds, minutes, hours or years, according to its size', () => {
  for (const [ms, text] of [
    [0, 'less than a second'],
    [1000, '1 second'],
    [119_000, '119 seconds'],
    [120_000, '2 minutes'],
    [7_200_000, '2 hours'],
    [63_072_000_000, '2 years'],
  ] as const) {
    assert.equal(ageText(ms), text);
  }
});
