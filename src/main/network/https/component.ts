/** A manager's certificates component. The handlers and the issuers are loaded on first use. */
import { implement } from '../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../cluster/store/controller.ts';
import type { AcmeIssuer } from './acme/issuer.ts';
import type { CertificatesContext } from './context.ts';
import { CertificateController } from './controller.ts';
import { certificateStatuses } from './status.ts';

const handlers = () => import('./service.ts');

export const certificatesService = (context: CertificatesContext) =>
  implement('Certificates', {
    ListCertificates: () => ({
      certificates: context.store.view((view) => certificateStatuses(view, context.env.nowMs())),
    }),
    AddCertificate: async (request) => (await handlers()).add(context, request),
    RemoveCertificate: async ({ name }) => {
      await (await handlers()).remove(context, name);
      return {};
    },
    RenewCertificate: async ({ name }) => ({ name: await (await handlers()).renew(context, name) }),
    EnsureLocalRoot: async () => ({ certificatePem: await (await handlers()).root(context) }),
    SetExternalAccount: async ({ external }) => {
      await (await handlers()).setExternalAccount(context, external);
      return {};
    },
  });

export function certificatesJob(manager: CertificatesContext, term: JobTerm): Job {
  const context = { ...manager, store: term.store };
  let acme: Promise<AcmeIssuer> | undefined;
  return new CertificateController(term, context.env.nowMs, {
    local: async (host) => (await import('./local-ca.ts')).issueLocal(context, host),
    acme: () =>
      (acme ??= import('./acme/issuer.ts').then(
        (module) => new module.AcmeIssuer(context, term.signal),
      )),
  });
}
