/** A manager's DNS component. The handlers, the controller and the providers are loaded on first use. */
import { labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { type Job, type JobTerm, resultOf } from '../../cluster/store/controller.ts';
import { refusal } from '../../cluster/store/refusals.ts';
import type { Change, Store } from '../../cluster/store/transaction.ts';
import type { DnsContext, DnsTerm } from './context.ts';
import type { AddressRecords } from './controller.ts';
import { dnsHosts, dnsProviders, hostStatuses } from './stored.ts';

/** No host has this name. */
const PLAN = '';

const handlers = () => import('./service.ts');

const managesHost = ({ kind, object }: Change): boolean =>
  kind === 'service' &&
  labelledRoutes(object.spec.annotations.labels).some(({ dns }) => dns !== undefined);

export class Dns {
  readonly name = 'DNS API';
  readonly services = [
    implement('Dns', {
      ListProviders: () => ({
        providers: this.#store
          .view((view) => dnsProviders.all(view))
          .map(({ provider }) => provider)
          .toSorted((a, b) => (a.zone < b.zone ? -1 : 1)),
      }),
      ListHosts: () => ({ hosts: this.#store.view(hostStatuses) }),
      CreateProvider: async (request) =>
        (await handlers()).createProvider(this.#leading(), request),
      RemoveProvider: async (request) =>
        (await handlers()).removeProvider(this.#leading(), request),
      ResumeProviders: async () => (await handlers()).resumeProviders(this.#leading()),
      AdoptHost: async ({ host }) => (await handlers()).adoptHost(await this.records(), host),
      RemoveHost: async (request) => (await handlers()).removeHost(await this.records(), request),
      WithdrawNode: async ({ nodeId }) =>
        this.#store.view((view) => dnsHosts.all(view)).length === 0
          ? { hosts: [], cachedMs: 0 }
          : (await this.records()).withdraw(nodeId),
    }),
  ];
  readonly #store: Pick<Store, 'view'>;
  readonly #context: DnsContext;
  #term: DnsTerm | undefined;
  #records: Promise<AddressRecords> | undefined;

  constructor(store: Pick<Store, 'view'>, context: DnsContext) {
    this.#store = store;
    this.#context = context;
  }

  job(term: JobTerm): Job {
    this.#term = { ...this.#context, ...term };
    this.#records = undefined;
    const load = (): Promise<AddressRecords> => this.records();
    return {
      name: 'DNS records',
      ignoresTasks: true,
      // Plans repeat for as long as a route manages a host.
      onChanges: (changes, enqueue) => {
        if (changes.some(managesHost)) enqueue(PLAN);
      },
      *reconcile(key, enqueue) {
        const records = yield* resultOf(load());
        return yield* resultOf(key === PLAN ? records.plan(enqueue) : records.reconcile(key));
      },
    };
  }

  /** The controller of the current term. */
  records(): Promise<AddressRecords> {
    const term = this.#leading();
    return (this.#records ??= import('./controller.ts').then(
      (module) => new module.AddressRecords(term),
    ));
  }

  #leading(): DnsTerm {
    if (this.#term === undefined || this.#term.signal.aborted) throw refusal('LEADERSHIP_LOST');
    return this.#term;
  }
}
