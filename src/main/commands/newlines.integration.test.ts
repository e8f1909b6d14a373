/** A newline inside a user's value never starts a line of output. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { tryRun } from '../../../test/support/run.ts';
import { SKEIN } from '../../../test/support/skein-command.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { prettyNode } from '../cli/present/pretty-node.ts';
import { directory, fails, lines, run, socket, useCluster } from './testing/typed.ts';

describe('a newline in a value', () => {
  useCluster();

  test('is escaped in errors, and each failure keeps its own line', async () => {
    await fails('service:scale', ['a\nb'], /^"a\\nb" is not SERVICE=REPLICAS[^\n]*$/);
    await fails('service:rollback', ['a\nb'], /^service a\\nb not found$/);
    const both = /^node a\\nb not found\nError: node c not found$/;
    await fails('node:rm', ['a\nb', 'c'], both);
    await fails('node:promote', ['a\nb', 'c'], both);
  });

  test("is escaped in a file's problems, which keep one line each", async () => {
    const path = join(directory, 'newline.yaml');
    await writeFile(path, 'services:\n  web:\n    image: nginx\n    stop_grace_period: "a\\nb"\n');
    await fails('stack:diff', ['-c', path, 'shop'], /^stack shop is invalid\n.*:4:\d+: .*a\\nb.*$/);
  });

  test('is escaped in the errors of the flag parser and of the manager', async () => {
    const parser = await tryRun(SKEIN, 'node', 'update', '--role=a\nb', 'w1');
    assert.equal(parser.code, 2);
    assert.match(parser.stderr, /^Error: Expected --role=a\\nb to be one of: worker, manager\n/);
    const words = [
      'service',
      'create',
      '--socket',
      socket.path,
      '--constraint',
      'a\nb==c',
      'alpine',
    ];
    const refused = await tryRun(SKEIN, ...words);
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /^Error: .*a\\nb.*\n$/);
  });

  test('is escaped by inspect --pretty, and unchanged in JSON', async () => {
    const values = ['--label', 'note=a\nID: forged', '--env', 'TEXT=c\nd'];
    await lines('service:create', '-d', '--name', 'noted', ...values, 'alpine');
    const pretty = await lines('service:inspect', '--pretty', 'noted');
    assert.ok(pretty.includes(String.raw` note=a\nID: forged`));
    assert.ok(pretty.some((line) => /^ Env:\s+TEXT=c\\nd$/.test(line)));
    const { stdout } = await run('service:inspect', ['--format', 'json', 'noted']);
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      spec: { annotations: { labels: { note: 'a\nID: forged' } } },
    });
  });

  test("is escaped in a node's labels, while its root certificate keeps its lines", () => {
    const node = Node.create({
      spec: { annotations: { labels: { note: 'a\nb' } } },
      description: { tlsInfo: { trustRoot: Buffer.from('BEGIN\nEND\n') } },
    });
    assert.match(prettyNode(node), /^ note=a\\nb$[^]*^BEGIN\nEND$/m);
  });
});
