/** The leader's job and call for restore drills. Their code is loaded when a volume has drills. */
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type { NodeLinks } from '../../../cluster/link/node-links.ts';
import { implement } from '../../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../../cluster/store/controller.ts';
import type { KeyedQueue } from '../../../workloads/volumes/backups/term.ts';
import type { VolumeWork } from '../volume-moves/context.ts';
import { drillsController } from './controller.ts';
import type { DrillScheduler } from './scheduler.ts';
import { drillWaits, type Sleep } from './waits.ts';

export type DrillsContext = VolumeWork & {
  readonly links: NodeLinks;
  readonly queue: () => Promise<KeyedQueue>;
};

export class Drills {
  readonly #context: DrillsContext;
  #load: (() => Promise<DrillScheduler>) | undefined;

  constructor(context: DrillsContext) {
    this.#context = context;
  }

  readonly implementation = implement('Backups', {
    Drill: async (request, _, sink) => {
      if (this.#load === undefined)
        throw new RpcError(Code.UNAVAILABLE, 'this manager is not the leader');
      const scheduler = await this.#load();
      const proof = await scheduler.run(request, {
        signal: sink.signal,
        // A write fails only if the call has ended, which its signal reports.
        onProgress: (text) => void Promise.allSettled([sink.write({ text, proof: undefined })]),
      });
      await sink.write({ text: '', proof });
    },
  });

  jobs(term: JobTerm): readonly Job[] {
    const waits = drillWaits(term.env);
    let scheduler: Promise<DrillScheduler> | undefined;
    const load = () => (scheduler ??= this.#newScheduler({ ...term, sleep: waits.sleep }));
    const drills: Job = {
      ...drillsController(term, load),
      start: () => void (this.#load = load),
      drain: async () => {
        this.#load = undefined;
        await (await scheduler)?.drain();
      },
    };
    return [waits, drills];
  }

  async #newScheduler(term: JobTerm & { readonly sleep: Sleep }): Promise<DrillScheduler> {
    const context = this.#context;
    const [queue, { drillWorld }, module] = await Promise.all([
      context.queue(),
      import('./world.ts'),
      import('./scheduler.ts'),
    ]);
    return new module.DrillScheduler({ ...context, ...term, ...drillWorld(context.links), queue });
  }
}
