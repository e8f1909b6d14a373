/** This node's tasks as backends for HTTP requests. Only a task's own node has connections to it (EDG9). */
import type { BusyMessage, Target } from '../../../lanes/edge.ts';
import { Suspects } from '../core/choose.ts';
import { Endpoint } from './endpoint.ts';
import { destinationKey, Balancer } from './balancer.ts';

const keyOf = ({ taskId, target, host, port }: Target): string =>
  `${taskId} ${target} ${host} ${port}`;

export class Gateway {
  readonly suspects = new Suspects();
  #endpoints = new Map<string, Endpoint>();
  /** Also the retired ones that still have requests, with their tasks. */
  readonly #taskIds = new Map<Endpoint, string>();
  readonly #finishing = new Map<string, PromiseWithResolvers<void>>();
  #balancers = new Map<string, Balancer>();
  #targets: readonly Target[] = [];
  #withdrawn: ReadonlySet<string> = new Set();

  /** Resolves once the task has no request in progress. */
  async finish(taskId: string): Promise<void> {
    if (!this.#isBusy(taskId)) return;
    await this.#finishing.getOrInsert(taskId, Promise.withResolvers()).promise;
  }

  /** Undefined unless a route names the port and this node has a healthy task of the service. */
  balancer(serviceId: string, port: number): Balancer | undefined {
    return this.#balancers.get(destinationKey(serviceId, port));
  }

  /** The requests in progress at this node's tasks. */
  countRequests(serviceId: string, port: number): number {
    const nowMs = performance.now();
    const tasks = this.balancer(serviceId, port)?.backends ?? [];
    return tasks.reduce((sum, { load }) => sum + load.total(nowMs), 0);
  }

  setBusy({ endpoints }: BusyMessage): void {
    for (const [key, requests] of endpoints)
      this.#endpoints.get(key)?.load.setOthers(requests, performance.now());
  }

  /** These tasks get no requests, although they are among the targets. */
  setWithdrawn(taskIds: ReadonlySet<string>): void {
    this.#withdrawn = taskIds;
    this.setTargets(this.#targets);
  }

  setTargets(all: readonly Target[]): void {
    this.#targets = all;
    const targets = all.filter(({ taskId }) => !this.#withdrawn.has(taskId));
    const before = this.#endpoints;
    const after = (this.#endpoints = new Map<string, Endpoint>());
    const groups = Map.groupBy(targets, (each) => destinationKey(each.serviceId, each.target));
    this.#balancers = new Map();
    for (const [destination, group] of groups) {
      const endpoints = group.map((target) => before.get(keyOf(target)) ?? this.#open(target));
      for (const endpoint of endpoints) after.set(endpoint.key, endpoint);
      this.#balancers.set(destination, new Balancer(endpoints, [], this.suspects));
    }
    for (const [key, endpoint] of before) if (!after.has(key)) endpoint.retire();
  }

  #open(target: Target): Endpoint {
    const endpoint = new Endpoint(keyOf(target), target, () => {
      this.#taskIds.delete(endpoint);
      if (!this.#finishing.has(target.taskId) || this.#isBusy(target.taskId)) return;
      this.#finishing.get(target.taskId)?.resolve();
      this.#finishing.delete(target.taskId);
    });
    this.#taskIds.set(endpoint, target.taskId);
    return endpoint;
  }

  #isBusy(taskId: string): boolean {
    return this.#taskIds.values().some((id) => id === taskId);
  }
}
