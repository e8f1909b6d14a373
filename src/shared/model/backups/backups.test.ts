import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  credentialsProblem,
  locationProblem,
  parseCredentials,
  passphraseProblem,
} from './backups.ts';

const KEY = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'a/b=' };

test('a location is an absolute path, or an S3 server with a bucket', () => {
  for (const good of ['/mnt/my backups', 's3:https://s3.test/b/prefix', 's3:s3.test:9000/b'])
    assert.equal(locationProblem(good), undefined, good);
  for (const bad of ['', 'vault', 'sftp:host:/x', 's3://bucket/x', 's3:https://s3.test/', '/a\nb'])
    assert.ok(locationProblem(bad), bad);
  assert.match(locationProblem('s3:https://id:hunter2@s3.test/b') ?? '', /^(?!.*hunter2).*--cred/);
  assert.match(locationProblem(`/${'x'.repeat(1024)}`) ?? '', /limited to 1024/);
});

test('a passphrase is one line of text', () => {
  assert.equal(passphraseProblem('two wörds'), undefined);
  for (const bad of ['a\nb', '\uFFFDA', '']) assert.ok(passphraseProblem(bad));
});

test("credentials are read from an environment file or from AWS's format", () => {
  const variables =
    '\uFEFF# key\r\nexport AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY="a/b="\r\n';
  assert.deepEqual(parseCredentials(variables), KEY);
  const profile = '[default]\naws_access_key_id = id\naws_secret_access_key = a/b=\nregion = r\n';
  assert.deepEqual(parseCredentials(profile), { ...KEY, AWS_DEFAULT_REGION: 'r' });
  assert.throws(
    () => parseCredentials(profile + profile),
    /line 6 sets AWS_ACCESS_KEY_ID a second/,
  );
  assert.throws(() => parseCredentials('\nhunter2=x'), { message: /^line 2 (?!.*hunter2)/i });
});

test('S3 needs a key, and credentials set no other variable', () => {
  assert.equal(credentialsProblem('s3:s3.test/b', KEY), undefined);
  assert.match(credentialsProblem('s3:s3.test/b', {}) ?? '', /--credentials-file/);
  assert.match(credentialsProblem('s3:s3.test/b', { ...KEY, PATH: '/x' }) ?? '', /may only set/);
  assert.match(credentialsProblem('/mnt', KEY) ?? '', /takes no credentials/);
});

const problemOf = (line: string) =>
  credentialsProblem('s3:s3.test/b', { ...KEY, ...parseCredentials(line) });

test('[PRG7] the credentials may set known S3 options, to valid values', () => {
  assert.deepEqual(parseCredentials('s3.bucket-lookup = dns'), { 's3.bucket-lookup': 'dns' });
  assert.equal(problemOf('s3.bucket-lookup=dns\ns3.connections=10'), undefined);
  assert.equal(
    problemOf('s3.bucket-lookup=dns,sftp.command=x'),
    's3.bucket-lookup must be auto, dns or path',
  );
  assert.match(problemOf('s3.storage-class=GLACIER') ?? '', /must be STANDARD/);
  for (const line of ['sftp.command=x', 's3.unsafe-anonymous-auth=true'])
    assert.throws(() => parseCredentials(line), /line 1 is not KEY=VALUE with one of/);
});
