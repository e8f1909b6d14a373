/** A pool of one connection. Like most drivers, it has no timeout or keepalive, and reconnects only after an error. */
import { randomUUID } from 'node:crypto';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { openSession } from '../../../../examples/shop/app/postgres.ts';
import type { Cut, Order } from '../observations.ts';

const RETRY_MS = 500;
const ORDER =
  'INSERT INTO orders VALUES ($1) RETURNING extract(epoch FROM pg_postmaster_start_time())';

export async function orderThroughPool(
  host: string,
  report: (event: Order | Cut) => void,
): Promise<never> {
  for (;;) {
    const socket = connect({ host: 'db', port: 5432, family: 4 });
    let isOpen = false;
    try {
      const query = await openSession(socket);
      isOpen = true;
      for (;;) {
        const [item, startMs] = [`${host}-pooled-${randomUUID()}`, Date.now()];
        const database = Number((await query(ORDER, item))[0]?.[0]);
        report({ item, database, startMs, endMs: Date.now(), pool: host });
        // A client that waits for a reply sends nothing, so TCP cannot notice that its server is gone.
        await query('SELECT pg_sleep(1)');
      }
    } catch (error) {
      process.stderr.write(`${String(error)}\n`);
      if (isOpen) report({ atMs: Date.now(), what: `the pool on ${host}`, isToDatabase: true });
    } finally {
      socket.destroy();
    }
    await sleep(RETRY_MS);
  }
}
