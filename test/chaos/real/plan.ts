/**
 * The steps of a run, chosen by a seed or read from text. `deploy@h1+power-cut@leader:3:20` is one step: a
 * deploy on h1, and 3 s into it a power cut of the leader for 20 s.
 */
import assert from 'node:assert/strict';
import { Dice } from '../../compose/dice.ts';
import { APP_RELEASES } from './app-deploys.ts';
import { RESTORE_LAYOUTS, RESTORE_VICTIMS } from './app-restore.ts';
import { DEPLOYS } from './deploys.ts';
import { DISK_FAILOVERS, FAILOVERS } from './failovers.ts';
import { type Fault, FAULTS } from './faults.ts';
import { HOST_NAMES } from './observations.ts';
import { OPERATIONS } from './operations.ts';
import { SNAPSHOTS } from './snapshots.ts';
import type { Operation } from './step.ts';
import type { Trait } from './traits.ts';
import { WRITER_OPERATIONS } from './writers/operations.ts';

/** A role means the host that has it when the step starts. */
const TARGETS: readonly string[] = [...HOST_NAMES, 'leader', 'follower', 'db'];

export type Step = {
  readonly text: string;
  readonly operations: readonly { readonly operation: Operation; readonly target: string }[];
  readonly fault:
    | {
        readonly fault: Fault;
        readonly target: string;
        readonly delayMs: number;
        readonly lastsMs: number;
      }
    | undefined;
};

const operations = new Map<string, Operation>(Object.entries(OPERATIONS));
const faults = new Map<string, Fault>(Object.entries(FAULTS));

/** CI runs this seed's first random step. Choose another seed when a change of the tables changes that step. */
export const SHORT_SEED = 51_385;

/** One fault for each row of the table in docs/reference/availability-rules.md. The faults that move no task come first. */
export const MEASURE: readonly string[] = [
  'populate@follower',
  'restart-node@follower',
  'kill-skein@follower',
  'split-others@leader:0:15',
  'power-cut@follower:0:60',
  'populate@leader',
  'power-cut@leader:0:30',
  'populate@follower',
  'configs@leader+fill-state-disk@follower:0:20',
  'populate@follower',
  'power-cut-others@follower:0:15',
];

/** What docs/data/volume-failover.md#automatic-failover promises. */
export const FAILOVER: readonly string[] = [
  'publish-name@leader',
  ...Object.keys({ ...FAILOVERS, ...DISK_FAILOVERS }).map((name) => `${name}@db`),
  'short-reboot@db',
  'lose-quorum@db',
];

/** @throws Error if the text is not a step */
export function parseStep(text: string): Step {
  const invalid = (cause: string): Error => new Error(`cannot read the step "${text}": ${cause}`);
  let step: Step = { text, operations: [], fault: undefined };
  for (const part of text.split('+')) {
    const [, name = '', target = '', delay = 0, lasts = 0] =
      /^([\w-]+)@([\w.]+)(?::(\d+)(?::(\d+))?)?$/.exec(part) ?? [];
    const isValid = Object.hasOwn(SNAPSHOTS, name)
      ? target.split('.').every((each) => each === 'standby' || TARGETS.includes(each))
      : TARGETS.includes(target);
    if (!isValid)
      throw invalid(
        `expected NAME@HOST[:DELAY[:SECONDS]], where HOST is one of ${TARGETS.join(', ')}`,
      );
    const operation = operations.get(name);
    const fault = faults.get(name);
    if (operation) step = { ...step, operations: [...step.operations, { operation, target }] };
    else if (!fault)
      throw invalid(`${name} is not one of ${[...operations.keys(), ...faults.keys()].join(', ')}`);
    else if (step.fault) throw invalid('it has two faults');
    else
      step = {
        ...step,
        fault: { fault, target, delayMs: Number(delay) * 1000, lastsMs: Number(lasts) * 1000 },
      };
  }
  return step;
}

const hasOperation = (steps: readonly string[], wanted: Operation): boolean =>
  steps.flatMap((text) => parseStep(text).operations).some(({ operation }) => operation === wanted);

export const startsOnLastRelease = (steps: readonly string[]): boolean =>
  hasOperation(steps, OPERATIONS.upgrade);

export const needsFakeClock = (steps: readonly string[]): boolean =>
  hasOperation(steps, OPERATIONS['clock-failover']);

function pickWeighted<T extends { readonly weight?: number }>(
  dice: Dice,
  entries: readonly [string, T][],
): [string, T] {
  return dice.pick(
    entries.flatMap((entry) => Array.from({ length: 2 * (entry[1].weight ?? 1) }, () => entry)),
  );
}

