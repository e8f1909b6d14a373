/** Certificates, the ACME account and the local CA are internal secrets, because each contains a private key. */
import {
  StoredAcmeAccount,
  StoredCertificate,
  StoredLocalRoot,
} from '../../../shared/wire/gen/certificates.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';

export const SECRET_PREFIX = 'com.skein.https/';

/** From ACME or the local CA, by host. */
export const managedCertificates = new SecretKind('host', StoredCertificate, SECRET_PREFIX);
/** By the name that the user gave. */
export const userCertificates = new SecretKind('user', StoredCertificate, SECRET_PREFIX);
export const acmeAccount = new SecretKind('acme-account', StoredAcmeAccount, SECRET_PREFIX);
export const localRoot = new SecretKind('local-root', StoredLocalRoot, SECRET_PREFIX);
