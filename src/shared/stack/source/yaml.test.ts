import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Tree } from './tree.ts';
import { treeOf } from './yaml.ts';

/** The tree without places. */
function plain(tree: Tree): unknown {
  if (tree.kind === 'text') return tree.text;
  if (tree.kind === 'nothing') return null;
  if (tree.kind === 'list') return tree.items.map(plain);
  assert.ok(tree.kind === 'entries');
  return Object.fromEntries([...tree.entries].map(([key, { value }]) => [key, plain(value)]));
}

function read(text: string): unknown {
  const { tree, problems } = treeOf(text, 'x.yaml');
  assert.deepEqual(problems, []);
  return plain(tree);
}

const problemsOf = (text: string): readonly string[] =>
  treeOf(text, 'x.yaml').problems.map((p) => `${p.line}:${p.column}: ${p.text}`);

test('a text that YAML would take as a tag or an anchor has to stand in quotes', () => {
  assert.deepEqual(problemsOf('a: 1\nPW: !hunter2\n'), [
    "2:5: YAML reads !hunter2 as a tag; quote the value: '!hunter2'",
  ]);
  for (const [text, meant] of [
    ['!hun ter', '!hun ter'],
    ['! x', '! x'],
    ['!', '!'],
    ['!a!b c', '!a!b c'],
    ["!it's", "!it''s"],
    ['!!binary aGk=', '!!binary aGk='],
    ['&abc', '&abc'],
    ['&abc d e', '&abc d e'],
    ['*abc', '*abc'],
    ['@abc', '@abc'],
    ['`abc`', '`abc`'],
    ['%abc', '%abc'],
  ]) {
    for (const file of [
      `PW: ${text}`,
      `a: { PW: ${text} }`,
      `a: [${text}, b]`,
      `- ${text}\n- b`,
      `PW: ${text} # note`,
    ]) {
      const problems = problemsOf(file);
      assert.equal(problems.length, 1, file);
      assert.ok(problems[0]?.endsWith(`quote the value: '${meant}'`), `${file}: ${problems[0]}`);
    }
  }
  assert.deepEqual(read('a: "!x"\nb: a!b&c*d\nc: !!str 012'), { a: '!x', b: 'a!b&c*d', c: '012' });
});

test('YAML anchors, aliases and merge keys are resolved', () => {
  assert.deepEqual(
    read(`
x-common: &common { image: a, tty: true }
x-tag: &tag v1
x-more: &more { user: b, image: c }
one: { <<: *common, image: d }
two: { image: d, <<: [*common, *more], tag: *tag }
`),
    {
      'x-common': { image: 'a', tty: 'true' },
      'x-tag': 'v1',
      'x-more': { user: 'b', image: 'c' },
      one: { image: 'd', tty: 'true' },
      two: { image: 'd', tty: 'true', user: 'b', tag: 'v1' },
    },
  );
  assert.deepEqual(problemsOf('a: 1\nb: { <<: 5 }\n'), [
    '2:10: only a mapping can be merged with "<<", e.g. <<: *common',
  ]);
});

test('a few lines of aliases cannot stand for billions of values', () => {
  const lines = ['a0: &a0 [x, x, x, x, x, x, x, x, x, x]'];
  for (let at = 1; at < 12; at += 1) {
    lines.push(`a${at}: &a${at} [${Array.from({ length: 10 }, () => `*a${at - 1}`).join(', ')}]`);
  }
  const [problem] = problemsOf(lines.join('\n'));
  assert.match(problem ?? '', /exceeds the limit of 1,000,000 values here, with its aliases/);
});