function pickOperations(dice: Dice): [string, Operation][] {
  if (dice.chance(0.25)) return [];
  const first = pickWeighted(dice, [...operations]);
  const unrelated = [...operations].filter(
    ([, { changes }]) => !changes.some((subject) => first[1].changes.includes(subject)),
  );
  return dice.chance(0.35) ? [first, pickWeighted(dice, unrelated)] : [first];
}

function pickStep(dice: Dice, chosen: readonly [string, Operation][]): string {
  const parts = chosen.map(([name]) => `${name}@${dice.pick(TARGETS)}`);
  if (chosen.length === 0 || dice.chance(0.7)) {
    const allowed = [...faults].filter(([name]) =>
      chosen.every(([, operation]) => operation.faults?.some((each) => each === name) ?? true),
    );
    const [name, { isInstant }] = pickWeighted(dice, allowed);
    const delay = chosen.length === 0 ? 0 : dice.between(1, 8);
    // Either it ends about when the leader notices it, or it lasts long enough to need an explanation.
    const lasts = isInstant ? '' : `:${dice.pick([8, 25, 30, 35])}`;
    parts.push(`${name}@${dice.pick([...TARGETS, 'leader'])}:${delay}${lasts}`);
  }
  return parts.join('+');
}

function pickFailover(dice: Dice): string {
  const [name, { faults: allowed = [] }] = dice.pick(Object.entries(FAILOVERS));
  if (allowed.length === 0 || dice.chance(0.5)) return `${name}@db`;
  return `${name}@db+${dice.pick(allowed)}@${dice.pick(HOST_NAMES)}:${dice.between(5, 40)}`;
}

/** Like a roll of dice, except that consecutive seeds take the choices in turn. So ten seeds have each choice several times. */
const inTurn = <T>(seed: number, choices: readonly T[]): T =>
  choices[seed % choices.length] ?? assert.fail('no choice');

const shuffled = (dice: Dice, items: readonly string[]): string[] =>
  items
    .map((item) => ({ item, rank: dice.between(0, 1e6) }))
    .toSorted((a, b) => a.rank - b.rank)
    .map(({ item }) => item);

const volumePoolsOf = (seed: number): Trait[] =>
  inTurn<Trait[]>(seed, [
    [],
    ['btrfs-h1', 'btrfs-h2', 'btrfs-h3'],
    ['btrfs-h1', 'btrfs-h2'],
    ['btrfs-h3'],
    [],
    ['btrfs-h1', 'btrfs-h2', 'btrfs-h3'],
    ['btrfs-h2', 'btrfs-h3'],
  ]);

export function traitsOf(seed: number): Trait[] {
  return [
    ...inTurn<Trait[]>(seed, [['slow-start'], ['long-check'], []]),
    ...inTurn<Trait[]>(seed, [[], ['pooled'], ['pooled'], ['pooled']]),
    ...inTurn<Trait[]>(seed, [['registry'], []]),
    ...inTurn<Trait[]>(Math.floor(seed / 3), [['distant'], []]),
    ...volumePoolsOf(seed),
  ];
}

/** The deploy loses its client, the leader, or both. */
function pickAppDeploy(seed: number, dice: Dice): string {
  const name = `app-${inTurn(seed, APP_RELEASES)}`;
  const delay = dice.between(0, 6);
  const loss = dice.pick([`kill-skein@leader:${delay}`, `power-cut@leader:${delay}:8`]);
  return inTurn(seed, [
    `${name}-killed@follower`,
    `${name}@follower+${loss}`,
    `${name}-killed@follower+${loss}`,
  ]);
}

/** The steps that come first, so that a short run has them too. Each hazard needs the trait of the same turn. */
function openingOf(seed: number, dice: Dice): string[] {
  const hazard = inTurn(seed, [
    'crash-database@db',
    'break-database@db',
    `leak-memory@${dice.pick(TARGETS)}`,
  ]);
  const steps = inTurn(seed, [
    ['protect@leader', 'auto-stall-disk@db'],
    ['protect@leader', 'auto-fail-disk@db'],
    ['stall-disk@db:0:60', 'failover-failed-disk@db'],
    ['protect@leader', pickFailover(dice)],
    ['protect@leader', pickFailover(dice)],
  ]);
  const opening = steps.toSpliced(dice.between(1, 2), 0, hazard);
  const deploy = pickStep(dice, [inTurn(seed, Object.entries(DEPLOYS))]);
  const target = inTurn(seed, TARGETS.slice(1));
  const ofPools = ['fill-pool@db:0:25', `switch-pool@leader+power-cut@db:${dice.between(1, 8)}:8`];
  return [
    // One must alert, and the other must not.
    inTurn(seed, ['power-cut@db:0:100', 'reboot-standby@db']),
    ...opening,
    deploy,
    ...(volumePoolsOf(seed).length > 0 ? ofPools : []),
    inTurn(seed, [
      `late-firewall@${target}`,
      `late-address@${target}:0:8`,
      `late-firewall-all@${target}`,
    ]),
    pickAppDeploy(seed, dice),
    `app-restore-${inTurn(seed, RESTORE_VICTIMS)}-${inTurn(seed, RESTORE_LAYOUTS)}@follower`,
    `traffic-${inTurn(seed, ['kill', 'freeze'])}-daemon@${inTurn(seed, ['db', 'leader', 'follower'])}`,
    `traffic-${inTurn(seed, ['freeze', 'kill'])}-proxy@${target}`,
    ...inTurn(seed, [
      ['traffic-failover@db'],
      ['return-old-server@h1'],
      ['traffic-restore@db'],
      [`copy-beside@${inTurn(seed, ['db', 'leader'])}`],
      [`copy-in-place@${inTurn(seed, ['db', 'follower'])}`],
    ]),
  ];
}

