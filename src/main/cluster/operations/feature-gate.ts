/**
 * Refuses control requests that need a feature which the leader, or a manager that may lead next, lacks.
 *
 * A follower checks a request before it relays it, because the leader may be a Docker Engine or lack the feature. A
 * leader checks the requests that it handles, because the same is true of the follower that has relayed them.
 */
import type { FeatureNeed } from '../../../shared/model/features.ts';
import { FeatureCheck } from '../../../shared/rpc/feature-check.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { type Codec, WireError } from '../../../shared/wire/runtime.ts';
import type { Handlers } from '../rpc/service.ts';

/** Throws when the request must not go to the leader with this node id. */
type RelayCheck = (request: Uint8Array, leaderId: string) => Promise<void>;

const { CreateNetwork, CreateService, UpdateService, UpdateCluster, UpdateNode } = SERVICES.Control;

export class FeatureGate extends FeatureCheck {
  readonly #relayChecks: ReadonlyMap<string, RelayCheck> = new Map([
    this.#relayCheck(CreateNetwork, (request) => this.createNetwork(request)),
    this.#relayCheck(CreateService, (request) => this.createService(request)),
    this.#relayCheck(UpdateService, (request) => this.updateService(request)),
    this.#relayCheck(UpdateCluster, (request) => this.updateCluster(request)),
    this.#relayCheck(UpdateNode, (request) => this.updateNode(request)),
  ]);

  /** The check for a method that is about to be relayed; undefined for most methods. */
  readonly relayCheckOf = (path: string): RelayCheck | undefined => this.#relayChecks.get(path);

  /** The leader's handlers, behind the gate. */
  guard(handlers: Handlers<'Control'>): Handlers<'Control'> {
    return {
      ...handlers,
      CreateService: async (request, ...rest) => {
        await this.require(await this.createService(request));
        return await handlers.CreateService(request, ...rest);
      },
      UpdateService: async (request, ...rest) => {
        await this.require(await this.updateService(request));
        return await handlers.UpdateService(request, ...rest);
      },
      UpdateNode: async (request, ...rest) => {
        await this.require(await this.updateNode(request));
        return await handlers.UpdateNode(request, ...rest);
      },
      UpdateCluster: async (request, ...rest) => {
        await this.require(await this.updateCluster(request));
        return await handlers.UpdateCluster(request, ...rest);
      },
    };
  }

  #relayCheck<Request>(
    method: { readonly path: string; readonly request: Codec<Request> },
    needsOf: (request: Request) => Promise<readonly FeatureNeed[]>,
  ): readonly [string, RelayCheck] {
    const check: RelayCheck = async (bytes, leaderId) => {
      try {
        await this.require(await needsOf(method.request.decode(bytes)), leaderId);
      } catch (error) {
        // The leader rejects a malformed request with the usual error.
        if (!(error instanceof WireError)) throw error;
      }
    };
    return [method.path, check];
  }
}
