import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../wire/gen/objects.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType } from '../../wire/gen/types.ts';
import { serviceProblems } from '../checks/service-checks.ts';
import { constraintTest } from '../placement/constraints.ts';
import { replacesRunningTasks } from '../services/dirty.ts';
import { mountsOf, SOCKET_LABEL, socketModeOf, withSocketGuard } from './docker-socket.ts';
import { nodeNeeds, serviceNeeds } from '../features.ts';
import { withLocalManager } from '../nodes/local-manager.ts';

const SOCKET = '/var/run/docker.sock';

function service(
  mode: string | undefined,
  sources: readonly string[] = [SOCKET],
  labels: Readonly<Record<string, string>> = {},
): ServiceSpec {
  const mounts = sources.map((source, at) => ({ type: MountType.BIND, source, target: `/m${at}` }));
  return ServiceSpec.create({
    annotations: { name: 'proxy', labels: mode === undefined ? {} : { [SOCKET_LABEL]: mode } },
    mode: { case: 'global', value: {} },
    task: { runtime: { case: 'container', value: { image: 'traefik', mounts, labels } } },
  });
}

const modeOf = ({ task, annotations }: ServiceSpec): string | undefined =>
  socketModeOf({ spec: task, serviceAnnotations: annotations });

const problemsOf = (spec: ServiceSpec): string => JSON.stringify([...serviceProblems(spec)]);

test('[SOCK1] the label selects the mode of both socket paths, and of no other mount', () => {
  assert.equal(modeOf(service(undefined)), 'cluster');
  assert.equal(modeOf(service('engine', ['/run/docker.sock'])), 'engine');
  assert.equal(modeOf(service('read-only', ['/var//run/./docker.sock'])), 'read-only');
  assert.equal(modeOf(service('readonly')), 'read-only', 'a typo never widens the access');
  assert.equal(modeOf(service('cluster', ['/var/run', '/srv/docker.sock'])), undefined);
});

test('[SOCK4] only a read-only mount is stored with a guard, which comes and goes with the label', () => {
  for (const mode of [undefined, 'cluster', 'engine']) {
    assert.deepEqual(withSocketGuard(service(mode)), service(mode));
  }
  const stored = withSocketGuard(service('read-only', [SOCKET, '/srv']));
  assert.deepEqual(
    mountsOf(stored.task).map(({ source }) => source),
    ['/proc/skein-read-only/var/run/docker.sock', '/srv'],
  );
  assert.deepEqual(withSocketGuard(stored), stored);
  assert.equal(problemsOf(stored), '[]');

  const plain = service(undefined, [SOCKET, '/srv']);
  const unlabelled = { ...stored, annotations: plain.annotations };
  assert.equal(modeOf(unlabelled), 'read-only');
  assert.deepEqual(withSocketGuard(unlabelled), plain);
  assert.ok(replacesRunningTasks(plain, stored), 'running tasks lose the full socket');
});

test('[SOCK4] read-only needs managers that implement it, and the other modes need none', () => {
  const need = { feature: 'read-only-socket', of: 'managers' };
  assert.deepEqual(serviceNeeds(service('read-only')), [need]);
  assert.deepEqual(serviceNeeds(service('read-only'), service('read-only', [])), [
    { ...need, of: 'leader' },
  ]);
  assert.deepEqual([serviceNeeds(service('engine')), serviceNeeds(service('cluster'))], [[], []]);
});

test('[SOCK7] a label that would not have its effect is refused', () => {
  assert.match(problemsOf(service('readonly')), /is not valid; use cluster, read-only, engine/);
  assert.match(problemsOf(service('')), /is not valid/);
  const misplaced = service(undefined, [SOCKET], { [SOCKET_LABEL]: 'read-only' });
  assert.match(problemsOf(misplaced), /no effect as a container label/);
  const ofEngine = ['/', '/run/', '/var', '/var/run', '/srv/docker.sock', '/{{.Node.ID}}'];
  const sockets = ['/run/skein.sock', '/var/run/skein-docker.sock', '/var/lib/skein-sockets/a'];
  for (const source of [...ofEngine, ...sockets, '/var/lib', '/var/lib/skein']) {
    assert.match(problemsOf(service('read-only', [SOCKET, source])), /may expose/, source);
    assert.equal(problemsOf(service('cluster', [SOCKET, source])), '[]', source);
  }
  assert.equal(
    problemsOf(service('read-only', [SOCKET, '/var/lib/app', '/var/log', '/run/app'])),
    '[]',
  );
});

test('[SOCK6] an engine beside a manager satisfies both roles', () => {
  const worker = Node.create({ id: 'engine' });
  const spec = withLocalManager(worker.spec, { nodeId: 'm1', sockets: undefined });
  const fits = (constraint: string): readonly boolean[] =>
    [worker, { ...worker, spec }].map(constraintTest([constraint]));
  assert.deepEqual(fits('node.role==manager'), [false, true]);
  assert.deepEqual(fits('Node.Role != Worker'), [false, true]);
  assert.deepEqual(fits('node.role==worker'), [true, true]);
  assert.deepEqual(fits('node.role!=manager'), [true, true]);
  assert.deepEqual(fits('node.role==both'), [false, false]);
  assert.deepEqual(nodeNeeds(spec, worker.spec), [{ feature: 'local-managers', of: 'managers' }]);
});
