import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { containerOf } from '../../../spec/edit.ts';
import { composeWords } from '../../../stack/compose/command-words.ts';
import type { Cluster } from '../../cluster.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

/** The results of `docker compose config` 5.5.1. */
const CASES: Readonly<Record<string, readonly string[] | undefined>> = {
  'sh -c "a \\ b \\; \\d"': ['sh', '-c', 'a  b ; d'],
  "a 'b\\n' x\\ny \\t": ['a', 'b\\n', 'x\ny', '\t'],
  'a "" b\u00A0c': ['a', '', 'b\u00A0c'],
  'a && b': ['a'],
  'a;b': ['a'],
  'a 2>&1': ['a'],
  'a x2>f': ['a', 'x2'],
  'a 2<f': ['a', '2'],
  'a `b "x y" \\n c` d': ['a', '`b "x y" \\n c`', 'd'],
  'a $(b  "c d" \\x;) e': ['a', '$(b  "c d" \\x;)', 'e'],
  'a (b)': undefined,
  'a \\': undefined,
  'a `b': undefined,
};

test('[MNG97] a string has the words that Compose gives it', () => {
  for (const [text, words] of Object.entries(CASES))
    assert.deepEqual(composeWords(text), words, text);
});

const TEXT = 'sh -c "a \\ b"';
const [AS_SHELL, AS_COMPOSE] = [
  ['sh', '-c', 'a \\ b'],
  ['sh', '-c', 'a  b'],
];

test("[MNG97] a shell's words remain for Swarm's defaults, and for a string that Compose refuses", () =>
  inCluster(async (cluster) => {
    const swarm = { deploy: { labels: { 'com.skein.defaults': 'swarm' } } };
    const services = {
      web: { image: 'a', command: TEXT.replace('sh', '${UNSET:-sh}') },
      old: { image: 'a', command: TEXT, ...swarm },
      rule: { image: 'a', command: '--rule=Host(`a`) b' },
    };
    await deployFile(cluster, { services });
    const argsOf = async (key: string) => containerOf(await storedSpec(cluster, key)).args;
    assert.deepEqual(await argsOf('web'), AS_COMPOSE);
    assert.deepEqual(await argsOf('old'), AS_SHELL);
    assert.deepEqual(await argsOf('rule'), ['--rule=Host(`a`)', 'b']);
    const again = await deployFile(cluster, { services });
    assert.deepEqual([again.steps, again.warnings], [[], undefined]);
  }));
