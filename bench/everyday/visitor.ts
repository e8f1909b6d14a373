/** Requests the site at a constant rate while a command runs. */
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { SITE } from './project.ts';

const EVERY_MS = 50;
const TIMEOUT_MS = 5000;

/** The body of a 200 response on a new connection. Undefined if the request fails in any way. */
export function visit(address: string): Promise<string | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  return new Promise((resolve) => {
    const failed = (): void => resolve(undefined);
    get({ host: address, headers: { host: SITE }, agent: false, signal }, (response) => {
      text(response).then(
        (body) => resolve(response.statusCode === 200 ? body : undefined),
        failed,
      );
    }).on('error', failed);
  });
}

export type Visited = {
  /** Seconds until the first response with the expected version. Undefined if there was none. */
  readonly servesSeconds: number | undefined;
  /** Seconds until the last response with another version. Undefined if there was none. */
  readonly lastOldSeconds: number | undefined;
  readonly endsSeconds: number;
  readonly failed: number;
  readonly output: string;
};

export async function visitDuring(
  address: string,
  version: string,
  command: () => Promise<string>,
): Promise<Visited> {
  const startMs = performance.now();
  const elapsed = (): number => (performance.now() - startMs) / 1000;
  const visits: Promise<void>[] = [];
  let servesSeconds: number | undefined;
  let lastOldSeconds: number | undefined;
  let failed = 0;
  async function visitOnce(): Promise<void> {
    const body = await visit(address);
    if (body === undefined) failed += 1;
    else if (body === version) servesSeconds ??= elapsed();
    else lastOldSeconds = elapsed();
  }
  const timer = setInterval(() => visits.push(visitOnce()), EVERY_MS);
  const output = await command().finally(() => clearInterval(timer));
  const endsSeconds = elapsed();
  await Promise.all([...visits, visitOnce()]);
  return { servesSeconds, lastOldSeconds, endsSeconds, failed, output };
}
