/**
 * Keeps idiosyncratic terms out of messages and the manual, so that operators can search for the usual ones.
 * It checks the string literals of the product code in src, the Markdown files at the root, docs/,
 * and the SPEC.md files.
 */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { parseSync, Visitor } from 'oxc-parser';

type Ban = {
  readonly pattern: RegExp;
  readonly instead: string;
  /** A text that the pattern must match. */
  readonly example: string;
};

const ban = (words: string, instead: string, example: string): Ban => ({
  // A phrase can be wrapped across lines.
  pattern: new RegExp(`\\b(?:${words.replaceAll(' ', '\\s+')})\\b`, 'gi'),
  instead,
  example,
});

/** Add only phrases that have no ordinary use in technical writing. */
const BANS: readonly Ban[] = [
  ban('anew', 'again, restart, recreate', 'it is begun anew'),
  ban('for good(?=\\s*(?:[.,;:)|]|$))', 'permanently', 'it is lost for good.'),
  ban('(?:stands?|stood|standing) still', 'hang, block', 'the thread stands still'),
  ban('stands? (?:below|under|behind|within|in line)', 'is defined in', 'it stands below x'),
  ban('(?:is|are|was|were|be|been) (?:not )?told (?:of|as)', 'report, notify', 'it is told of'),
  ban('and told(?=\\s*[:.|])', 'with a warning', 'no effect, and told: use labels'),
  ban('tells? (?:why|nothing)|does not tell(?=\\s*[:.;])', 'show, report', 'node ls tells why'),
  ban('(?:has|have|had) heard|(?:is|are|was|were) heard of', 'receive', 'workers have heard'),
  ban('(?:goes|go|went) on (?:as|with)', 'continue, resume', 'it goes on as a cluster'),
  ban('(?:is|are|was|were|be) passed over(?=\\s*[.,;:]| by)', 'skip, ignore', 'is passed over.'),
  ban('mend(?:s|ed|ing)?|put right(?=\\s*(?:[.,;:]|$))', 'fix, repair', 'it was put right'),
  ban(
    '(?:is|are|was|were|be) sealed|seals (?:the|its)|unsealed',
    'encrypt, decrypt',
    'it is sealed',
  ),
  ban(
    '(?:to found|founds|founding) (?:a|an|another|the)(?: new)? cluster',
    'initialize',
    'it founds a cluster',
  ),
  ban('barred', 'revoked, blocked', 'the node is barred'),
  ban('growing pauses', 'exponential backoff', 'with growing pauses'),
  ban('in turns|in its turn', 'round robin', 'each in its turn'),
  ban('at the maximum(?=\\s*(?:[.,;:)|]|$))', 'at most, limit', '5 bytes at the maximum'),
  ban('stock engines?', 'Docker Engine', 'stock engines have their own'),
  ban('control groups?', 'cgroup', 'no control groups'),
  ban('(?:number of|most) processors', 'CPUs', 'a number of processors'),
  ban('rehearsal', 'dry run', 'a rehearsal'),
  ban('not to be had', 'unavailable', 'the port is not to be had'),
  ban('(?:leads|runs|answers) no more', 'no longer', 'this manager leads no more'),
  ban(
    '(?:is|are) no (?:\\w+ )?(?:manager|text|backup of)(?= any more|\\s*[.;:]|$)',
    'is not a',
    'it is no manager',
  ),
  ban('write e\\.g', 'for example', 'write e.g. 10s'),
  ban('the whole house', 'the architecture', 'it shows the whole house'),
];

/** Released values of JSON fields, which scripts may compare and which therefore cannot be reworded. */
const FIXED_VALUES: Readonly<Record<string, readonly string[]>> = {
  'src/main/commands/doctor.ts': ['control groups'],
};

/** A part of a file, and the offset at which it starts. */
type Passage = { readonly text: string; readonly offset: number };

/** String and template literals. Comments, identifiers and regular expressions are not messages. */
function literalsOf(path: string, source: string): Passage[] {
  const { program, errors } = parseSync(path, source);
  assert.deepEqual(errors, [], `cannot parse ${path}`);
  const passages: Passage[] = [];
  new Visitor({
    Literal({ value, start }) {
      if (typeof value === 'string') passages.push({ text: value, offset: start });
    },
    TemplateLiteral({ quasis, start }) {
      passages.push({ text: quasis.map(({ value }) => value.cooked).join('X'), offset: start });
    },
  }).visit(program);
  return passages.filter(({ text }) => FIXED_VALUES[path]?.includes(text) !== true);
}

function findings(path: string, source: string): string[] {
  const passages = path.endsWith('.md') ? [{ text: source, offset: 0 }] : literalsOf(path, source);
  return passages.flatMap(({ text, offset }) =>
    // `matchAll` copies its pattern, which costs more than the search.
    BANS.filter(({ pattern }) => text.search(pattern) !== -1).flatMap(({ pattern, instead }) =>
      [...text.matchAll(pattern)].map(({ 0: words, index }) => {
        const line = (source.slice(0, offset) + text.slice(0, index)).split('\n').length;
        return `${path}:${line}: "${words}" (use: ${instead})`;
      }),
    ),
  );
}

const check = (paths: readonly string[]): string[] =>
  paths.flatMap((path) => findings(path, readFileSync(path, 'utf8')));

test('each banned phrase is found in a message and in a page', () => {
  for (const { example } of BANS) {
    assert.equal(findings('a.ts', `fail(${JSON.stringify(example)});`).length, 1, example);
    assert.equal(findings('a.md', example).length, 1, example);
  }
  assert.deepEqual(findings('a.ts', '\nfail(`${path} is begun anew`);'), [
    'a.ts:2: "anew" (use: again, restart, recreate)',
  ]);
  assert.deepEqual(findings('a.md', '# Title\n\nThe thread stands\nstill.'), [
    'a.md:3: "stands\nstill" (use: hang, block)',
  ]);
});

test('comments, identifiers and ordinary English are accepted', () => {
  assert.deepEqual(findings('a.ts', "// it's begun anew\nconst anew = /'anew'/;"), []);
  for (const sentence of [
    'Use SSDs for good performance.',
    'DNS stands for Domain Name System, and a mock stands in for the registry.',
    'The exit code tells you why the task failed.',
    'Secrets are passed over TLS, which in turn needs a certificate.',
    'We recommend a new directory; amend the file.',
    'The doctor found a cluster that runs at the maximum size.',
    'There is no manager at that address.',
    'The flag is put right after the command, and the key can go on any line.',
  ]) {
    assert.deepEqual(findings('a.md', sentence), []);
  }
});

test('messages use the usual terms', () => {
  const paths = globSync('src/**/*.ts').filter(
    (path) => !/\.test\.ts$|-contract\.ts$|\/testing\/|\/wire\/gen\//.test(path),
  );
  assert.ok(paths.includes('src/main/runtime/node/node.ts'));
  assert.deepEqual(check(paths), []);
});

test('the manual uses the usual terms', () => {
  const paths = globSync(['*.md', 'docs/**/*.md']);
  assert.ok(paths.includes('README.md') && paths.includes('docs/install.md'));
  assert.deepEqual(check(paths), []);
});

test('the SPEC files use the usual terms', () => {
  const paths = globSync('src/**/SPEC.md');
  assert.ok(paths.includes('src/main/orchestration/leader/SPEC.md'));
  assert.deepEqual(check(paths), []);
});
