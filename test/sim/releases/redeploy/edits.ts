/** Generates two versions of a Compose file, in which each edit has a service of its own. */
import { isDeepStrictEqual } from 'node:util';
import type { DesiredCluster } from '../../../../src/shared/stack/cluster-file.ts';
import { readStack } from '../../../../src/shared/stack/in-memory.ts';
import { ConfigError } from '../../../../src/shared/stack/problems.ts';
import type { Dice, Mapping } from '../../../compose/dice.ts';
import { type Card, sectionOf } from './decks.ts';
import { isMapping, type Subject, valueAt, valueOf } from './keys.ts';

export const SIDES = ['a', 'b'] as const;
export type Side = (typeof SIDES)[number];

export const DRAWS_MAX = 30;

export type Edit = {
  readonly card: Card;
  readonly index: number;
  readonly name: string;
  /** Whether the image's tag moves between the deploys. */
  readonly moves: boolean;
  /** Whether the leader cannot resolve that tag in the first deploy. */
  readonly isUnresolved: boolean;
} & Readonly<Record<Side, Mapping>>;

/** Keys that are the same in both versions, and on which the defaults of other keys depend. */
const BACKGROUND = [
  'command',
  'environment',
  'expose',
  'healthcheck',
  'ports',
  'restart',
  'deploy.update_config',
  'x-skein.routes',
].map((key) => `services.${key}`);

/** What a key needs in its service. */
const NEEDS: Readonly<Record<string, Mapping>> = {
  'services.memswap_limit': { mem_limit: '1g' },
  'services.x-skein.max_concurrent': { deploy: { mode: 'replicated-job', replicas: 2 } },
  'services.x-skein.schedule': { deploy: { mode: 'replicated-job' } },
  'services.x-skein.bind_mounts': { volumes: ['/srv/files:/files'] },
};

function merged(base: Mapping, more: Mapping): Mapping {
  const entries = Object.entries(more).map(([key, value]) => {
    const old = base[key];
    const isNested = isMapping(old) && isMapping(value) && !Array.isArray(value);
    return [key, isNested ? merged(old, value) : value];
  });
  return { ...base, ...Object.fromEntries(entries) };
}

/** A file that has only this key. */
function fileWith(key: string, name: string, value: unknown): Mapping {
  if (value === undefined) return {};
  const [section = '', ...rest] = key.split('.');
  const path = section === 'x-skein' ? rest : [name, ...rest];
  return { [section]: path.reduceRight((inner, part) => ({ [part]: inner }), value) };
}

/** The subject's service, with the object that has the keys. */
function baseOf(keys: readonly string[], subject: Subject): Mapping {
  const { dice, name } = subject;
  const [key = ''] = keys;
  const section = sectionOf(key);
  const needs = NEEDS[key];
  const hasVolume =
    ['volumes', 'x-skein'].includes(section) ||
    (!keys.includes('services.volumes') && dice.chance(0.2));
  const service = {
    image: `registry.test/${name}:1`,
    ...(hasVolume && { volumes: [`${name}:/data`] }),
    ...(['networks', 'secrets', 'configs'].includes(section) && { [section]: [name] }),
    ...needs,
  };
  const source = { networks: {}, secrets: { environment: 'B' }, configs: { content: 'text' } };
  const file = {
    services: { [name]: service },
    ...(hasVolume && { volumes: { [name]: {} } }),
    ...Object.fromEntries(
      Object.entries(source).flatMap(([kind, own]) =>
        kind === section ? [[kind, { [name]: own }]] : [],
      ),
    ),
  };
  return BACKGROUND.filter(
    (other) => !keys.includes(other) && needs === undefined && dice.chance(0.15),
  )
    .map((other) => fileWith(other, name, valueOf(other, subject)))
    .reduce(merged, file);
}

/** The services that the subject's keys refer to. */
function neighboursOf(name: string, values: readonly unknown[]): Mapping {
  const all = {
    [`${name}-db`]: { image: `registry.test/${name}-db`, volumes: ['/db'] },
    [`${name}-job`]: { image: `registry.test/${name}-job` },
  };
  const used = Object.entries(all).filter(([key]) => JSON.stringify(values).includes(key));
  return { services: Object.fromEntries(used) };
}

/** The same value, if the key has no other. */
function otherValue(key: string, subject: Subject, value: unknown): unknown {
  for (let draws = 0; draws < DRAWS_MAX; draws += 1) {
    const other = valueOf(key, subject);
    if (!isDeepStrictEqual(other, value)) return other;
  }
  return value;
}

