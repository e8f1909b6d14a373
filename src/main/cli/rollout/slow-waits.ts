/** In a log, which has no status line, names each setting that keeps a rollout waiting (RLS141). */
import { awaitedSetting } from '../../../shared/client/rollout/awaited.ts';
import type { RolloutEvent } from '../../../shared/client/rollout/rollout.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';

/** A shorter wait is not worth a change to the file. */
const SLOW_MS = 5000;

type Wait = { readonly setting: string; readonly timer: NodeJS.Timeout };

export class SlowWaits implements Disposable {
  readonly #print: (text: string) => void;
  /** By service name. */
  readonly #waits = new Map<string, Wait>();
  /** Each setting is named once, however many services wait for it. */
  readonly #named = new Set<string>();

  constructor(print: (text: string) => void) {
    this.#print = print;
  }

  take(event: RolloutEvent): void {
    if (event.type === 'task-failed') return;
    const { name } = event.service;
    const progress = event.type === 'progress' ? event.progress : undefined;
    const isCalm = progress?.outcome === 'waiting' && progress.problem === '';
    const text = isCalm ? (progress.awaited ?? '') : '';
    const setting = awaitedSetting(text);
    const before = this.#waits.get(name);
    if (before?.setting === setting) return;
    clearTimeout(before?.timer);
    this.#waits.delete(name);
    if (setting === undefined) return;
    const timer = setTimeout(() => {
      if (this.#named.has(setting)) return;
      this.#named.add(setting);
      this.#print(printedLines([`[${SLOW_MS / 1000}s] Waiting for ${name}: ${text}`]));
    }, SLOW_MS);
    this.#waits.set(name, { setting, timer });
  }

  [Symbol.dispose](): void {
    for (const { timer } of this.#waits.values()) clearTimeout(timer);
  }
}
