import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEPLOY_LIMITS } from '../../shared/console/protocol.ts';
import { type Draft, type DraftFile, fileOf, inputOf, withUploads } from './deploy-input.ts';

const file = (name: string, text = 'services: {}'): DraftFile => fileOf(name, Buffer.from(text));
const BLANK = { name: 'compose.yaml', text: '', isCompose: true };
const MAIN = { ...BLANK, text: 'services: {}' };
const DRAFT: Draft = { stack: ' shop ', files: [MAIN], variables: '', prune: false };

const composeOf = (before: DraftFile[], added: DraftFile[]): string[] =>
  withUploads(before, added).flatMap(({ name, isCompose }) => (isCompose ? [name] : []));

const refuses = (changes: Partial<Draft>, message: RegExp): void =>
  assert.throws(() => inputOf({ ...DRAFT, ...changes }), message);

test('[UI6] text and binary files keep their bytes', () => {
  for (const content of [Buffer.from('\ufeffü\r\n'), Buffer.of(0xff, 0xfe), Buffer.of(0, 65)]) {
    const sent = fileOf('a', content);
    assert.deepEqual(
      'text' in sent ? Buffer.from(sent.text) : Buffer.from(sent.base64, 'base64'),
      content,
    );
  }
});

test('an upload finds the Compose file, and never replaces the choice of the user', () => {
  const others = [file('.env', 'A=1'), file('compose.override.yaml')];
  assert.deepEqual(composeOf([BLANK], [...others, file('docker-compose.yml')]), [
    'docker-compose.yml',
  ]);
  assert.deepEqual(composeOf([BLANK], [file('app.yml', 'a: 1'), file('prod.yml')]), ['prod.yml']);
  assert.deepEqual(composeOf([BLANK], [file('.env', 'A=1')]), ['compose.yaml']);
  assert.deepEqual(composeOf([MAIN], [file('stack.yml'), file('compose.yaml')]), ['compose.yaml']);
});

test("the values of a deploy's variables are taken literally", () => {
  const { stack, variables } = inputOf({ ...DRAFT, variables: '# note\nA="$b"=c\r\n\nEMPTY=' });
  assert.deepEqual({ stack, variables }, { stack: 'shop', variables: { A: '"$b"=c', EMPTY: '' } });
});

test('[UI6] a mistake or an exceeded limit is named', () => {
  const many = Array.from({ length: DEPLOY_LIMITS.files }, (_, at) => file(`f${at}`));
  refuses({ variables: 'A=1\nB' }, /Line 2/);
  refuses({ files: [BLANK] }, /Paste or upload/);
  refuses({ files: [MAIN, file('compose.yaml')] }, /Two files/);
  refuses({ files: [MAIN, ...many] }, /at most 100 files/);
  refuses({ files: [MAIN, file('a', 'ü'.repeat(DEPLOY_LIMITS.bytes / 2))] }, /limit is 1 MiB/);
});
