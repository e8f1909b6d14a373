/** How a starting node becomes a member of a cluster: it loads its identity, joins, or bootstraps a new cluster. */
import { join } from 'node:path';
import { hostPort } from '../../../shared/kit/host-port.ts';
import { Peer } from '../../../shared/wire/gen/types.ts';
import { joinCluster } from '../../cluster/ca/bootstrap.ts';
import { KeyFiles, LockedError } from '../../cluster/ca/key-files.ts';
import {
  ExpiredError,
  type NodeIdentity,
  type SecurityContext,
} from '../../cluster/ca/security-context.ts';
import { askStatus } from '../../cluster/raft/ask-status.ts';
import type { LmdbLog } from '../../cluster/raft/log/lmdb-log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Channel, type ChannelTarget } from '../../cluster/rpc/client.ts';
import { ClockBehindError, waitForClock } from './clock-wait.ts';
import { newJoiningHeaders } from './data-key.ts';
import { ForceRefusedError, forceNewCluster, forgetForce } from './force-new-cluster.ts';
import { loadIdentity } from './identity-files.ts';
import { ManagerFiles, type OpenLog } from './manager-files.ts';
import type { NodeOptions } from './options.ts';
import { writePeers } from './peers-file.ts';

type Wait = (signal: AbortSignal) => Promise<void>;

export class Membership {
  readonly keys: KeyFiles;
  readonly files: ManagerFiles;
  readonly #options: NodeOptions;
  readonly #stopping: AbortSignal;
  #security: SecurityContext | undefined;

  constructor(options: NodeOptions, stopping: AbortSignal) {
    this.#options = options;
    this.#stopping = stopping;
    this.keys = new KeyFiles(join(options.stateDir, 'certificates'));
    this.files = new ManagerFiles(options.stateDir, this.keys);
  }

  /** Undefined until the node has a certificate. */
  get identity(): NodeIdentity | undefined {
    return this.#security?.identity;
  }

  get security(): SecurityContext {
    if (this.#security === undefined) throw new Error('the node has no identity yet');
    return this.#security;
  }

  /** How to reach the manager at this address, with this node's certificate. */
  targetAt(address: string): ChannelTarget {
    const { rootPem, ...identity } = this.security.credentials;
    return { to: 'manager', address, rootPem, identity };
  }

  /** Loads the identity, or joins. With neither, `openLog` bootstraps a cluster. Returns what it found on disk. */
  async establish(untilUnlocked: Wait): Promise<'none' | 'valid' | 'expired'> {
    const { join: named, stateDir, forceNewCluster: forced } = this.#options;
    const expired = await this.#load(untilUnlocked);
    if (forced === true && this.identity?.role !== Role.MANAGER) {
      throw new ForceRefusedError(`${stateDir} contains no manager state`);
    }
    if (this.identity !== undefined) {
      await this.files.settle(this.identity.role);
      return 'valid';
    }
    if (named !== undefined) this.#security = await this.#join(named, expired);
    return expired === undefined ? 'none' : 'expired';
  }

  /** Opens the raft log if this node has the manager role. A node without an identity bootstraps a cluster. */
  async openLog(): Promise<OpenLog | undefined> {
    if (this.identity !== undefined && this.identity.role !== Role.MANAGER) return undefined;
    let opened = await this.files.open();
    if (opened === undefined) {
      const { security, ...bootstrapped } = await this.files.found(this.#options.env);
      this.#security = security;
      opened = bootstrapped;
    }
    await this.#settleForce(opened.log);
    return opened;
  }

  /** Returns the old identity if its certificate has expired and a join token can renew it. */
  async #load(untilUnlocked: Wait): Promise<NodeIdentity | undefined> {
    const { env, log, stateDir, givesUp, join: named } = this.#options;
    try {
      this.#security = await loadIdentity(stateDir, this.keys, env.nowMs());
      return undefined;
    } catch (error) {
      const signal = AbortSignal.any([this.#stopping, ...(givesUp ? [givesUp] : [])]);
      if (error instanceof ExpiredError && named !== undefined && named.token !== '')
        return error.identity;
      if (error instanceof LockedError) await untilUnlocked(signal);
      else if (error instanceof ClockBehindError)
        await waitForClock(error, { nowMs: env.nowMs, log, signal });
      else throw error;
      return await this.#load(untilUnlocked);
    }
  }

  async #join(
    { address, token }: NonNullable<NodeOptions['join']>,
    expired: NodeIdentity | undefined,
  ): Promise<SecurityContext> {
    const { env, log, availability, stateDir } = this.#options;
    const signal = this.#stopping;
    await this.files.removeLeftover();
    const security = await joinCluster({
      store: this.keys,
      address,
      token,
      availability,
      managerHeaders: newJoiningHeaders(),
      returning: expired && { nodeId: expired.nodeId, keyPem: expired.credentials.keyPem },
      env,
      log,
      signal,
    });
    if (expired !== undefined) {
      const { nodeId } = security.identity;
      log.info({ node: nodeId, was: expired.nodeId }, 'renewed the expired node certificate');
    }
    // So that a restart before the first session needs no join address.
    await writePeers(stateDir, [Peer.create({ addr: address })]);
    return security;
  }

  /** Applies `--force-new-cluster`, if given. Closes the log if that is refused. */
  async #settleForce(raftLog: LmdbLog): Promise<void> {
    const { forceNewCluster: forced, manager, log } = this.#options;
    if (forced !== true) {
      await forgetForce(this.keys);
      return;
    }
    const { organization: clusterId, nodeId } = this.security.identity;
    const { host, port } = manager.advertise;
    const signal = this.#stopping;
    const connect = (addr: string): Channel => new Channel(this.targetAt(addr));
    try {
      await forceNewCluster({
        raftLog,
        keys: this.keys,
        nodeId,
        clusterId,
        address: port === 0 ? '' : hostPort(host, port),
        askStatus: (addresses) => askStatus(addresses, connect, { log, signal }),
        log,
      });
    } catch (error) {
      await raftLog[Symbol.asyncDispose]();
      throw error;
    }
  }
}
