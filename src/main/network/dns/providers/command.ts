/** A program on the managers. docs/networking/dns-records.md#a-command describes its arguments. */
import { run } from '../../../../shared/host/run.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { StoredDnsProvider } from '../../../../shared/wire/gen/dns.ts';
import { programPath } from './program-path.ts';
import { type DnsRecord, type Provider, recordOf, trialName, tryRecord } from './provider.ts';

const LIMITS = { timeoutMs: 30_000, outputBytesMax: 64 << 10 };
/** The node's other variables may hold its join token or unlock key. */
const INHERITED = /^(?:PATH|HOME|LANG|(?:https?|no)_proxy)$/i;

/** A line that is skipped could hide a record that is not Skein's, so a malformed one is an error. */
export function parseRecords(output: string): DnsRecord[] {
  return output.split('\n').flatMap((line, index) => {
    if (line.trim() === '') return [];
    const [, type, value = ''] = /^([A-Z][A-Z\d]*)\s+(\S.*)$/s.exec(line.trim()) ?? [];
    if (type === undefined)
      throw new Error(`line ${index + 1} of the program's output is not "TYPE VALUE"`);
    return recordOf(type, value) ?? [];
  });
}

export function commandProvider(
  { provider, credential }: StoredDnsProvider,
  signal: AbortSignal,
): Provider {
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => INHERITED.test(name))),
    SKEIN_DNS_ZONE: provider.zone,
    SKEIN_DNS_TTL: String(provider.ttlSeconds),
    SKEIN_DNS_TOKEN: credential,
  };
  const call = (...args: string[]): Promise<string> =>
    run(programPath(provider.program), args, {
      ...LIMITS,
      env,
      cwd: '/',
      signal,
      isUnprotected: true,
    });
  const read = async (name: string): Promise<DnsRecord[]> => parseRecords(await call('get', name));
  const program: Provider = {
    read,
    async check() {
      const name = trialName(provider.zone);
      // A program for a floating IP may ignore its arguments, and move the address at any `set`.
      if ((await read(provider.zone)).length === 0 || (await read(name)).length > 0)
        return `no record was written, because the program returns none for ${provider.zone}, or some for ${name}`;
      return tryRecord(program, name).then(
        () => undefined,
        (error: unknown) => `the program cannot create a TXT record at ${name}: ${whyOf(error)}`,
      );
    },
    change: async ({ name, type, put, keep }) =>
      void (await call('set', name, type, ...keep, ...put)),
  };
  return program;
}
