/** Sends requests from a container on each host, and reports them over a Unix socket, which no fault cuts. */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { connect } from 'node:net';
import {
  type Cut,
  type Order,
  type Path,
  REQUEST_TIMEOUT_MS,
  type Sample,
} from '../observations.ts';
import { requestJson, takeSample } from '../requests.ts';
import { orderThroughPool } from './pool.ts';

const { HOST = '', PERIOD_MS, OUTSIDE = '', POOLED } = process.env;
const reports = connect('/probe/samples.sock');
const addresses = new Map<string, string>();

/** Resolves the name once, so that the figures of virtual IPs do not include those of lookups. */
async function call(service: string): Promise<void> {
  const host = addresses.get(service) ?? (await lookup(service, 4)).address;
  addresses.set(service, host);
  await requestJson({ host, port: 8000 });
}

async function connectOutside(): Promise<void> {
  const { hostname, port } = new URL(OUTSIDE);
  const socket = connect(Number(port), hostname);
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  } finally {
    socket.destroy();
  }
}

function report(result: Cut | Order | Sample): void {
  reports.write(`${JSON.stringify(result)}\n`);
}

function probe(path: Path, send: () => Promise<unknown>): void {
  void takeSample(HOST, path, send).then(report);
}

setInterval(() => {
  probe('vip', () => call('web'));
  probe('single', () => call('single'));
  probe('name', () => lookup('web', 4));
  probe('outbound', connectOutside);
}, Number(PERIOD_MS));
if (POOLED === 'true') void orderThroughPool(HOST, report);
process.on('SIGTERM', () => process.exit());
