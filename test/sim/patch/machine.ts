/** What `cluster patch` reaches over SSH: a server's packages, its jobs, the note and the claim. */
import type { JobResult } from '../../../src/main/cli/hosts/claim.ts';
import { INSTALLED, type PatchHost, REFUSED } from '../../../src/main/cli/hosts/patch/host.ts';
import { progressIn, progressText } from '../../../src/main/cli/hosts/patch/progress.ts';
import type { Host } from '../../../src/main/cli/hosts/patch/run.ts';
import { ClientError } from '../../../src/shared/client/errors.ts';
import type { World } from '../world.ts';
import type { Server } from './server.ts';

const TAKES_MS = { install: 8000, shutdown: 2000, boot: 35_000, poll: 1000 };
const NO_JOB: JobResult = { result: '', log: [] };

/** With `engine`, Docker answers after the reboot, but starts no container. */
export type MachineFault = 'download' | 'install' | 'reboot' | 'boot' | 'engine';

/** Makes a call of the client, and may fail before or after it. */
export type Caller = <T>(name: string, work: () => T | Promise<T>) => Promise<T>;

export class Machine {
  packages: readonly string[];
  hasChangedSinceBoot = false;
  reboots = 0;
  note = '';
  /** These three are in /run. The job is undefined while it runs. */
  owner: string | undefined;
  job: JobResult | undefined = NO_JOB;
  #isRebootPending = false;
  /** Asked at each step that can fail. */
  fails: (fault: MachineFault) => boolean = () => false;
  /** Called when an installation or a reboot is about to begin. */
  onJob: (job: 'install' | 'reboot') => void = () => undefined;
  /** Called when the command is about to write its note. */
  onNote: () => void = () => undefined;
  readonly #world: World;
  readonly #server: Server;

  constructor(world: World, server: Server, isDue: boolean) {
    this.#world = world;
    this.#server = server;
    this.packages = isDue ? ['libc6'] : [];
  }

  #install(): void {
    this.onJob('install');
    this.job = undefined;
    this.#world.after(TAKES_MS.install, () => {
      this.hasChangedSinceBoot = true;
      const isBroken = this.fails('install');
      this.job = isBroken ? { result: '', log: ['E: broken'] } : { result: INSTALLED, log: [] };
      if (!isBroken) this.packages = [];
    });
  }

  #reboot(): void {
    this.onJob('reboot');
    this.job = undefined;
    this.#isRebootPending = true;
    this.#world.after(TAKES_MS.shutdown, () => {
      if (this.fails('reboot')) return void (this.job = { result: REFUSED, log: ['inhibited'] });
      this.reboots += 1;
      this.#server.shutDown();
      this.#world.after(TAKES_MS.boot, () => this.#boot());
    });
  }

  #boot(): void {
    if (this.fails('boot')) return void this.#world.after(TAKES_MS.poll, () => this.#boot());
    this.hasChangedSinceBoot = this.#isRebootPending = false;
    this.owner = undefined;
    this.job = NO_JOB;
    if (this.fails('engine')) this.#server.engine.rejection = 'OCI runtime create failed';
    this.#server.boot();
  }

  hostFor(owner: string, call: Caller): Host & Pick<PatchHost, 'inspect'> {
    const { id } = this.#server;
    const overSsh = <T>(name: string, work: () => T): Promise<T> =>
      call(name, () => {
        if (!this.#server.isUp) throw new ClientError('failed', `cannot connect to ${id}`);
        return work();
      });
    const asOwner = (name: string, work = (): unknown => undefined): Promise<void> =>
      overSsh(name, () => {
        if (this.owner !== owner) throw new ClientError('failed', 'another run has taken over');
        work();
      });
    return {
      inspect: () =>
        overSsh('inspect', () => ({
          packages: this.packages,
          engines: [],
          keptBack: [],
          oldKernels: [],
          hasChangedSinceBoot: this.hasChangedSinceBoot,
          progress: progressIn(this.note, id),
        })),
      claim: () => overSsh('claim', () => void (this.owner = owner)),
      renewClaim: () => overSsh('renewClaim', () => void (this.owner ??= owner)),
      requireClaim: () => asOwner('requireClaim'),
      isTakenOver: () => overSsh('isTakenOver', () => (this.owner ?? owner) !== owner),
      whyNoContainer: () =>
        overSsh('whyNoContainer', () => this.#server.engine.rejection || undefined),
      jobResult: () => overSsh('jobResult', () => this.job),
      untilIdle: async () => {
        while (this.job === undefined) await this.#world.pause(TAKES_MS.poll);
        return this.job;
      },
      download: () =>
        asOwner('download', () => {
          if (this.fails('download')) throw new ClientError('failed', 'cannot download');
        }),
      saveProgress: (progress) =>
        asOwner('saveProgress', () => {
          this.onNote();
          this.note = progressText(id, progress);
        }),
      clearProgress: () => asOwner('clearProgress', () => (this.note = '')),
      beginInstall: () => asOwner('beginInstall', () => this.#install()),
      beginReboot: () => asOwner('beginReboot', () => this.#reboot()),
      whyNotBooted: () =>
        overSsh('whyNotBooted', () => (this.#isRebootPending ? 'it has not rebooted' : undefined)),
    };
  }
}
