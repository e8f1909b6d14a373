import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { StoredRegistryLogin } from '../../../shared/wire/gen/registries.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { putLogin } from '../../workloads/images/registries/stored.ts';
import { Bench } from './testing/bench.ts';

function authOf({ spec: { runtime } }: Task): unknown {
  const auth = runtime?.case === 'container' ? runtime.value.pullOptions?.registryAuth : undefined;
  return auth === undefined ? undefined : JSON.parse(Buffer.from(auth, 'base64url').toString());
}

test('[REG2] only tasks that may still pull from a registry are sent its login', async () => {
  await using bench = await Bench.open(['n1']);
  const { sessionId } = await bench.register('n1');
  await bench.write((tx) => {
    for (const [host, username] of [
      ['registry.test', 'ana'],
      ['docker.io', '<token>'],
    ] as const) {
      const stored = StoredRegistryLogin.create({ login: { host, username }, password: 'p?>' });
      putLogin(tx, { ...stored, id: host });
    }
  });
  const own = { registryAuth: Buffer.from('"own"').toString('base64') };
  const ana = { username: 'ana', password: 'p?>', serveraddress: 'registry.test' };
  const hub = { identitytoken: 'p?>', serveraddress: 'https://index.docker.io/v1/' };
  const cases = [
    [{ image: 'registry.test/a:1' }, ana],
    [{ image: `Registry.Test/a:1@sha256:${'1'.repeat(64)}`, pullOptions: own }, ana],
    [{ image: 'registry.test:5000/a' }, undefined],
    [{ image: 'registry.test.example/a', pullOptions: own }, 'own'],
    [{ image: 'other.test/registry.test/a' }, undefined],
    [{ image: 'team/a' }, hub],
    [{ image: `sha256:${'1'.repeat(64)}` }, undefined],
    [{ image: 'registry.test/running' }, undefined],
  ] as const;
  for (const [index, [value]] of cases.entries()) {
    const state = value.image.endsWith('running') ? TaskState.RUNNING : TaskState.ASSIGNED;
    await bench.createTask(`t${index}`, {
      serviceId: `s${index}`,
      spec: { runtime: { case: 'container', value } },
      status: { state },
    });
  }
  const { changes } = await bench.assignments(sessionId).next();
  const sent = changes
    .map(({ assignment }) =>
      assignment?.item?.case === 'task' ? assignment.item.value : assert.fail('not a task'),
    )
    .toSorted((a, b) => a.id.localeCompare(b.id));
  assert.deepEqual(
    sent.map(authOf),
    cases.map(([, auth]) => auth),
  );
  const stored = bench.store.view((view) => view.tasks.get('t0')?.toTask()) ?? assert.fail();
  assert.equal(authOf(stored), undefined);
});
