import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { requestDemotion } from './leaving.ts';

/** A manager that fails updates with these errors, and whose node has a new version at each read. */
function failing(...errors: RpcError[]) {
  const versions: (number | undefined)[] = [];
  const control: Parameters<typeof requestDemotion>[0] = {
    GetNode: () =>
      Promise.resolve({ node: Node.create({ meta: { version: { index: versions.length } } }) }),
    UpdateNode: (request) => {
      versions.push('nodeVersion' in request ? request.nodeVersion?.index : undefined);
      const error = errors.shift();
      return error ? Promise.reject(error) : Promise.resolve({ node: undefined });
    },
  };
  return { control, versions };
}

test('[NODE17] a leaving manager repeats its demotion after a conflict and an election', async () => {
  const { control, versions } = failing(
    new RpcError(Code.UNKNOWN, 'update out of sequence'),
    new RpcError(Code.UNKNOWN, 'node lost leader status'),
  );
  await requestDemotion(control, 'n1');
  assert.deepEqual(versions, [0, 1, 2]);
});

test('[NODE17] a refused demotion is not repeated', async () => {
  const { control } = failing(new RpcError(Code.FAILED_PRECONDITION, 'the last manager'));
  await assert.rejects(requestDemotion(control, 'n1'), /the last manager/);
});
