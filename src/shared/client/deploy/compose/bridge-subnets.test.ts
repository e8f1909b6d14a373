import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { deployFile } from '../testing/compose-project.ts';

test("[MNG3] settings that name only Compose's subnets are announced, unless the file chooses the subnet", async () => {
  const own = { networks: { default: { ipam: { config: [{ subnet: '172.20.0.0/24' }] } } } };
  const configs = { main: { content: 'mynetworks = 127.0.0.0/8 172.16.0.0/12' } };
  for (const [mail, more, expected] of [
    [{ environment: { TRUSTED: '172.16.0.0/12' } }, {}, true],
    [{ command: ['serve', '--allow=172.18.0.0/16'] }, {}, true],
    [{ configs: ['main'] }, { configs }, true],
    [{}, { configs }, false],
    [{ environment: { TRUSTED: '10.0.0.0/8,172.16.0.0/12' } }, {}, false],
    [{ environment: { HOST: '172.17.0.1' } }, {}, false],
    [{ environment: { TRUSTED: '172.20.0.0/24' } }, own, false],
  ] as const) {
    await using socket = await openControlSocket();
    const file = { services: { mail: { image: 'a', ...mail } }, ...more };
    const { differences = [] } = await withCluster(socket.path, (one) => deployFile(one, file));
    const isNamed = differences.some(({ code }) => code === 'subnet');
    assert.equal(isNamed, expected, JSON.stringify(file));
  }
});
