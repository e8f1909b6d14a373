/** Obtains certificates from the cluster's ACME directory, with the cluster's one account. */
import {
  type CertificateOrder,
  type IssuedCertificate,
  StoredAcmeAccount,
  type StoredCertificate,
} from '../../../../shared/wire/gen/certificates.ts';
import { CertificateError, newKey } from '../../../base/x509/certificates.ts';
import { renewalIdOf } from '../../../base/x509/sites.ts';
import type { CertificatesContext } from '../context.ts';
import type { RenewalWindow } from '../core/schedule.ts';
import { readKeyPair } from '../key-pair.ts';
import type { AcmeSettings } from '../settings.ts';
import { acmeAccount } from '../stored.ts';
import { AcmeClient, thumbprintOf } from './client.ts';
import { AcmeError } from './error.ts';
import { completeOrder, OrderFailed } from './order.ts';
import { type Send, transport } from './transport.ts';
import { solverFor } from './solver.ts';

type SaveOrder = (order: CertificateOrder | undefined) => Promise<void>;

/** After any other error the order is kept: it may already have a certificate, which counts against rate limits. */
const endsOrder = (error: unknown): boolean =>
  error instanceof OrderFailed ||
  error instanceof CertificateError ||
  (error instanceof AcmeError &&
    [400, 401, 403, 404, 410].includes(error.status) &&
    !['badNonce', 'orderNotReady'].includes(error.type));

export class AcmeIssuer {
  readonly #context: CertificatesContext;
  readonly #signal: AbortSignal;
  #transport: { readonly caPem: string; readonly send: Send } | undefined;
  /** Clients are opened one at a time, so that concurrent orders create one key and one account. */
  #opening: Promise<unknown> = Promise.resolve();

  constructor(context: CertificatesContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  async obtain(
    stored: StoredCertificate,
    settings: AcmeSettings,
    save: SaveOrder,
  ): Promise<IssuedCertificate> {
    try {
      return await this.#obtain(stored, settings, save);
    } catch (error) {
      if (!(error instanceof AcmeError && error.type === 'accountDoesNotExist')) throw error;
      await this.#editAccount({ url: '' });
      return this.#obtain({ ...stored, order: undefined }, settings, save);
    }
  }

  async renewalWindow(
    { issued }: StoredCertificate,
    settings: AcmeSettings,
  ): Promise<RenewalWindow | undefined> {
    const id = issued && renewalIdOf(issued.chainPem);
    return id === undefined ? undefined : (await this.#client(settings)).renewalWindow(id);
  }

  async #obtain(
    stored: StoredCertificate,
    settings: AcmeSettings,
    save: SaveOrder,
  ): Promise<IssuedCertificate> {
    const { name: host, issued: previous } = stored;
    const { directory } = settings;
    const signal = this.#signal;
    const solver = await solverFor(this.#context, stored, signal);
    const client = await this.#client(settings);
    let order = stored.order?.directory === directory ? stored.order : undefined;
    if (order === undefined) {
      const replaces =
        previous?.directory === directory ? renewalIdOf(previous.chainPem) : undefined;
      order = { url: await client.newOrder(host, replaces), keyPem: await newKey(), directory };
      await save(order);
    }
    try {
      const chain = await completeOrder({ client, host, solver, signal }, order);
      const issued = readKeyPair(chain, order.keyPem);
      if (!issued.names.includes(host))
        throw new OrderFailed(`the authority's certificate is not valid for ${host}`);
      return { ...issued, directory };
    } catch (error) {
      if (endsOrder(error)) await save(undefined);
      throw error;
    }
  }

  #client(settings: AcmeSettings): Promise<AcmeClient> {
    const open = (): Promise<AcmeClient> => this.#open(settings);
    const client = this.#opening.then(open, open);
    this.#opening = client;
    return client;
  }

  async #open({ directory, email, caPem }: AcmeSettings): Promise<AcmeClient> {
    const { store, env } = this.#context;
    let account = store.view((view) => acmeAccount.get(view));
    if (account === undefined || account.keyPem === '') {
      const keyPem = await newKey();
      account = await this.#editAccount({ keyPem, thumbprint: await thumbprintOf(keyPem) });
    }
    if (this.#transport?.caPem !== caPem) {
      this.#transport = { caPem, send: transport(caPem, env.nowMs, this.#signal) };
    }
    const client = await AcmeClient.open(this.#transport.send, directory, account.keyPem);
    if (account.url !== '' && account.directory === directory && account.email === email) {
      client.account = account.url;
    } else {
      await this.#editAccount({
        directory,
        email,
        url: await client.register(email, account.external),
      });
    }
    return client;
  }

  #editAccount(fields: Partial<StoredAcmeAccount>): Promise<StoredAcmeAccount> {
    const { store, env } = this.#context;
    return store.update((tx) => {
      const account = { ...(acmeAccount.get(tx) ?? StoredAcmeAccount.create()), ...fields };
      acmeAccount.put(tx, env.newId, account);
      return account;
    });
  }
}
