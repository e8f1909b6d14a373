/** How far a run has come. */
import { relative, resolve } from 'node:path';
import type { TestEvent } from 'node:test/reporters';
import { isSharedScript } from './shared-processes.ts';
import { ROOT } from './stages.ts';

export class Progress {
  #done = 0;
  /** The file that each process runs, by the process's script, oldest first. */
  readonly #running = new Map<string, string>();

  add({ type, data }: TestEvent): void {
    if ((type !== 'test:dequeue' && type !== 'test:complete') || data.nesting > 0) return;
    const [script, path] = [data.file ?? '', resolve(ROOT, data.name)];
    if (path !== script && !isSharedScript(script)) return;
    this.#running.delete(script);
    if (isSharedScript(path)) return;
    if (type === 'test:dequeue') this.#running.set(script, relative(ROOT, path));
    else this.#done += 1;
  }

  /** Names the oldest running file, which is the one to look at if a run hangs. */
  text(total: number): string {
    const [oldest] = this.#running.values();
    const done = `${this.#done} of ${total} files done`;
    return oldest === undefined ? done : `${done}, running ${oldest}`;
  }
}
