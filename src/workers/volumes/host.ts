/** Connects the parts of the volumes thread to its lane. */
import { addAbortListener } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyOf } from '../../shared/kit/why.ts';
import { abortedWith, Caller, Responder, threadStopped } from '../../shared/lanes/calls.ts';
import { type IdentityMessage, type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type {
  FromVolumeThread,
  ToVolumeThread,
  VolumeMainCalls,
  VolumeThreadCalls,
  VolumeThreadData,
} from '../../shared/lanes/volume-thread.ts';
import {
  ReportVolumeJobsRequest,
  VolumeJobList,
  type VolumeJobStatus,
} from '../../shared/wire/gen/volume_jobs.ts';
import { engineClient } from '../../shared/host/docker/client.ts';
import { Baselines } from './baselines.ts';
import { Captures } from './capture/captures.ts';
import { DockerVolumes, type VolumeEngine } from './engine.ts';
import { backupJobId } from '../../shared/model/backups/backups.ts';
import { JobWork } from './job-work.ts';
import { Jobs } from './jobs.ts';
import { Leftovers } from './leftovers.ts';
import { Pauses } from './capture/pause.ts';
import { PeerConnection } from './peer-connection.ts';
import { pullImage } from './pull-image.ts';
import type { VolumeLog, VolumeTools } from './tools.ts';
import { TransferServer } from './transfer-server.ts';

const RECOVER_EVERY_MS = 10_000;

export class VolumeHost {
  readonly #calls: Responder<VolumeThreadCalls>;
  readonly #main: Caller<VolumeMainCalls>;
  readonly #tools: VolumeTools;
  readonly #captures: Captures;
  readonly #server: TransferServer;
  readonly #jobs: Jobs;
  readonly #recovering: Promise<void>;
  readonly #closing = new AbortController();
  #identity: IdentityMessage | undefined;

  /** @param ownEngine replaces the Docker Engine's volumes in tests */
  constructor(
    { engineSocket, directory, transferSocket, markersDir, hostRoot, pulledDir }: VolumeThreadData,
    send: (message: FromVolumeThread | LogMessage) => boolean,
    ownEngine?: VolumeEngine,
  ) {
    const log: VolumeLog = (level, text, fields) => send(logMessage(level, text, fields));
    const docker = engineClient({ socketPath: engineSocket });
    const engine = ownEngine ?? new DockerVolumes(docker);
    const leftovers = new Leftovers(directory);
    const pauses = new Pauses(engine, engineSocket, leftovers);
    let jobs: readonly VolumeJobStatus[] = [];
    const onChange = (): void => {
      const report = ReportVolumeJobsRequest.create({ jobs, captures: captures.report });
      send({ t: 'statuses', message: ReportVolumeJobsRequest.encode(report) });
    };
    const captures: Captures = new Captures({
      engine,
      markersDir,
      pauses,
      leftovers,
      log,
      onChange,
    });
    this.#calls = new Responder<VolumeThreadCalls>(
      { send },
      {
        askStandby: (request, { signal }) => this.#askStandby(request, signal),
        backup: async ({ method, payload }, { signal }) =>
          (await this.#backups()).answer(this.#tools, method, payload, signal),
      },
      { failureOf: abortedWith, cancelled: () => new Error('the request was cancelled') },
    );
    this.#main = new Caller({ send }, () => threadStopped('volumes'));
    this.#captures = captures;
    this.#server = new TransferServer(transferSocket);
    this.#tools = {
      capture: (request, signal) => captures.capture(request, signal),
      exec: (place, command, signal) => captures.exec(place, command, signal),
      showProgress: (recordId, progress) => this.#jobs.show(backupJobId(recordId), progress),
      hostPath: (path) => join(hostRoot, path),
      directory,
      log,
    };
    const endpoint = (): Promise<string> => this.#main.call('imageEndpoint', undefined);
    const work = new JobWork({
      engine,
      markersDir,
      captures,
      baselines: new Baselines(),
      server: this.#server,
      identity: () => this.#identity ?? fail('the node has no certificate'),
      restore: async (...order) => (await this.#backups()).restore(this.#tools, ...order),
      pull: (task, signal) =>
        pullImage({ docker, endpoint, hostRoot, pulledDir, log }, task, signal),
    });
    this.#jobs = new Jobs({
      run: (running) => work.run(running),
      onStatuses: (statuses) => {
        jobs = statuses;
        onChange();
      },
      log,
    });
    this.#recovering = this.#keepRecovering(pauses);
  }

  handle(message: ToVolumeThread): void {
    switch (message.t) {
      case 'identity':
        this.#identity = message;
        break;
      case 'jobs':
        this.#jobs.set(VolumeJobList.decode(message.message).jobs);
        break;
      case 'leases':
        this.#serveLeases();
        break;
      case 'reply':
        this.#main.receive(message);
        break;
      case 'call':
        this.#calls.receive(message);
        break;
    }
  }

  /** Resolves when no program runs and no container is paused. */
  async close(): Promise<void> {
    const reason = new Error('the node is stopping');
    this.#closing.abort(reason);
    await Promise.all([this.#calls.abortAll(reason), this.#jobs.close(), this.#recovering]);
    this.#server.close();
    await this.#captures.close();
  }

  async #askStandby(
    { recordId, epoch, ...peer }: Parameters<VolumeThreadCalls['askStandby']>[0],
    signal: AbortSignal,
  ): Promise<boolean> {
    using connection = new PeerConnection(
      peer,
      this.#identity ?? fail('the node has no certificate'),
    );
    // A request that waits for the connection does not notice its signal.
    using _ = addAbortListener(signal, () => connection[Symbol.dispose]());
    return (await connection.ask({ op: 'lease', recordId, epoch }, signal)).isGranted === true;
  }

  #serveLeases(): void {
    const refuse = (cause: unknown): boolean => {
      this.#tools.log('warn', 'cannot renew the volume leases of other nodes', {
        error: whyOf(cause),
      });
      return false;
    };
    this.#server
      .serveLeases((caller, { recordId, epoch }) =>
        this.#main.call('grant', { caller, recordId, epoch }).catch(refuse),
      )
      .catch(refuse);
  }

  async #backups() {
    await mkdir(this.#tools.directory, { recursive: true, mode: 0o700 });
    return import('./backup/index.ts');
  }

  /** The engine may be down at first, or when a capture tries to unpause a container. */
  async #keepRecovering(pauses: Pauses): Promise<void> {
    const { signal } = this.#closing;
    for (let isFirst = true, lastError = ''; !signal.aborted;) {
      try {
        await pauses.recover(signal);
        if (isFirst) await this.#captures.recover(signal);
        [isFirst, lastError] = [false, ''];
      } catch (cause) {
        const error = whyOf(cause);
        if (error !== lastError && !signal.aborted) {
          this.#tools.log('warn', 'cannot undo an interrupted capture; retrying', { error });
        }
        lastError = error;
      }
      await sleep(RECOVER_EVERY_MS, undefined, { signal }).catch(() => undefined);
    }
  }
}

function fail(text: string): never {
  throw new Error(text);
}
