import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveUser } from './container-user.ts';

const TABLES: Readonly<Record<string, string>> = {
  '/etc/passwd': 'root:x:0:0::/:/bin/sh\n# comment\napp:x:1000:1001::/:/bin/sh\n',
  '/etc/group': 'root:x:0:\nstaff:x:50:app\n',
};
const read = (path: string): Promise<string> => Promise.resolve(TABLES[path] ?? '');

test('a user and a group resolve as in the engine', async () => {
  for (const [text, uid, gid] of [
    ['', 0, 0],
    ['app', 1000, 1001],
    ['1000', 1000, 1001],
    ['77', 77, 0],
    ['app:staff', 1000, 50],
    ['app:7', 1000, 7],
    ['77:staff', 77, 50],
    ['77:78', 77, 78],
    [':staff', 0, 50],
  ] as const)
    assert.deepEqual(await resolveUser(text, read), { uid, gid }, text);
});

test('an unknown name is an error that names it', async () => {
  await assert.rejects(resolveUser('web', read), /cannot find user "web"/);
  await assert.rejects(resolveUser('app:web', read), /cannot find group "web"/);
});
