/** The only way to a provider: it guards each change (DNS6, DNS7), and keeps the credential out of errors (DNS12). */
import { whyOf } from '../../../shared/kit/why.ts';
import type { StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
import type { DnsTerm } from './context.ts';
import { Cloudflare } from './providers/cloudflare.ts';
import { commandProvider } from './providers/command.ts';
import { type Provider, REQUEST_TIMEOUT_MS } from './providers/provider.ts';
import { Rfc2136 } from './providers/rfc2136.ts';
import { HELD_CAUSE } from './stored.ts';

const ERROR_LENGTH_MAX = 400;

/** It has no cause, because that may contain the credential. */
export class ProviderError extends Error {
  override readonly name = 'ProviderError';

  constructor(error: unknown, { credential }: StoredDnsProvider) {
    const text = credential === '' ? whyOf(error) : whyOf(error).replaceAll(credential, '***');
    super(text.slice(0, ERROR_LENGTH_MAX).replaceAll(/[\s\p{C}]+/gu, ' '));
  }
}

function providerOf(stored: StoredDnsProvider, signal: AbortSignal): Provider {
  const { type } = stored.provider;
  if (type === 'cloudflare') return new Cloudflare(stored, signal);
  if (type === 'rfc2136') return new Rfc2136(stored, signal);
  if (type === 'command') return commandProvider(stored, signal);
  throw new Error(`the leader does not know the provider type ${type}; upgrade it`);
}

export function openZone(
  stored: StoredDnsProvider,
  { signal, confirmTerm }: Pick<DnsTerm, 'signal' | 'confirmTerm'>,
): Provider {
  const call = async <T>(use: (provider: Provider) => Promise<T>): Promise<T> => {
    try {
      return await use(providerOf(stored, signal));
    } catch (error) {
      signal.throwIfAborted();
      throw new ProviderError(error, stored);
    }
  };
  return {
    check: async (hosts) => {
      const warning = await call((provider) => provider.check(hosts));
      return warning && new ProviderError(warning, stored).message;
    },
    checkServed: () => call(async (provider) => provider.checkServed?.()),
    read: (name) => call((provider) => provider.read(name)),
    change: async (change) => {
      if (stored.provider.held) throw new ProviderError(HELD_CAUSE, stored);
      await confirmTerm(AbortSignal.timeout(REQUEST_TIMEOUT_MS));
      signal.throwIfAborted();
      await call((provider) => provider.change(change));
    },
  };
}

/** Runs the operations on each name one after another, because each reads the records and then changes them. */
export class NameLocks {
  readonly #last = new Map<string, Promise<unknown>>();

  async run<T>(name: string, operation: () => Promise<T>): Promise<T> {
    const result = this.#last.get(name)?.then(operation, operation) ?? operation();
    this.#last.set(name, result);
    try {
      return await result;
    } finally {
      if (this.#last.get(name) === result) this.#last.delete(name);
    }
  }
}
