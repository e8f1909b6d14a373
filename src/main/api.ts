/**
 * What programs import as `skein`: a manager's control API, typed.
 *
 * ```ts
 * import { connect } from 'skein';
 *
 * using cluster = connect('/var/run/skein.sock');
 * const { services } = await cluster.control.ListServices({});
 * ```
 */
import { Channel } from './rpc/client.ts';
import type { ServiceClient } from '../shared/rpc/service.ts';

export { Code, RpcError } from '../shared/rpc/errors.ts';

export type Client = Disposable & {
  /** Services, tasks, nodes, networks, secrets and configs, as in SwarmKit's control API. */
  readonly control: ServiceClient<'Control'>;
  readonly logs: ServiceClient<'Logs'>;
  /** The managers: who leads, backups, keys. */
  readonly operations: ServiceClient<'Operations'>;
  /** Named volumes: where their data is, and their modes. */
  readonly volumes: ServiceClient<'Volumes'>;
};

/**
 * A client of the manager whose control socket this is. It connects at the first call, and again after the
 * connection broke. Calls fail with an `RpcError`.
 */
export function connect(socketPath: string): Client {
  const channel = new Channel({ to: 'socket', path: socketPath });
  return {
    control: channel.service('Control'),
    logs: channel.service('Logs'),
    operations: channel.service('Operations'),
    volumes: channel.service('Volumes'),
    [Symbol.dispose]: () => channel.close(),
  };
}
