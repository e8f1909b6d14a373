/** The paths for Prometheus, on three managers and a worker that runs processes. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import {
  METRICS_PATH_LABEL,
  METRICS_PORT_LABEL,
} from '../../../shared/model/monitoring/metrics.ts';
import { EXEC_LABEL } from '../../../shared/model/tasks/task-access.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { connect, createToken, findRunningTask, findService, readMetrics } from '../../api.ts';
import type { Node } from '../../runtime/node/node.ts';

const MANAGERS = ['m1', 'm2', 'm3'] as const;
const STACK = { 'com.docker.stack.namespace': 'shop' };

const SERVER = `require('http').createServer(({ url, headers }, response) => {
  response.setHeader('Content-Type', 'text/html');
  if (url !== '/endless') return response.end([url, headers.authorization].join());
  const more = () => response.write(Buffer.alloc(1 << 16), (error) => error || more());
  more();
}).listen(process.env.PORT)`;

type Target = { targets: string[]; labels: Record<string, string> };

const addressOf = (node: Node | undefined): string => `127.0.0.1:${node?.console?.port}`;

test('metrics', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-metrics-'));
  const nodes = new Nodes(directory);
  t.after(async () => {
    await nodes.nodes.get('w')?.leave();
    await Promise.all(MANAGERS.map((name) => nodes.stop(name)));
    rmSync(directory, { recursive: true, force: true });
  });
  const first = await startWithConsole(nodes, 'm1', { executor: undefined });
  for (const name of ['m2', 'm3']) {
    await startWithConsole(nodes, name, {
      executor: undefined,
      join: await nodes.joinWith('manager', first),
    });
    await nodes.becomes(name, NodeRole.MANAGER);
  }
  const executor = { kind: 'process', stateDir: join(directory, 'tasks') } as const;
  await nodes.start('w', await nodes.joinWith('worker', first), 0, { executor });
  using cluster = connect(nodes.socket('m1'));
  const { control } = cluster;
  const value = { image: 'none', command: [process.execPath, '-e', SERVER], dir: directory };
  const create = (name: string, labels: Record<string, string>, constraint: string) =>
    control.CreateService({
      spec: {
        annotations: { name, labels },
        task: { runtime: { case: 'container', value }, placement: { constraints: [constraint] } },
        mode: { case: 'replicated', value: { replicas: 1n } },
        endpoint: { ports: [{ targetPort: 80 }] },
      },
    });
  const declared = { ...STACK, [METRICS_PORT_LABEL]: '80', [EXEC_LABEL]: 'false' };
  await create('web', declared, 'node.role == worker');
  await create('stuck', { 'com.docker.stack.namespace': 'a"\\\n' }, 'node.hostname == nowhere');
  const task = await until('the task runs', TIMEOUT_MS, () => findRunningTask(control, 'web'));
  const [taskPath, nodePath] = [`/tasks/${task.id}/metrics`, `/nodes/${task.nodeId}/metrics`];
  const tokenOf = async (name: string, stack?: string): Promise<string> =>
    (await createToken(cluster, { name, role: 'viewer', stack })).bearer;
  const [viewer, ofShop, ofOther] = [
    await tokenOf('all'),
    await tokenOf('shop', 'shop'),
    await tokenOf('other', 'other'),
  ];

  const get = (path: string, bearer = viewer, at = 'm2'): Promise<Response> =>
    fetch(`http://${addressOf(nodes.nodes.get(at))}${path}`, {
      headers: { authorization: `Bearer ${bearer}` },
    });
  const read = async (...request: Parameters<typeof get>): Promise<string> => {
    const response = await get(...request);
    const body = await response.text();
    assert.equal(response.status, 200, body);
    return body;
  };
  const has = (line: RegExp, ...request: Parameters<typeof get>): Promise<string> =>
    until(`${request[0]} has ${line}`, TIMEOUT_MS, async () => {
      const body = await read(...request);
      assert.match(body, line);
      return body;
    });
  const refuses = async (
    status: number,
    message: RegExp,
    ...request: Parameters<typeof get>
  ): Promise<void> => {
    const response = await get(...request);
    assert.match(await response.text(), message);
    assert.equal(response.status, status);
  };
  const targets = async (bearer = viewer): Promise<Target[]> =>
    JSON.parse(await read('/sd', bearer));
  const instances = async (bearer = viewer): Promise<string[]> =>
    (await targets(bearer))
      .map(({ labels }) => `${labels['skein_target']} ${labels['instance']}`)
      .toSorted();
  const label = async (labels: Record<string, string>): Promise<void> => {
    const { id: serviceId, meta, spec } = await findService(control, 'web');
    const changed = { ...spec, annotations: { ...spec.annotations, labels } };
    await control.UpdateService({ serviceId, serviceVersion: meta.version, spec: changed });
    // A read waits until that manager has the change.
    using follower = connect(nodes.socket('m2'));
    await findService(follower.control, 'web');
  };

  await t.test('[MET2] every target of /sd answers at the manager that was asked', async () => {
    await until('all are listed', TIMEOUT_MS, async () => {
      const managers = MANAGERS.map((name) => `manager ${name}`);
      const hosts = [...MANAGERS, 'w'].map((name) => `node ${name}`);
      assert.deepEqual(await instances(), ['cluster cluster', ...managers, ...hosts, 'task web.1']);
      return true;
    });
    const bodies: string[] = [];
    for (const { targets: addresses, labels } of await targets()) {
      assert.deepEqual(addresses, [addressOf(nodes.nodes.get('m2'))]);
      bodies.push(await has(/./, labels['__metrics_path__'] ?? ''));
    }
    const all = bodies.join('\n');
    assert.equal(all.match(/^skein_raft_term /gm)?.length, 3);
    assert.equal(all.match(/^skein_service_desired_tasks\{service="web"/gm)?.length, 1);
    assert.match(all, /^skein_service_tasks\{service="web",stack="shop",state="running"\} 1$/m);
    assert.match(
      all,
      /^skein_service_tasks\{service="stuck",stack="a\\"\\\\\\n",state="pending"\} 1$/m,
    );
    assert.match(all, /^skein_node_up\{node="w"\} 1$/m);
    assert.match(
      all,
      /^skein_lane_messages_total\{thread="http\/0",direction="to_thread"\} [1-9]/m,
    );
    await has(/^skein_problems\{code="unplaced"\} 1$/m, '/cluster/metrics');
    const series = await readMetrics(cluster, { stack: 'shop' });
    assert.deepEqual(
      series.find(({ name }) => name === 'skein_service_desired_tasks'),
      { name: 'skein_service_desired_tasks', labels: { service: 'web', stack: 'shop' }, value: 1 },
    );
  });

  await t.test("[MET2] only the leader's /metrics has the cluster's series", async () => {
    await until('the managers agree', TIMEOUT_MS, async () => {
      const bodies = await Promise.all(MANAGERS.map((name) => read('/metrics', viewer, name)));
      const reporting = bodies.filter((body) => body.includes('skein_service_tasks'));
      return reporting.length === 1 && /^skein_raft_is_leader 1$/m.test(reporting.join(''));
    });
  });

  await t.test("[MET3] a node's series name a task by service and slot", async () => {
    const body = await has(
      /^skein_task_memory_used_bytes\{service="web",stack="shop",slot="1",node=".*"\} [1-9]/m,
      nodePath,
    );
    assert.match(body, /^skein_node_disk_free_bytes\{node=".*",disk="state"\} \d/m);
    assert.doesNotMatch(body, new RegExp(`${task.id}|_limit_`));
  });

  await t.test('[MET6] a token with a stack gets only that stack', async () => {
    assert.deepEqual(await instances(ofShop), ['cluster cluster', 'node w', 'task web.1']);
    assert.deepEqual(await instances(ofOther), ['cluster cluster']);
    for (const path of ['/cluster/metrics', nodePath]) {
      assert.doesNotMatch(
        await has(/service="web"/, path, ofShop),
        /(?<!move-)stuck|skein_node_|"unplaced"\} 1/,
      );
      assert.doesNotMatch(await read(path, ofOther), /web|(?<!move-)stuck|skein_node_/);
    }
    for (const name of MANAGERS) {
      assert.doesNotMatch(
        await read('/metrics', ofShop, name),
        /(?<!move-)stuck|skein_raft|process_/,
      );
    }
    await read(taskPath, ofShop);
    await refuses(404, /task \w+ not found/, taskPath, ofOther);
  });

  await t.test(
    '[MET4] a task gets a request for its declared path, and nothing from the client',
    async () => {
      const response = await get(`${taskPath}?path=/other`);
      assert.match(response.headers.get('content-type') ?? '', /^text\/plain/);
      assert.equal(await response.text(), '/metrics,');
      await label({ ...declared, [METRICS_PATH_LABEL]: '/stats?a=1' });
      assert.equal(await read(taskPath), '/stats?a=1,');
      await label({ ...declared, [METRICS_PATH_LABEL]: '/ HTTP/1.1\r\n' });
      await refuses(400, /com.skein.metrics.path is not a URL path/, taskPath);
      await label({ ...declared, [METRICS_PORT_LABEL]: '81' });
      await refuses(503, /81 is none/, taskPath);
      await label({ ...declared, [METRICS_PATH_LABEL]: '/endless' });
      await assert.rejects((await get(taskPath)).arrayBuffer(), /terminated/);
      await label(STACK);
      await refuses(404, /declares no metrics/, taskPath);
      await label(declared);
    },
  );

  await t.test(
    '[MET1] a manager without a quorum answers, and says that it has no leader',
    async () => {
      const { id } = await nodes.object('m1');
      await Promise.all([nodes.stop('m1'), nodes.stop('m3')]);
      // One scrape can begin before the loss of the leader and end after it.
      await has(/^skein_raft_has_leader 0$/m, '/metrics');
      const body = await has(/^skein_cluster_state_current 0$/m, '/metrics');
      assert.match(body, /^skein_raft_has_leader 0$/m);
      assert.match(body, /^skein_service_desired_tasks\{service="web",stack="shop"\} 1$/m);
      await has(/^skein_problems\{code="quorum"\} 1$/m, '/cluster/metrics');
      assert.ok((await instances()).includes('manager m1'));
      await refuses(503, /manager m1 did not answer/, `/managers/${id}/metrics`);
      assert.equal(await read(taskPath), '/metrics,');
    },
  );
});
