import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { dockerFields } from './docker-fields.ts';
import { expanded, formatOf } from './format.ts';
import { rowFields, titleFields } from './list-fields.ts';

function shown<T>(codec: Codec<T>, object: T, text: string): string {
  const format = formatOf(text);
  assert.ok(format.kind === 'template');
  return format.template.expand(dockerFields(codec, object));
}

const service = Service.create({
  id: 'service1',
  meta: { version: { index: 12 }, createdAt: { seconds: 1_700_000_000 } },
  spec: {
    annotations: { name: 'web', labels: { tier: 'front', 'a.b': 'c' } },
    mode: { case: 'replicated', value: { replicas: 3n } },
    task: {
      runtime: {
        case: 'container',
        value: {
          image: 'nginx:1',
          env: ['A=1', 'B=2'],
          mounts: [{ source: 'data', target: '/data' }],
          secrets: [
            { secretId: 's1', secretName: 'key', target: { case: 'file', value: { name: 'k' } } },
          ],
        },
      },
      restart: { condition: 1, delay: { seconds: 5 } },
      placement: { constraints: ['node.role==worker'] },
    },
    endpoint: { ports: [{ publishedPort: 8080, targetPort: 80 }] },
  },
  endpoint: { virtualIps: [{ networkId: 'n1', addr: '10.0.0.2/24' }] },
  updateStatus: { state: 6, message: 'update rolled back' },
});

test('an object has the fields that templates for Docker ask for', () => {
  for (const [text, want] of [
    ['{{.ID}} {{.Version.Index}} {{.CreatedAt}}', 'service1 12 2023-11-14T22:13:20.000Z'],
    ['{{.Spec.Name}} {{.Spec.TaskTemplate.ContainerSpec.Image}}', 'web nginx:1'],
    ['{{.Spec.Mode.Replicated.Replicas}}{{if .Spec.Mode.Global}}!{{end}}', '3'],
    ['{{range $k, $v := .Spec.Labels}}{{$k}}={{$v}} {{end}}', 'a.b=c tier=front '],
    ['{{index .Spec.Labels "a.b"}} {{.Spec.Labels.none}}', 'c <no value>'],
    ['{{join .Spec.TaskTemplate.ContainerSpec.Env " "}}', 'A=1 B=2'],
    [
      '{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{.Source}}:{{.Target}}{{end}}',
      'data:/data',
    ],
    [
      '{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretName}} {{.File.Name}}{{end}}',
      'key k',
    ],
    ['{{.Spec.TaskTemplate.RestartPolicy.Condition}}', 'on-failure'],
    ['{{range .Spec.EndpointSpec.Ports}}{{.PublishedPort}}{{end}}', '8080'],
    ['{{(index .Endpoint.VirtualIPs 0).Addr}}', '10.0.0.2/24'],
    ['{{json .Endpoint.VirtualIPs}}', '[{"NetworkID":"n1","Addr":"10.0.0.2/24"}]'],
    [
      '{{.UpdateStatus.State}}: {{.UpdateStatus.Message}}',
      'rollback_completed: update rolled back',
    ],
  ] as const) {
    assert.equal(shown(Service, service, text), want, text);
  }
  const node = Node.create({
    id: 'n',
    spec: { desiredRole: 1 },
    status: { state: NodeStatusState.READY, addr: '10.0.0.1' },
    description: { hostname: 'm1', resources: { nanoCpus: 2e9 }, platform: { os: 'linux' } },
    managerStatus: { leader: true },
  });
  const nodeText =
    '{{.Description.Hostname}} {{.Spec.Role}} {{.Spec.Availability}} {{.Status.State}} {{.Status.Addr}} {{.ManagerStatus.Leader}} {{.Description.Resources.NanoCPUs}} {{.Description.Platform.OS}}';
  assert.equal(
    shown(Node, node, nodeText),
    'm1 manager active ready 10.0.0.1 true 2000000000 linux',
  );
  const container = { containerId: 'c1', pid: 7 };
  const status = {
    state: TaskState.RUNNING,
    runtimeStatus: { case: 'container', value: container },
  } as const;
  const task = Task.create({ nodeId: 'n', slot: 2, status });
  const taskText =
    '{{.NodeID}} {{.Slot}} {{.Status.State}} {{.Status.ContainerStatus.ContainerID}}';
  assert.equal(shown(Task, task, taskText), 'n 2 running c1');
  const ipam = { configs: [{ subnet: '10.1.0.0/24' }] };
  const network = Network.create({ spec: { annotations: { name: 'front' } }, ipam });
  const networkText = '{{.Name}} {{.Scope}} {{range .IPAM.Config}}{{.Subnet}}{{end}}';
  assert.equal(shown(Network, network, networkText), 'front swarm 10.1.0.0/24');
});

test('a template prints a list as one line per row, or as a table with Docker’s column titles', () => {
  const shape = [
    { title: 'id', cell: ([id]: readonly string[]) => id ?? '' },
    { title: 'desired', cell: ([, state]: readonly string[]) => state ?? '' },
  ];
  const rows = [
    ['a', 'running'],
    ['bcdefg', 'shutdown'],
  ];
  const json = { labels: { 'x.y': '1' }, slot: 4 };
  const records = rows.map((row) => rowFields(shape, row, json));
  for (const [text, want] of [
    ['{{.ID}}', 'a\nbcdefg\n'],
    ['{{.ID}}:{{.Slot}} {{.Label "x.y"}}{{.Label "z"}}', 'a:4 1\nbcdefg:4 1\n'],
    [
      String.raw`table {{.ID}}\t{{.DesiredState}}`,
      'ID       DESIRED STATE\na        running\nbcdefg   shutdown\n',
    ],
    ['table {{upper .ID}}', 'ID\nA\nBCDEFG\n'],
  ] as const) {
    const format = formatOf(text);
    assert.ok(format.kind === 'template');
    assert.equal(expanded(format, records, titleFields(shape, records)), want, text);
  }
  assert.throws(() => formatOf('csv'), /"csv" is not a format; use table, json or/);
  assert.throws(() => formatOf('{{nothing .ID}}'), /function "nothing" not defined/);
  assert.deepEqual([formatOf('json').kind, formatOf('table').kind], ['json', 'table']);
});

test('a template cannot exhaust the client', () => {
  for (const [text, rows, why] of [
    ['{{$x := "ab"}}{{range 40}}{{$x = print $x $x}}{{end}}', 1, /more than 16000000 characters/],
    ['{{pad "a" 500000000 1}}', 1, /more than 16000000 characters/],
    ['{{$x := pad "a" 100000 0}}{{join (split $x "") $x}}', 1, /more than 16000000 characters/],
    ['{{pad "a" 4000000 0}}', 1000, /more than 64 MiB plus 1 KiB per row/],
    ['table {{range 100}}\\t{{end}}', 1, /at most 100 columns/],
  ] as const) {
    const format = formatOf(text);
    assert.ok(format.kind === 'template');
    const records = Array.from({ length: rows }, () => ({}));
    assert.throws(() => expanded(format, records, {}), why, text);
  }
});

test('title starts a word after any ASCII punctuation but an underscore, as Docker does', () => {
  for (const [text, want] of [
    ['my-web.app', 'My-Web.App'],
    ["it's a_b 1st x/y", "It'S A_b 1st X/Y"],
    ['élan zürich a—b', 'Élan Zürich A—b'],
  ]) {
    assert.equal(shown(Service, service, `{{title "${text}"}}`), want);
  }
});
