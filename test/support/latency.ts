/** A constant delay, and optionally a rate limit, on a link between test hosts. */
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { missingCommands, run, signalIfThere } from './run.ts';
import type { Undo } from './undo.ts';

export type Latency = {
  /** What this link adds. A path between two hosts has the sum of both links. */
  readonly roundTripMs: number;
  /** In each direction. */
  readonly mbitPerSecond?: number;
};

export type Latencies = { readonly client?: Latency; readonly server?: Latency };

/** 20 ms between two servers, and 50 ms between the client and a server. */
export const DISTANT = {
  client: { roundTripMs: 40 },
  server: { roundTripMs: 10 },
} as const satisfies Latencies;

export const whyNoLatency = (): string | undefined =>
  missingCommands('vde_switch', 'wirefilter').length > 0
    ? 'needs vde-switch and vde-wirefilter: run "npm test -- install"'
    : undefined;

/** Returns a new bridge that reaches `bridge` through a delay. The new interfaces' names are `link` and one more letter. */
export function delayedBridge(link: string, bridge: string, latency: Latency, undo: Undo): string {
  const [near, far, joint] = [`${link}n`, `${link}f`, `${link}j`];
  const directory = mkdtempSync('/run/skein-latency-');
  undo.add(`remove the delay of ${link}`, () => {
    for (const file of globSync(join(directory, '*.pid'))) {
      signalIfThere(Number.parseInt(readFileSync(file, 'utf8'), 10), 'SIGKILL');
    }
    rmSync(directory, { recursive: true });
  });
  const settings = [latency.roundTripMs, latency.mbitPerSecond ?? ''].map(String);
  run('sh', join(import.meta.dirname, 'latency.sh'), directory, near, far, ...settings);
  run('ip', 'link', 'add', joint, 'up', 'type', 'bridge');
  undo.add(`remove ${joint}`, () => run('ip', 'link', 'del', joint));
  // Otherwise this machine would answer for its own addresses here, ahead of the delay.
  run('ip', 'link', 'set', joint, 'arp', 'off');
  run('ip', 'link', 'set', near, 'master', joint);
  run('ip', 'link', 'set', far, 'master', bridge);
  return joint;
}
