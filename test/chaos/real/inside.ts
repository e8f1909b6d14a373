/** One run, in the namespaces that `run.ts` has made for it. Everything that it starts ends with it. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Webhook } from '../../support/webhook.ts';
import { INVENTORY, leftovers } from './checks/convergence.ts';
import { unresolved } from './checks/status.ts';
import { Cluster } from './cluster.ts';
import { joinCgroup } from './lab/cgroups.ts';
import { addLatency, createNetwork, GATEWAY, type Host } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import { parseStep } from './plan.ts';
import { remaining } from './remaining.ts';
import type { InsideOptions } from './run.ts';
import { StepRun } from './step.ts';
import { violationsOf } from './checks/verdict.ts';

const RESOLVE_MS = 120_000;

const options: InsideOptions = JSON.parse(process.argv[2] ?? '');
assert.equal(process.ppid, 1, 'cannot run outside a namespace; use npm run chaos -- --real');
joinCgroup(options.cgroup);
// Clients that wait for a CPU would count their own delay as an outage. The hosts do not inherit the priority.
await shell(`chrt --other --reset-on-fork --pid 0 ${process.pid}; renice -n -15 ${process.pid}`);
await createNetwork();
if (options.traits.includes('distant')) addLatency();
const cluster = new Cluster(options, await Webhook.start(GATEWAY));
const { seen } = cluster;

async function runSteps(): Promise<boolean> {
  await cluster.start();
  if (!(await cluster.converges('the shop does not start'))) return false;
  const endMs = Date.now() + (options.minutes ?? Infinity) * 60_000;
  for (const text of options.steps) {
    if (!(await StepRun.run(cluster, parseStep(text)))) return false;
    if (Date.now() >= endMs) break;
  }
  cluster.log('waiting until no problem is listed');
  await remaining(async () => {
    const lists = await cluster.problemLists();
    seen.finalLists.splice(0, Infinity, ...lists);
    return lists.length < cluster.managers.length
      ? ['no list']
      : unresolved(lists, seen.reportedCodes);
  }, RESOLVE_MS);
  assert.equal(seen.finalLists.length, cluster.managers.length, 'every manager lists its problems');
  for (const check of cluster.lastChecks) await check();
  return true;
}

async function leftoversOn(host: Host): Promise<string[]> {
  const found = (await host.containers(true)).map(
    ({ id, service, state }) => `${state} container ${id} of ${service}`,
  );
  for (const [kind, listing] of found.length > 0 ? [] : Object.entries(INVENTORY)) {
    found.push(
      ...leftovers(listing, await host.shell(listing.command)).map((line) => `${kind} ${line}`),
    );
  }
  const proxies = Number(await host.shell('pgrep --count --exact skein-traffic || true'));
  if (proxies > 1) found.push(`${proxies} traffic processes`);
  return found.map((text) => `${host.name}: ${text}`);
}

async function removeStack(): Promise<void> {
  cluster.log('removing the stack');
  const { code, stderr } = await cluster.host('h1').command('stack', 'rm', 'shop');
  assert.equal(code, 0, stderr);
  const wrong = await remaining(async () =>
    (await Promise.all(cluster.hosts.map(leftoversOn))).flat(),
  );
  seen.convergence.push({ atMs: Date.now(), what: 'left over after the stack was removed', wrong });
}

async function saveState(host: Host): Promise<void> {
  const tables = [
    'cluster status',
    'problems',
    'node ls',
    'stack ps --no-trunc shop',
    'volume ls --all',
  ];
  const commands = [
    ...tables.map((words) => `'${host.binary}' ${words}`),
    'docker ps -a',
    'df /var/lib/skein /var/lib/docker',
    'ps -ef',
    'ip addr',
    'ip neigh',
    'bridge fdb',
    'ss -tanp',
    'nft list ruleset',
    "sh -c 'docker ps -aq | xargs -rtn1 docker logs -t --tail=20'",
  ];
  const file = join(options.logs, `${host.name}-state.txt`);
  await host.shell(
    `exec >'${file}' 2>&1; set -x +e; ${commands.map((command) => `timeout 15 ${command}`).join('; ')}; true`,
  );
}

async function recordingErrors<T>(action: () => Promise<T>): Promise<T | undefined> {
  try {
    return await action();
  } catch (error) {
    seen.convergence.push({
      atMs: Date.now(),
      what: 'cannot continue the run',
      wrong: [inspect(error)],
    });
    return undefined;
  }
}

const hasConverged = await recordingErrors(runSteps);
if (cluster.clients.bytes) seen.measurements.push(cluster.clients.bytes.summary);
seen.alerted.push(...cluster.alerts().map(({ name }) => name));
seen.alerts.push(...cluster.pages());
if (violationsOf(seen).length > 0)
  await recordingErrors(() => Promise.all(cluster.hosts.filter(({ isOn }) => isOn).map(saveState)));
if (hasConverged) await recordingErrors(removeStack);
writeFileSync(join(options.logs, 'observations.json'), JSON.stringify(seen));
process.exit();
