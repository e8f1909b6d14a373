/**
 * A node's four states, and its change of role (NODE9, NODE10).
 *
 *   pending   It has no certificate yet, or a manager's certificate and no running manager. Every node starts here.
 *   locked    Its key is encrypted, and it waits for the unlock key. Then it is pending again.
 *   worker    It has a worker's certificate. A promotion makes it pending.
 *   manager   Its manager runs. A demotion makes it a worker, and a failure of the manager makes it pending.
 *
 * A change of role has three steps:
 *
 *   1. The agent's session reports another role (`receive`), so the node requests a certificate for it.
 *   2. The new certificate wakes `ManagerPart`, which starts the manager, or stops it and wipes its files.
 *   3. `onManager` lets the agent and the sockets switch over. The node's tasks are not affected.
 */
import type { NodeState } from '../../../shared/lanes/http.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { IssuanceStatusState } from '../../../shared/wire/gen/types.ts';
import { Renewer, type RenewerOptions } from '../../cluster/ca/renewer.ts';
import { nodeRoleOf, roleOf } from '../../cluster/ca/security-context.ts';
import type { Components } from '../../base/kit/components.ts';
import type { Manager } from '../manager/manager.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { RoleWatch } from './core/role-watch.ts';
import { type LocalManager, refusingManager } from './http/thread-calls.ts';
import { untilUnlocked } from './locked-socket.ts';
import { headersOnRenewal, type OpenLog } from './manager-files.ts';
import { ManagerPart, type ManagerPartOptions } from './manager-part.ts';
import type { Membership } from './membership.ts';
import type { NodeOptions } from './options.ts';
import { REMOVED } from './removal.ts';
import { taskKeyHeaders } from './task-key.ts';

export type RoleOptions = NodeOptions & {
  readonly membership: Membership;
  /** The node's list, which stops the manager and the certificate renewal. */
  readonly components: Components;
  /** The state may have changed. Follows each of the other events. */
  readonly onState: () => void;
  /** The node has a new certificate or root CA. */
  readonly onCertificate: () => void;
  /** The manager has started or stopped, or `problem` has changed. */
  readonly onManager: () => void;
};

export class RoleMachine {
  readonly #options: RoleOptions;
  readonly #watch = new RoleWatch();
  #isLocked = false;
  #whileLocked: LocalManager | undefined;
  #part: ManagerPart | undefined;
  #renewer: Renewer | undefined;

  constructor(options: RoleOptions) {
    this.#options = options;
  }

  get state(): NodeState['role'] {
    if (this.#isLocked) return 'locked';
    if (this.manager !== undefined) return 'manager';
    return this.#options.membership.identity?.role === Role.WORKER ? 'worker' : 'pending';
  }

  get manager(): Manager | undefined {
    return this.#part?.manager;
  }

  /** Why this node has no manager, unless it is an ordinary worker. */
  get problem(): string | undefined {
    return this.#part?.problem;
  }

  /** What answers the HTTP thread's calls in this state. */
  get localManager(): LocalManager | undefined {
    const { problem } = this;
    return problem === undefined ? (this.manager ?? this.#whileLocked) : refusingManager(problem);
  }

  /** The node is locked until its control socket receives the unlock key. */
  async untilUnlocked(signal: AbortSignal): Promise<void> {
    const { env, log, manager, membership, onLocked, onState } = this.#options;
    this.#isLocked = true;
    onState();
    onLocked?.();
    const path = manager.controlSocket;
    const onListening = (local: LocalManager): void => void (this.#whileLocked = local);
    await untilUnlocked({
      path,
      keys: membership.keys,
      nowMs: env.nowMs,
      log,
      signal,
      onListening,
    });
    this.#whileLocked = undefined;
    this.#isLocked = false;
    onState();
  }

  /** Takes the role of the stored certificate. With an open raft log, that starts the manager. */
  async start(
    opened: OpenLog | undefined,
    options: Omit<ManagerPartOptions, 'security' | 'files' | 'renew' | 'onChange'>,
  ): Promise<void> {
    const { security, files } = this.#options.membership;
    const part = (this.#part = new ManagerPart({
      ...options,
      security,
      files,
      renew: () => this.renew(),
      onChange: () => {
        this.#options.onManager();
        this.#options.onState();
      },
    }));
    await this.#options.components.start({ name: 'manager', stop: () => part.stop() });
    if (opened === undefined) return;
    // A former member may have been demoted, which only its agent can learn, so it rejoins in the background.
    const wasMember = opened.joins && (await files.raftIdsHeld()).size > 0;
    if (wasMember) await opened.log[Symbol.asyncDispose]();
    else if (opened.joins || opened.bootstrapped !== undefined) await part.start(opened);
    else await part.resume(opened);
  }

  async startRenewal(taskKey: Uint8Array, approach: RenewerOptions['approach']): Promise<void> {
    const { env, log } = this.#options;
    const { security } = this.#options.membership;
    const renewer = (this.#renewer = new Renewer({
      security,
      approach,
      headers: ({ role, credentials }, kept) => ({
        ...headersOnRenewal(security.identity.role, role, kept),
        ...taskKeyHeaders(taskKey, credentials.keyPem),
      }),
      env,
      log,
    }));
    const unwatch = security.watch(() => {
      this.#options.onCertificate();
      this.#options.onState();
    });
    await this.#options.components.start({
      name: 'certificate renewal',
      start: () => renewer.start(),
      stop: () => {
        unwatch();
        return renewer.stop();
      },
    });
  }

  /** From now on, the manager starts and stops as the certificate's role changes. */
  supervise(): void {
    this.#part?.supervise();
    this.#options.onState();
  }

  suspendManager(cause: string | undefined): void {
    this.#part?.suspend(cause);
  }

  /** Requests a new certificate if the cluster's record of this node asks for another role or a rotation. */
  receive({ certificate, spec, role }: Node): void {
    this.#part?.receive(roleOf(spec.desiredRole));
    const certified = nodeRoleOf(this.#options.membership.security.identity.role);
    const wanted = this.#watch.receive({ desired: spec.desiredRole, observed: role }, certified);
    if (wanted !== undefined) this.#renewer?.force(roleOf(wanted));
    else if (certificate.status.state === IssuanceStatusState.ROTATE) this.renew();
  }

  renew(): void {
    this.#renewer?.force();
  }

  /** The cluster has removed the node, so its role never changes again and its manager stops (NODE43). */
  async retire(): Promise<void> {
    this.#options.log.warn({}, REMOVED);
    this.#part?.retire();
    await this.#renewer?.stop();
  }
}
