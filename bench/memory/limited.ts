/**
 * The single file as the only node of a cluster, in a cgroup of 256 MB without swap. It deploys the shop, takes orders,
 * updates it and stores an image. The engine and the containers are outside the cgroup.
 */
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { run } from '../../test/support/run.ts';
import { Shop, whyNoShop } from '../../test/support/shop/shop.ts';
import { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import type { Session } from '../kit/bench.ts';
import { ProcessStat } from '../support/process-stat.ts';
import { MemoryCgroup } from '../../test/support/memory-cgroup.ts';

const LIMIT_BYTES = 256_000_000;
const SAMPLE_MS = 100;

/** Returns a script that runs a copy of the binary in the cgroup. */
function confine(file: string, cgroup: MemoryCgroup, directory: string): string {
  const [copy, script] = [join(directory, 'limited'), join(directory, 'limited.sh')];
  copyFileSync(file, copy);
  // A cached page counts against the cgroup that read it first, so the copy is dropped from the cache.
  run('dd', `of=${copy}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0', 'status=none');
  const enter = `echo $$ >${shellQuote(cgroup.membersFile)}`;
  writeFileSync(script, `#!/bin/sh -e\n${enter}\nexec ${shellQuote(copy)} "$@"\n`, { mode: 0o755 });
  return script;
}

async function useShop(shop: Shop): Promise<void> {
  const { hosts } = shop;
  await shop.open();
  const failures = await shop.customers.failuresDuring(async () => {
    await hosts.skein('service', 'update', '--force', '--timeout=5m', 'shop_web');
    await hosts.skein('image', 'push', '--quiet', 'node:26-alpine');
    await shop.healthy();
  });
  assert.deepEqual(failures, []);
}

export async function measureLimited(
  session: Session,
  file: string,
  directory: string,
): Promise<void> {
  const why = whyNoShop();
  if (why !== undefined) return session.note(`the shop in 256 MB was not measured: ${why}`);
  using undo = new Undo();
  const cgroup = new MemoryCgroup('bench', LIMIT_BYTES, undo);
  let peakBytes = 0;
  using _ = setInterval(() => {
    peakBytes = Math.max(peakBytes, cgroup.anonymousBytes);
  }, SAMPLE_MS);
  const binary = confine(file, cgroup, directory);
  await using shop = await Shop.prepare({ undo, names: ['small'], binary });
  const node = shop.hosts.node(shop.hosts.manager) ?? assert.fail('the node was not started');
  const members = (): string => readFileSync(cgroup.membersFile, 'utf8');
  try {
    assert.ok(members().split('\n').includes(String(node.pid)), 'the node is not in the cgroup');
    await useShop(shop);
    assert.equal(cgroup.kills, 0);
    const side = 'manager in 256 MB';
    const label = { scenario: 'the shop', side, unit: 'MiB', better: 'less' } as const;
    const { total } = new ProcessStat(node.pid).proportionalBytes();
    session.record({ ...label, metric: 'pss' }, [total / 2 ** 20]);
    session.record({ ...label, metric: 'peak private' }, [peakBytes / 2 ** 20]);
    session.note(`the shop took ${shop.customers.acknowledged.length} orders in 256 MB`);
  } finally {
    await node.kill();
    await until('the cgroup is empty', 60_000, () => {
      // Kill what is left, because the traffic process outlives the daemon.
      for (const pid of members().match(/\d+/g) ?? []) process.kill(Number(pid), 'SIGKILL');
      return members() === '';
    });
  }
}
