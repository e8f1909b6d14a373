import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Lookup, variablesOf } from './env-file.ts';
import type { Variables } from './interpolation.ts';
import type { SourcePosition, Problem } from './tree.ts';

const outside = (_: SourcePosition, earlier: Lookup): Variables => ({
  valueOf: (name) => (name === 'OUT' ? 'out' : earlier(name)),
  missing: () => '',
  hasShortForm: true,
});

function read(text: string): Readonly<Record<string, string>> {
  const problems: Problem[] = [];
  const found = variablesOf(text, outside, { file: 'x.env', problems });
  assert.deepEqual(problems, [], text);
  return Object.fromEntries(found);
}

test('a file of variables is read as Compose reads it', () => {
  for (const [text, expected] of [
    ['A=1', '1'],
    ['A = 1 ', '1'],
    ['A: 1', '1'],
    ['A:1', '1'],
    ['A: b=c', 'b=c'],
    ['  export A=1', '1'],
    ['A=', ''],
    ['A= # note', ''],
    ['A=x # note', 'x'],
    ['A=x#no note', 'x#no note'],
    ['A="two words" # note', 'two words'],
    ["A='two # words'", 'two # words'],
    ['A="a\\tb\\nc\\\\d\\"e\\q\\0101"', 'a\tb\nc\\d"e\\qA'],
    ["A='a\\tb it\\'s'", "a\\tb it's"],
    ['A=a\\tb', 'a\\tb'],
    ["A=O'Brien", "O'Brien"],
    ['A={"a": "b"}', '{"a": "b"}'],
    ['A="one\ntwo"', 'one\ntwo'],
    ["A='one\r\ntwo'\r\n", 'one\ntwo'],
    ['A=$OUT/${OUT}/${NO:-x}', 'out/out/x'],
    ['A="$OUT \\$OUT \\${OUT}"', 'out $OUT ${OUT}'],
    ["A='$OUT'", '$OUT'],
    ['B=1\nA=$B', '1'],
    ['export=2\nA=${export}', '2'],
  ] as const) {
    assert.equal(read(text)['A'], expected, text);
  }
});

test('in an env file, a name alone takes its value from the environment, and names may have colons or dots', () => {
  assert.deepEqual(read('# a\n\nOUT\nNO\nexport OUT # b\n'), { OUT: 'out' });
  assert.deepEqual(read('Logging:Level=info\nspring.url=x\na-b=1'), {
    'Logging:Level': 'info',
    'spring.url': 'x',
    'a-b': '1',
  });
});

test('what is wrong is told with its line, and the other lines are read', () => {
  const problems: Problem[] = [];
  const text = 'A="1\n2"\n\ntwo words\nB="x\nC="y" z\nD=${a.b}\nE=1\n=x';
  const found = variablesOf(text, outside, { file: 'x.env', problems });
  assert.deepEqual([...found.keys()], ['A', 'E']);
  assert.deepEqual(
    problems.map((problem) => `${problem.file}:${problem.line}: ${problem.text}`),
    [
      'x.env:4: this line is not an environment variable; use NAME=VALUE',
      'x.env:5: B: missing closing quote',
      'x.env:6: C: unexpected text after the closing quote; quote the whole value',
      'x.env:7: "${" does not begin a valid variable; use ${NAME}, or $${ for the literal text',
      'x.env:9: this line is not an environment variable; use NAME=VALUE',
    ],
  );
});

const allSet = () => ({ valueOf: () => 'set', missing: () => '', hasShortForm: true });

test('an error quotes no part of a value', () => {
  const values = ['a${hunter2', 'a${hunter2!}', '${A:+${hunter2!}}'];
  for (const line of [
    'PASSWORD hunter2',
    '=hunter2',
    'PASSWORD="hunter2',
    'PASSWORD="a"hunter2',
    ...values.flatMap((value) => [`PASSWORD=${value}`, `PASSWORD="${value}"`]),
  ]) {
    const problems: Problem[] = [];
    variablesOf(line, allSet, { file: 'x.env', problems });
    assert.equal(problems.length, 1, line);
    assert.doesNotMatch(JSON.stringify(problems), /hunter2/, line);
  }
});
