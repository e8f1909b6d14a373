/** The TXT records of ACME's DNS-01 challenges (DNS10). */
import { whyOf } from '../../../shared/kit/why.ts';
import type { StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
import type { DnsTerm } from './context.ts';
import { propagated } from './propagation.ts';
import { type Provider, valuesOf } from './providers/provider.ts';
import { NameLocks, openZone } from './zone.ts';

type Term = Pick<DnsTerm, 'signal' | 'confirmTerm' | 'log'>;

/** A domain and its wildcard have their challenges at the same name. */
const locks = new NameLocks();

export class ChallengeRecord {
  readonly #stored: StoredDnsProvider;
  readonly #term: Term;
  readonly #zone: Provider;
  readonly #host: string;
  readonly #name: string;

  constructor(stored: StoredDnsProvider, term: Term, host: string) {
    this.#stored = stored;
    this.#term = term;
    this.#zone = openZone(stored, term);
    this.#host = host;
    this.#name = `_acme-challenge.${host.replace(/^\*\./, '')}`;
  }

  /** A wildcard record stops matching a name once a record exists below that name (RFC 4592). */
  async wouldHideHost(): Promise<boolean> {
    if ((await this.#zone.read(this.#host)).length > 0) return false;
    for (let name = this.#host; name.length > this.#stored.provider.zone.length;) {
      name = name.slice(name.indexOf('.') + 1);
      if ((await this.#zone.read(`*.${name}`)).length > 0) return true;
    }
    return false;
  }

  /** Resolves when the authority can see it. */
  async publish(value: string): Promise<void> {
    try {
      await this.#set(value, true);
      await propagated(this.#stored.provider, this.#name, value, this.#term.signal);
    } catch (cause) {
      throw new Error(`cannot publish the TXT record ${this.#name}: ${whyOf(cause)}`, { cause });
    }
  }

  /** A record that stays does no harm, so a failure is only logged. */
  async remove(value: string): Promise<void> {
    const { signal, log } = this.#term;
    await this.#set(value, false).catch((error: unknown) => {
      signal.throwIfAborted();
      log.warn(
        { record: this.#name, reason: whyOf(error) },
        'cannot remove the TXT record of a challenge',
      );
    });
  }

  #set(value: string, isWanted: boolean): Promise<void> {
    const name = this.#name;
    return locks.run(name, async () => {
      const records = await this.#zone.read(name);
      const values = valuesOf(records, 'TXT');
      if (values.includes(value) === isWanted) return;
      if (valuesOf(records, 'CNAME').length > 0)
        throw new Error('the name has a CNAME record; delete that at the provider');
      const [put, remove] = isWanted ? [[value], []] : [[], [value]];
      await this.#zone.change({
        name,
        type: 'TXT',
        put,
        remove,
        keep: values.filter((each) => each !== value),
      });
    });
  }
}
