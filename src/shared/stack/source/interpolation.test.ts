import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import { interpolated, type Variables } from './interpolation.ts';

const SET: Readonly<Record<string, string>> = { A: 'one', EMPTY: '', _b2: 'two' };
const compose: Variables = {
  valueOf: (name) => SET[name],
  missing: () => '',
  hasShortForm: true,
};
const braces: Variables = {
  ...compose,
  missing: (name) => {
    throw new SyntaxProblem(`no ${name}`);
  },
  hasShortForm: false,
};

test('variables are interpolated as in Compose files', () => {
  for (const [text, expected] of [
    ['$A-${A}.$_b2', 'one-one.two'],
    ['${NO:-x}${NO-x}${EMPTY:-x}${EMPTY-x}${A:-x}', 'xxxone'],
    ['${NO:+x}${NO+x}${EMPTY:+x}${EMPTY+x}${A:+x}', 'xx'],
    ['${A:?why}${EMPTY?why}', 'one'],
    ['${NO:-${NO:-$A}}/${NO:-{}}', 'one/{}'],
    ['${NO:-a:b?c-d}', 'a:b?c-d'],
    ['$$A $${A} $NO.', '$A ${A} .'],
    ['$(date) ^/api$ $1 $', '$(date) ^/api$ $1 $'],
    ['${A:-{}} ${A:-{{.Task.Slot}}} ${NO:-{"a":{}}}', 'one one {"a":{}}'],
    ['${A:-{}', 'one'],
    ['', ''],
  ] as const) {
    assert.equal(interpolated(text, compose), expected, text);
  }
  for (const [text, problem] of [
    ['${NO:?set it in $A}', 'the variable NO is required: set it in one'],
    ['${EMPTY:?}', 'the variable EMPTY is required'],
    ['${a.b}', '"${" does not begin a valid variable; use ${NAME}, or $${ for the literal text'],
    ['a ${A', '"${" has no closing brace; use $${ for the literal text'],
  ] as const) {
    assert.throws(() => interpolated(text, compose), { message: problem }, text);
  }
});

test('where only braces begin a variable, other dollar signs stay', () => {
  for (const [text, expected] of [
    ['pa$word $A $$ $(date) $! 5$', 'pa$word $A $$ $(date) $! 5$'],
    ['${A} $${A} $$$${A}', 'one ${A} $$${A}'],
    ['${NO:-$A}', '$A'],
  ] as const) {
    assert.equal(interpolated(text, braces), expected, text);
  }
  assert.throws(() => interpolated('${NO}', braces), { message: 'no NO' });
  assert.equal(interpolated('${A:-${NO}}', braces), 'one', 'a default that is not needed');
});
