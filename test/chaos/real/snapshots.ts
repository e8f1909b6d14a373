/** The operations that return a set of hosts to their snapshots. The operator then does only what the messages say. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finished } from '../../support/run.ts';
import { until } from '../../support/until.ts';
import { copyDisks } from './disk-copies.ts';
import type { Host } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import { type Order, type ProblemList, UNKNOWN_DATA, VOLUME } from './observations.ts';
import { CONVERGE_MS, eventually, remaining } from './remaining.ts';
import { noteStatedTime, PAUSE_MS, timesIn } from './stated-time.ts';
import type { Operation, Scene } from './step.ts';
import {
  type Backup,
  backupsOf,
  copiesOn,
  namesBackup,
  ordersInBackup,
  ordersInCopy,
  ordersInDatabase,
  readStandby,
} from './stored-orders.ts';
import { COPY_EVERY_MS } from './traits.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

/** Copies and backups replace each other quickly, and a scheduled backup is often overdue at the boot. */
const HASTY = ['--copy-every=10s', '--backup-schedule=* * * * *', '--backup-keep=last=1'];
const USUAL = [
  `--copy-every=${COPY_EVERY_MS / 1000}s`,
  '--backup-schedule=0 */12 * * *',
  '--backup-keep=last=3,daily=7,weekly=4,monthly=6',
];
const UNLISTED_MS = 45_000;

type Problem = ProblemList['problems'][number];

type Rewound = Scene & {
  /** The acknowledged orders that the database had before the power cut. */
  readonly earlier: readonly Order[];
  /** The newest backup before the boot. */
  readonly backup: Backup;
  readonly inBackup: readonly string[];
  readonly inStandby: readonly string[];
};

const directoryOf = ({ directory }: Host): string => join(directory, 'snapshot');
const textOf = ({ reason, command = '' }: Problem): string => `${reason} "${command}"`;
const outputOf = ({ stdout, stderr }: Finished): string => `${stdout}${stderr}`;

async function problemsOf({ cluster }: Scene): Promise<readonly Problem[]> {
  const { name } = await cluster.leader();
  const list = (await cluster.problemLists()).find(({ host }) => host === name);
  return list?.problems ?? assert.fail(`${name} lists no problems`);
}

/** Runs a command as it was printed, and answers its question with yes. */
async function obey({ step, cluster }: Scene, command: string): Promise<Finished> {
  const [leader, words] = [await cluster.leader(), command.split(' ').slice(1)];
  const result = await step.attempt(leader, words);
  return result.stderr.includes('Add --yes') ? step.attempt(leader, [...words, '--yes']) : result;
}

async function awaitNextCopy({ cluster }: Scene): Promise<void> {
  const sinceMs = Date.now();
  await eventually('the standby has a new copy', async () =>
    (await cluster.volume()).standbys.some(
      ({ capturedAt }) => hostDate(capturedAt).getTime() > sinceMs,
    ),
  );
}

async function backUp({ step, cluster }: Scene): Promise<string> {
  const args = ['backup', 'create', '--format=json', VOLUME];
  const { id }: { id: string } = JSON.parse(await step.command(await cluster.leader(), ...args));
  return id;
}

/** Takes the snapshots a copy apart, lets copies and a backup follow, and boots the hosts from the snapshots. */
async function rewind(
  scene: Scene,
): Promise<Rewound & { readonly snapshotMs: number | undefined }> {
  const { step, cluster, hosts } = scene;
  let snapshotMs: number | undefined;
  let inSnapshot: string[] | undefined;
  await Promise.all([backUp(scene), cluster.awaitStandbyCopy()]);
  for (const host of hosts) {
    const standby = await readStandby(cluster);
    if (host === standby.host) inSnapshot = standby.items;
    if (host === step.before.database) snapshotMs = Date.now();
    mkdirSync(directoryOf(host));
    await copyDisks(step, host, directoryOf(host));
    cluster.log(`${host.name} has a snapshot`);
    await awaitNextCopy(scene);
  }
  await backUp(scene);
  await awaitNextCopy(scene);
  const inStandby = inSnapshot ?? (await readStandby(cluster)).items;
  const stored = await ordersInDatabase(cluster);
  const earlier = cluster.seen.orders.filter(({ item }) => stored.has(item));

  const outage = step.disturb(hosts, { isSilent: true, reboots: true });
  cluster.log(`the power of ${hosts.map(({ name }) => name).join(', ')} is cut`);
  await Promise.all(hosts.map((host) => host.cutPower()));
  for (const host of hosts)
    await shell(`cd '${directoryOf(host)}'; mv *.ext4 ..; rmdir '${directoryOf(host)}'`);
  // A host that is still on may be expiring a backup.
  const ofBackup = await eventually('the newest backup can be read', async () => {
    const backup = (await backupsOf(cluster)).at(-1) ?? assert.fail('no backup');
    return { backup, inBackup: await ordersInBackup(cluster, backup) };
  });
  await Promise.all(hosts.map((host) => host.powerOn()));
  outage.endMs = Date.now();
  cluster.log(
    `booted; the database had ${stored.size} orders, the standby has ${inStandby.length}, and backup ${ofBackup.backup.id} has ${ofBackup.inBackup.length}`,
  );
  return { ...scene, ...ofBackup, earlier, inStandby, snapshotMs };
}

