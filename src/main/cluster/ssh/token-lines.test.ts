import assert from 'node:assert/strict';
import { test } from 'node:test';
import { authorizedLine, keyText } from './authorized-key.ts';
import { sampleKey } from './testing/keys.ts';
import { withTokenLines } from './token-lines.ts';

const SOCKET = '/var/run/skein.sock';
const [KEY, OTHER] = [sampleKey(1), sampleKey(2)];
const CI = { token: 'ci', fingerprint: KEY.fingerprint, publicKey: keyText(KEY) };
const LINE = `${authorizedLine('ci', KEY, SOCKET)}\n`;

test("[TOK25] only this node's own lines are added and removed", () => {
  const foreign = [
    `${keyText(OTHER)} Andr\xE9\r`,
    `# ${LINE}`,
    authorizedLine('other', OTHER, '/run/other.sock'),
    `${authorizedLine('old', OTHER)} edited`,
  ].join('\n');
  const { content, accepted } = withTokenLines(foreign, [CI], SOCKET);
  assert.deepEqual([content, accepted], [`${foreign}\n${LINE}`, ['ci']]);
  assert.equal(withTokenLines(content, [CI], SOCKET).content, content);
  assert.equal(withTokenLines(content, [], SOCKET).content, `${foreign}\n`);
  assert.equal(withTokenLines(foreign, [], SOCKET).content, foreign);
  const earlier = `${authorizedLine('ci', OTHER)}\n`;
  assert.equal(withTokenLines(earlier, [CI], SOCKET).content, LINE);
});

test("[TOK25] a key that has somebody's line gets no second one", () => {
  const edited = withTokenLines(`from="192.0.2.1",${LINE}`, [CI], SOCKET);
  assert.deepEqual([edited.content, edited.accepted], [`from="192.0.2.1",${LINE}`, ['ci']]);
  const full = withTokenLines(keyText(KEY), [CI], SOCKET);
  assert.deepEqual([full.content, full.unlimitedKeys], [keyText(KEY), ['ci']]);
});

test('[TOK25] a stored text that is not exactly the key writes nothing', () => {
  for (const publicKey of [
    `pty ${keyText(KEY)}`,
    `${keyText(KEY)}\n${keyText(OTHER)}`,
    keyText(OTHER),
    '',
  ]) {
    const { content, unknownKeys } = withTokenLines('', [{ ...CI, publicKey }], SOCKET);
    assert.deepEqual([content, unknownKeys], ['', ['ci']]);
  }
});
