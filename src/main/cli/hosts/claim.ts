/** One run of `cluster upgrade` or `cluster patch` at a time may change a host (UPG5). */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClientError } from '../../../shared/client/errors.ts';
import { Outage } from '../../../shared/client/outage.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { realEnv } from '../../env.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { userName } from '../../cluster/ssh/user-name.ts';
import { valuesOf } from '../setup/facts.ts';
import { RUN_DIR, SWITCH_UNIT } from './switch-script.ts';

const POLL_MS = 1000;

const LOCK = `mkdir -p -m 700 ${RUN_DIR}; exec 9>${RUN_DIR}/lock; flock 9`;

/** systemctl prints nothing while an upgrade restarts systemd itself. */
const JOB_STATUS = `if [ -d /run/systemd/system ]; then
  case $(systemctl is-active ${SWITCH_UNIT} 2>/dev/null) in inactive|failed|unknown) ;; *) echo busy=yes; exit;; esac
  if [ "$(systemctl is-system-running 2>/dev/null)" = stopping ]; then echo busy=yes; exit; fi
fi
for file in result log; do sed "s/^/$file=/" ${RUN_DIR}/$file 2>/dev/null | tail -n 12; done`;

/** Of a host's last job. Both are empty if it has had none since its boot. */
export type JobResult = { readonly result: string; readonly log: readonly string[] };

export const valueOf = (output: string, key: string): string => valuesOf(output, key)[0] ?? '';

/** Identifies a run of a command, as `ID USER`. */
export const newOwner = (): string => `${randomUUID()} ${userName()}@${hostname()}`;

/** A host runs one job at a time, as a systemd unit that outlasts the SSH connection. */
export class ClaimedHost {
  readonly address: SshAddress;
  readonly #owner: string;

  /** @param owner from `newOwner` */
  constructor(address: SshAddress, owner: string) {
    this.address = address;
    this.#owner = shellQuote(owner);
  }

  protected run(action: string, script: string, input = ''): Promise<string> {
    return runScript(this.address, script, { action, asRoot: true, input });
  }

  /** The start of each script that changes the host. */
  protected get asOwner(): string {
    return `${LOCK}
owner=$(cat ${RUN_DIR}/owner) || { echo 'the host has rebooted; run the command again' >&2; exit 1; }
[ "$owner" = ${this.#owner} ] || { echo "another upgrade, by \${owner#* }, has taken over" >&2; exit 1; }`;
  }

  /** From now on, no earlier run can change this host. */
  async claim(): Promise<void> {
    await this.run('begin the upgrade', `${LOCK}\nprintf %s ${this.#owner} >${RUN_DIR}/owner`);
  }

  /** After a reboot, which ends a claim. A later run that has claimed the host since keeps it. */
  async renewClaim(): Promise<void> {
    const script = `${LOCK}\n[ -e ${RUN_DIR}/owner ] || printf %s ${this.#owner} >${RUN_DIR}/owner`;
    await this.run('continue the upgrade', script);
  }

  async requireClaim(): Promise<void> {
    await this.run('continue the upgrade', this.asOwner);
  }

  /** False after a reboot, until another run claims the host. */
  async isTakenOver(): Promise<boolean> {
    const script = `[ ! -e ${RUN_DIR}/owner ] || [ "$(cat ${RUN_DIR}/owner)" = ${this.#owner} ] || echo other=yes`;
    return valueOf(await this.run('continue the upgrade', script), 'other') !== '';
  }

  /** Undefined while a job runs, or the host shuts down. */
  async jobResult(): Promise<JobResult | undefined> {
    const output = await this.run('follow the upgrade', JOB_STATUS);
    if (valueOf(output, 'busy') !== '') return undefined;
    return { result: valueOf(output, 'result'), log: valuesOf(output, 'log') };
  }

  /** Waits until no job runs, also across a lost connection. */
  async untilIdle(onBusy?: () => void): Promise<JobResult> {
    const outage = new Outage(realEnv.nowMs, {
      givenUp: (why) => `${why}. The host finishes its restart by itself; run the command again`,
    });
    for (let polls = 0; ; polls += 1) {
      try {
        const result = await this.jobResult();
        if (result !== undefined) return result;
        outage.over();
        if (polls === 0) onBusy?.();
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        outage.goesOn(new RpcError(Code.UNAVAILABLE, error.message));
      }
      await sleep(POLL_MS);
    }
  }
}

/** Takes the hosts over from any earlier run, and lets them finish its jobs. */
export async function claimAll(
  hosts: readonly Pick<ClaimedHost, 'claim' | 'untilIdle' | 'requireClaim'>[],
): Promise<void> {
  for (const host of hosts) await host.claim();
  for (const host of hosts) await host.untilIdle();
  for (const host of hosts) await host.requireClaim();
}