/** Accepts each refused disk, and fails over if the refusal advises that, until every host takes orders. Returns whether it has failed over. */
async function recover(rewound: Rewound): Promise<boolean> {
  const { step, cluster, backup, inBackup } = rewound;
  let failover: { output: string; assertTime: (stored: Set<string>) => void } | undefined;
  await until('every host takes orders', 2 * CONVERGE_MS, async () => {
    await sleep(2000);
    const refused = (await problemsOf(rewound)).filter(({ code }) => code === 'disk-copy');
    let isAdvised = false;
    for (const { command = '' } of refused) {
      const { code, stderr } = await obey(rewound, command);
      // An accepted disk can change the advice for the others.
      if (code === 0) return false;
      isAdvised ||= stderr.includes('skein volume failover');
    }
    if (isAdvised && failover === undefined) {
      const result = await obey(rewound, `skein volume failover --yes ${VOLUME}`);
      if (result.code === 0)
        failover = { output: outputOf(result), assertTime: noteStatedTime(rewound, result) };
    }
    if (refused.length > 0 || (await cluster.volume()).operation !== undefined) return false;
    // A host serves for a moment before its disk is refused, but it starts no task.
    if ((await cluster.containers('shop_probe')).length < cluster.hosts.length) return false;
    return Promise.all(cluster.hosts.map((host) => cluster.clients.order(host, 'port')));
  });
  if (failover === undefined) return false;
  const { output, assertTime } = failover;
  const stored = await ordersInDatabase(cluster);
  await step.expect("the failover states its copy's time", async () => assertTime(stored));
  await step.expect('the failover names a newer backup', async () => {
    const lost = new Set(inBackup).difference(stored);
    const last = rewound.earlier.findLast(({ item }) => lost.has(item));
    if (last === undefined || namesBackup(output, backup)) return;
    // The first time is the copy's.
    const [, ...others] = timesIn(output);
    assert.ok(
      others.some((timeMs) => timeMs > last.startMs - PAUSE_MS),
      `it has neither the ID nor the time of ${backup.id}`,
    );
  });
  return true;
}

/** Lets both directories of the standby be written again, and `keep` expire a backup that is newer than the boot. */
async function outlast(scene: Scene): Promise<void> {
  await Promise.all([
    awaitNextCopy(scene).then(() => awaitNextCopy(scene)),
    (async () => {
      // Workers serve before they have reconnected to their manager, which a backup needs.
      const first = await eventually('a backup succeeds', () => backUp(scene));
      await backUp(scene);
      await eventually(`backup ${first} has expired`, async () =>
        (await backupsOf(scene.cluster)).every(({ id }) => id !== first),
      );
    })(),
  ]);
}

/** The orders in the copies and backups that a text names. */
async function ordersNamedBy({ cluster }: Scene, text: string): Promise<string[]> {
  const words = new Set(text.match(/[\w.-]*\w/g));
  const found: string[][] = [];
  for (const host of cluster.hosts)
    for (const name of await copiesOn(host))
      if (words.has(name)) found.push(await ordersInCopy(host, name));
  for (const backup of await backupsOf(cluster))
    if (namesBackup(text, backup)) found.push(await ordersInBackup(cluster, backup));
  return found.flat();
}

async function recordKept(rewound: Rewound): Promise<void> {
  const { step, cluster, inStandby, inBackup } = rewound;
  const problems = await problemsOf(rewound);
  for (const problem of problems) cluster.log(`listed: ${problem.code}: ${textOf(problem)}`);
  const named = await ordersNamedBy(rewound, problems.map(textOf).join(' '));
  const stored = await ordersInDatabase(cluster);
  const held = [...new Set([...inStandby, ...inBackup])];
  cluster.seen.rewinds.push({ atMs: Date.now(), held, kept: [...stored, ...named] });
  step.measure(
    `the database lacks ${held.filter((item) => !stored.has(item)).length} of the ${held.length} orders that the standby or a backup had; ` +
      `listed: ${problems.map(({ code }) => code).join(', ') || 'nothing'}`,
  );
}

