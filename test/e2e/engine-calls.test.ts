/** Counts what all threads of a worker ask of a real Docker Engine when a container starts. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';
import { whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 120_000;

/** What a node asks when it starts, and then by the clock, whether it has tasks or not. */
const PERIODIC = /^GET \/(?:_ping|info|events|networks|volumes|(?:containers|images)\/json)$/;

/** The periodic check of forwarding (DOC170) inspects a network by its ID, and then two of its containers. */
function withoutForwardChecks(calls: readonly string[]): string[] {
  let members = 0;
  return calls.filter((call) => {
    if (/^GET \/networks\/[\da-f]{64}$/.test(call)) members = 2;
    else if (members > 0 && /^GET \/containers\/[\da-f]{64}\/json$/.test(call)) members -= 1;
    else return true;
    return false;
  });
}

/** Passes requests on to the engine, and appends their methods and paths to `calls`. */
async function recordingProxy(
  path: string,
  socketPath: string,
  calls: string[],
): Promise<Disposable> {
  const server = createServer((request, response) => {
    const { method, url = '', headers } = request;
    calls.push(`${method} ${url.replace(/^\/v[\d.]+/, '').replace(/\?.*/, '')}`);
    const onward = forward({ socketPath, method, path: url, headers, agent: false }, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    response.on('close', () => onward.destroy());
    request.pipe(onward.on('error', () => response.destroy()));
  });
  await once(server.listen(path), 'listening');
  return { [Symbol.dispose]: () => server.close().closeAllConnections() };
}

test(
  '[DOC70] a container takes three calls, also with a network and a published port',
  { skip: whyNoEngine() ?? false },
  async () => {
    using lab = new Lab();
    const { swarm } = lab;
    const [{ engine, namespace }] = await Promise.all([
      lab.startEngine('engine'),
      lab.startManager(),
    ]);
    const calls: string[] = [];
    const socket = join(lab.folder('proxy'), 'docker.sock');
    using _ = await recordingProxy(socket, engine.socketPath, calls);
    await lab.startWorkerIn(
      namespace.prefix,
      'one',
      '--executor=docker',
      `--engine-addr=unix://${socket}`,
    );
    await swarm.readyNode('one', TIMEOUT_MS);
    const { network } = await swarm.control.CreateNetwork({
      spec: { annotations: { name: 'inner' } },
    });

    /** The calls until a new service's task runs, its log is read and its usage is known. */
    const start = async (name: string, publishedPort?: number): Promise<string[]> => {
      calls.length = 0;
      const container = {
        image: 'busybox:latest',
        command: ['sh', '-c', 'echo started; exec sleep 1000'],
      };
      const isPublished = publishedPort !== undefined;
      const service = await swarm.createService({
        annotations: { name },
        mode: { case: 'replicated', value: { replicas: 1n } },
        task: {
          runtime: { case: 'container', value: container },
          networks: isPublished ? [{ target: network?.id ?? '' }] : [],
        },
        endpoint: { ports: isPublished ? [{ publishedPort, targetPort: 80 }] : [] },
      });
      const [task = assert.fail('no task')] = await swarm.running(service, 1, TIMEOUT_MS);
      const id = containerOf(task);
      await until('its log is read', TIMEOUT_MS, async () =>
        (await lab.skein('logs', name)).stdout.includes('started'),
      );
      await until('its usage is known', TIMEOUT_MS, async () => {
        const { tasks } = await swarm.client.usage.GetUsage({
          serviceIds: [service.id],
          withTasks: true,
        });
        return tasks.some(({ used }) => used !== undefined);
      });
      return withoutForwardChecks(calls)
        .filter((call) => !PERIODIC.test(call))
        .map((call) => call.replace(id, 'ID').replace(`${name}.1.${task.id}`, 'NAME'));
    };

    // The first container finds out the engine's log settings, and creates the bridge.
    await start('first', 8080);
    const three = [
      'POST /containers/create',
      'POST /containers/ID/start',
      'GET /containers/NAME/json',
    ];
    assert.deepEqual(await start('plain'), three);
    assert.deepEqual(await start('published', 8081), three);
  },
);
