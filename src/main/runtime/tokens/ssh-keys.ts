/**
 * Keeps the keys of tokens in `authorized_keys` on this manager's host, and reports the result (TOK25, TOK26).
 * It does so only where set-up over SSH has left its address in the state directory.
 */
import { stat } from 'node:fs/promises';
import { readText } from '../../../shared/host/files.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { TOKEN_SECRET_PREFIX } from '../../../shared/model/tokens.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ReportSshHostRequest } from '../../../shared/wire/gen/tokens.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Component } from '../../base/kit/components.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import { ask, ASK_TIMEOUT_MS } from '../../status/problems/ask.ts';
import type { ProblemsContext } from '../../status/problems/context.ts';
import { sshAddress } from '../../cluster/ssh/address.ts';
import * as sshd from '../../cluster/ssh/local-sshd.ts';
import { sshHostOf } from '../../cluster/ssh/stored.ts';
import { type TokenKey, withTokenLines } from '../../cluster/ssh/token-lines.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import { validKeys } from './stored.ts';

/** An expiry, set-up's file and an edit of `authorized_keys` cause no commit. */
const CHECK_MS = 5000;
/** After this long, sshd's settings are read again and a failure is retried, although nothing has changed. */
const REPEAT_MS = 60_000;
const ERROR_CHARS_MAX = 300;

type Context = Pick<
  ProblemsContext,
  'store' | 'security' | 'nowMs' | 'log' | 'confirmRead' | 'call'
> & {
  readonly sshAddressFile?: string | undefined;
  readonly controlSocket: string;
};

type Pass = {
  readonly inputs: unknown;
  readonly atMs: number;
  readonly report: ReportSshHostRequest;
};

export class SshKeys implements Component {
  readonly name = 'SSH keys';
  readonly #context: Context;
  readonly #nodeId: string;
  readonly #flag = new WakeFlag();
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #account: sshd.Account | undefined;
  #last: Pass | undefined;
  #loggedError = '';

  constructor(context: Context) {
    this.#context = context;
    this.#nodeId = context.security.identity.nodeId;
  }

  start(): void {
    if (this.#context.sshAddressFile !== undefined) this.#running = this.#run();
  }

  /** A manager that only restarts keeps its lines. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#flag.set();
    await this.#running;
    if (this.#running !== undefined && this.#isDemoted()) await this.#tryReconcile();
  }

  async #run(): Promise<void> {
    const matters = ({ kind, object }: Change): boolean =>
      kind === 'secret'
        ? object.spec.annotations.name.startsWith(TOKEN_SECRET_PREFIX)
        : kind === 'node' && object.id === this.#nodeId;
    const unwatch = this.#context.store.watch(({ changes }) => {
      if (changes.some(matters)) this.#flag.set();
    }, IGNORE_TASKS);
    const timer = setInterval(() => this.#flag.set(), CHECK_MS).unref();
    const never = new AbortController().signal;
    while (!this.#stopping.signal.aborted) {
      await this.#tryReconcile();
      await this.#flag.next(never);
    }
    clearInterval(timer);
    unwatch();
  }

  async #tryReconcile(): Promise<void> {
    try {
      await this.reconcile();
    } catch (error) {
      // There is no leader, or it is a Docker Engine. `skein problems` lists a manager that has never reported.
      this.#context.log.debug({ error }, 'cannot update the SSH keys of tokens; retrying');
    }
  }

  #isDemoted(): boolean {
    const node = this.#context.store.view((view) => view.nodes.get(this.#nodeId));
    return node?.spec.desiredRole === NodeRole.WORKER;
  }

  #wanted(): readonly TokenKey[] {
    const { store, nowMs } = this.#context;
    return this.#isDemoted() ? [] : store.view((view) => validKeys(view, nowMs()));
  }

  async reconcile(): Promise<void> {
    const { sshAddressFile = '', store } = this.#context;
    const address = (await readText(sshAddressFile))?.trim();
    const report =
      address === undefined
        ? ReportSshHostRequest.create({ host: { nodeId: this.#nodeId } })
        : await this.#current(address);
    const stored = store.view((view) => sshHostOf(view, this.#nodeId));
    const isStored = address === undefined ? stored === undefined : deepEqual(stored, report.host);
    if (this.#isDemoted() || (isStored && report.foundKeys.length === 0)) return;
    await ask(this.#context, SERVICES.Tokens.ReportSshHost, report);
  }

  async #current(address: string): Promise<ReportSshHostRequest> {
    const { nowMs, confirmRead } = this.#context;
    const file = this.#account && `${this.#account.home}/.ssh/authorized_keys`;
    // The pass reports why the file cannot be read.
    const found = file === undefined ? undefined : await stat(file).catch(() => undefined);
    const inputs = () => [address, found?.ino, found?.ctimeMs, this.#wanted()];
    const last = this.#last;
    if (
      last !== undefined &&
      deepEqual(last.inputs, inputs()) &&
      Math.abs(nowMs() - last.atMs) < REPEAT_MS
    )
      return last.report;
    // A store that is behind lacks new tokens, whose lines would be removed, and has revoked ones.
    if (!this.#isDemoted())
      await confirmRead(
        AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(ASK_TIMEOUT_MS)]),
      );
    this.#last = { inputs: inputs(), atMs: nowMs(), report: await this.#install(address) };
    return this.#last.report;
  }

  async #install(address: string): Promise<ReportSshHostRequest> {
    const keys = this.#wanted();
    const host = { nodeId: this.#nodeId, address, hostKeys: [] as string[] };
    try {
      const account = await sshd.accountOf(sshAddress(address).user ?? 'root');
      this.#account = account;
      host.hostKeys = await sshd.hostKeys(account);
      if (keys.length > 0) await sshd.requireKeysFile(account);
      const {
        content: _,
        foundKeys,
        ...states
      } = await sshd.updateKeysFile(account, (content) =>
        withTokenLines(content, keys, this.#context.controlSocket),
      );
      this.#loggedError = '';
      return ReportSshHostRequest.create({ host: { ...host, ...states }, foundKeys });
    } catch (cause) {
      const error = whyOf(cause).slice(0, ERROR_CHARS_MAX);
      if (error !== this.#loggedError)
        this.#context.log.warn({ error }, 'cannot update the SSH keys of tokens');
      this.#loggedError = error;
      const isNeeded = keys.length > 0;
      return ReportSshHostRequest.create({ host: { ...host, error: isNeeded ? error : '' } });
    }
  }
}
