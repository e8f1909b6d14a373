import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serveDockerApi } from '../../../../../test/support/docker-api.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { DIGEST_LABEL, digestOf } from '../../../../shared/client/deploy/versions.ts';

test("[HTTP16] a read-only socket hides the hash of a secret's data", async () => {
  await using manager = await openControlSocket();
  await using full = await serveDockerApi(manager.path);
  await using readOnly = await serveDockerApi(manager.path, { readOnly: true });
  const data = Buffer.from('password');
  const labels = { team: 'shop', [DIGEST_LABEL]: digestOf(data) };
  await full.cluster.control.CreateSecret({ spec: { annotations: { name: 'db', labels }, data } });
  for (const [api, expected] of [
    [full, labels],
    [readOnly, { team: 'shop' }],
  ] as const) {
    assert.deepEqual((await api.call('GET /secrets')).json[0].Spec.Labels, expected);
    assert.deepEqual((await api.call('GET /secrets/db')).json.Spec.Labels, expected);
  }
});
