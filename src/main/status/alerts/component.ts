/** A manager's alerts component. The rest of this directory is loaded when the cluster uses alerts. */
import { implement } from '../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../cluster/store/controller.ts';
import type { AlertsContext } from './context.ts';
import { alertsController } from './controller.ts';
import type { QuorumSender } from './senders.ts';
import { allAlerts } from '../alert-records/stored.ts';

const handlers = () => import('./service.ts');
const senders = () => import('./senders.ts');

export class Alerts {
  readonly #context: AlertsContext;
  #quorum: Promise<QuorumSender> | undefined;
  #isRunning = false;

  constructor(context: AlertsContext) {
    this.#context = context;
  }

  readonly implementation = implement('Alerts', {
    AddAlert: async (request) => {
      const response = await (await handlers()).add(this.#context, request);
      this.wake();
      return response;
    },
    ReplaceAlert: async (request) => {
      await (await handlers()).add(this.#context, request, { replaces: true });
      return {};
    },
    CompareAlertUrl: async ({ name, url }) => ({
      isSame: (await handlers()).hasUrl(this.#context, name, url),
    }),
    ListAlerts: async () => ({ alerts: this.#context.store.view((await handlers()).list) }),
    TestAlert: async ({ name }, _, { signal }) => {
      const send = (await senders()).webhookOf(this.#context);
      await (await handlers()).test(this.#context, send, name, signal);
      return {};
    },
    MuteAlert: async (request) => ({
      alert: await (await handlers()).mute(this.#context, request),
    }),
    UnmuteAlert: async ({ name }) => {
      await (await handlers()).setMutedUntil(this.#context, name, undefined);
      return {};
    },
    RemoveAlert: async ({ name }) => {
      await (await handlers()).remove(this.#context, name);
      return {};
    },
  });

  start(): void {
    this.#isRunning = true;
    this.wake();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    (await this.#quorum)?.[Symbol.dispose]();
  }

  job(term: JobTerm): Job {
    return alertsController(term, async () => {
      const { LeaderSender, webhookOf } = await senders();
      return () => new LeaderSender(term, this.#context.problems, webhookOf(this.#context));
    });
  }

  /** Starts the quorum alerts, if there are alerts. They have nothing to send until the leader changes. */
  wake(): void {
    const { store, log } = this.#context;
    if (!this.#isRunning || store.view(allAlerts).length === 0) return;
    this.#quorum ??= senders().then((module) => new module.QuorumSender(this.#context));
    this.#quorum
      .then((sender) => this.#isRunning && sender.start())
      .catch((error: unknown) => log.error({ error }, 'cannot start sending alerts'));
  }
}
