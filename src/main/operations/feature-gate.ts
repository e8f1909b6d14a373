/**
 * Refuses control requests that need a feature which the leader, or a manager that may lead next, lacks.
 *
 * A follower checks a request before it relays it, because an older leader checks nothing. A leader
 * checks the requests that it handles, because an older follower checks nothing either.
 */
import {
  clusterNeeds,
  type FeatureNeed,
  featureRefusal,
  nodeNeeds,
  serviceNeeds,
} from '../../shared/model/features.ts';
import {
  type CreateServiceRequest,
  type UpdateClusterRequest,
  type UpdateNodeRequest,
  type UpdateServiceRequest,
  UpdateServiceRequestRollback,
} from '../../shared/wire/gen/control.ts';
import type { ManagerFeatures } from '../../shared/wire/gen/operations.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import type { ClusterSpec, NodeSpec, ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { type Codec, WireError } from '../../shared/wire/runtime.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import type { Handlers } from '../rpc/service.ts';

export type FeatureGateOptions = {
  /** The stored specs that an update replaces. They are read only for a request that uses a feature. */
  readonly serviceSpec: (id: string) => Promise<ServiceSpec | undefined>;
  readonly clusterSpec: (id: string) => Promise<ClusterSpec | undefined>;
  readonly nodeSpec: (id: string) => Promise<NodeSpec | undefined>;
  readonly managers: () => Promise<readonly ManagerFeatures[]>;
};

/** Throws when the request must not go to the leader with this node id. */
type RelayCheck = (request: Uint8Array, leaderId: string) => Promise<void>;

const { CreateService, UpdateService, UpdateCluster, UpdateNode } = SERVICES.Control;

export class FeatureGate {
  readonly #options: FeatureGateOptions;

  readonly #relayChecks: ReadonlyMap<string, RelayCheck> = new Map([
    this.#relayCheck(CreateService, (request) => this.createService(request)),
    this.#relayCheck(UpdateService, (request) => this.updateService(request)),
    this.#relayCheck(UpdateCluster, (request) => this.updateCluster(request)),
    this.#relayCheck(UpdateNode, (request) => this.updateNode(request)),
  ]);

  constructor(options: FeatureGateOptions) {
    this.#options = options;
  }

  createService({ spec }: CreateServiceRequest): Promise<readonly FeatureNeed[]> {
    return Promise.resolve(spec === undefined ? [] : serviceNeeds(spec));
  }

  /** A rollback needs nothing: it is the way out of a broken release, and its spec was accepted before. */
  async updateService(request: UpdateServiceRequest): Promise<readonly FeatureNeed[]> {
    const { spec, serviceId, rollback } = request;
    if (spec === undefined || rollback === UpdateServiceRequestRollback.PREVIOUS) return [];
    if (serviceNeeds(spec).length === 0) return [];
    return serviceNeeds(spec, await this.#options.serviceSpec(serviceId));
  }

  async updateCluster({ spec, clusterId }: UpdateClusterRequest): Promise<readonly FeatureNeed[]> {
    if (spec === undefined || clusterNeeds(spec).length === 0) return [];
    return clusterNeeds(spec, await this.#options.clusterSpec(clusterId));
  }

  async updateNode({ spec, nodeId }: UpdateNodeRequest): Promise<readonly FeatureNeed[]> {
    if (spec === undefined || nodeNeeds(spec).length === 0) return [];
    return nodeNeeds(spec, await this.#options.nodeSpec(nodeId));
  }

  /**
   * @param leaderId the manager that will receive the request; by default the current leader
   * @throws RpcError FailedPrecondition when a feature is missing, Unavailable when the leader's are unknown
   */
  async require(needs: readonly FeatureNeed[], leaderId?: string): Promise<void> {
    if (needs.length === 0) return;
    const managers = (await this.#options.managers()).map((manager) =>
      leaderId === undefined ? manager : { ...manager, leader: manager.nodeId === leaderId },
    );
    const refusal = featureRefusal(needs, managers);
    if (refusal !== undefined) throw new RpcError(Code.FAILED_PRECONDITION, refusal);
    if (leaderId === undefined) return;
    const error = managers.find(({ leader }) => leader)?.error ?? 'it is no longer a manager';
    if (error === '') return;
    throw new RpcError(Code.UNAVAILABLE, `cannot check the features of the leader: ${error}`);
  }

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
