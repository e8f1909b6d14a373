/** What a companion runs while its engine is one node of one cluster. */
import { join } from 'node:path';
import manifest from '../../../../../package.json' with { type: 'json' };
import type { CompanionThreadData } from '../../../../shared/lanes/companion.ts';
import { IMAGE_STORE } from '../../../../shared/model/images/stored-images.ts';
import { limitedAccess, nodeAccess } from '../../../workloads/exec/node.ts';
import type { NodeIdentity } from '../../../cluster/ca/security-context.ts';
import { EnginePulls } from '../../../workloads/images/pulled/engine-pulls.ts';
import { engineImagesService } from '../../../workloads/images/pulled/service.ts';
import { realEnv } from '../../../env.ts';
import { type Component, startAll } from '../../../base/kit/components.ts';
import { ManagerLinks } from '../../../cluster/link/manager-links.ts';
import type { Log } from '../../../log.ts';
import { AssignedTasks } from '../../../workloads/telemetry/assigned-tasks.ts';
import { nodeLogServices } from '../../../workloads/telemetry/node-logs.ts';
import { nodeUsageService } from '../../../workloads/telemetry/node-usage.ts';
import { Telemetry } from '../../../workloads/telemetry/thread.ts';
import { transferSocketIn, VolumeWork } from '../../../workloads/volumes/worker/volume-work.ts';
import { hostRoot } from './container.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import { EngineTasks } from './engine-tasks.ts';
import type { EngineInfo } from './engine.ts';
import { CompanionImages } from './images.ts';
import { LeaderStream } from './leader-stream.ts';
import type { CompanionState } from './state.ts';
import { CompanionThread } from './thread.ts';

export type MembershipOptions = CompanionThreadData & {
  readonly logStoreBytes: number;
  /**
   * Removes the companion once `stopped` has resolved. The stream to the leader stays open until the process
   * ends, so the leader sees when it is done. Undefined unless the companion runs in its own container.
   */
  readonly onRemove: ((stopped: Promise<unknown>) => void) | undefined;
  readonly log: Log;
};

export class Membership {
  readonly #components: readonly Component[];
  readonly #thread: CompanionThread;
  readonly #volumes: VolumeWork;
  readonly #links: ManagerLinks;
  readonly #leader: LeaderStream;
  readonly #log: Log;
  #identity: NodeIdentity;
  #managers: EngineInfo['managers'] = [];
  #isDuplicate = false;
  #started: AsyncDisposable | undefined;

  constructor(options: MembershipOptions, state: CompanionState, identity: NodeIdentity) {
    const { engineSocket, listen, logStoreBytes, onRemove, log } = options;
    this.#log = log;
    const { recordsDirectory: directory, key, instance } = state;
    this.#identity = identity;
    const telemetry = new Telemetry({ directory, key, logStoreBytes, engineSocket, log });
    const transferSocket = transferSocketIn(directory);
    const thread = (this.#thread = new CompanionThread(
      { engineSocket, listen, transferSocket },
      () => this.#identity,
      () => this.#leader.reconnect(),
      log,
    ));
    const volumes = (this.#volumes = new VolumeWork({
      imageEndpoint: () => Promise.resolve(IMAGE_STORE.domain),
      engineSocket,
      directory,
      transferSocket,
      markersDir: undefined,
      hostRoot: hostRoot(),
      identity: () => this.#identity,
      meshPort: async () => thread.meshPort,
      log,
    }));
    const assigned = new AssignedTasks(telemetry, { kind: 'docker' });
    const images = { socketPath: engineSocket, directory: join(directory, 'pulled-images'), log };
    const pulls = new EnginePulls(images);
    const tasks = new EngineTasks({ assigned, telemetry, mesh: thread, pulls });
    this.#links = new ManagerLinks({
      services: [
        nodeAccess(limitedAccess(thread.access)),
        ...nodeLogServices(telemetry),
        nodeUsageService(telemetry),
        engineImagesService({ ...images, disks: () => telemetry.disks.read() }),
        ...volumes.services,
      ],
      identity: () => this.#identity,
      // Right after joining, the engine knows a manager only by its address.
      isManager: (id) => this.#managers.some(({ nodeId }) => nodeId === id || nodeId === ''),
      randBelow: realEnv.randBelow,
      log,
    });
    const endpoint = this.#newImageEndpoint(log);
    const hello = { version: manifest.version, instance, removable: onRemove !== undefined };
    this.#leader = new LeaderStream({
      request: () => ({ ...hello, meshPort: thread.meshPort, servesImages: endpoint.isListening }),
      credentials: () => this.#identity.credentials,
      managers: () => this.#managers.map(({ address }) => address),
      onUpdate: (update) => {
        if (update.remove)
          onRemove?.(Promise.all([telemetry.stop(), thread.stop(), volumes.thread.stop()]));
        else tasks.apply(update);
      },
      beside: (channel, signal) => volumes.follow(channel, signal),
      onDuplicate: (isDuplicate) => {
        this.#isDuplicate = isDuplicate;
        this.#relink();
      },
      randBelow: realEnv.randBelow,
      log,
    });
    this.#components = [
      { name: 'telemetry', start: () => telemetry.start(), stop: () => telemetry.stop() },
      { name: 'thread', start: () => thread.start(), stop: () => thread.stop() },
      { name: 'pulls', start: () => pulls.start(), stop: () => pulls.stop() },
      { name: 'volumes', start: () => volumes.thread.start(), stop: () => volumes.thread.stop() },
      endpoint,
      { name: 'links', start: () => this.#relink(), stop: () => this.#links.stop() },
      { name: 'leader', start: () => this.#leader.start(), stop: () => this.#leader.stop() },
    ];
  }

  get identity(): NodeIdentity {
    return this.#identity;
  }

  async start(managers: EngineInfo['managers'], signal: AbortSignal): Promise<void> {
    this.#managers = managers;
    this.#started = await startAll(this.#components, signal, this.#log);
  }

  async stop(): Promise<void> {
    await this.#started?.[Symbol.asyncDispose]();
  }

  /** The same node has another certificate or root CA. */
  renew(identity: NodeIdentity): void {
    this.#identity = identity;
    this.#thread.renew();
    this.#volumes.thread.renew();
    this.#links.reconnect();
    this.#leader.reconnect();
  }

  setManagers(managers: EngineInfo['managers']): void {
    this.#managers = managers;
    this.#relink();
  }

  #newImageEndpoint(log: Log): CompanionImages {
    const dial =
      ({ address }: EngineInfo['managers'][number]) =>
      (): Channel => {
        const identity = this.#identity.credentials;
        return new Channel({ to: 'manager', address, rootPem: identity.rootPem, identity });
      };
    return new CompanionImages({
      listen: IMAGE_STORE.listen,
      managers: () => this.#managers.map(dial),
      onOpened: () => this.#leader.reconnect(),
      log,
    });
  }

  /** A manager calls a node's newest link, so a second companion must not have one. */
  #relink(): void {
    this.#links.setManagers(this.#isDuplicate ? [] : this.#managers.map(({ address }) => address));
  }
}