/** The newest backup now has the snapshot's data. */
async function assertNoSilentRestore(rewound: Rewound): Promise<void> {
  const { cluster, backup, inBackup } = rewound;
  const lacksOrders = async (): Promise<boolean> =>
    !(await ordersInDatabase(cluster)).isSupersetOf(new Set(inBackup));
  for (const name of ['shop', VOLUME]) {
    if (!(await lacksOrders())) return;
    const result = await obey(rewound, `skein backup restore --yes ${name}`);
    if (result.code === 0) {
      noteStatedTime(rewound, result);
      assert.ok(!(await lacksOrders()), `it exited with 0, without the orders of ${backup.id}`);
    } else assert.ok(namesBackup(result.stderr, backup), `it does not name ${backup.id}`);
  }
}

const takes = (command: string): boolean => /^skein \w+ (revert|restore) /.test(command);

/** The first command that takes the problem's own kind of data, and the first that takes none. */
function commandsOf(problem: Problem): { take: string; carryOn: string } {
  const text = textOf(problem);
  const commands = Array.from(text.matchAll(/"(skein [^"]+)"/g), ([, command = '']) => command);
  const own = problem.code === 'unknown-copy' ? 'skein volume revert ' : 'skein backup restore ';
  return {
    take:
      commands.find((each) => each.startsWith(own)) ??
      assert.fail(`no command takes the data: ${text}`),
    carryOn: commands.find((each) => !takes(each)) ?? assert.fail(`no command carries on: ${text}`),
  };
}

async function take(rewound: Rewound, problem: Problem): Promise<void> {
  const { step, cluster, inStandby, inBackup } = rewound;
  const before = await ordersInDatabase(cluster);
  const result = await obey(rewound, commandsOf(problem).take);
  step.require(result, false);
  const assertTime = noteStatedTime(rewound, result);
  const stored = await ordersInDatabase(cluster);
  const held = problem.code === 'unknown-copy' ? inStandby : inBackup;
  assert.deepEqual(
    held.filter((item) => !stored.has(item)),
    [],
    'the database lacks these orders',
  );
  assertTime(stored);
  step.measure(`taking ${problem.code} brought back ${stored.difference(before).size} orders`);
}

/** Takes the data of the problem with the code `taken`, and carries on without that of the others. */
async function decide(rewound: Rewound, taken: string | undefined): Promise<void> {
  const { step } = rewound;
  for (const code of UNKNOWN_DATA.toSorted((a, b) => Number(b === taken) - Number(a === taken))) {
    const listed = async (): Promise<Problem[]> =>
      (await problemsOf(rewound)).filter((each) => each.code === code);
    const problems = await listed();
    for (const problem of problems) {
      if (code === taken && problem === problems[0]) await take(rewound, problem);
      else step.require(await obey(rewound, commandsOf(problem).carryOn), false);
    }
    const left = await remaining(async () => (await listed()).map(textOf), UNLISTED_MS);
    assert.ok(left.length === 0, `${code} is still listed: ${left.join('; ')}`);
  }
}

const returnToSnapshots = (taken?: string): Operation => ({
  changes: ['nodes', 'database'],
  weight: 0,
  faults: [],
  alerts: ['disk-copy', ...UNKNOWN_DATA],
  async run(scene) {
    const { step, cluster, peer } = scene;
    await step.command(peer, 'volume', 'update', ...HASTY, VOLUME);
    const rewound = await rewind(scene);
    const { snapshotMs: startMs } = rewound;
    const bootMs = Date.now();
    const hasFailedOver = await recover(rewound);
    if (startMs !== undefined && !hasFailedOver)
      cluster.seen.statedLosses.push({ startMs, endMs: bootMs, isSnapshot: true });
    await outlast(scene);
    await step.command(peer, 'volume', 'update', ...USUAL, VOLUME);
    await recordKept(rewound);
    // The operator has already given up the orders after a failover's time.
    if (!hasFailedOver)
      await step.expect('a restore without --id stops and names the newer backup', () =>
        assertNoSilentRestore(rewound),
      );
    await decide(rewound, taken);
  },
});

export const SNAPSHOTS = {
  'snapshot-take-copy': returnToSnapshots('unknown-copy'),
  'snapshot-take-backup': returnToSnapshots('unknown-backup'),
  'snapshot-carry-on': returnToSnapshots(),
} as const satisfies Record<string, Operation>;