function valuesOf({ action, edge }: Card, key: string, subject: Subject): Record<Side, unknown> {
  const value = edge ?? valueOf(key, subject);
  if (action === 'change') return { a: otherValue(key, subject, value), b: value };
  return action === 'add' ? { a: undefined, b: value } : { a: value, b: undefined };
}

export function editOf(card: Card, dice: Dice, index: number): Edit {
  const name = `s${index}`;
  const subject = { dice, name, index };
  const values = card.keys.map((key) => ({ key, ...valuesOf(card, key, subject) }));
  const base = merged(baseOf(card.keys, subject), neighboursOf(name, values));
  const fileOf = (side: Side): Mapping =>
    values.map((each) => fileWith(each.key, name, each[side])).reduce(merged, base);
  const text = JSON.stringify(SIDES.map(fileOf));
  const needsSecondNode =
    /"mode":"host"|"max_replicas_per_node"/.test(text) &&
    /start-first|"replicas"|"scale"/.test(text);
  if (needsSecondNode) return editOf(card, dice, index);
  const policy = values.find(({ key }) => key === 'services.pull_policy');
  const mayFail = policy?.a !== 'always';
  return {
    card,
    index,
    name,
    a: fileOf('a'),
    b: fileOf('b'),
    // A new image is a second change, so it is rare for other keys.
    moves: policy !== undefined || dice.chance(0.05),
    isUnresolved: mayFail && (card.edge === 'always' || dice.chance(policy ? 0.5 : 0.05)),
  };
}

function isReadable(edits: readonly Edit[]): boolean {
  try {
    for (const side of SIDES) stackOf(edits, side);
    return true;
  } catch (error) {
    if (error instanceof ConfigError) return false;
    throw error;
  }
}

/** Draws the edits again whose keys do not go together. */
export function readable(edits: readonly Edit[], dice: Dice): readonly Edit[] {
  if (isReadable(edits)) return edits;
  return edits.map((first) => {
    let edit = first;
    for (let draws = 0; draws < DRAWS_MAX && !isReadable([edit]); draws += 1)
      edit = editOf(edit.card, dice, edit.index);
    return edit;
  });
}

/** The edit that an object's name or a message mentions. */
export const editIn = (edits: readonly Edit[], text: string): Edit | undefined =>
  edits.find(({ name }) => name === /(?<![a-z\d])s\d+\b/.exec(text)?.[0]);

export const pullPolicyOf = (edit: Edit, side: Side): unknown =>
  valueAt(edit[side], ['services', edit.name, 'pull_policy']);

/** What the generators of `test/compose` refer to. */
const SHARED = {
  networks: { front: {}, back: {}, outside: {} },
  volumes: { data: {}, cache: {}, outside: { external: true } },
  secrets: { key: { file: '1.raw' }, token: { environment: 'TOKEN' }, outside: { file: '2.raw' } },
  configs: { site: { file: '1.raw' }, rules: { content: 'rule' }, outside: { file: '2.raw' } },
};

const FILES = {
  '1.env': 'A=one\nD=1\n',
  '2.env': 'A=two\n',
  '1.raw': 'R="one"\n',
  '2.raw': 'R=$two\n',
  '1.labels': 'team=one\n',
  '2.labels': 'tier=two\n',
  'base.yaml': 'services: { a: { user: a }, b: { environment: [B=b] } }',
};

const stacks: Record<Side, WeakMap<object, DesiredCluster>> = {
  a: new WeakMap(),
  b: new WeakMap(),
};

/** @throws ConfigError if the generated keys do not go together */
export const stackOf = (edits: readonly Edit[], side: Side): DesiredCluster =>
  stacks[side].getOrInsertComputed(edits, () => read(edits, side));

function read(edits: readonly Edit[], side: Side): DesiredCluster {
  const always = { services: { web: { image: 'registry.test/web' } }, ...SHARED };
  const file = edits.map((edit) => edit[side]).reduce(merged, always);
  return readStack({
    name: 'shop',
    directory: '/srv/shop',
    files: { ...FILES, 'compose.yaml': JSON.stringify(file) },
    variables: { A: 'a', B: 'b', TOKEN: 'sesame', HOME: '/home/ana' },
    profiles: ['live'],
  });
}
