/** The periodic checks against the real kernel. Each runs in a network namespace of its own. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';

const skip =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

function isolated(script: string): readonly string[] {
  const words = ['--net', process.execPath, '--input-type=module', '-e', script];
  return execFileSync('unshare', words, { encoding: 'utf8' }).trim().split('\n');
}

test(
  '[NFT2] [NFT6] nft runs when a table is missing or flushed, and seldom otherwise',
  { skip },
  () => {
    const runs = isolated(`
    import { execFileSync } from 'node:child_process';
    import { mock } from 'node:test';
    import { setImmediate as nextTurn } from 'node:timers/promises';
    import { Nftables } from ${from('./nftables.ts')};
    mock.timers.enable({ apis: ['setInterval'] });
    const nft = (...words) => execFileSync('nft', words, { encoding: 'utf8' });
    let check = 0;
    const nftables = new Nftables(async (words, input) => {
      if (check > 0) console.log(check + ' ' + (input?.split('\\n')[0] ?? 'list'));
      return input === undefined ? nft(...words) : nft(input);
    });
    for (const name of ['ip abc', 'inet abc', 'inet abcd'])
      await nftables.table(name, { content: () => '', onProblem: console.log }).write();
    const content = () => 'chain c {\\n' + 'accept\\n'.repeat(300) + '}';
    for (const name of ['ip full', 'ip other'])
      await nftables.table(name, { content, onProblem: console.log }).write();
    for (check = 1; check <= 10; check += 1) {
      if (check === 7) nft('delete table inet abc');
      if (check === 9) nft('flush table ip full');
      mock.timers.tick(3000);
      await nextTurn();
    }
    await nftables.close();
  `);
    assert.deepEqual(runs, [
      '5 list',
      '7 list',
      '7 add table inet abc',
      '9 list',
      '9 add table ip full',
    ]);
  },
);

test('[DOC104] ip runs again after each kind of change, and only then', { skip }, () => {
  const changes = [
    'link set lo mtu 1400',
    'address add 10.1.0.1/24 dev lo',
    'route add blackhole 10.2.0.0/24 table 52',
    'rule add lookup 52',
    '-6 route add blackhole fd00::/64 table 52',
  ];
  const runs = isolated(`
    import { execSync } from 'node:child_process';
    import { subscribe } from 'node:diagnostics_channel';
    import { askIp } from ${from('../../workers/tasks/executors/docker/networks/routing.ts')};
    let runs = 0;
    subscribe('child_process', () => (runs += 1));
    await askIp(['link']);
    for (const change of ${JSON.stringify(changes)}) {
      execSync('ip ' + change);
      runs = 0;
      await askIp(['link']);
      console.log(/mtu \\d+/.exec(await askIp(['link'])) + ' ' + runs);
    }
  `);
  assert.deepEqual(
    runs,
    changes.map(() => 'mtu 1400 1'),
  );
});
