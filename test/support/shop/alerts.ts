/** Alerts in the shop: a webhook on the loopback interface of the manager's host. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Host, type Hosts, WAIT_MS } from '../hosts.ts';
import { until } from '../until.ts';
import { changesOf, type JsonMessage } from '../webhook.ts';

/** Checks that a webhook receives one alert and one recovery when `fault` takes the database's node down and back up, and the shop's outage. */
export async function assertNodeAlert(
  hosts: Hosts,
  { name }: Host,
  fault: () => Promise<void>,
): Promise<void> {
  const [program = '', ...args] = hosts.manager.namespace.prefix;
  const script = join(import.meta.dirname, 'webhook-process.ts');
  const webhook = spawn(program, [...args, process.execPath, script], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  using stop = new DisposableStack();
  stop.defer(() => void webhook.stdin.end());
  const lines: string[] = [];
  createInterface({ input: webhook.stdout }).on('line', (line) => lines.push(line));
  const file = join(hosts.directory, 'webhook-url');
  writeFileSync(file, await until('the webhook listens', WAIT_MS, () => lines.shift()));
  await hosts.skein(
    'alert',
    'add',
    'shop',
    `--url-file=${file}`,
    '--after=0s',
    '--only=node-down,outage',
  );

  await fault();

  const messages = (): JsonMessage[] => lines.map((line) => JSON.parse(line));
  const changes = (code: string): string[] =>
    messages()
      .flatMap(changesOf)
      .filter((change) => change.slice(1).startsWith(code));
  await until(
    'the recoveries arrive',
    WAIT_MS,
    () => changes('node-down').length >= 2 && changes('outage').at(-1) === '-outage shop',
  );
  await hosts.skein('alert', 'rm', 'shop');
  assert.deepEqual(changes('node-down'), [`+node-down ${name}`, `-node-down ${name}`]);
  const firing = messages().flatMap((message) => message.firing);
  const keyOfNode = firing.find(({ code }) => code === 'node-down')?.key;
  assert.equal(firing.find(({ code }) => code === 'outage')?.causedBy, keyOfNode);
}
