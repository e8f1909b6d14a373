/** A CA as a leading manager runs it: calls are answered, and requests signed. */
import { realEnv } from '../../../env.ts';
import { REAL_TURNS } from '../../../base/kit/turns.ts';
import { Certificates } from '../../../orchestration/leader/certificates/certificates.ts';
import { LeaderClock } from '../../../orchestration/leader/clock.ts';
import { LeaderLoop } from '../../../orchestration/leader/loop.ts';
import { silentLog } from '../../../log.ts';
import type { Implementation } from '../../rpc/service.ts';
import type { Store } from '../../store/transaction.ts';
import { TermStore } from '../../store/term-store.ts';
import { CertificateAuthority } from '../service.ts';
import { NO_AUTHORITIES } from './no-authorities.ts';

export class SigningAuthority {
  readonly #authority: CertificateAuthority;
  readonly #store: Store;
  #term: TermStore | undefined;

  constructor(store: Store, clusterId: string) {
    this.#store = store;
    this.#authority = new CertificateAuthority({ store, clusterId, env: realEnv, log: silentLog });
  }

  get services(): readonly Implementation[] {
    return this.#authority.services;
  }

  start(): void {
    this.#authority.start();
    const store = (this.#term = new TermStore(this.#store));
    const clock = new LeaderClock(realEnv.nowMs);
    const leading = { store, env: realEnv, log: silentLog };
    new LeaderLoop({ store, clock, turns: REAL_TURNS, log: silentLog }).start([
      new Certificates(leading, {
        wallMs: realEnv.nowMs,
        shown: () => '',
        authorities: NO_AUTHORITIES,
      }),
    ]);
  }

  stop(): void {
    this.#term?.end();
    this.#authority.stop();
  }
}
