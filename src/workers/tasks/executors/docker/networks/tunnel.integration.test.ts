import assert from 'node:assert/strict';
import { mkdtempDisposable, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { tunnelPlugins } from './tunnel.ts';
import { FACTS } from '../../../../../shared/model/nodes/facts.ts';

const IP = `#!/bin/sh
while [ -e "$0.hang" ]; do sleep 0.1; done
case "$1 $2" in
  'route show') echo 'default via 192.0.2.1 dev eth9' ;;
  'route get') case $3 in
    100.64.0.1) echo "$3 dev vpn0 table 52" ;;
    100.64.0.2) echo "$3 dev eth9 cache mtu lock 1300" ;;
    *) echo "$3 dev eth9 cache expires 590sec mtu 1000" ;;
  esac ;;
  'link show') [ $4 = vpn0 ] && echo '3: vpn0: <UP> mtu 1280' || echo '2: eth9: <UP> mtu 1400 state UP' ;;
  *) exit 1 ;;
esac`;

test('a node describes the MTU of its routes to the managers, also while ip hangs', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-ip-'));
  const ip = join(directory.path, 'ip');
  await writeFile(ip, IP, { mode: 0o755 });
  process.env['PATH'] = `${directory.path}:${process.env['PATH']}`;
  for (const [manager, mtu] of Object.entries({
    '100.64.0.1': '1280',
    '100.64.0.2': '1300',
    '100.64.0.3': '1400',
  }))
    assert.equal((await tunnelPlugins(['0.0.0.0', manager])).at(-1)?.name, mtu);
  const plugins = await tunnelPlugins();
  assert.deepEqual(plugins.at(-1), { type: FACTS.hostMtu, name: '1400' });
  await writeFile(`${ip}.hang`, '');
  // A new address, for which `ip` has to run.
  assert.deepEqual(await tunnelPlugins(['100.64.0.4']), plugins);
  await rm(`${ip}.hang`);
});
