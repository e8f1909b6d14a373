/** The table of labels is the only place that spells a key. `UPDATE=1` regenerates the manual's tables from it. */
import assert from 'node:assert/strict';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { CLUSTER } from '../src/shared/model/labels/cluster.ts';
import { HOST } from '../src/shared/model/labels/host.ts';
import type { Label } from '../src/shared/model/labels/label.ts';
import { NODES } from '../src/shared/model/labels/nodes.ts';
import { OTHERS } from '../src/shared/model/labels/others.ts';
import { SECRETS } from '../src/shared/model/labels/secrets.ts';
import { SERVICES } from '../src/shared/model/labels/services.ts';
import { SETTINGS } from '../src/shared/model/labels/settings.ts';
import { LABELS } from '../src/shared/model/labels/table.ts';
import { TASKS } from '../src/shared/model/labels/tasks.ts';
import { VOLUMES } from '../src/shared/model/labels/volumes.ts';

type Sections = Readonly<Record<string, Readonly<Record<string, Label>>>>;
type Columns = Readonly<Record<string, (label: Label) => string>>;

const DECLARED: readonly Label[] = Object.values(LABELS);
const FOR_USERS: Sections = { settings: SETTINGS, host: HOST };
const INTERNAL: Sections = {
  services: SERVICES,
  tasks: TASKS,
  volumes: VOLUMES,
  secrets: SECRETS,
  nodes: NODES,
  cluster: CLUSTER,
  others: OTHERS,
};

const code = (text: string): string => `\`${text}\``;
const nameOf = ({ key, suffix = '' }: Label): string => code(key + suffix);
const carriersOf = ({ on }: Label): string => on.join(', ');

function deployerText({ deployer }: Label): string {
  if (deployer === undefined) return 'No';
  if (deployer === true) return 'Yes';
  if (typeof deployer === 'object')
    return 'max' in deployer ? `Up to ${deployer.max}` : deployer.map(code).join(', ');
  return {
    'own-stack': 'Its own stack',
    checked: '[Within limits](../reference/access-rules.md#what-a-deployer-may-do)',
  }[deployer];
}

function checkPage(path: string, sections: Sections, columns: Columns): void {
  const cells = Object.values(columns);
  const page = readFileSync(path, 'utf8');
  let wanted = page;
  for (const [name, labels] of Object.entries(sections)) {
    const table = [
      `| ${Object.keys(columns).join(' | ')} |`,
      `|${'---|'.repeat(cells.length)}`,
      ...Object.values(labels).map(
        (label) => `| ${cells.map((cell) => cell(label)).join(' | ')} |`,
      ),
    ];
    const begin = `<!-- generated: ${name} -->\n`;
    assert.ok(wanted.includes(begin), `${path} has no section ${name}`);
    const from = wanted.indexOf(begin) + begin.length;
    wanted = `${wanted.slice(0, from)}\n${table.join('\n')}\n\n${wanted.slice(wanted.indexOf('<!-- end -->', from))}`;
  }
  if (process.env['UPDATE'] === '1') writeFileSync(path, wanted);
  else assert.equal(page, wanted, `run this test with UPDATE=1 to update ${path}`);
}

test("the manual's tables of labels are up to date", () => {
  checkPage('docs/reference/labels.md', FOR_USERS, {
    Label: nameOf,
    On: carriersOf,
    Value: ({ key, value }) => value ?? assert.fail(`${key} needs a value for the manual`),
    Effect: ({ meaning }) => meaning,
    'A deployer may set it': deployerText,
  });
});

test('no label is declared twice, or hidden by another of the same name', () => {
  const places = DECLARED.flatMap((label) => label.on.map((on) => `${nameOf(label)} on ${on}`));
  assert.deepEqual(places, [...new Set(places)]);
  const listed = Object.values({ ...FOR_USERS, ...INTERNAL }).flatMap((each) =>
    Object.values(each),
  );
  assert.deepEqual(
    listed.filter((label) => !DECLARED.includes(label)),
    [],
  );
});

/** They spell the kinds of Skein's records, which share the labels' prefix. */
const NAME_RECORD_KINDS = [
  'src/main/cluster/store/record-kind.ts',
  'src/main/orchestration/control/reserved-kinds.ts',
  'src/main/workloads/volumes/backups/cluster-state.ts',
  'src/shared/model/data/volume-index.ts',
];
/** The names of secrets, protobuf's package, files, the search domain, and keys in a browser or a thread. */
const NO_LABEL =
  /^com\.skein\.[\w-]+\/$|^skein\.(?:v1|json|deb|key|internal|token|theme|pause-gate)\b/;

/** In strings and regular expressions. Comments may name labels. */
function spelledKeys(source: string): string[] {
  const text = source.replaceAll(/^\s*(?:\/\*|\*|\/\/).*$/gm, '').replaceAll(/\\+\./g, '.');
  const keys = text.match(/com\.skein\b[\w./-]*|(?<=['"`^ ?)|:]|labels\.)skein\.[\w(][\w.-]*/g);
  return (keys ?? []).filter((key) => !NO_LABEL.test(key));
}

test('no source file outside the table spells the key of a label', () => {
  const paths = globSync('src/**/*.{ts,tsx}').filter(
    (path) => !/\.test\.ts$|\/testing\/|\/wire\/gen\/|\/model\/labels\//.test(path),
  );
  assert.ok(paths.length > 1000, 'the sources were not found');
  assert.deepEqual(
    paths
      .filter((path) => !NAME_RECORD_KINDS.includes(path))
      .flatMap((path) => spelledKeys(readFileSync(path, 'utf8')).map((key) => `${path}: ${key}`)),
    [],
    'declare the label in src/shared/model/labels/, and use LABELS',
  );
});

test('canary: a spelled key is found', () => {
  for (const source of [
    "'com.skein.new'",
    "'skein.new'",
    String.raw`/^com\.skein\.new$/`,
    '`set com.skein.new=1`',
  ])
    assert.equal(spelledKeys(source).length, 1, source);
  assert.deepEqual(spelledKeys("// com.skein.new\n'x-skein.exec', 'com.skein.token/'"), []);
});
