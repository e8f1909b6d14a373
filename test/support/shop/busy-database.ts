/** The shop's Postgres under pgbench, with a second client that remembers each row that was acknowledged. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parse, stringify } from 'yaml';
import type { DockerEngine } from '../dockerd.ts';
import { WAIT_MS } from '../hosts.ts';
import { imagesDirectory } from '../images.ts';
import { until } from '../until.ts';
import { SHOP_DIRECTORY } from './shop.ts';

const IMAGE = 'postgres:18-alpine';
const PASSWORD_FILE = join(SHOP_DIRECTORY, 'db-password.txt');

const INSERT =
  'insert into ledger values (gen_random_uuid()) returning id, floor(extract(epoch from clock_timestamp()) * 1000) \\watch 0.05';

/** Each client connects again whenever it has lost the database. */
const CLIENTS = `
  while :; do pgbench --no-vacuum --client=2 --rate=50 --time=3600 >/dev/null 2>&1; sleep 0.5; done &
  while :; do printf '%s\\n' "$1" | psql -Atq 2>/dev/null; sleep 0.1; done`;

/** pgbench changes three balances and adds to the history in each transaction. */
export const DISTINCT_SUMS = `select count(distinct coalesce(sum, 0)), (select count(*) from pgbench_history) from (
  select sum(abalance) from pgbench_accounts union all select sum(tbalance) from pgbench_tellers union all
  select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) as sums`;

type Row = { readonly id: string; readonly writtenAtMs: number; readonly acknowledgedAtMs: number };

export const loadPostgres = (engine: DockerEngine): Promise<string> =>
  engine.docker('load', `--input=${join(imagesDirectory(), 'postgres.tar')}`);

/** The shop's `db` with its port published. It is on no overlay network, so it can run on both kinds of node. */
export function writeDatabaseFile(directory: string): string {
  const { services } = parse(readFileSync(join(SHOP_DIRECTORY, 'compose.yaml'), 'utf8'));
  const { networks: _, healthcheck, ...db } = services.db;
  const own = { network_mode: 'bridge', ports: ['5432:5432'] };
  const file = join(directory, 'compose.yaml');
  const compose = {
    services: { db: { ...db, healthcheck: { ...healthcheck, interval: '1s' }, ...own } },
    volumes: { pgdata: {} },
    secrets: { db_password: { file: PASSWORD_FILE } },
  };
  writeFileSync(file, stringify(compose));
  return file;
}

export class BusyDatabase implements Disposable {
  readonly #engine: DockerEngine;
  #rows: Row[] = [];
  #clients: ChildProcess | undefined;

  private constructor(engine: DockerEngine) {
    this.#engine = engine;
  }

  /**
   * Creates pgbench's tables, of 15 MiB for each unit of `scale`, and starts the clients. Without a scale, the tables must exist.
   *
   * @param engine runs the clients
   * @param addresses of the hosts that publish the port
   */
  static async start(
    engine: DockerEngine,
    addresses: readonly string[],
    scale?: number,
  ): Promise<BusyDatabase> {
    const password = readFileSync(PASSWORD_FILE, 'utf8').trim();
    const env = [
      `PGHOST=${addresses.join()}`,
      `PGPASSWORD=${password}`,
      'PGUSER=shop',
      'PGCONNECT_TIMEOUT=2',
    ];
    const flags = [
      '--detach',
      '--name=client',
      '--network=host',
      ...env.map((each) => `--env=${each}`),
    ];
    await engine.docker('run', ...flags, '--stop-signal=KILL', IMAGE, 'sleep', '86400');
    const database = new BusyDatabase(engine);
    await database.query('create table if not exists ledger (id uuid)');
    const initialize = ['pgbench', '--initialize', '--init-steps=dtGvp', `--scale=${scale}`];
    if (scale !== undefined) await engine.inside('client', ...initialize);
    await database.query('checkpoint');
    database.#startClients();
    await database.writes();
    return database;
  }

  [Symbol.dispose](): void {
    this.#clients?.kill();
  }

  #startClients(): void {
    const host = `--host=unix://${this.#engine.socketPath}`;
    const args = [host, 'exec', 'client', 'sh', '-c', CLIENTS, 'sh', INSERT];
    const clients = spawn('docker', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#clients = clients;
    createInterface(clients.stdout).on('line', (line) => {
      const [id = '', written] = line.split('|');
      if (written === undefined) return;
      this.#rows.push({ id, writtenAtMs: Number(written), acknowledgedAtMs: Date.now() });
    });
  }

  query(sql: string): Promise<string> {
    return until(`the database answers ${sql.slice(0, 30)}`, WAIT_MS, () =>
      this.#engine.inside('client', 'psql', '-Atqc', sql),
    );
  }

  /** Resolves when ten more rows were written and acknowledged. */
  async writes(): Promise<void> {
    const sinceMs = Date.now();
    await until('the database takes rows', WAIT_MS, () => {
      return (this.#rows.at(-10)?.writtenAtMs ?? 0) > sinceMs;
    });
  }

  /** Why no rows may arrive: the state of the clients, and of their connections. */
  async describeClients(): Promise<string> {
    const sessions = `select application_name, state, wait_event, now() - state_change, left(query, 30)
      from pg_stat_activity where backend_type = 'client backend'`;
    const answers = await Promise.all([
      this.#engine.docker('top', 'client').catch(String),
      this.#engine.inside('client', 'timeout', '20', 'psql', '-Atqc', sessions).catch(String),
    ]);
    const end = this.#clients?.exitCode ?? this.#clients?.signalCode ?? 'running';
    const last = new Date(this.#rows.at(-1)?.writtenAtMs ?? 0).toISOString();
    return [`docker exec: ${end}; last row: ${last}`, ...answers].join('\n');
  }

  /** The longest time without a write. */
  downtimeMs(sinceMs: number): number {
    const times = this.#rows.map(({ writtenAtMs }) => writtenAtMs).filter((atMs) => atMs > sinceMs);
    return Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? sinceMs)));
  }

  /** Asserts that the balances agree, and that no row is lost which was acknowledged before that time. Returns how many later ones are. */
  async check(keptUntilMs = Infinity): Promise<number> {
    await this.writes();
    const acknowledged = [...this.#rows];
    const stored = new Set((await this.query('select id from ledger')).split('\n'));
    const lost = new Set(acknowledged.filter(({ id }) => !stored.has(id)));
    const early = [...lost].filter(({ acknowledgedAtMs }) => acknowledgedAtMs <= keptUntilMs);
    assert.deepEqual(early, [], `of ${acknowledged.length} acknowledged rows, some are lost`);
    assert.match(await this.query(DISTINCT_SUMS), /^1\|[1-9]/, "pgbench's balances agree");
    this.#rows = this.#rows.filter((row) => !lost.has(row));
    return lost.size;
  }
}
