import assert from 'node:assert/strict';
import { test } from 'node:test';
import { excerptOf, shortenedLines } from './last-lines.ts';

const times = (count: number, line: string): string[] => Array.from({ length: count }, () => line);

test('the excerpt of a long log has the cause that precedes its stack trace', () => {
  const cause = "Error: Cannot find module 'expres'\n";
  const trace = times(80, '    at handleError (loader:1:2)\n');
  assert.deepEqual(excerptOf([...times(50, 'starting\n'), cause, ...trace]), [
    cause,
    '[...]\n',
    ...trace.slice(-30),
  ]);
  assert.deepEqual(excerptOf(trace.slice(40)), trace.slice(40));
  assert.equal(excerptOf(times(500, cause)).length, 41);
});

const record = (at: number): string =>
  `{"time":${at},"id":"3f${at}e","headers":"${'x'.repeat(900)}","err":"TypeError: no title","stack":"${'y'.repeat(300)}"}\n`;

test('[RLS182] a long line keeps its start and its cause, and similar ones are counted', () => {
  const [first, long = '', ...rest] = shortenedLines(['ready\n', ...[1, 2, 3].map(record), 'a\n']);
  assert.deepEqual([first, rest], ['ready\n', ['a\n']]);
  assert.match(
    long,
    /^\{"time":3,.*\.\.\.x+","err":"TypeError: no title".*y\.\.\. \[3 similar lines]\n$/,
  );
  assert.ok(long.length < 230, long);
  const short = ['retry 1\n', 'retry 2\n', 'retry 2\n', 'no line end'];
  assert.deepEqual(shortenedLines(short), short);
  assert.ok(
    shortenedLines([`a${'😀'.repeat(200)}`])
      .join()
      .isWellFormed(),
  );
});
