/** Skein's tables with the real nft, in several versions. Each runs in a network namespace of its own. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { NEW_PROGRAMS, OLD_PROGRAMS } from '../../../test/support/program-versions.ts';

const whyNot =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

const SCRIPT = `
  import { runNft } from ${from('./nft.ts')};
  import { Nftables } from ${from('./nftables.ts')};
  import { guardTable, sourcesTable } from ${from('../../workers/mesh/core/guard-rules.ts')};
  import { restartTable } from ${from('./peers/core/restart-rules.ts')};
  import { tableChanges, tableContent } from ${from('../../workers/mesh/core/virtual-ip-rules.ts')};
  import { clampMss } from ${from('../../workers/tasks/executors/docker/mss-clamp.ts')};
  const rules = (count) => ({
    source: '10.0.0.1',
    attachments: ['10.0.0.1'],
    backends: new Map(Array.from({ length: count }, (_, n) => ['10.1.0.' + n, ['10.2.0.' + n]])),
  });
  const nftables = new Nftables();
  const onProblem = (problem) => { throw new Error(problem); };
  const write = (name, content) => nftables.table(name, { content: () => content, onProblem }).write();
  await write('inet skein_guard_a', guardTable(['docker0', 'br-0123456789ab']));
  await write('inet skein_sources', sourcesTable([]));
  await write('inet skein_sources', sourcesTable(['10.0.0.1/32', '10.0.0.0/16', '10.1.0.0/32', '::1/128']));
  await write('inet skein_restart_a', restartTable([{ protocol: 'tcp', address: '0.0.0.0', port: 80 }], false));
  // More than a pipe holds, and text that a shell would expand.
  await write('ip skein_vip_a', tableContent('lo', rules(20)) + '\\n# $(echo; echo bad)'.repeat(5000));
  const starting = (address) => ({ ...rules(20), starting: new Map([[address, ['10.3.0.1']]]) });
  await write('ip skein_vip_a', tableContent('lo', starting('10.1.0.1')));
  await runNft(['-f', '-'], tableChanges('ip skein_vip_a', starting('10.1.0.1'), starting('10.1.0.2')));
  await runNft(['-f', '-'], tableChanges('ip skein_vip_a', rules(20), rules(21)));
  await clampMss({ id: 'a', ipam: { configs: [{ subnet: '10.0.0.0/24' }] } }, 1400);
  console.log(await runNft(['list', 'ruleset']));
  await nftables.close();
`;

const HOST = { name: 'the host', directory: '/usr/sbin', skip: false };

for (const { name, directory, skip } of [OLD_PROGRAMS, HOST, NEW_PROGRAMS]) {
  test(`[NFT4] the nft of ${name} loads every table`, { skip: whyNot || skip }, () => {
    const ruleset = execFileSync(
      'unshare',
      ['--net', process.execPath, '--input-type=module', '-e', SCRIPT],
      { encoding: 'utf8', env: { ...process.env, PATH: `${directory}:${process.env['PATH']}` } },
    );
    assert.deepEqual(ruleset.match(/(?<=^table \w+ skein_)[a-z]+/gm), [
      'guard',
      'sources',
      'restart',
      'vip',
      'mss',
    ]);
    assert.match(ruleset, /10\.2\.0\.20\b/);
  });
}
