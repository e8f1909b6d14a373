/** Reads the orders in the database, its copies and its backups with Postgres and restic, not through Skein. */
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { globSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from './cluster.ts';
import type { Host } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import { VOLUME } from './observations.ts';
import { eventually } from './remaining.ts';

const PGDATA = '_data/18/docker';
/** The tests' image is made from this machine's installation. */
const POSTGRES = `/usr/lib/postgresql/$(cat ${PGDATA}/PG_VERSION)/bin/postgres`;

/** `ids` has the backup's ID and that of its restore point. */
export type Backup = { readonly id: string; readonly ids: readonly string[] };

/** @param fill a script that creates the volume's directory `_data` in the working directory */
async function ordersIn(fill: string): Promise<string[]> {
  using scratch = mkdtempDisposableSync('/run/orders-');
  const items = await shell(`cd ${scratch.path}; ${fill} >&2
    rm -f ${PGDATA}/postmaster.pid; chown -R nobody .; chmod 700 ${PGDATA}
    echo "COPY orders TO '$PWD/items'" |
      setpriv --reuid=nobody ${POSTGRES} --single -F -c exit_on_error=on -D ${PGDATA} shop >&2
    cat items`);
  return items.split('\n');
}

/** The standby copies and the data that is set aside on the host, according to Docker. */
export async function copiesOn(host: Host): Promise<string[]> {
  const names = await host.shell('docker volume ls --quiet');
  return names.split('\n').filter((name) => name.startsWith(`${VOLUME}.`));
}

export async function ordersInCopy(host: Host, name: string): Promise<string[]> {
  const path = await host.shell(
    `docker volume inspect -f '{{or .Options.device .Mountpoint}}' ${name}`,
  );
  return ordersIn(`cp -a '${host.root}${path}' _data`);
}

/** Only the copy after the next overwrites this directory. */
export function readStandby(cluster: Cluster): Promise<{ host: Host; items: string[] }> {
  return eventually('the standby copy can be read', async () => {
    const [standby = assert.fail('no standby')] = (await cluster.volume()).standbys;
    const host = cluster.host(standby.place?.hostname);
    return { host, items: await ordersInCopy(host, `${VOLUME}.skein-${standby.directory}`) };
  });
}

export async function ordersInDatabase({ clients }: Cluster): Promise<Set<string>> {
  return new Set((await eventually('the database responds', () => clients.audit())).items);
}

/** As in docs/data/restore.md. */
function restic({ options: { work } }: Cluster): string {
  const [repository = assert.fail('no repository')] = globSync(`${work}/vault/volumes/${VOLUME}-*`);
  const password = createHmac('sha256', readFileSync(join(work, 'passphrase')))
    .update(repository.split(`${VOLUME}-`)[1] ?? '')
    .digest('hex');
  return `RESTIC_PASSWORD=${password} restic --no-lock --no-cache --repo '${repository}'`;
}

/** The oldest first. */
export async function backupsOf(cluster: Cluster): Promise<Backup[]> {
  const snapshots: { short_id: string; time: string; tags?: string[] }[] = JSON.parse(
    await shell(`${restic(cluster)} snapshots --json`),
  );
  return snapshots
    .toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time))
    .map(({ short_id: id, tags = [] }) => ({
      id,
      ids: [id, ...tags.flatMap((tag) => /^pause=(.{8})/.exec(tag)?.[1] ?? [])],
    }));
}

export const ordersInBackup = (cluster: Cluster, { id }: Backup): Promise<string[]> =>
  ordersIn(`${restic(cluster)} restore --quiet --target . ${id}`);

export const namesBackup = (text: string, { ids }: Backup): boolean =>
  ids.some((id) => text.includes(id));
