/** The Health service: the serving status of a manager's components, by name. */
import { HealthCheckResponseServingStatus as Serving } from '../../../shared/wire/gen/health.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { implement, type Implementation } from './service.ts';

/**
 * `Raft` is served on the remote port, `ControlAPI` on the control socket. `Skein` distinguishes
 * Skein managers from Docker Engines.
 */
export type HealthName = 'Raft' | 'ControlAPI' | 'Skein';

export class Health {
  readonly #serving = new Map<string, boolean>();

  /** The named components start as not serving. The empty name always serves. */
  constructor(names: readonly HealthName[]) {
    for (const name of names) this.#serving.set(name, false);
  }

  set(name: HealthName, serving: boolean): void {
    this.#serving.set(name, serving);
  }

  /** The service, for a listener. */
  get service(): Implementation {
    return implement('Health', { Check: ({ service }) => ({ status: this.#check(service) }) });
  }

  #check(name: string): Serving {
    if (name === '') return Serving.SERVING;
    const serving = this.#serving.get(name);
    if (serving === undefined) throw new RpcError(Code.NOT_FOUND, 'unknown service');
    return serving ? Serving.SERVING : Serving.NOT_SERVING;
  }
}
