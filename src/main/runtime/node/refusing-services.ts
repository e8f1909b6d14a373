/** The services of a control socket without a manager. A missing service would make commands report an older version. */
import type { ServiceName } from '../../../shared/rpc/service.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { Health } from '../../cluster/rpc/health.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';

const isServiceName = (name: string): name is ServiceName => name in SERVICES;

/** Every call goes to `refuse`, except health checks and the given handlers of `Operations`. */
export function refusingServices(refuse: () => never, operations: object): Implementation[] {
  return Object.keys(SERVICES)
    .filter(isServiceName)
    .map((name) => {
      if (name === 'Health') return new Health([]).service;
      const handlers = Object.fromEntries(
        Object.keys(SERVICES[name]).map((call) => [call, refuse]),
      );
      return implement(name, { ...handlers, ...(name === 'Operations' && operations) });
    });
}