/** The random part of a seed's steps. */
export function randomStepsOf(seed: number, count: number): string[] {
  const dice = new Dice(seed);
  return Array.from({ length: count }, (_, index) =>
    pickStep(
      dice,
      index === 0 && dice.chance(0.2) ? [['upgrade', OPERATIONS.upgrade]] : pickOperations(dice),
    ),
  );
}

/** The first steps of a seed. A larger count only adds steps. Every seventh later step is an automatic failover, or else a failed disk. */
export function planOf(seed: number, count: number): string[] {
  const dice = new Dice(seed + 1e9);
  const steps = randomStepsOf(seed, count);
  const upgrade = steps.splice(0, Number(startsOnLastRelease(steps)));
  const opening = openingOf(seed, dice);
  const pickForced = (): string =>
    opening.includes('protect@leader')
      ? pickFailover(dice)
      : `fail-disk@${dice.pick(TARGETS)}:0:25`;
  const later = steps.flatMap((text, index) => (index % 6 === 5 ? [text, pickForced()] : [text]));
  return [...upgrade, ...opening, ...later].slice(0, count);
}

/** Of a seed's second run. The first two of five seeds need one manager, and the others have either cluster. */
export function snapshotTraitsOf(seed: number): Trait[] {
  const onManager: Trait[] = ['one-manager'];
  const onWorker: Trait[] = ['one-manager', 'db-on-worker'];
  const either = inTurn(seed + Math.floor(seed / 10), [
    [],
    inTurn(Math.floor(seed / 20), [onWorker, onManager]),
  ]);
  const standby = inTurn<Trait[]>(Math.floor(seed / 5), [[], [], ['standby-on-manager']]);
  return inTurn(seed, [onManager, [...onWorker, ...standby], either, either, either]);
}

function fitsOneManager(text: string): boolean {
  const step = parseStep(text);
  return [step.fault?.fault, ...step.operations.map(({ operation }) => operation)].every(
    (part) => part?.needsThreeManagers !== true,
  );
}

/** The steps of a seed's second run: a crash during a backup, which must not look like a snapshot, then snapshots, then random steps. */
export function snapshotPlanOf(seed: number, count: number): string[] {
  const dice = new Dice(seed + 2e9);
  const hosts = inTurn(seed, [['leader'], ['leader'], ['standby'], ['db', 'standby'], HOST_NAMES]);
  const choice = inTurn(seed, ['take-copy', 'carry-on', 'take-backup', 'carry-on']);
  const [victim, delay] = [dice.pick(['leader', 'db']), dice.between(1, 4)];
  const crash = dice.pick([`kill-skein@${victim}:${delay}`, `power-cut@${victim}:${delay}:8`]);
  const hasOneManager = snapshotTraitsOf(seed).includes('one-manager');
  const later = randomStepsOf(seed + 2e9, count).filter(
    (text) => !startsOnLastRelease([text]) && (!hasOneManager || fitsOneManager(text)),
  );
  return [
    `backup@follower+${crash}`,
    `snapshot-${choice}@${shuffled(dice, hosts).join('.')}`,
    ...later,
  ];
}

/** The steps of a seed's third run, in an order of its own. All hit the host that has the writers at first. */
export function writerPlanOf(seed: number): string[] {
  const dice = new Dice(seed + 3e9);
  const host = inTurn(seed, HOST_NAMES);
  const omitted = `writers-${inTurn(seed, ['stop', 'freeze'])}-skein`;
  const names = Object.keys(WRITER_OPERATIONS).filter((name) => name !== omitted);
  return ['two-volumes', 'fail-once', ...shuffled(dice, names)].map((name) => `${name}@${host}`);
}

/** The steps of a fourth run, which one seed in five has. The clock step doubles the leader's delays, so it shares its cluster with no other step. */
export const clockPlanOf = (seed: number): string[] =>
  seed % 5 === 0 ? [`clock-failover@${inTurn(seed / 5, ['follower', 'leader'])}`] : [];
