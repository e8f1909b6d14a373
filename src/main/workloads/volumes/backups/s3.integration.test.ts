/** Calls to a bucket: rclone verifies the signature, and a small server answers as Amazon does for another region. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { BACKUP_PROGRAMS } from '../../../../../test/support/backup-programs.ts';
import { until } from '../../../../../test/support/until.ts';
import { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { bucketUrl, changeS3Object, listS3Names } from './s3.ts';
import { tryTarget } from './target-trial.ts';

const CREDENTIALS = { AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'se/cr+et' };

test(
  '[BAK18] the directories of a bucket are listed',
  { skip: !existsSync(BACKUP_PROGRAMS) },
  async (t) => {
    await using root = await mkdtempDisposable(join(tmpdir(), 'skein-s3-'));
    const prefix = "bucket/my shop's & (ü)/volumes";
    const names = Array.from({ length: 1003 }, (_, index) => `data-${index}`).toSorted();
    for (const name of names) {
      mkdirSync(join(root.path, prefix, name), { recursive: true });
      writeFileSync(join(root.path, prefix, name, 'config'), '');
    }
    const flags = ['--config=/dev/null', '--auth-key=test,se/cr+et', '--addr=127.0.0.1:0'];
    const rclone = spawn(join(BACKUP_PROGRAMS, 'rclone'), ['serve', 's3', ...flags, root.path]);
    const closed = once(rclone, 'close');
    t.after(() => (rclone.kill(), closed));
    let log = '';
    rclone.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
    const server = await until(
      'rclone listens',
      60_000,
      () => /http:\/\/127\.0\.0\.1:\d+/.exec(log)?.[0],
    );
    const list = (path: string, credentials: Record<string, string> = CREDENTIALS) =>
      listS3Names(`s3:${server}/${path}`, credentials, t.signal);
    assert.deepEqual((await list(prefix)).toSorted(), names);
    const v1 = await list(prefix, { ...CREDENTIALS, 's3.list-objects-v1': 'true' });
    assert.deepEqual(v1.toSorted(), names);
    assert.deepEqual([await list('bucket/volumes'), await list('other/volumes')], [[], []]);
    for (const method of ['PUT', 'DELETE'] as const) {
      await changeS3Object(method, `s3:${server}/${prefix}/file`, CREDENTIALS, t.signal);
      assert.equal(existsSync(join(root.path, prefix, 'file')), method === 'PUT');
    }
    const files = await listS3Names(
      `s3:${server}/${prefix}/data-0`,
      CREDENTIALS,
      t.signal,
      'files',
    );
    assert.deepEqual(files, ['config']);
    await assert.rejects(
      list(prefix, { ...CREDENTIALS, AWS_SECRET_ACCESS_KEY: 'wrong' }),
      /status 403: .*signature/,
    );
  },
);

test("[BAK18] a request is repeated for the bucket's region, and another answer is no listing", async (t) => {
  let body =
    '<ListBucketResult><Prefix>v/</Prefix><CommonPrefixes><Prefix>v/a-1/</Prefix></CommonPrefixes></ListBucketResult>';
  await using server = createServer(({ headers }, response) => {
    const isRight = /\/eu-west-1\/s3\/.*x-amz-security-token/.test(headers.authorization ?? '');
    response
      .writeHead(isRight ? 200 : 400)
      .end(isRight ? body : '<Error><Region>eu-west-1</Region></Error>');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  const location = `s3:http://127.0.0.1:${typeof address === 'object' && address?.port}/bucket/v`;
  const list = () =>
    listS3Names(location, { ...CREDENTIALS, AWS_SESSION_TOKEN: 'token' }, t.signal);
  assert.deepEqual(await list(), ['a-1']);
  body = '<html>Sign in</html>';
  await assert.rejects(list(), /it is not a listing/);
});

test('[BAK13] a bucket that keeps locks is refused unless it has backups, and other limits are warnings', async (t) => {
  let [refused, listing] = [/^$/, ''];
  await using server = createServer(({ method, url }, response) => {
    if (refused.test(`${method} ${url}`))
      response.writeHead(409).end('<Error><Message>It is locked.</Message></Error>');
    else response.end(`<ListBucketResult>${listing}</ListBucketResult>`);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  const location = `s3:http://127.0.0.1:${typeof address === 'object' && address?.port}/bucket/v`;
  const stored = StoredBackupTarget.create({ target: { location }, credentials: CREDENTIALS });
  const trial = (pattern: RegExp) => ((refused = pattern), tryTarget(stored, t.signal));
  assert.equal(await trial(/^$/), '');
  assert.match(await trial(/^DELETE .*snapshots/), /It is locked.*old backups will stay/);
  assert.match(await trial(/^PUT/), /cannot write .*new backups will fail/);
  await assert.rejects(trial(/^DELETE/), /cannot delete files in .*locks .*It is locked/);
  listing = '<Prefix>v/volumes/data-r/</Prefix>';
  assert.match(await trial(/^DELETE/), /allow deletions/);
});

test('[BAK73] a request is repeated after a server error or a reset, but not after a refusal', async (t) => {
  let failures: (number | 'reset')[] = [];
  await using server = createServer((_, response) => {
    const status = failures.shift() ?? 200;
    if (status === 'reset') response.destroy();
    else
      response.writeHead(status).end('<ListBucketResult><Prefix>v/a/</Prefix></ListBucketResult>');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  const location = `s3:http://127.0.0.1:${typeof address === 'object' && address?.port}/bucket/v`;
  const list = () => listS3Names(location, CREDENTIALS, t.signal);
  failures = [503, 'reset'];
  assert.deepEqual(await list(), ['a']);
  failures = [500, 429];
  await changeS3Object('PUT', location, CREDENTIALS, t.signal);
  failures = [403];
  await assert.rejects(list(), /status 403/);
  failures = [500, 500, 500, 500, 500, 503];
  await assert.rejects(list(), /status 503/);
});

test("Amazon is reached at the dual-stack host of the bucket's region", () => {
  for (const host of ['s3', 's3.us-east-1', 's3.dualstack.us-east-1'])
    assert.equal(
      bucketUrl(new URL(`https://${host}.amazonaws.com`), 'shop', 'eu-west-1'),
      'https://shop.s3.dualstack.eu-west-1.amazonaws.com/',
    );
});
